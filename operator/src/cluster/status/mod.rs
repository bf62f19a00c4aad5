//! Computes the status of an EtcdCluster from the observed state.

pub mod backups;
mod conditions;
pub(super) mod space;
mod write;

use taffrail_crds::{CLUSTER, CertificateStatus, EtcdClusterStatus, MemberSummary, UpgradeStatus};

use super::desired::DesiredState;
use super::observe::{Observed, ObservedMember};
use super::plan::{
    Decision, Phase, Plan, Step, are_caused_by_operator, is_outdated, largest_claim_size, waiting_update,
};
use super::safety::trust;
use crate::names::CLIENT_PORT;
use conditions::conditions;

pub use write::{change, write, write_members, write_unknown};

/// State of TLS and authentication, which is not part of the observed state.
pub struct SecurityState {
    pub certificates: Vec<CertificateStatus>,
    pub auth_enabled: bool,
}

/// Returns the new status.
pub fn status(
    observed: &Observed,
    desired: &DesiredState,
    decision: &Decision,
    security: &SecurityState,
) -> EtcdClusterStatus {
    let plan = &decision.shown;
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
        seen_rollbacks: before.seen_rollbacks.clone(),
        roll_back: before.roll_back.clone(),
        handled_requests: before.handled_requests.clone(),
        proven_spec: proven_spec(observed, desired).or(before.proven_spec.clone()),
        proven_pod: desired
            .rollout
            .proven
            .as_ref()
            .and_then(|pod| serde_json::to_string(pod).ok()),
        failed_rollout: desired.rollout.failed.clone(),
        high_water_mark: trust::high_water_mark(observed),
        backup: before.backup.clone(),
        access: before.access.clone(),
        auth_enabled: security.auth_enabled,
        conditions: conditions(observed, desired, decision, security, &before.conditions),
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

/// Returns the present spec if it needs no further restart.
fn proven_spec(observed: &Observed, desired: &DesiredState) -> Option<String> {
    let is_proven =
        (desired.rollout.has_begun && !desired.has_pending_rollout()) || are_caused_by_operator(observed, desired);
    (is_proven && desired.blocks_roll.is_none()).then(|| serde_json::to_string(&observed.declared).ok())?
}

/// Returns whether the member serves clients: it is a healthy voter, or the kubelet reports it as ready while the
/// operator cannot reach it.
fn serves(member: &ObservedMember) -> bool {
    match &member.facts {
        Ok(facts) => member.is_healthy() && !facts.is_learner && !member.awaits_first_restart(),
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
        data_loss: member.data_loss.clone(),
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
