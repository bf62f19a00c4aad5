//! The only file that writes the status of EtcdClusters and EtcdMembers.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;
use taffrail_crds::{ConditionType, EtcdCluster, EtcdClusterStatus, EtcdMember, EtcdMemberStatus, condition};

use super::role;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::Phase;
use crate::error::Error;
use crate::kube::objects::write_status;
use crate::kube::pods;
use crate::state::context::Context;

/// The high-water mark alone causes a write only after this many seconds.
const MARK_SECONDS: i64 = 240;

/// Changes the status, and returns the updated object. Fails with a conflict if the cluster has changed since it was read.
pub async fn change(
    context: &Context,
    cluster: &EtcdCluster,
    change: impl FnOnce(&mut EtcdClusterStatus),
) -> Result<EtcdCluster, Error> {
    let mut status = cluster.status.clone().unwrap_or_default();
    change(&mut status);
    Ok(write_status(&context.client, cluster, cluster.status.as_ref(), &status).await?)
}

/// Writes the status if it changed, and returns the updated object. After a conflict, the next reconcile computes it
/// again.
pub async fn write(
    context: &Context,
    observed: &Observed,
    status: &EtcdClusterStatus,
) -> Result<Option<EtcdCluster>, Error> {
    let before = observed.cluster.status.as_ref();
    if before.is_some_and(|before| is_equivalent(before, status)) {
        return Ok(None);
    }
    let written = change(context, &observed.cluster, |all| all.clone_from(status)).await?;
    Ok(Some(written))
}

pub async fn write_members(context: &Context, observed: &Observed) -> Result<(), Error> {
    for member in &observed.members {
        write_member(context, observed, member).await?;
    }
    Ok(())
}

/// Withdraws the claims of the last status, because the cluster cannot be observed.
pub async fn write_unknown(context: &Context, cluster: &EtcdCluster, error: &Error) -> Result<(), Error> {
    let message = format!("the operator cannot read the cluster's objects, so it changes and repairs nothing: {error}");
    let mut status = cluster.status.clone().unwrap_or_default();
    for kind in [ConditionType::Ready, ConditionType::Available].map(ConditionType::name) {
        let at = (Time(context.now()), cluster.metadata.generation);
        let mut unknown = condition(&[], kind, false, ("NotObserved", &message), at);
        unknown.status = "Unknown".into();
        match status.conditions.iter_mut().find(|stored| stored.type_ == kind) {
            Some(stored) if stored.status == unknown.status => stored.message = unknown.message,
            Some(stored) => *stored = unknown,
            None => status.conditions.push(unknown),
        }
    }
    status.phase = Some(Phase::Unreachable.name().into());
    status.doing = Some(message);
    if cluster.status.as_ref() != Some(&status) {
        change(context, cluster, |stored| *stored = status).await?;
    }
    Ok(())
}

/// Compares without database sizes and raft indexes: they change all the time and are not worth a write on their own.
fn is_equivalent(before: &EtcdClusterStatus, now: &EtcdClusterStatus) -> bool {
    let plain = |status: &EtcdClusterStatus| {
        let mut status = status.clone();
        status.high_water_mark = None;
        for member in &mut status.members {
            (member.db_size_bytes, member.raft_index) = (None, None);
        }
        status
    };
    let marked = |status: &EtcdClusterStatus| {
        status
            .high_water_mark
            .as_ref()?
            .observed_at
            .parse::<jiff::Timestamp>()
            .ok()
    };
    let is_mark_recent = match (marked(before), marked(now)) {
        (Some(before), Some(now)) => now.duration_since(before).as_secs() < MARK_SECONDS,
        (before, now) => before == now,
    };
    is_mark_recent && plain(before) == plain(now)
}

/// Returns since when the member has failed to become healthy. Time does not count while no pod could be created, or
/// while the cluster is paused or hibernated.
fn next_failing_since(observed: &Observed, member: &ObservedMember, before: &EtcdMemberStatus) -> Option<String> {
    let was_promoted = before.role.as_deref() == Some("learner") && role(member).is_some_and(|role| role != "learner");
    let is_left_alone = observed.cluster.spec.paused || observed.cluster.spec.replicas == 0;
    if member.is_healthy() || was_promoted || is_left_alone {
        return None;
    }
    let since = member.failing_since().map(str::to_owned);
    match &member.pod {
        Some(_) => since.or_else(|| Some(observed.now.to_string())),
        // Between the deletion of a pod and the creation of the next, one reconcile sees no pod.
        None => since.filter(|_| before.reason != member.why_unhealthy()),
    }
}

/// The role of a member that does not answer. A learner that has not started must not be recorded as a voter.
fn listed_role(observed: &Observed, member: &ObservedMember) -> Option<String> {
    let listed = observed.member_list.as_ref().ok()?.find(&member.record.spec.peer_url)?;
    Some(if listed.is_learner { "learner" } else { "follower" }.into())
}

async fn write_member(context: &Context, observed: &Observed, member: &ObservedMember) -> Result<(), Error> {
    let before = member.record.status.clone().unwrap_or_default();
    let healthy = member.is_healthy();
    let failing_since = next_failing_since(observed, member, &before);
    let pod_hash = member.pod.as_ref().map(|pod| pods::hash_of(pod).to_owned());
    let now = EtcdMemberStatus {
        role: role(member)
            .or_else(|| listed_role(observed, member))
            .or_else(|| before.role.clone()),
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
        failing_pod_hash: pod_hash
            .or_else(|| before.failing_pod_hash.clone())
            .filter(|_| failing_since.is_some()),
        failing_since,
        first_healthy: before
            .first_healthy
            .clone()
            .or_else(|| (healthy && !member.awaits_first_restart()).then(|| observed.now.to_string())),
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
        "failingPodHash": now.failing_pod_hash, "restartsWhenHealthy": now.restarts_when_healthy, "dbSizeBytes": size,
    }});
    match api
        .patch_status(&member.record.name_any(), &PatchParams::default(), &Patch::Merge(patch))
        .await
    {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        other => Ok(other.map(drop)?),
    }
}
