//! Chooses among the proposals.

use super::{Plan, settled};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::cluster::safety::{self, Approved};
use crate::problem::Problem;

pub struct Decision {
    /// The step to apply.
    pub next: Option<Approved>,
    /// Another step could be applied if that one fails.
    pub has_alternative: bool,
    /// What the status shows: the most urgent step even if it fails, or else what the cluster waits for.
    pub shown: Plan,
    /// The veto of the most urgent step that has one.
    pub veto: Option<Problem>,
}

impl Decision {
    /// Chooses the first proposal that is safe, has not just `failed`, and that `admit` allows among all clusters.
    pub fn of(
        observed: &Observed,
        desired: &DesiredState,
        proposals: Vec<Plan>,
        failed: &[Plan],
        admit: impl Fn(&Plan) -> Result<(), String>,
    ) -> Self {
        let (mut next, mut has_alternative) = (None, false);
        let (mut steps, mut waits, mut vetoes) = (Vec::new(), Vec::new(), Vec::new());
        for plan in proposals {
            match safety::check(observed, desired, &plan) {
                Err(veto) => {
                    let message = format!("postponed ({}): {}", plan.why, veto.message);
                    waits.push(if observed.members.iter().all(|member| member.is_healthy()) {
                        Plan::blocked(plan.phase, &message)
                    } else {
                        Plan::wait(plan.phase, &message)
                    });
                    vetoes.push(Problem { message, ..veto });
                }
                Ok(_) if !plan.acts() => waits.push(plan),
                Ok(_)
                    if failed
                        .iter()
                        .any(|failed| failed.step == plan.step && failed.phase == plan.phase) =>
                {
                    steps.push(plan)
                }
                Ok(_) if next.is_some() => has_alternative = true,
                Ok(approved) => match admit(&plan) {
                    Ok(()) => {
                        next = Some(approved);
                        steps.push(plan);
                    }
                    Err(why) => waits.push(Plan::blocked(plan.phase, format!("{}; held back: {why}", plan.why))),
                },
            }
        }
        Self {
            next,
            has_alternative,
            shown: steps
                .into_iter()
                .chain(waits)
                .next()
                .unwrap_or_else(|| settled(observed)),
            veto: vetoes.into_iter().next(),
        }
    }
}
