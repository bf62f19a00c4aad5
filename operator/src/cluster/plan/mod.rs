//! Proposes steps towards the desired state. Pure: the same observed state gives the same proposals.
//!
//! Rules run by priority: finish what has begun, save data before changing anything, repair before improving. They do
//! not guard the quorum or the data: the first proposal that passes the safety check is applied.

mod adoption;
mod backup_first;
mod begin;
mod bootstrap_pod;
mod decision;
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
mod retired;
mod roll;
mod roll_back;
mod scale;
mod step;
mod stranded;
mod unhealthy_pod;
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

use super::desired::DesiredState;
use super::observe::{Observed, ObservedMember};
use crate::problem::Problem;

pub use adoption::describe as describe_adoption;
pub use backup_first::upgrade_backup;
pub use decision::Decision;
pub use fleet::disturbs;
pub use join::VOTER;
pub use leave::transfer_leadership;
pub use quorum::{VoterHealth, is_quorum_lost, quorum as majority};
pub use requests::time_text;
pub use retired::recoverable_volumes;
pub use roll::is_outdated;
pub use scale::{must_be_replaced, waits_for_room};
pub use step::{Phase, Plan, Step};
pub use stranded::stranded_pods;
pub use updates::{are_caused_by_operator, wait as waiting_update};
pub use volumes::{is_resizing, largest_claim_size};

pub const PAUSED: &str = "spec.paused is true: the operator does not change or repair members";

enum Rule {
    /// While it has a plan that interrupts normal operation, later rules do not run.
    Exclusive(fn(&Observed, &DesiredState) -> Option<Plan>),
    /// Later rules get their turn if its plan waits, fails or is vetoed.
    Shared(fn(&Observed, &DesiredState) -> Option<Plan>),
    /// Like `Shared`, for each member.
    PerMember(fn(&Observed, &DesiredState, &ObservedMember) -> Option<Plan>),
    /// Runs only if no earlier rule has a plan.
    WhenIdle(fn(&Observed, &DesiredState) -> Option<Plan>),
}

/// Sorted by priority.
const RULES: &[Rule] = &[
    Rule::Exclusive(roll_back::advance),
    Rule::Exclusive(recover::advance),
    Rule::Exclusive(leftovers::adopt),
    Rule::Exclusive(begin::record_cluster_id),
    Rule::PerMember(join::fence),
    Rule::PerMember(leave::advance),
    Rule::Exclusive(hibernate::hibernate),
    Rule::Shared(begin::recreate_member),
    Rule::Exclusive(volumes::correct_first),
    Rule::Exclusive(restore::restore_first_volume),
    Rule::Exclusive(begin::create_first_member),
    Rule::Shared(orphans::disown_stray_pod),
    Rule::Exclusive(adoption::prepare),
    Rule::PerMember(join::ensure_running),
    Rule::Shared(bootstrap_pod::replace),
    Rule::PerMember(unhealthy_pod::fall_back),
    Rule::PerMember(unhealthy_pod::try_declared),
    Rule::Exclusive(quorum::wait_for_quorum),
    Rule::Exclusive(repair::corrupt_alarms),
    Rule::PerMember(join::record_member_id),
    Rule::PerMember(repair::replace_failed),
    Rule::Shared(repair::remove_unknown),
    Rule::Shared(join::add_member),
    Rule::Shared(downgrade::prepare),
    Rule::Shared(roll::restart),
    Rule::Shared(scale::scale),
    Rule::Shared(retired::release),
    Rule::WhenIdle(adoption::advance),
    Rule::WhenIdle(updates::note_generation),
];

/// Returns the proposals, the most urgent first. If the spec is invalid, a read has failed or the operator has no
/// certificate, only missing pods are created.
pub fn proposals(observed: &Observed, desired: &DesiredState) -> Vec<Plan> {
    let uses_tls = observed.cluster.spec.tls.client.is_on();
    let is_locked_out = uses_tls && observed.credentials.tls.is_none() && !observed.members.is_empty();
    if let Some(problem) = desired
        .invalid
        .as_ref()
        .or(observed.incomplete.as_ref())
        .or(observed.blocked_pods.as_ref().filter(|_| is_locked_out))
    {
        let members = observed
            .members
            .iter()
            .filter(|_| may_restart_lost_pods(observed, desired));
        let running = members.filter_map(|member| join::ensure_running(observed, desired, member));
        return running.chain([invalid(problem)]).collect();
    }
    if observed.cluster.spec.paused {
        return vec![Plan::new(Phase::Paused, Step::Nothing, PAUSED)];
    }
    let mut plans = by_rules(observed, desired);
    // Whatever the cluster waits for, more space may be the remedy.
    plans.extend(volumes::grow(observed));
    plans.extend(updates::wait(observed, desired).filter(|_| observed.members.iter().all(ObservedMember::is_healthy)));
    let after_backup = |plan: Plan| backup_first::hold_back(observed, desired, &plan).unwrap_or(plan);
    plans.into_iter().map(after_backup).collect()
}

fn invalid(problem: &Problem) -> Plan {
    Plan::blocked(Phase::Invalid, format!("{}: {}", problem.reason, problem.message))
}

/// Returns whether members that ran before can start again although the spec is invalid.
fn may_restart_lost_pods(observed: &Observed, desired: &DesiredState) -> bool {
    let spec = &observed.cluster.spec;
    let runs = observed.cluster_id().is_some() && spec.replicas > 0 && !spec.paused;
    runs && (desired.invalid.is_none() || desired.rollout.proven.is_some())
}

fn by_rules(observed: &Observed, desired: &DesiredState) -> Vec<Plan> {
    let mut plans: Vec<Plan> = Vec::new();
    for rule in RULES {
        match rule {
            Rule::Exclusive(rule) => match rule(observed, desired) {
                Some(plan) if plan.phase != Phase::Running => {
                    // The status shows the first wait, and this one describes the whole cluster.
                    let needs_person = plans.first().is_some_and(|first| first.phase == Phase::Invalid);
                    plans.insert(if plan.acts() || needs_person { plans.len() } else { 0 }, plan);
                    break;
                }
                plan => plans.extend(plan),
            },
            Rule::PerMember(rule) => plans.extend(
                observed
                    .members
                    .iter()
                    .filter_map(|member| rule(observed, desired, member)),
            ),
            Rule::WhenIdle(_) if !plans.is_empty() => {}
            Rule::Shared(rule) | Rule::WhenIdle(rule) => plans.extend(rule(observed, desired)),
        }
    }
    plans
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
