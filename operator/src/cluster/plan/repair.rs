//! Replaces members that do not recover by themselves.

use kube::ResourceExt;
use taffrail_crds::{Leaving, LeavingReason, REPLACE};

use super::quorum::quorum;
use super::unhealthy_pod::runs_elsewhere;
use super::{Phase, Plan, Step, must_be_replaced, waits_for_room};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use taffrail_etcd_client::{Alarm, AlarmKind, DataHash, MemberList};

/// Replaces a member with corrupt data at once. Its alarm is cleared after the member is gone.
pub fn corrupt_alarms(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let member_list = observed.member_list.as_ref().ok()?;
    let alarm = observed.alarms.iter().find(|alarm| alarm.kind == AlarmKind::Corrupt)?;
    if alarm.is_of_adoption() {
        let why = "another cluster has taken over the clients with `taffrail adopt`, so this one refuses writes. Delete it \
            once nothing uses it. To use this cluster again instead of the other one, run: etcdctl alarm disarm";
        return Some(Plan::blocked(Phase::Degraded, why));
    }
    if alarm.is_unattributed() {
        return Some(unattributed(observed, member_list, *alarm));
    }
    if member_list.members.iter().all(|one| one.id != alarm.member_id) {
        return Some(Plan::new(
            Phase::Repairing,
            Step::DisarmAlarm(*alarm),
            "clearing the corruption alarm, because the corrupt member was removed",
        ));
    }
    let member = observed.by_id(alarm.member_id)?;
    let message = "etcd found that its data differ from the other members'";
    Some(remove_corrupt(member, message))
}

fn remove_corrupt(member: &ObservedMember, message: &str) -> Plan {
    if member.is_leaving() {
        return Plan::wait(Phase::Repairing, format!("removing {}: {message}", member.name()));
    }
    start_removal(Phase::Repairing, member, LeavingReason::Corrupt, message)
}

/// Handles an alarm that does not name the corrupt member: the data of the majority are right, or a person decides.
fn unattributed(observed: &Observed, member_list: &MemberList, alarm: Alarm) -> Plan {
    let marked = observed.members.iter().find(|member| member.wants_replacement());
    let members_with_other_data = || members_with_other_data(observed, member_list);
    let wrong = marked.or_else(|| observed.by_id(*members_with_other_data()?.first()?));
    if let Some(wrong) = wrong {
        return remove_corrupt(wrong, "its data differ from the other members'");
    }
    if members_with_other_data().is_some() {
        let why = "clearing the corruption alarm, because all members have the same data again";
        return Plan::new(Phase::Repairing, Step::DisarmAlarm(alarm), why);
    }
    let why = "etcd found that data differ between members, but not which member is wrong. Members refuse \
        writes until you decide. Compare the members with `etcdctl endpoint hashkv --cluster`, then replace the wrong one: kubectl \
        annotate etcdmember NAME etcd.taffrail.dev/replace=corrupt";
    Plan::blocked(Phase::Repairing, why)
}

/// Returns the voters whose data differ from the majority's. None if a hash is missing or there is no majority.
fn members_with_other_data(observed: &Observed, member_list: &MemberList) -> Option<Vec<u64>> {
    let voters = member_list.members.iter().filter(|one| !one.is_learner);
    let hashes: Option<Vec<_>> = voters
        .map(|one| Some((one.id, *observed.data_hashes.get(&one.id)?)))
        .collect();
    let hashes = hashes?;
    let have = |hash: DataHash| hashes.iter().filter(|(_, other)| *other == hash).count();
    let (_, right) = hashes.iter().find(|(_, hash)| have(*hash) >= quorum(hashes.len()))?;
    let comparable = hashes
        .iter()
        .all(|(_, hash)| hash.compact_revision == right.compact_revision);
    let wrong = hashes.iter().filter(|(_, hash)| hash != right).map(|(id, _)| *id);
    comparable.then(|| wrong.collect())
}

/// Replaces a member that has failed.
pub fn replace_failed(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let member_list = observed.member_list.as_ref().ok().filter(|_| !member.is_leaving())?;
    let (reason, message) = why_replace(observed, desired, member_list, member)?;
    Some(start_removal(Phase::Repairing, member, reason, &message))
}

