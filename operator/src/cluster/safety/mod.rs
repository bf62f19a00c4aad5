//! The safety check between plan and apply. Pure.
//!
//! The executor accepts only an [`Approved`] plan, which only this module constructs. The check sees the step and the
//! observed state, not the rule that proposed it. `docs/internals/safety.md` lists the invariants and their exceptions.

pub mod authority;
mod history;
mod members;
pub mod trust;
mod volumes;

use taffrail_etcd_client::MemberList;

use super::desired::DesiredState;
use super::observe::{Observed, ObservedMember};
use super::plan::{Plan, Step};
use crate::problem::Problem;

pub use volumes::expiring_since;

/// The error is a veto, which the status shows.
type Verdict = Result<(), Problem>;

/// A plan that has passed the safety check.
#[derive(Debug)]
pub struct Approved(Plan);

impl Approved {
    pub fn plan(&self) -> &Plan {
        &self.0
    }
}

/// Approves or vetoes a plan.
pub fn check(observed: &Observed, desired: &DesiredState, plan: &Plan) -> Result<Approved, Problem> {
    let named = |name: &str| -> Result<&ObservedMember, Problem> {
        let unknown = || Problem::new("NotRequested", format!("{name} is not a member of this cluster"));
        observed.member(name).ok_or_else(unknown)
    };
    // Without a wildcard, so that a new step does not compile until it is classified.
    match &plan.step {
        Step::DeletePod { pod, .. } | Step::ReleasePod { pod } => match observed.member(pod) {
            Some(member) => members::stop(observed, desired, member, plan.is_restart()),
            None => Ok(()),
        },
        Step::AddLearner { .. } => members::add(observed),
        Step::PromoteLearner { id, .. } => members::promote(observed, *id),
        Step::StartMemberRemoval { member, leaving } => {
            members::start_removal(observed, desired, named(member)?, leaving.reason)
        }
        Step::RemoveMember { id, .. } => members::remove(observed, desired, *id),
        Step::DeleteMember { member } => volumes::forget(observed, named(member)?),
        Step::RetainVolume { claim, .. } | Step::RetireVolume { claim, .. } => volumes::retain(observed, claim),
        Step::DeleteVolume { claim, .. } => volumes::delete(observed, claim),
        Step::CreateMember { seed: true, .. } => history::bootstrap(observed),
        Step::CreatePod { member } => history::start(observed, named(member)?),
        Step::RestoreVolume { member } => history::restore(observed, named(member)?),
        Step::ReviveVolume { member, .. } => history::start_recovery(observed, member),
        Step::RecoverQuorum(recovery) => history::recover(observed, recovery.as_ref()),
        Step::ForceNewCluster { member, on: true } => history::force(observed, member),
        Step::RollBack { .. } => history::roll_back(observed),
        Step::Nothing
        | Step::Wait(_)
        | Step::CreateMember { seed: false, .. }
        | Step::RecreateMember { .. }
        | Step::AdoptVolume { .. }
        | Step::AdoptMember { .. }
        | Step::CreateVolume { .. }
        | Step::RecordVolume { .. }
        | Step::RecordMemberId { .. }
        | Step::RecordClusterId { .. }
        | Step::LabelPod { .. }
        | Step::RecordGeneration { .. }
        | Step::MoveLeader { .. }
        | Step::CancelMemberRemoval { .. }
        | Step::ExpandVolume { .. }
        | Step::DisarmAlarm(_)
        | Step::Downgrade { .. }
        | Step::CreateBackup(_)
        | Step::CopyVolume { .. }
        | Step::ForceNewCluster { on: false, .. }
        | Step::Restore(_)
        | Step::CompleteRestore { .. }
        | Step::StartAdoption
        | Step::MoveClients { .. }
        | Step::CheckBackup(_) => Ok(()),
    }?;
    Ok(Approved(plan.clone()))
}

fn require(holds: bool, reason: &'static str, otherwise: impl Into<String>) -> Verdict {
    if holds {
        Ok(())
    } else {
        Err(Problem::new(reason, otherwise))
    }
}

/// Returns the member list, which has passed [`trust::member_list`] if it is there.
fn agreed_list(observed: &Observed) -> Result<&MemberList, Problem> {
    observed
        .member_list
        .as_ref()
        .map_err(|error| Problem::new("NoQuorum", format!("no quorum confirms the member list: {error}")))
}
