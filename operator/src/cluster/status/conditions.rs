//! The conditions of an EtcdCluster. Pure.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use taffrail_crds::ConditionType::{
    self, Adopted, AuthReady, Available, BackupReady, CertificatesValid, Degraded, Paused, Progressing, QuorumLost,
    Reachable, Ready, StorageResizing, Vetoed,
};
use taffrail_crds::{AdoptionPhase, condition};

use super::{SecurityState, serves, space, summary};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::{
    Decision, PAUSED, Phase, Plan, Step, VOTER, describe_adoption, is_outdated, is_quorum_lost, is_resizing,
    recoverable_volumes, time_text, waiting_update,
};
use crate::kube::pods;
use crate::problem::Problem;

/// Seconds without a quorum after which the condition QuorumLost becomes true.
const PATIENCE_SECONDS: i64 = 60;

type Of<'a> = dyn Fn(ConditionType, bool, &str, &str) -> Condition + 'a;

pub fn conditions(
    observed: &Observed,
    desired: &DesiredState,
    decision: &Decision,
    security: &SecurityState,
    before: &[Condition],
) -> Vec<Condition> {
    let plan = &decision.shown;
    let at = (Time(observed.now), observed.cluster.metadata.generation);
    let of = |kind: ConditionType, status: bool, reason: &str, message: &str| {
        condition(before, kind.name(), status, (reason, message), (at.0.clone(), at.1))
    };
    let unhealthy: Vec<String> = observed
        .members
        .iter()
        .filter(|member| was_healthy_before(member))
        .filter_map(describe_unhealthy)
        .collect();
    let idle = plan.step == Step::Nothing;
    let why = plan.why.as_str();
    let lost = is_lost(observed, before);
    let mut all = vec![
        ready(observed, desired, plan, &of),
        available(observed, desired, &of),
        match observed.is_cut_off() {
            true => of(Reachable, false, "MembersUnreachable", &observed.describe_cut_off()),
            false => of(
                Reachable,
                true,
                "MembersReachable",
                "the operator can reach all running members",
            ),
        },
        of(Progressing, !idle, plan.phase.name(), why),
        degraded(observed, &unhealthy, &of),
        match lost {
            true => of(QuorumLost, true, lost_reason(observed), &lost_message(observed)),
            false if observed.cluster_id().is_none() => {
                of(QuorumLost, false, "Bootstrapping", "the cluster is being bootstrapped")
            }
            false => of(
                QuorumLost,
                false,
                "QuorumNotLost",
                "the cluster has a quorum, or is expected to get it back by itself",
            ),
        },
        match is_resizing(observed) {
            true => of(
                StorageResizing,
                true,
                "ExpandingVolumes",
                "volumes are being expanded to spec.storage.size",
            ),
            false => of(StorageResizing, false, "UpToDate", "volumes have the requested size"),
        },
        match observed.cluster.spec.paused {
            true => of(Paused, true, "Paused", PAUSED),
            false => of(Paused, false, "NotPaused", "the operator manages the cluster"),
        },
        match &decision.veto {
            Some(veto) => of(Vetoed, true, veto.reason, &veto.message),
            None => of(Vetoed, false, "NoVeto", "the safety check refuses no step"),
        },
    ];
    all.extend(adopted(observed, &of));
    all.extend(certificates(observed, &of));
    all.extend(auth(observed, security, &of));
    all.extend(backups(observed, &of));
    let space = space::conditions(observed);
    all.extend(
        space
            .iter()
            .map(|(kind, status, reason, message)| of(*kind, *status, reason, message)),
    );
    all
}

/// The condition that `kubectl wait`, Helm, Argo CD and Flux rely on.
fn ready(observed: &Observed, desired: &DesiredState, plan: &Plan, of: &Of) -> Condition {
    let serving = observed.members.iter().filter(|member| serves(member)).count();
    let is_waiting = waiting_update(observed, desired).is_some();
    let is_current = |member: &ObservedMember| is_waiting || !is_outdated(desired, member);
    let is_ready = observed.cluster_id().is_some()
        && observed.problems.is_empty()
        && observed.alarms.is_empty()
        && serving == observed.members.len()
        && serving == desired.replicas
        && observed.members.iter().all(is_current);
    match (is_ready, plan.phase) {
        (true, _) => of(Ready, true, "AllMembersReady", "every member is healthy and up to date"),
        (false, Phase::Hibernated) if plan.step == Step::Nothing => of(
            Ready,
            true,
            "Hibernated",
            "spec.replicas is 0: all members are stopped, their data are kept",
        ),
        (false, phase) => of(Ready, false, phase.name(), &plan.why),
    }
}

