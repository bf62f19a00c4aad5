//! Computes the status and the conditions of an EtcdCluster from the observed state, and writes them if they changed.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use taffrail_crds::{
    AdoptionPhase, CLUSTER, CertificateStatus, ConditionType, EtcdCluster, EtcdClusterStatus, EtcdMember,
    EtcdMemberStatus, MemberSummary, UpgradeStatus, condition,
};

use ConditionType::{
    Adopted, AuthReady, Available, BackupReady, CertificatesValid, Degraded, Paused, Progressing, QuorumLost,
    Reachable, Ready, StorageResizing,
};

use super::desired::DesiredState;
use super::observe::{Observed, ObservedMember};
use super::plan::{
    PAUSED, Phase, Plan, Step, are_caused_by_operator, describe_adoption, is_outdated, is_quorum_lost, is_resizing,
    largest_claim_size, time_text, waiting_update,
};
use super::{Error, pods};
use crate::context::Context;
use crate::controllers::maintenance::space;
use crate::names::CLIENT_PORT;
use crate::problem::Problem;
use crate::runtime::objects::write_status;

/// Seconds without a quorum after which the condition QuorumLost becomes true.
const PATIENCE_SECONDS: i64 = 60;

/// State of TLS and authentication, which is not part of the observed state.
pub struct SecurityState {
    pub certificates: Vec<CertificateStatus>,
    pub auth_enabled: bool,
}

/// Returns the new status.
pub fn status(observed: &Observed, desired: &DesiredState, plan: &Plan, security: &SecurityState) -> EtcdClusterStatus {
    let before = observed.cluster.status.clone().unwrap_or_default();
    let healthy = observed.members.iter().filter(|member| serves(member)).count();
    let updated = observed
        .members
        .iter()
        .filter(|member| member.pod.is_some() && !is_outdated(desired, member));
    let versions = observed.members.iter().filter_map(ObservedMember::version).min();
    EtcdClusterStatus {
        observed_generation: observed.cluster.metadata.generation,
        replicas: count(observed.members.len()),
        ready_replicas: count(healthy),
        updated_replicas: count(updated.count()),
        ready: Some(format!("{healthy}/{}", observed.cluster.spec.replicas)),
        selector: Some(format!("{CLUSTER}={}", observed.names.cluster)),
        phase: Some(plan.phase.name().into()),
        doing: doing(observed, plan),
        operator: before.operator.clone(),
        volume_size: largest_claim_size(observed).map(str::to_owned),
        cluster_id: before.cluster_id.clone(),
        leader: observed.leader().map(|member| member.name().to_owned()),
        version: versions.map(|version| version.to_string()).or(before.version.clone()),
        next_serial: before.next_serial,
        members: observed
            .members
            .iter()
            .map(|member| summary(observed, member, &before))
            .collect(),
        endpoints: observed
            .members
            .iter()
            .filter(|member| !member.is_leaving())
            .map(|member| url(observed, member))
            .collect(),
        service: Some(format!(
            "{}:{CLIENT_PORT}",
            with_scheme(observed, &observed.names.service_host(&observed.names.client_service()))
        )),
        client_secret: observed
            .cluster
            .spec
            .tls
            .client
            .is_on()
            .then(|| observed.names.application_secret()),
        upgrade: upgrade(observed, desired, plan),
        certificates: security.certificates.clone(),
        recovery: before.recovery.clone(),
        restore: before.restore.clone(),
        adoption: observed.adoption.clone(),
        roll_back: before.roll_back.clone(),
        handled_requests: before.handled_requests.clone(),
        proven_spec: proven_spec(observed, desired).or(before.proven_spec.clone()),
        backup: before.backup.clone(),
        access: before.access.clone(),
        auth_enabled: security.auth_enabled,
        conditions: conditions(observed, desired, plan, security, &before.conditions),
    }
}

fn doing(observed: &Observed, plan: &Plan) -> Option<String> {
    let rejected = observed
        .problems
        .iter()
        .find(|problem| problem.reason == "RequestRejected");
    match (&plan.step, rejected) {
        (Step::Nothing, _) if plan.phase != Phase::Degraded => None,
        (Step::Nothing | Step::Wait(_), _) | (_, None) => Some(plan.why.clone()),
        (_, Some(rejected)) => Some(format!("{}: {}", plan.why, rejected.message)),
    }
}