fn why_replace(
    observed: &Observed,
    desired: &DesiredState,
    member_list: &MemberList,
    member: &ObservedMember,
) -> Option<(LeavingReason, String)> {
    let listed = member_list.find(&member.record.spec.peer_url);
    if member.record.spec.member_id.is_some() && listed.is_none() {
        return Some((
            LeavingReason::Stuck,
            "it was removed from etcd's member list by something other than the operator".into(),
        ));
    }
    if !member.has_its_data() {
        return Some((LeavingReason::DataLost, "its volume claim has been deleted".into()));
    }
    if let Some(evidence) = &member.data_loss {
        return Some((LeavingReason::DataLost, evidence.clone()));
    }
    let evidence = Evidence::of(observed, member);
    if evidence.is_in_use() {
        return None;
    }
    let learner = listed.is_none_or(|listed| listed.is_learner);
    if member.wants_replacement() || (learner && must_be_replaced(desired, member)) {
        return Some((LeavingReason::Replaced, "it is to be replaced, and does not run".into()));
    }
    let has_never_started = listed.is_some_and(|listed| listed.is_learner && listed.name.is_empty());
    if has_never_started && !evidence.runs && has_stale_initial_cluster(member, member_list) {
        return Some((
            LeavingReason::Stuck,
            "the membership changed before it could join".into(),
        ));
    }
    let pod = member.pod.as_ref()?;
    // A member that fails during its rollout returns to the proven pod first.
    let is_on_trial = desired.runs_declared_pod(member) && desired.has_pending_rollout();
    let works_for_others = runs_elsewhere(observed, member) && !is_on_trial;
    if evidence.keeps_crashing() && works_for_others {
        return Some((
            LeavingReason::DataLost,
            "it keeps crashing while other members run with the same configuration".into(),
        ));
    }
    let timeout = i64::from(observed.cluster.spec.repair.replace_after_seconds);

    let reason = if learner {
        LeavingReason::Stuck
    } else {
        LeavingReason::Lost
    };
    let is_bound = member
        .volume
        .as_ref()
        .and_then(|claim| claim.spec.as_ref())
        .is_some_and(|spec| spec.volume_name.is_some());
    // A new member would have the same problem.
    let is_futile = pods::waits_for_pull(pod)
        || waits_for_room(member)
        || (learner && !is_bound && pods::why_unscheduled(pod).is_some());
    let is_member_at_fault = pods::is_stranded(pod, observed.now)
        || member.is_losing_its_volume()
        || (!is_futile && (works_for_others || desired.runs_proven_pod(member)));
    let message = || format!("it has been unhealthy for {} s", evidence.failing_seconds);
    (is_member_at_fault && evidence.has_failed_for(timeout, learner && !pods::is_terminating(pod)))
        .then(|| (reason, message()))
}

/// etcd admits a new member only if its `--initial-cluster` names exactly the present members.
fn has_stale_initial_cluster(member: &ObservedMember, member_list: &MemberList) -> bool {
    let entries = member
        .record
        .spec
        .initial_cluster
        .iter()
        .flat_map(|entries| entries.split(','));
    let mut urls = entries.filter_map(|entry| Some(entry.split_once('=')?.1));
    urls.any(|url| member_list.find(url).is_none())
}

/// Stores the decision to remove a member before etcd removes it.
pub fn start_removal(phase: Phase, member: &ObservedMember, reason: LeavingReason, message: &str) -> Plan {
    let leaving = Leaving {
        reason,
        message: message.into(),
    };
    let why = format!("removing {}: {message}", member.name());
    let step = Step::StartMemberRemoval {
        member: member.name().to_owned(),
        leaving,
    };
    Plan::new(phase, step, why)
}

/// Removes members from etcd's list that have no EtcdMember: somebody added them by hand, or their EtcdMember and
/// volume were deleted.
pub fn remove_unknown(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let member_list = observed.member_list.as_ref().ok()?;
    let unknown = member_list.members.iter().find(|one| {
        let known = |member: &ObservedMember| one.peer_urls.contains(&member.record.spec.peer_url);
        !observed.members.iter().any(known)
    })?;
    if observed.has_orphans() {
        return None;
    }
    let step = Step::RemoveMember {
        id: unknown.id,
        member: unknown.name.clone(),
    };
    let why = format!(
        "removing {:x} ({}) from etcd's member list, because it has no EtcdMember",
        unknown.id, unknown.name
    );
    Some(Plan::new(Phase::Repairing, step, why))
}

impl ObservedMember {
    /// Returns whether somebody requested a replacement by annotation.
    pub fn wants_replacement(&self) -> bool {
        self.record.annotations().contains_key(REPLACE)
    }
}
