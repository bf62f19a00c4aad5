//! Removes a member: transfers leadership, removes it from etcd's member list, then deletes its pod, volume and
//! EtcdMember.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use taffrail_crds::{Leaving, LeavingReason, WhenGone};

use super::quorum::Fitness;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::safety;
use crate::kube::pods;
use taffrail_etcd_client::{ListedMember, MemberList};

/// Seconds that a member must have been connected before etcd counts on it in a change of the member list.
const SETTLE_SECONDS: i64 = 5;

/// Continues the first removal that has begun.
pub fn finish(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    observed
        .members
        .iter()
        .find_map(|member| advance(observed, desired, member))
}

/// Continues the removal of a member, if it has begun.
pub fn advance(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let leaving = member.record.spec.leaving.as_ref()?;
    if leaving.reason.discards_data() || was_never_listed(observed, member) {
        return Some(clear(observed, desired, member, leaving));
    }
    // Without a quorum the member stays in the list.
    Some(
        match observed.member_list.as_ref().ok()?.find(&member.record.spec.peer_url) {
            Some(listed) => remove_from_list(observed, desired, member, listed, leaving),
            None => clear(observed, desired, member, leaving),
        },
    )
}

/// Returns whether the first member was lost before the cluster had an ID.
fn was_never_listed(observed: &Observed, member: &ObservedMember) -> bool {
    member.record.spec.seed && observed.cluster_id().is_none()
}

fn remove_from_list(
    observed: &Observed,
    desired: &DesiredState,
    member: &ObservedMember,
    listed: &ListedMember,
    leaving: &Leaving,
) -> Plan {
    let name = member.name();
    let step = Step::RemoveMember {
        id: listed.id,
        member: name.into(),
    };
    let removal = Plan::new(
        phase(leaving),
        step,
        format!("removing {name} from the member list: {}", leaving.message),
    );
    if listed.is_learner || member.fitness() == Fitness::Down {
        return removal;
    }
    // The member has recovered, or another one has failed since the decision. The rules decide again.
    if let Err(veto) = safety::check(observed, desired, &removal) {
        let why = format!(
            "keeping {name} for now, because its removal is unsafe: {}",
            veto.message
        );
        return Plan::new(phase(leaving), Step::CancelMemberRemoval { member: name.into() }, why);
    }
    await_connections(observed, name, leaving).unwrap_or_else(|| after_transfer(observed, desired, member, removal))
}

/// Returns a leadership transfer if the plan is about to stop or remove the leader, otherwise the plan.
pub fn after_transfer(observed: &Observed, desired: &DesiredState, member: &ObservedMember, plan: Plan) -> Plan {
    let is_due = member.is_leader() && safety::check(observed, desired, &plan).is_ok();
    let list = observed.member_list.as_ref().ok().filter(|_| is_due);
    match list.and_then(|list| transfer_leadership(observed, list, member)) {
        Some(transfer) => Plan {
            phase: plan.phase,
            ..transfer
        },
        None => plan,
    }
}

/// Delays the removal of a working voter while another member has only just become ready.
fn await_connections(observed: &Observed, name: &str, leaving: &Leaving) -> Option<Plan> {
    // The time comes from the node's clock. One that is far ahead must not hold the removal up.
    let is_recent = |since: jiff::Timestamp| observed.now.duration_since(since).as_secs().abs() < SETTLE_SECONDS;
    let fresh = observed
        .staying()
        .find(|other| other.running().and_then(pods::ready_since).is_some_and(is_recent))?;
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
fn clear(observed: &Observed, desired: &DesiredState, member: &ObservedMember, leaving: &Leaving) -> Plan {
    let name = member.name().to_owned();
    if let Some(pod) = member.pod.as_ref().filter(|pod| !pods::is_terminating(pod)) {
        let uid = pod.uid().unwrap_or_default();
        return Plan::new(
            phase(leaving),
            Step::DeletePod { pod: name, uid },
            format!("{} was removed from the cluster; deleting its pod", member.name()),
        );
    }
    if leaving.reason != LeavingReason::Lost
        && member
            .pod
            .as_ref()
            .is_some_and(|pod| !pods::is_stranded(pod, observed.now))
    {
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
        return release_volume(observed, desired, member, claim, leaving);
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

/// Deletes the volume at once only if a person asked for the removal and the cluster is complete without it, or if the
/// member was never a voter.
fn release_volume(
    observed: &Observed,
    desired: &DesiredState,
    member: &ObservedMember,
    volume: &PersistentVolumeClaim,
    leaving: &Leaving,
) -> Plan {
    let retention = &observed.cluster.spec.storage.retention;
    let (claim, reason) = (volume.name_any(), format!("{:?}", leaving.reason));
    let plan = |step: Step, what: &str| {
        Plan::new(
            phase(leaving),
            step,
            format!("{} was removed from the cluster; {what}", member.name()),
        )
    };
    if retention.when_scaled == WhenGone::Retain || leaving.reason.discards_data() {
        return plan(Step::RetainVolume { claim, reason }, "keeping its volume claim");
    }
    let is_requested = matches!(leaving.reason, LeavingReason::ScaleIn | LeavingReason::Replaced)
        && observed.staying().filter(|other| other.is_healthy()).count() >= desired.replicas;
    let seconds = retention.seconds_after_repair();
    let step = Step::DeleteVolume {
        claim: claim.clone(),
        uid: volume.uid().unwrap_or_default(),
    };
    let deletion = plan(step, "deleting its volume claim");
    if (is_requested || !member.was_voter() || seconds == 0) && safety::check(observed, desired, &deletion).is_ok() {
        return deletion;
    }
    plan(
        Step::RetireVolume { claim, reason },
        &format!("keeping its volume claim for {seconds} s"),
    )
}

fn phase(leaving: &Leaving) -> Phase {
    match leaving.reason {
        LeavingReason::ScaleIn | LeavingReason::Replaced => Phase::Scaling,
        LeavingReason::QuorumRecovery => Phase::Recovering,
        LeavingReason::RolledBack => Phase::Restoring,
        _ => Phase::Repairing,
    }
}
