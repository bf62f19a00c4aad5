//! Removes a member: transfers leadership, removes it from etcd's member list, then deletes its pod, volume and
//! EtcdMember.

use kube::ResourceExt;
use taffrail_crds::{Leaving, LeavingReason, WhenGone};

use super::quorum::{Fitness, VoterHealth};
use super::{Phase, Plan, Step, join};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use taffrail_etcd_client::MemberList;

/// Seconds after the end of its grace period from which a terminating pod is no longer waited for.
const OVERDUE_SECONDS: i64 = 60;
/// Seconds that a member must have been connected before etcd counts on it in a change of the member list.
const SETTLE_SECONDS: i64 = 5;

/// Finishes a removal that has begun before anything else changes.
pub fn finish(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let member = observed.members.iter().find(|member| member.is_leaving())?;
    let leaving = member.record.spec.leaving.as_ref()?;
    if must_keep_volume(leaving) || was_never_listed(observed, member) {
        return Some(clear(observed, member, leaving));
    }
    let Ok(member_list) = &observed.member_list else {
        // Without a quorum the member stays in the list. The rules that restore the quorum come first.
        return None;
    };
    let listed = member_list.find(&member.record.spec.peer_url).map(|one| one.id);
    let Some(id) = listed else {
        return Some(clear(observed, member, leaving));
    };
    let plan = remove_from_list(observed, member_list, member, id, leaving);
    match plan.step {
        // The members that it waits for may need a pod.
        Step::Wait(_) => join::ensure_running(observed, desired).or(Some(plan)),
        _ => Some(plan),
    }
}

/// Returns whether the volume must be kept whatever the retention policy says, because it may hold the only copy of
/// some data. These members also have no entry in a member list to remove.
fn must_keep_volume(leaving: &Leaving) -> bool {
    matches!(
        leaving.reason,
        LeavingReason::QuorumRecovery | LeavingReason::RolledBack
    )
}

/// Returns whether the first member was lost before the cluster had an ID.
fn was_never_listed(observed: &Observed, member: &ObservedMember) -> bool {
    member.record.spec.seed && observed.cluster_id().is_none()
}

fn remove_from_list(
    observed: &Observed,
    member_list: &MemberList,
    member: &ObservedMember,
    id: u64,
    leaving: &Leaving,
) -> Plan {
    let is_voter = member_list.members.iter().any(|one| one.id == id && !one.is_learner);
    if is_voter && let Some(plan) = keep_while_needed(observed, member, leaving) {
        return plan;
    }
    if member.is_leader()
        && let Some(plan) = transfer_leadership(observed, member_list, member)
    {
        return plan;
    }
    let health = VoterHealth::of(observed, member_list);
    if is_voter && !health.survives_removal(member.is_healthy()) {
        let why = format!(
            "{} cannot be removed until more of the other members are healthy",
            member.name()
        );
        return Plan::wait(phase(leaving), why);
    }
    let step = Step::RemoveMember {
        id,
        member: member.name().to_owned(),
    };
    Plan::new(
        phase(leaving),
        step,
        format!("removing {} from the member list: {}", member.name(), leaving.message),
    )
}

/// Delays the removal of a working voter, for a scale-in or a replacement, while another member has only just become
/// ready. Cancels it if another member has failed since the decision, so that the rules decide again.
fn keep_while_needed(observed: &Observed, member: &ObservedMember, leaving: &Leaving) -> Option<Plan> {
    if member.fitness() == Fitness::Down || !matches!(leaving.reason, LeavingReason::ScaleIn | LeavingReason::Replaced)
    {
        return None;
    }
    let name = member.name();
    let staying = || observed.members.iter().filter(|other| !other.is_leaving());
    if let Some(other) = staying().find(|other| other.fitness() < member.fitness()) {
        let (other, why) = (other.name(), other.why_unhealthy().unwrap_or_default());
        let step = Step::CancelMemberRemoval { member: name.into() };
        let why = format!("keeping {name} for now, because {other} has become unhealthy: {why}");
        return Some(Plan::new(phase(leaving), step, why));
    }
    // The time comes from the node's clock. One that is far ahead must not hold the removal up.
    let is_recent = |since: jiff::Timestamp| observed.now.duration_since(since).as_secs().abs() < SETTLE_SECONDS;
    let fresh = staying().find(|other| other.running().and_then(pods::ready_since).is_some_and(is_recent))?;
    let why = format!(
        "{name} is removed once {} has been ready for {SETTLE_SECONDS} s",
        fresh.name()
    );
    Some(Plan::wait(phase(leaving), why))
}

