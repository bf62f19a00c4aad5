//! Gives a member that does not start another pod: the proven one if it failed with a new configuration, or the declared
//! one if it fails with the proven one.

use super::roll::{is_outdated, restart_pod};
use super::{Phase, Plan, backup_first, join, updates, waits_for_room};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::rollout;
use crate::kube::pods;

/// Seconds that a proven pod gets to start before the declared one is tried.
const STARTING_SECONDS: i64 = 60;

pub fn fall_back(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    desired.rollout.proven.as_ref()?;
    let is_suspect = if desired.runs_declared_pod(member) {
        desired.has_failed_on(member)
    } else {
        !desired.runs_proven_pod(member) && !runs_elsewhere(observed, member)
    };
    // A new member that was only added for the failed configuration is removed instead.
    let is_surplus = !member.was_voter() && join::has_too_many(observed, desired);
    if !is_suspect || is_surplus || !can_restart(observed, member) {
        return None;
    }
    restart_pod(
        Phase::Repairing,
        member,
        "it does not start, so it returns to the last working pod",
    )
}

pub fn try_declared(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let is_usable =
        desired.blocks_roll.is_none() && observed.blocked_pods.is_none() && desired.rollout.failed.is_none();
    if !is_usable
        || !is_outdated(desired, member)
        || !can_restart(observed, member)
        || rollout::is_too_old(observed, &desired.pod(member, true))
    {
        return None;
    }
    // Any member that has just started may bring the quorum back.
    if observed.member_list.is_err() && observed.staying().any(|other| has_just_started(observed, other)) {
        return None;
    }
    let restart = restart_pod(
        Phase::Updating,
        member,
        "it is unhealthy, and the new spec may fix that",
    );
    if observed.cluster.spec.repair.at_target_version || desired.rollout.proven.is_none() {
        return restart;
    }
    let is_extra = waits_for_room(member) && observed.members.len() > desired.replicas;
    let may_help = !runs_elsewhere(observed, member)
        || member.pod.as_ref().is_some_and(pods::waits_for_pull)
        || !(member.was_voter() || is_extra);
    let patience = STARTING_SECONDS.min(rollout::patience_seconds(observed));
    if !may_help || Evidence::of(observed, member).failing_seconds < patience {
        return None;
    }
    if updates::wait(observed, desired).is_none() && !backup_first::is_due(observed, desired) {
        return restart;
    }
    let why = format!(
        "{} is unhealthy: {}. The rollout waits for its confirmation, window or backup. {}",
        member.name(),
        member.why_unhealthy()?,
        rollout::override_advice(observed)
    );
    Some(Plan::wait(Phase::Degraded, why))
}

/// Returns whether another member is healthy with the same configuration, which is then not the cause of a failure.
pub fn runs_elsewhere(observed: &Observed, member: &ObservedMember) -> bool {
    let hash = member.pod.as_ref().map(pods::hash_of);
    observed
        .members
        .iter()
        .any(|other| other.is_healthy() && other.pod.as_ref().map(pods::hash_of) == hash)
}

fn can_restart(observed: &Observed, member: &ObservedMember) -> bool {
    member.pod.as_ref().is_some_and(|pod| !pods::is_terminating(pod))
        && !member.is_leaving()
        && member.has_its_data()
        && member.data_loss.is_none()
        && !observed.is_cut_off()
        && Evidence::of(observed, member).can_be_restarted()
}

fn has_just_started(observed: &Observed, member: &ObservedMember) -> bool {
    let pod = member.pod.as_ref().filter(|pod| pods::container_runs(pod));
    let created = pod.and_then(|pod| pod.metadata.creation_timestamp.as_ref());
    created.is_some_and(|created| observed.now.duration_since(created.0).as_secs() < STARTING_SECONDS)
}