/// Returns the present spec if a member is healthy with it.
fn proven_spec(observed: &Observed, desired: &DesiredState) -> Option<String> {
    let is_proof =
        |member: &ObservedMember| member.is_healthy() && member.pod.is_some() && !is_outdated(desired, member);
    let is_proven = observed.members.iter().any(is_proof) || are_caused_by_operator(observed, desired);
    (is_proven && desired.blocks_roll.is_none()).then(|| serde_json::to_string(&observed.declared).ok())?
}

/// Returns whether the member serves clients: it is a healthy voter, or the kubelet reports it as ready while the
/// operator cannot reach it.
fn serves(member: &ObservedMember) -> bool {
    match &member.facts {
        Ok(facts) => member.is_healthy() && !facts.is_learner,
        Err(_) => member.is_ready(),
    }
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

fn with_scheme(observed: &Observed, host: &str) -> String {
    let scheme = if observed.cluster.spec.tls.client.is_on() {
        "https"
    } else {
        "http"
    };
    format!("{scheme}://{host}")
}

fn url(observed: &Observed, member: &ObservedMember) -> String {
    format!(
        "{}:{CLIENT_PORT}",
        with_scheme(observed, &observed.names.member_host(member.name()))
    )
}

fn role(member: &ObservedMember) -> Option<String> {
    let facts = member.facts.as_ref().ok()?;
    let role = match (facts.is_learner, member.is_leader()) {
        (true, _) => "learner",
        (_, true) => "leader",
        _ => "follower",
    };
    Some(role.into())
}

/// Summarizes a member. If it does not answer, its last term and index stay, because they show who has the newest data.
fn summary(observed: &Observed, member: &ObservedMember, before: &EtcdClusterStatus) -> MemberSummary {
    let known = before.members.iter().find(|one| one.name == member.name());
    let facts = member.facts.as_ref().ok();
    let number = |value: u64| i64::try_from(value).ok();
    MemberSummary {
        name: member.name().to_owned(),
        id: member.record.spec.member_id.clone(),
        role: role(member),
        healthy: member.is_healthy(),
        reason: member.why_unhealthy(),
        version: facts
            .map(|facts| facts.version.clone())
            .or_else(|| known?.version.clone()),
        endpoint: Some(url(observed, member)),
        db_size_bytes: facts.map(|facts| facts.db_size_bytes).or_else(|| known?.db_size_bytes),
        raft_term: facts
            .and_then(|facts| number(facts.raft_term))
            .or_else(|| known?.raft_term),
        raft_index: facts
            .and_then(|facts| number(facts.raft_index))
            .or_else(|| known?.raft_index),
    }
}

fn upgrade(observed: &Observed, desired: &DesiredState, plan: &Plan) -> Option<UpgradeStatus> {
    let outdated = observed
        .members
        .iter()
        .filter(|member| is_outdated(desired, member))
        .count();
    let versions = || observed.members.iter().filter_map(ObservedMember::version);
    let other = versions().any(|version| version != desired.version);
    let updating = plan.phase == Phase::Updating || desired.blocks_roll.is_some();
    if (outdated == 0 && !(other && updating)) || observed.members.is_empty() {
        return None;
    }
    let from = versions().min().map_or(String::new(), |version| version.to_string());
    let highest = versions().max().map_or(String::new(), |version| version.to_string());
    let down = versions().max().is_some_and(|version| version > desired.version);
    let current = match &plan.step {
        Step::DeletePod { pod, .. } => Some(pod.clone()),
        _ => observed
            .members
            .iter()
            .find(|member| !member.is_healthy())
            .map(|member| member.name().to_owned()),
    };
    Some(UpgradeStatus {
        from: if down { highest } else { from },
        to: desired.version.to_string(),
        progress: format!("{}/{}", observed.members.len() - outdated, observed.members.len()),
        current,
        blocked_by: match waiting_update(observed, desired) {
            Some(waiting) => Some(waiting.why),
            None => matches!(plan.step, Step::Wait(_)).then(|| plan.why.clone()),
        },
    })
}

fn conditions(
    observed: &Observed,
    desired: &DesiredState,
    plan: &Plan,
    security: &SecurityState,
    before: &[Condition],
) -> Vec<Condition> {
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
        _ if desired.replicas == 0 => of(kind, false, "Hibernated", "spec.replicas is 0"),
        _ if observed.cluster_id().is_none() => of(kind, false, "Bootstrapping", "the cluster is being bootstrapped"),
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

type Of<'a> = dyn Fn(ConditionType, bool, &str, &str) -> Condition + 'a;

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

/// Copies the summary of the backup controller. A cluster without backups has no such condition.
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
    is_quorum_lost(observed) || seconds >= PATIENCE_SECONDS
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
        } else {
            "data intact"
        };
        let what = if member.facts.is_ok() {
            "last entry"
        } else {
            "last known entry"
        };
        let last = match (known.raft_index, known.raft_term) {
            (Some(index), Some(term)) => format!("{what} {index} of term {term}"),
            _ => "last entry unknown".to_owned(),
        };
        format!("{}: {state}, {data}, {last}", known.name)
    };
    let facts: Vec<String> = observed.members.iter().map(of).collect();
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
        {repeated}",
        facts.join("; "),
        name = observed.names.cluster,
    )
}

