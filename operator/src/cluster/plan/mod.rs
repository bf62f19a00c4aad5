//! Decides the next step towards the desired state. Pure: the same observed state gives the same step.
//!
//! Rules run by priority: finish what has begun, save data before changing anything, repair before improving. At most
//! one membership change is in progress at a time.

mod adoption;
mod backup_first;
mod begin;
mod bootstrap_pod;
mod downgrade;
mod fleet;
mod hibernate;
mod join;
mod leave;
mod leftovers;
mod orphans;
mod quorum;
mod recover;
mod repair;
mod requests;
mod restore;
mod roll;
mod roll_back;
mod scale;
mod step;
mod updates;
pub mod upkeep;
mod volumes;

#[cfg(test)]
mod adoption_tests;

#[cfg(test)]
mod restore_tests;

#[cfg(test)]
mod tests;

#[cfg(test)]
mod upkeep_tests;

use taffrail_crds::{RecoveryPhase, RollBackPhase};

use super::desired::DesiredState;
use super::observe::{Observed, ObservedMember};
use crate::problem::Problem;

pub use adoption::describe as describe_adoption;
pub use backup_first::upgrade_backup;
pub use fleet::disturbs;
pub use join::VOTER;
pub use leave::transfer_leadership;
pub use quorum::{VoterHealth, is_quorum_lost};
pub use requests::time_text;
pub use roll::is_outdated;
pub use step::{Phase, Plan, Step};
pub use updates::{are_caused_by_operator, wait as waiting_update};
pub use volumes::{is_resizing, largest_claim_size};

pub const PAUSED: &str = "spec.paused is true: the operator does not change or repair members";

/// Returns a plan, or None to let the next rule decide.
type PlanRule = fn(&Observed, &DesiredState) -> Option<Plan>;

/// Sorted by priority.
const RULES: [PlanRule; 25] = [
    roll_back::advance,
    recover::advance,
    leftovers::adopt,
    begin::record_cluster_id,
    leave::finish,
    hibernate::hibernate,
    begin::recreate_member,
    volumes::correct_first,
    restore::restore_first_volume,
    begin::create_first_member,
    orphans::disown_stray_pod,
    adoption::prepare,
    join::ensure_running,
    bootstrap_pod::replace,
    roll::restart_without_quorum,
    quorum::wait_for_quorum,
    repair::corrupt_alarms,
    join::add_member,
    repair::replace_failed,
    repair::remove_unknown,
    downgrade::prepare,
    roll::restart,
    scale::scale,
    adoption::advance,
    updates::note_generation,
];

/// Returns what must happen instead of a plan, if anything.
type Hold = fn(&Observed, &DesiredState, &Plan) -> Option<Plan>;

const HOLDS: [Hold; 2] = [backup_first::hold_back, fleet::hold_back];

/// Returns the next step. If the spec is invalid or the operator has no certificate, only missing pods are created.
pub fn plan(observed: &Observed, desired: &DesiredState) -> Plan {
    if let Some(problem) = &desired.invalid {
        let running = join::ensure_running(observed, desired).filter(|_| may_restart_lost_pods(observed, desired));
        return running.unwrap_or_else(|| invalid(problem));
    }
    let uses_tls = observed.cluster.spec.tls.client.is_on();
    let is_locked_out = uses_tls && observed.credentials.tls.is_none() && !observed.members.is_empty();
    if let Some(problem) = observed.blocked_pods.as_ref().filter(|_| is_locked_out) {
        return join::ensure_running(observed, desired).unwrap_or_else(|| invalid(problem));
    }
    let plan = by_rules(observed, desired);
    HOLDS
        .iter()
        .find_map(|hold| hold(observed, desired, &plan))
        .unwrap_or(plan)
}

fn invalid(problem: &Problem) -> Plan {
    Plan::blocked(Phase::Invalid, format!("{}: {}", problem.reason, problem.message))
}

/// Returns whether members that ran before can start again although the spec is invalid.
fn may_restart_lost_pods(observed: &Observed, desired: &DesiredState) -> bool {
    let (spec, status) = (&observed.cluster.spec, observed.cluster.status.as_ref());
    let is_interrupted = status.is_some_and(|status| {
        let rolls_back = status
            .roll_back
            .as_ref()
            .is_some_and(|one| one.phase != RollBackPhase::Done);
        let recovers = status
            .recovery
            .as_ref()
            .is_some_and(|one| one.phase != RecoveryPhase::Done);
        rolls_back || recovers
    });
    let runs = observed.cluster_id().is_some() && spec.replicas > 0 && !spec.paused;
    runs && !is_interrupted && desired.has_proven_pods()
}

fn by_rules(observed: &Observed, desired: &DesiredState) -> Plan {
    if observed.cluster.spec.paused {
        return Plan::new(Phase::Paused, Step::Nothing, PAUSED);
    }
    let decided = RULES.iter().find_map(|rule| rule(observed, desired));
    match decided {
        Some(plan) if !matches!(plan.step, Step::Nothing | Step::Wait(_)) => plan,
        // Whatever the cluster waits for, more space may be the remedy.
        waiting => volumes::grow(observed)
            .or(waiting)
            .or_else(|| updates::wait(observed, desired))
            .unwrap_or_else(|| settled(observed)),
    }
}

fn settled(observed: &Observed) -> Plan {
    if let Some(problem) = observed.problems.first() {
        return invalid(problem);
    }
    let unhealthy = |member: &ObservedMember| Some(format!("{}: {}", member.name(), member.why_unhealthy()?));
    match observed.members.iter().find_map(unhealthy) {
        Some(why) => Plan::new(Phase::Degraded, Step::Nothing, why),
        None if observed.cluster.is_adopting() => adoption::wait(observed),
        None => Plan::new(Phase::Running, Step::Nothing, "the cluster matches its spec"),
    }
}