fn available(observed: &Observed, desired: &DesiredState, of: &Of) -> Condition {
    let kind = Available;
    match &observed.member_list {
        // With an invalid spec, the members that exist are desired, which may be none.
        _ if desired.replicas == 0 && observed.cluster.spec.replicas == 0 => {
            of(kind, false, "Hibernated", "spec.replicas is 0")
        }
        // The EtcdCluster was recreated, and has not adopted the running members or stored their cluster's ID yet.
        _ if observed.cluster_id().is_none() && has_ready_voter(observed) => of(
            kind,
            true,
            "MembersReady",
            "members are ready, so the cluster has a quorum",
        ),
        _ if observed.is_bootstrapping() => of(kind, false, "Bootstrapping", "the cluster is being bootstrapped"),
        Ok(_) => of(kind, true, "QuorumAvailable", "the cluster has a quorum"),
        Err(_) if observed.is_cut_off() => of(
            kind,
            true,
            "MembersReady",
            "members are ready, so the cluster has a quorum",
        ),
        Err(error) => of(kind, false, "NoQuorum", &error.to_string()),
    }
}

fn has_ready_voter(observed: &Observed) -> bool {
    let of_members = observed.members.iter().filter_map(|member| member.pod.as_ref());
    of_members
        .chain(&observed.strays)
        .any(|pod| pods::role_of(pod) == VOTER && pods::ready(pod).is_some() && !pods::is_terminating(pod))
}

/// Until a member has been healthy once it counts as starting, not as failed.
fn was_healthy_before(member: &ObservedMember) -> bool {
    let status = member.record.status.as_ref();
    status.is_some_and(|status| status.first_healthy.is_some())
}

fn describe_unhealthy(member: &ObservedMember) -> Option<String> {
    Some(format!("{}: {}", member.name(), member.why_unhealthy()?))
}

fn degraded(observed: &Observed, unhealthy: &[String], of: &Of) -> Condition {
    if let Some(problem) = observed.problems.first() {
        let all: Vec<&str> = observed
            .problems
            .iter()
            .map(|problem| problem.message.as_str())
            .collect();
        return of(Degraded, true, problem.reason, &all.join("; "));
    }
    if let Some(alarm) = observed.alarms.first() {
        let message = match alarm.is_unattributed() {
            true => "etcd found that data differ between members, but not which member is wrong".to_owned(),
            false => format!(
                "etcd raised the alarm {:?} for member {:x}",
                alarm.kind, alarm.member_id
            ),
        };
        return of(Degraded, true, "AlarmActive", &message);
    }
    let is_starting = observed.members.iter().any(|member| !member.is_healthy());
    match unhealthy.is_empty() || observed.cluster.spec.replicas == 0 {
        true if is_starting => of(
            Degraded,
            false,
            "MembersStarting",
            "members are starting; no member that was healthy before has failed",
        ),
        true => of(Degraded, false, "AllMembersHealthy", "every member is healthy"),
        false => of(Degraded, true, "MembersUnhealthy", &unhealthy.join("; ")),
    }
}

fn problem_of(observed: &Observed, condition: ConditionType) -> Option<&Problem> {
    let mut problems = observed.problems.iter();
    problems.find(|problem| problem.condition == Some(condition))
}

/// A cluster that does not take over another one has no such condition.
fn adopted(observed: &Observed, of: &Of) -> Option<Condition> {
    let adoption = observed.adoption.as_ref()?;
    let (reason, message) = describe_adoption(observed);
    Some(of(Adopted, adoption.phase == AdoptionPhase::Switched, reason, &message))
}

fn certificates(observed: &Observed, of: &Of) -> Option<Condition> {
    let tls = &observed.cluster.spec.tls;
    if !tls.client.is_on() && !tls.peer.is_on() {
        return None;
    }
    let found = problem_of(observed, CertificatesValid);
    Some(match found.or(observed.blocked_pods.as_ref()) {
        Some(problem) => of(CertificatesValid, false, problem.reason, &problem.message),
        None => of(CertificatesValid, true, "Valid", "every certificate is valid"),
    })
}

