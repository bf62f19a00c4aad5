//! Restarts members one at a time to roll out changes: followers first, the leader last, after it has transferred
//! leadership.

use super::leave::transfer_leadership;
use super::quorum::VoterHealth;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use taffrail_etcd_client::MemberList;

/// Seconds to wait after a pod was created before another member is restarted as a possible fix.
const STARTING_SECONDS: i64 = 60;

/// Returns whether the member's pod was created from another configuration than the current one.
pub fn is_outdated(desired: &DesiredState, member: &ObservedMember) -> bool {
    let hash = desired.pod_hash(&member.record);
    member.pod.as_ref().is_some_and(|pod| pods::hash_of(pod) != hash)
}

pub fn restart(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    // A member whose volume claim is being deleted is replaced instead: a restart would lose its data.
    let behind = |member: &&ObservedMember| {
        (is_outdated(desired, member) || observed.must_restart_for_ca(member)) && !member.is_losing_its_volume()
    };
    let outdated: Vec<&ObservedMember> = observed.members.iter().filter(behind).collect();
    if outdated.is_empty() {
        return None;
    }
    if let Some(problem) = &desired.blocks_roll {
        return Some(Plan::blocked(
            Phase::Invalid,
            format!("{}: {}", problem.reason, problem.message),
        ));
    }
    // The next pod could not start either.
    if let Some(problem) = &observed.blocked_pods {
        return Some(Plan::blocked(
            Phase::Invalid,
            format!("{}: {}", problem.reason, problem.message),
        ));
    }
    let member_list = observed.member_list.as_ref().ok()?;
    let health = VoterHealth::of(observed, member_list);
    if let Some(candidate) = outdated
        .iter()
        .find(|member| may_help_unhealthy(observed, desired, member))
    {
        return restart_pod(candidate, "it is unhealthy, and the new spec may fix that");
    }
    if let Some(unhealthy) = observed.members.iter().find(|member| !member.is_healthy()) {
        let why = unhealthy.why_unhealthy().unwrap_or_default();
        return Some(Plan::wait(
            Phase::Updating,
            format!("the rollout waits, because {} is unhealthy: {why}", unhealthy.name()),
        ));
    }
    if super::updates::wait(observed, desired).is_some() {
        return None;
    }
    let next = outdated
        .iter()
        .min_by_key(|member| (member.is_leader(), member.record.spec.serial))?;
    if next.is_leader()
        && health.voters > 1
        && let Some(plan) = transfer_for_rollout(observed, member_list, next)
    {
        return Some(plan);
    }
    if !health.survives_restart(next.is_healthy()) {
        return Some(Plan::wait(
            Phase::Updating,
            format!("{} restarts once the other members are healthy", next.name()),
        ));
    }
    restart_pod(next, "its configuration has changed")
}

/// Restarts members with a new configuration if there is no quorum, because the new configuration may fix the cause.
/// The operator's own connection does not prove a lost quorum: a ready member proves that there is one.
pub fn restart_without_quorum(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if observed.member_list.is_ok() || observed.is_cut_off() || desired.blocks_roll.is_some() {
        return None;
    }
    let has_just_started = |member: &ObservedMember| {
        let created = member
            .pod
            .as_ref()
            .and_then(|pod| pod.metadata.creation_timestamp.as_ref());
        let evidence = Evidence::of(observed, member);
        evidence.runs && created.is_some_and(|at| observed.now.as_second() < at.0.as_second() + STARTING_SECONDS)
    };
    // Any member that has just started may bring the quorum back.
    if observed.members.iter().any(has_just_started) {
        return None;
    }
    let can_be_restarted_now = |member: &&ObservedMember| {
        is_outdated(desired, member)
            && !member.is_losing_its_volume()
            && !member.pod.as_ref().is_some_and(pods::is_terminating)
            && Evidence::of(observed, member).can_be_restarted()
    };
    let candidate = observed.members.iter().find(can_be_restarted_now)?;
    restart_pod(candidate, "it does not answer, and the new spec may fix that")
}

fn transfer_for_rollout(observed: &Observed, member_list: &MemberList, leader: &ObservedMember) -> Option<Plan> {
    transfer_leadership(observed, member_list, leader).map(|plan| Plan {
        phase: Phase::Updating,
        ..plan
    })
}

/// Returns whether restarting an unhealthy member with the new configuration may fix it. That is so if no healthy
/// member runs the member's present configuration, for example when a bad change reached this member first. Otherwise
/// the user must have set `spec.repair.atTargetVersion`.
fn may_help_unhealthy(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> bool {
    let Some(pod) = member
        .pod
        .as_ref()
        .filter(|pod| Evidence::of(observed, member).can_be_restarted() && !pods::is_terminating(pod))
    else {
        return false;
    };
    if observed.must_restart_for_ca(member) {
        return false;
    }
    let shared = observed.members.iter().any(|other| {
        other.name() != member.name()
            && other.is_healthy()
            && other
                .pod
                .as_ref()
                .is_some_and(|one| pods::hash_of(one) == pods::hash_of(pod))
    });
    !shared || observed.cluster.spec.repair.at_target_version || desired.replicas == 1
}

/// Deletes the pod, so that it is recreated with the current configuration.
pub fn restart_pod(member: &ObservedMember, why: &str) -> Option<Plan> {
    let step = Step::DeletePod {
        pod: member.name().to_owned(),
        uid: member.pod.as_ref()?.metadata.uid.clone()?,
    };
    Some(Plan::new(
        Phase::Updating,
        step,
        format!("restarting {}: {why}", member.name()),
    ))
}

impl Observed {
    fn must_restart_for_ca(&self, member: &ObservedMember) -> bool {
        self.needs_restart_for_ca.iter().any(|name| name == member.name())
    }
}
