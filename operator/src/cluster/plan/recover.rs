//! Recovers from a lost quorum: one member, the survivor, continues alone after its data have been copied.

use jiff::Timestamp;
use kube::ResourceExt;
use taffrail_crds::{
    ConditionType, LeavingReason, QuorumRecovery, RECOVER_FROM, RECOVERY, RecoveryPhase, RecoveryStatus,
};

use super::quorum::quorum;
use super::repair::start_removal;
use super::{Phase, Plan, Step, recoverable_volumes, unhealthy_pod};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::resources::FORCE_NEW_CLUSTER;
use crate::kube::pods;
use crate::work::copy::{is_complete, kept_name};
use crate::work::result;

/// Starts a recovery if one is due, or continues one in progress.
pub fn advance(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if let Some(plan) = revive(observed, desired) {
        return Some(plan);
    }
    match observed.recovery() {
        Some(recovery) => Some(next(observed, desired, recovery)),
        None => start(observed, desired),
    }
}

/// Brings back the EtcdMember of a survivor that has only its volume, for example because it was removed earlier.
fn revive(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if observed.recovery().is_some() && observed.has_orphans() {
        return super::begin::recreate_member(observed, desired);
    }
    let may_recover = observed.cluster.has(ConditionType::QuorumLost)
        && observed.cluster.spec.quorum_recovery != QuorumRecovery::Disabled;
    let survivor = observed
        .recover_from()
        .filter(|_| may_recover && observed.member_list.is_err())?;
    let (member, claim) = recoverable_volumes(observed).find(|(member, _)| *member == survivor)?;
    let why = format!("recovering the quorum from the kept volume of {member}");
    let step = Step::ReviveVolume {
        claim: claim.name_any(),
        member: member.into(),
    };
    Some(Plan::new(Phase::Recovering, step, why))
}

fn start(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if observed.member_list.is_ok() {
        return forget_request(observed);
    }
    if observed.is_cut_off() || observed.cluster_id().is_none() || desired.replicas == 0 {
        return None;
    }
    let survivor = match observed.cluster.spec.quorum_recovery {
        QuorumRecovery::Disabled => return None,
        QuorumRecovery::Manual => requested_survivor(observed)?,
        QuorumRecovery::Automatic => requested_survivor(observed).or_else(|| newest_survivor(observed))?,
    };
    Some(start_with(observed, survivor))
}

/// Removes the annotation that requested a recovery once all members are healthy. Otherwise the next lost quorum would
/// be recovered from the same member, although another may have newer data by then. While a member is unhealthy the
/// annotation stays: a person may have noticed the loss before the operator did.
fn forget_request(observed: &Observed) -> Option<Plan> {
    let survivor = observed.cluster.annotations().get(RECOVER_FROM)?;
    if observed.repeats_recovery() || !observed.members.iter().all(ObservedMember::is_healthy) {
        return None;
    }
    let before = observed
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.recovery.clone());
    let why = format!("ignoring the request to recover from {survivor}, because all members are healthy");
    Some(Plan::new(Phase::Running, Step::RecoverQuorum(before), why))
}

fn start_with(observed: &Observed, survivor: &ObservedMember) -> Plan {
    let recovery = RecoveryStatus {
        survivor: survivor.name().to_owned(),
        started: observed.now.to_string(),
        ..RecoveryStatus::default()
    };
    let why = format!("recovering the quorum: {} continues alone", survivor.name());
    Plan::new(Phase::Recovering, Step::RecoverQuorum(Some(recovery)), why)
}

/// Cancels the recovery until the survivor is modified, or changes the survivor while it does not serve.
fn cancelled_or_changed(observed: &Observed, recovery: &RecoveryStatus) -> Option<Plan> {
    let request = observed.cluster.annotations().get(RECOVERY).map(String::as_str);
    if request == Some("cancel") && recovery.phase < RecoveryPhase::Forcing {
        let why = "the recovery was cancelled; all members start again unchanged";
        return Some(Plan::new(Phase::Recovering, Step::RecoverQuorum(None), why));
    }
    let other = requested_survivor(observed).filter(|member| member.name() != recovery.survivor)?;
    Some(start_with(observed, other))
}

/// Returns the survivor that a person chose, if that person also confirmed the data loss with the cluster's name. A
/// recovery can only be requested after the operator has reported the quorum as lost.
fn requested_survivor(observed: &Observed) -> Option<&ObservedMember> {
    if !observed.cluster.has(ConditionType::QuorumLost) && observed.recovery().is_none() {
        return None;
    }
    let member = observed.member(observed.recover_from()?)?;
    (survives_restart_with_data(member) && member.record.spec.volume_uid.is_some()).then_some(member)
}

/// Returns whether the data survive the deletion of the member's pod, which is the first step.
fn survives_restart_with_data(member: &ObservedMember) -> bool {
    member.has_its_data() && !member.is_losing_its_volume()
}