fn auth(observed: &Observed, security: &SecurityState, of: &Of) -> Option<Condition> {
    let desired = observed.cluster.spec.auth.as_ref()?.enabled;
    Some(match problem_of(observed, AuthReady) {
        Some(problem) => of(AuthReady, false, problem.reason, &problem.message),
        None if desired == security.auth_enabled => of(AuthReady, true, "Synced", "authentication matches spec.auth"),
        None => of(
            AuthReady,
            false,
            "Pending",
            "authentication does not match spec.auth yet",
        ),
    })
}

/// Copies the summary in `status.backup`. A cluster without backups has no such condition.
fn backups(observed: &Observed, of: &Of) -> Option<Condition> {
    let summary = observed.cluster.status.as_ref()?.backup.as_ref()?;
    let reason = if summary.reason.is_empty() {
        "Unknown"
    } else {
        &summary.reason
    };
    Some(of(BackupReady, summary.ready, reason, &summary.message))
}

/// Returns whether the quorum is lost for good, or has been missing for so long that a person should check.
fn is_lost(observed: &Observed, before: &[Condition]) -> bool {
    if observed.member_list.is_ok()
        || observed.is_cut_off()
        || observed.cluster_id().is_none()
        || observed.cluster.spec.replicas == 0
    {
        return false;
    }
    let away = before
        .iter()
        .find(|one| one.type_ == Available.name() && one.status == "False");
    let seconds = away.map_or(0, |one| {
        observed.now.as_second() - one.last_transition_time.0.as_second()
    });
    // Available is also false during bootstrap and hibernation. That time does not count.
    let is_overdue = |member: &ObservedMember| {
        let since = member
            .record
            .status
            .as_ref()
            .and_then(|status| status.unhealthy_since.as_ref());
        let since = since.and_then(|since| since.parse::<jiff::Timestamp>().ok());
        since.is_some_and(|since| observed.now.duration_since(since).as_secs() >= PATIENCE_SECONDS)
    };
    is_quorum_lost(observed) || (seconds >= PATIENCE_SECONDS && observed.members.iter().any(is_overdue))
}

fn lost_reason(observed: &Observed) -> &'static str {
    if is_quorum_lost(observed) {
        "DataLost"
    } else {
        "NoQuorum"
    }
}

/// Returns the state of each member and the command for a recovery, so that a person can choose the survivor.
fn lost_message(observed: &Observed) -> String {
    let before = observed.cluster.status.clone().unwrap_or_default();
    let of = |member: &ObservedMember| {
        let known = summary(observed, member, &before);
        let state = known.reason.unwrap_or_else(|| "answering".into());
        let data = if member.has_lost_its_data(observed) {
            "data lost"
        } else if member.pod.is_none() {
            "data not checked"
        } else {
            "data intact"
        };
        let what = if member.facts.is_ok() {
            "last entry"
        } else {
            "last known entry"
        };
        let last = match (known.raft_index, known.raft_term) {
            (Some(index), Some(term)) if member.data_loss.is_none() => format!("{what} {index} of term {term}"),
            _ => "last entry unknown".to_owned(),
        };
        format!("{}: {state}, {data}, {last}", known.name)
    };
    let kept =
        recoverable_volumes(observed).map(|(member, _)| format!("{member}: removed earlier, its volume is kept"));
    let facts: Vec<String> = observed.members.iter().map(of).chain(kept).collect();
    // A new condition begins now.
    let since = observed.quorum_lost_since().unwrap_or_else(|| time_text(observed.now));
    let repeated = if observed.repeats_recovery() {
        ". The annotation with the present request belongs to an earlier loss and is ignored"
    } else {
        ""
    };
    format!(
        "{}. To continue with the data of one member and lose newer data of the others: kubectl annotate --overwrite \
        etcdcluster {name} etcd.taffrail.dev/recover-from=MEMBER etcd.taffrail.dev/accept-data-loss={name}/{since}\
        {repeated}. If no member has usable data, go back to a backup: kubectl taffrail roll-back {name} --to BACKUP \
        --accept-data-loss {name}",
        facts.join("; "),
        name = observed.names.cluster,
    )
}
