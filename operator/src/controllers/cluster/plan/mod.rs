//! Decides the next step towards the desired state. Pure: the same observed state gives the same step.
//!
//! Rules run by priority: finish what has begun, save data before changing anything, repair before improving. At most
//! one membership change is in progress at a time.

mod adoption;
mod begin;
mod downgrade;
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
mod volumes;

#[cfg(test)]
mod adoption_tests;

#[cfg(test)]
mod restore_tests;

#[cfg(test)]
mod tests;

use super::desired::DesiredState;
use super::observe::{Observed, ObservedMember};

pub use adoption::describe as describe_adoption;
pub use join::{VOTER, ensure_running};
pub use leave::transfer_leadership;
pub use quorum::{VoterHealth, is_quorum_lost};
pub use recover::{is_complete, kept_name};
pub use requests::time_text;
pub use roll::is_outdated;
pub use step::{Phase, Plan, Step};
pub use updates::{are_caused_by_operator, wait as waiting_update};
pub use volumes::{is_resizing, largest_claim_size};

pub const PAUSED: &str = "spec.paused is true: the operator does not change or repair members";

/// Returns a plan, or None to let the next rule decide.
type PlanRule = fn(&Observed, &DesiredState) -> Option<Plan>;

/// Sorted by priority.
const RULES: [PlanRule; 24] = [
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

/// Returns the next step.
pub fn plan(observed: &Observed, desired: &DesiredState) -> Plan {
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
        return Plan::blocked(Phase::Invalid, format!("{}: {}", problem.reason, problem.message));
    }
    let unhealthy = |member: &ObservedMember| Some(format!("{}: {}", member.name(), member.why_unhealthy()?));
    match observed.members.iter().find_map(unhealthy) {
        Some(why) => Plan::new(Phase::Degraded, Step::Nothing, why),
        None if observed.cluster.is_adopting() => adoption::wait(observed),
        None => Plan::new(Phase::Running, Step::Nothing, "the cluster matches its spec"),
    }
}