/// Returns the member with the newest log once a quorum can no longer form. For a member that does not answer, the last
/// term and index in the cluster's status count.
fn newest_survivor(observed: &Observed) -> Option<&ObservedMember> {
    let voters = || observed.members.iter().filter(|member| member.was_voter());
    let with_data = || voters().filter(|member| member.has_its_data());
    if with_data().count() >= quorum(voters().count()) {
        return None;
    }
    let with_data =
        with_data().filter(|member| survives_restart_with_data(member) && !member.has_lost_its_data(observed));
    with_data.max_by_key(|member| last_entry(observed, member))
}

fn last_entry(observed: &Observed, member: &ObservedMember) -> (u64, u64, std::cmp::Reverse<i64>) {
    let serial = std::cmp::Reverse(member.record.spec.serial);
    if let Ok(facts) = &member.facts {
        return (facts.raft_term, facts.raft_index, serial);
    }
    let summaries = observed.cluster.status.as_ref().map(|status| &status.members);
    let known = summaries.into_iter().flatten().find(|one| one.name == member.name());
    let number = |of: Option<i64>| of.and_then(|value| u64::try_from(value).ok()).unwrap_or(0);
    known.map_or((0, 0, serial), |one| {
        (number(one.raft_term), number(one.raft_index), serial)
    })
}

fn next(observed: &Observed, desired: &DesiredState, recovery: &RecoveryStatus) -> Plan {
    if (recovery.phase < RecoveryPhase::Forcing || observed.member_list.is_err())
        && let Some(plan) = cancelled_or_changed(observed, recovery)
    {
        return plan;
    }
    let Some(survivor) = observed.member(&recovery.survivor) else {
        let why = format!(
            "the recovery cannot continue, because the EtcdMember of the survivor {} was deleted",
            recovery.survivor
        );
        return Plan::blocked(Phase::Recovering, why);
    };
    if survivor.is_leaving() {
        let step = Step::CancelMemberRemoval {
            member: recovery.survivor.clone(),
        };
        return Plan::new(
            Phase::Recovering,
            step,
            format!("keeping the survivor {}", recovery.survivor),
        );
    }
    match recovery.phase {
        RecoveryPhase::Stopping => stop(observed, recovery),
        RecoveryPhase::KeepingAside => keep_aside(observed, survivor, recovery),
        RecoveryPhase::Forcing => force(observed, desired, survivor, recovery),
        RecoveryPhase::Restarting => restart(observed, desired, survivor, recovery),
        RecoveryPhase::Done => Plan::wait(Phase::Recovering, "done"),
    }
}

fn stop(observed: &Observed, recovery: &RecoveryStatus) -> Plan {
    let pods = || {
        observed
            .members
            .iter()
            .filter_map(|member| Some((member.name(), member.pod.as_ref()?)))
    };
    if let Some((name, pod)) = pods().find(|(_, pod)| !pods::is_terminating(pod)) {
        let (pod, uid) = (name.to_owned(), pod.uid().unwrap_or_default());
        return Plan::new(
            Phase::Recovering,
            Step::DeletePod { pod, uid },
            format!("stopping {name} for the recovery"),
        );
    }
    match pods().find(|(name, _)| *name == recovery.survivor) {
        Some((name, _)) => Plan::wait(Phase::Recovering, format!("waiting for the pod of {name} to terminate")),
        None => next_phase(
            recovery,
            RecoveryPhase::KeepingAside,
            observed.now,
            "all members have stopped",
        ),
    }
}

fn keep_aside(observed: &Observed, survivor: &ObservedMember, recovery: &RecoveryStatus) -> Plan {
    let claim = kept_name(recovery);
    let copied = observed
        .kept
        .iter()
        .any(|kept| kept.name_any() == claim && is_complete(kept));
    if copied {
        return next_phase(
            recovery,
            RecoveryPhase::Forcing,
            observed.now,
            "the survivor's data have been copied",
        );
    }
    if observed.cluster.annotations().get(RECOVERY).map(String::as_str) == Some("without-copy") {
        let why = "continuing without a copy of the survivor's data, as requested";
        return next_phase(recovery, RecoveryPhase::Forcing, observed.now, why);
    }
    let pod = observed.copy_pod.as_ref();
    // Kubernetes restarts its container, but not a pod that was evicted.
    if let Some(pod) = pod.filter(|pod| result::phase(pod) == "Failed" && !pods::is_terminating(pod)) {
        let why = format!("starting the copy again: {}", result::failure(pod).message);
        let (pod, uid) = (claim, pod.uid().unwrap_or_default());
        return Plan::new(Phase::Recovering, Step::DeletePod { pod, uid }, why);
    }
    let obstacle = pod
        .and_then(result::obstacle)
        .map_or(String::new(), |why| format!(": {why}"));
    let why = format!(
        "copying the survivor's data to {claim}{obstacle}. If no volume can be provisioned for the copy, continue without it \
        or cancel: kubectl annotate etcdcluster {} {RECOVERY}=without-copy (or {RECOVERY}=cancel)",
        observed.names.cluster
    );
    let survivor = survivor.name().to_owned();
    Plan::new(Phase::Recovering, Step::CopyVolume { survivor, claim }, why)
}

