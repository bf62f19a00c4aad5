//! Adds and removes members to match `spec.replicas`, and replaces members that cannot be changed in place.

use taffrail_crds::LeavingReason;

use super::quorum::VoterHealth;
use super::repair::start_removal;
use super::unhealthy_pod::runs_elsewhere;
use super::{Phase, Plan, Step, is_outdated};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::rollout::patience_seconds;
use crate::kube::pods;

/// How the scheduler reports nodes that would be suitable without the pods on them.
const NO_ROOM: [&str; 3] = ["anti-affinity rules", "topology spread constraints", "Insufficient "];

pub fn scale(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let member_list = observed.member_list.as_ref().ok()?;
    let health = VoterHealth::of(observed, member_list);
    let existing = observed.members.len();
    // One membership change at a time.
    if observed.has_orphans()
        || observed
            .members
            .iter()
            .any(|member| member.is_leaving() || member.awaits_first_restart())
    {
        return None;
    }
    if existing > desired.replicas {
        return remove_one(observed, desired);
    }
    if health.voters != existing {
        return None;
    }
    let replaced = observed.members.iter().find(|member| must_be_replaced(desired, member));
    if existing == desired.replicas && replaced.is_none() {
        return None;
    }
    if !health.all() && existing == desired.replicas {
        return Some(Plan::wait(
            Phase::Updating,
            "a member will be replaced once all members are healthy",
        ));
    }
    let why = match replaced {
        Some(member) if existing == desired.replicas => format!("creating a new member to replace {}", member.name()),
        _ => format!("adding a member: {existing} of {} exist", desired.replicas),
    };
    let step = Step::CreateMember {
        serial: observed.next_serial(),
        seed: false,
    };
    Some(Plan::new(Phase::Scaling, step, why))
}

fn is_voter(member: &ObservedMember) -> bool {
    member
        .facts
        .as_ref()
        .map_or(!member.was_learner(), |facts| !facts.is_learner)
}

/// Returns whether a new member cannot be scheduled beside the present ones.
pub fn waits_for_room(member: &ObservedMember) -> bool {
    !member.was_voter()
        && member
            .pod
            .as_ref()
            .is_some_and(|pod| pods::is_unschedulable_for(pod, &NO_ROOM))
}

/// Returns whether the member needs a replacement, because a restart cannot change its storage class, the node of its
/// volume, TLS between peers or a deleted volume claim, or because somebody requested one.
pub fn must_be_replaced(desired: &DesiredState, member: &ObservedMember) -> bool {
    member.wants_replacement()
        || member.is_losing_its_volume()
        || (desired.replaces_outdated_members() && is_outdated(desired, member))
        || (desired.class_name.is_some() && member.record.spec.class_name != desired.class_name)
        || !member.record.spec.peer_url.starts_with(desired.peer_scheme_prefix())
}

/// Removes a member. One that is being replaced is removed only after all others are healthy: its replacement may still
/// be starting, and must not be removed as an unhealthy member.
fn remove_one(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let (old, new): (Vec<_>, Vec<_>) = observed.staying().partition(|member| must_be_replaced(desired, member));
    if let Some(starting) = new.iter().find(|member| !old.is_empty() && !member.is_healthy()) {
        let has_waited = Evidence::of(observed, starting).failing_seconds >= patience_seconds(observed);
        // While TLS between members changes, two variants of the pod are known to work.
        let is_proven = desired.runs_proven_pod(starting)
            || (runs_elsewhere(observed, starting) && !desired.runs_declared_pod(starting));
        if has_waited && waits_for_room(starting) && is_proven {
            let message = format!("there is no spare node for its replacement {}", starting.name());
            return Some(start_removal(
                Phase::Scaling,
                victim(old)?,
                LeavingReason::Replaced,
                &message,
            ));
        }
        let why = starting.why_unhealthy().unwrap_or_default();
        let why = format!(
            "waiting for the new member {} to become healthy: {why}",
            starting.name()
        );
        return Some(Plan::wait(Phase::Updating, why));
    }
    let (candidates, reason, message) = match old.is_empty() {
        true => (new, LeavingReason::ScaleIn, "there are more members than spec.replicas"),
        false => (old, LeavingReason::Replaced, "a new member has replaced it"),
    };
    Some(start_removal(Phase::Scaling, victim(candidates)?, reason, message))
}

/// Chooses the least fit members first, then learners, then followers, and the newest among equals.
fn victim(candidates: Vec<&ObservedMember>) -> Option<&ObservedMember> {
    candidates.into_iter().min_by_key(|member| {
        (
            member.fitness(),
            is_voter(member),
            member.is_leader(),
            std::cmp::Reverse(member.record.spec.serial),
        )
    })
}