/// Transfers leadership to a healthy voter that stays.
pub fn transfer_leadership(observed: &Observed, member_list: &MemberList, leader: &ObservedMember) -> Option<Plan> {
    let voters = member_list.members.iter().filter(|one| !one.is_learner);
    let fit = voters
        .filter_map(|one| observed.by_id(one.id))
        .filter(|other| other.name() != leader.name() && other.is_healthy() && !other.is_leaving());
    let next = fit.max_by_key(|other| (!other.wants_replacement(), std::cmp::Reverse(other.record.spec.serial)))?;
    let step = Step::MoveLeader {
        from: observed.endpoint(leader)?,
        to: next.id()?,
    };
    let why = format!("transferring leadership from {} to {}", leader.name(), next.name());
    Some(Plan::new(Phase::Updating, step, why))
}

/// Deletes the pod, the volume and the EtcdMember of a member that is no longer in the member list.
fn clear(observed: &Observed, member: &ObservedMember, leaving: &Leaving) -> Plan {
    let name = member.name().to_owned();
    if let Some(pod) = member.pod.as_ref().filter(|pod| !pods::is_terminating(pod)) {
        let uid = pod.uid().unwrap_or_default();
        return Plan::new(
            phase(leaving),
            Step::DeletePod { pod: name, uid },
            format!("{} was removed from the cluster; deleting its pod", member.name()),
        );
    }
    if member.pod.is_some() && leaving.reason != LeavingReason::Lost && !is_overdue(observed, member) {
        return Plan::wait(
            phase(leaving),
            format!("waiting for the pod of {} to terminate", member.name()),
        );
    }
    if let Some(claim) = member
        .volume
        .as_ref()
        .filter(|claim| claim.metadata.deletion_timestamp.is_none())
    {
        return Plan::new(
            phase(leaving),
            release_volume(observed, claim, leaving),
            format!("{} was removed from the cluster; releasing its volume", member.name()),
        );
    }
    Plan::new(
        phase(leaving),
        Step::DeleteMember { member: name },
        format!(
            "{} was removed from the cluster; deleting its EtcdMember",
            member.name()
        ),
    )
}

/// Returns whether the node should have stopped the pod long ago and is therefore presumably down. Kubernetes keeps the
/// volume until the pod is gone.
fn is_overdue(observed: &Observed, member: &ObservedMember) -> bool {
    let deleted = member
        .pod
        .as_ref()
        .and_then(|pod| pod.metadata.deletion_timestamp.as_ref());
    deleted.is_some_and(|at| observed.now.as_second() > at.0.as_second() + OVERDUE_SECONDS)
}

fn release_volume(
    observed: &Observed,
    claim: &k8s_openapi::api::core::v1::PersistentVolumeClaim,
    leaving: &Leaving,
) -> Step {
    let retention = observed.cluster.spec.storage.retention.when_scaled;
    let delete = retention == WhenGone::Delete && !must_keep_volume(leaving);
    if delete {
        Step::DeleteVolume {
            claim: claim.name_any(),
            uid: claim.uid().unwrap_or_default(),
        }
    } else {
        Step::RetainVolume {
            claim: claim.name_any(),
            reason: format!("{:?}", leaving.reason),
        }
    }
}

fn phase(leaving: &Leaving) -> Phase {
    match leaving.reason {
        LeavingReason::ScaleIn => Phase::Scaling,
        LeavingReason::Replaced => Phase::Updating,
        LeavingReason::QuorumRecovery => Phase::Recovering,
        LeavingReason::RolledBack => Phase::Restoring,
        _ => Phase::Repairing,
    }
}