/// Writes the status if it changed, and returns the updated object. After a conflict, the next reconcile computes it
/// again.
pub async fn write(
    context: &Context,
    observed: &Observed,
    status: &EtcdClusterStatus,
) -> Result<Option<EtcdCluster>, Error> {
    for member in &observed.members {
        write_member(context, observed, member).await?;
    }
    let before = observed.cluster.status.as_ref();
    if before.is_some_and(|before| is_equivalent(before, status)) {
        return Ok(None);
    }
    let written = write_status(&context.client, &*observed.cluster, before, status).await?;
    Ok(Some(written))
}

/// Compares without database sizes and raft indexes: they change all the time and are not worth a write on their own.
fn is_equivalent(before: &EtcdClusterStatus, now: &EtcdClusterStatus) -> bool {
    let plain = |status: &EtcdClusterStatus| {
        let mut status = status.clone();
        for member in &mut status.members {
            (member.db_size_bytes, member.raft_index) = (None, None);
        }
        status
    };
    plain(before) == plain(now)
}

/// Returns since when the member has failed to become healthy. Time does not count while no pod could be created, or
/// while the cluster is paused or hibernated.
fn failing_since(observed: &Observed, member: &ObservedMember, before: &EtcdMemberStatus) -> Option<String> {
    let was_promoted = before.role.as_deref() == Some("learner") && role(member).is_some_and(|role| role != "learner");
    let is_left_alone = observed.cluster.spec.paused || observed.cluster.spec.replicas == 0;
    if member.is_healthy() || was_promoted || is_left_alone {
        return None;
    }
    let since = before.failing_since.clone();
    match &member.pod {
        Some(_) => since.or_else(|| Some(observed.now.to_string())),
        // Between the deletion of a pod and the creation of the next, one reconcile sees no pod.
        None => since.filter(|_| before.reason != member.why_unhealthy()),
    }
}

async fn write_member(context: &Context, observed: &Observed, member: &ObservedMember) -> Result<(), Error> {
    let before = member.record.status.clone().unwrap_or_default();
    let healthy = member.is_healthy();
    let now = EtcdMemberStatus {
        role: role(member).or_else(|| before.role.clone()),
        healthy,
        reason: member.why_unhealthy(),
        version: member
            .version()
            .map(|version| version.to_string())
            .or_else(|| before.version.clone()),
        db_size_bytes: before.db_size_bytes,
        unhealthy_since: match healthy || observed.cluster.spec.replicas == 0 {
            true => None,
            false => before
                .unhealthy_since
                .clone()
                .or_else(|| Some(observed.now.to_string())),
        },
        failing_since: failing_since(observed, member, &before),
        first_healthy: before
            .first_healthy
            .clone()
            .or_else(|| healthy.then(|| observed.now.to_string())),
        restarts_when_healthy: match healthy {
            true => member.pod.as_ref().map_or(0, pods::restarts),
            false => before.restarts_when_healthy,
        },
        conditions: Vec::new(),
    };
    if now == before {
        return Ok(());
    }
    let api: Api<EtcdMember> = Api::namespaced(context.client.clone(), &observed.names.namespace);
    let size = member.facts.as_ref().ok().map(|facts| facts.db_size_bytes);
    let patch = json!({"status": {
        "role": now.role, "healthy": now.healthy, "reason": now.reason, "version": now.version,
        "unhealthySince": now.unhealthy_since, "failingSince": now.failing_since, "firstHealthy": now.first_healthy,
        "restartsWhenHealthy": now.restarts_when_healthy, "dbSizeBytes": size,
    }});
    match api
        .patch_status(&member.record.name_any(), &PatchParams::default(), &Patch::Merge(patch))
        .await
    {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        other => Ok(other.map(drop)?),
    }
}