fn force(observed: &Observed, desired: &DesiredState, survivor: &ObservedMember, recovery: &RecoveryStatus) -> Plan {
    let name = survivor.name().to_owned();
    if !survivor.record.spec.force_new_cluster {
        let step = Step::ForceNewCluster { member: name, on: true };
        return Plan::new(
            Phase::Recovering,
            step,
            format!("{} restarts with --force-new-cluster", recovery.survivor),
        );
    }
    if survivor.pod.is_none() {
        return start_survivor(observed, desired, survivor);
    }
    let alone = observed
        .member_list
        .as_ref()
        .is_ok_and(|member_list| member_list.members.len() == 1);
    match alone && survivor.is_healthy() {
        true => next_phase(
            recovery,
            RecoveryPhase::Restarting,
            observed.now,
            "the survivor serves as a cluster of one",
        ),
        false => await_survivor(observed, desired, survivor),
    }
}

fn await_survivor(observed: &Observed, desired: &DesiredState, survivor: &ObservedMember) -> Plan {
    let why = format!("{}: {}", survivor.name(), survivor.why_unhealthy().unwrap_or_default());
    super::join::ensure_running(observed, desired, survivor)
        .or_else(|| unhealthy_pod::fall_back(observed, desired, survivor))
        .or_else(|| unhealthy_pod::try_declared(observed, desired, survivor))
        .unwrap_or_else(|| Plan::wait(Phase::Recovering, why))
}

fn start_survivor(observed: &Observed, _: &DesiredState, survivor: &ObservedMember) -> Plan {
    if let Some(problem) = &observed.blocked_pods {
        return Plan::blocked(Phase::Recovering, format!("{}: {}", problem.reason, problem.message));
    }
    let member = survivor.name().to_owned();
    let why = format!("starting {member}");
    Plan::new(Phase::Recovering, Step::CreatePod { member }, why)
}

/// Deletes the other members' EtcdMembers but keeps their volumes, then restarts the survivor as a normal member.
fn restart(observed: &Observed, desired: &DesiredState, survivor: &ObservedMember, recovery: &RecoveryStatus) -> Plan {
    let name = survivor.name().to_owned();
    if survivor.record.spec.force_new_cluster {
        return Plan::new(
            Phase::Recovering,
            Step::ForceNewCluster {
                member: name,
                on: false,
            },
            "removing --force-new-cluster from the survivor",
        );
    }
    // A member that was leaving for another reason may have newer data than the survivor, too.
    let is_abandoned = |member: &ObservedMember| {
        member
            .record
            .spec
            .leaving
            .as_ref()
            .is_some_and(|leaving| leaving.reason.discards_data())
    };
    if let Some(other) = observed
        .members
        .iter()
        .find(|member| member.name() != survivor.name() && !is_abandoned(member))
    {
        let message = format!("the quorum was recovered from {}", recovery.survivor);
        return start_removal(Phase::Recovering, other, LeavingReason::QuorumRecovery, &message);
    }
    if let Some(plan) = super::leave::finish(observed, desired) {
        return plan;
    }
    if survivor
        .pod
        .as_ref()
        .is_some_and(|pod| pods::has_flag(pod, FORCE_NEW_CLUSTER) && !pods::is_terminating(pod))
    {
        let uid = survivor.pod.as_ref().and_then(|pod| pod.uid()).unwrap_or_default();
        return Plan::new(
            Phase::Recovering,
            Step::DeletePod { pod: name, uid },
            "restarting the survivor as a normal member",
        );
    }
    if survivor.pod.is_none() {
        return start_survivor(observed, desired, survivor);
    }
    match survivor.is_healthy() {
        true => next_phase(recovery, RecoveryPhase::Done, observed.now, "the quorum is recovered"),
        false => await_survivor(observed, desired, survivor),
    }
}

fn next_phase(recovery: &RecoveryStatus, phase: RecoveryPhase, now: Timestamp, why: &str) -> Plan {
    let kept = (phase >= RecoveryPhase::Forcing).then(|| kept_name(recovery));
    let recovery = RecoveryStatus {
        phase,
        kept_aside: kept,
        finished: (phase == RecoveryPhase::Done).then(|| now.to_string()),
        ..recovery.clone()
    };
    Plan::new(Phase::Recovering, Step::RecoverQuorum(Some(recovery)), why)
}
