//! Requests a rollback with annotations, where an EtcdRollback cannot be created.

use std::time::Duration;

use kube::ResourceExt;
use serde_json::{Value, json};
use taffrail_crds::{
    ACCEPT_DATA_LOSS, EtcdCluster, EtcdRollback, ROLL_BACK_ANNOTATIONS, ROLL_BACK_REQUEST, ROLL_BACK_TO,
    ROLL_BACK_UNTIL, RestorePhase, RollBackPhase,
};
use tokio::time::Instant;

use super::{ACCEPT_POLLS_MAX, announce, other_request, patch_if_unchanged, withdraw_after};
use crate::args::WaitFlags;
use crate::failure::CommandError;
use crate::follow::{OperationProgress, follow};
use crate::restore::{failed, in_progress, is_complete};
use crate::session::Session;

/// Annotates the cluster, and removes the annotations again unless the operator takes them. An older operator has no
/// deadline, and would start the rollback at any later time.
pub async fn run(
    session: &Session,
    cluster: &EtcdCluster,
    request: &EtcdRollback,
    wait: &WaitFlags,
) -> Result<(), CommandError> {
    let (name, start) = (cluster.name_any(), Instant::now());
    annotate(session, cluster, request).await?;
    session.notes.line(&format!(
        "{}. If you interrupt this command, withdraw the request: kubectl taffrail roll-back {name} --cancel",
        not_started(&name, cluster)
    ));
    let patience = if wait.wait {
        wait.timeout
    } else {
        session.poll_interval * ACCEPT_POLLS_MAX
    };
    if withdraw(session, &name, patience).await? {
        return Err(CommandError::TimeOver(format!(
            "the operator did not start the rollback of {name} in time, so the request was withdrawn. Upgrade the \
            operator, or give it more time to check the backup with --wait --timeout"
        )));
    }
    // An older operator leaves this annotation behind, and then takes an old request for a new one.
    let is_left =
        |cluster: &EtcdCluster| cluster.annotations().contains_key(ROLL_BACK_REQUEST) && !is_requested(cluster);
    withdraw_after(session, &name, Duration::ZERO, is_left, removal(&[ROLL_BACK_REQUEST])).await?;
    announce(session, request);
    if !wait.wait {
        return Ok(());
    }
    let before = previous_start(cluster);
    follow(session, &name, &wait.after(start.elapsed()), |seen| {
        progress(seen, before.as_deref())
    })
    .await
}

/// Removes a request that is still there after `patience`. Returns whether it did.
pub async fn withdraw(session: &Session, name: &str, patience: Duration) -> Result<bool, CommandError> {
    withdraw_after(session, name, patience, is_requested, removal(&ROLL_BACK_ANNOTATIONS)).await
}

fn is_requested(cluster: &EtcdCluster) -> bool {
    cluster.annotations().contains_key(ROLL_BACK_TO)
}

fn removal(keys: &[&str]) -> Value {
    let annotations: Value = keys.iter().map(|key| (*key, Value::Null)).collect();
    json!({"metadata": {"annotations": annotations}})
}

async fn annotate(session: &Session, cluster: &EtcdCluster, request: &EtcdRollback) -> Result<(), CommandError> {
    let (name, to) = (cluster.name_any(), &request.spec.backup_name);
    if let Some(other) = cluster.annotations().get(ROLL_BACK_TO).filter(|other| *other != to) {
        return Err(other_request(&name, other));
    }
    // With the ID, the request cannot match again once it is carried out. A failed roll-back has left none.
    let id = request.spec.accept_data_loss.cluster_id.as_ref();
    let annotations = json!({
        ROLL_BACK_TO: to,
        ROLL_BACK_UNTIL: request.spec.until.as_ref().map(ToString::to_string),
        // A unique value, so that a repeated request for the same backup counts as a new one.
        ROLL_BACK_REQUEST: cluster.resource_version(),
        ACCEPT_DATA_LOSS: id.map_or_else(|| name.clone(), |id| format!("{name}/{id}")),
    });
    if patch_if_unchanged(session, cluster, json!({"metadata": {"annotations": annotations}})).await? {
        return Ok(());
    }
    Err(CommandError::Wrong(format!(
        "the EtcdCluster {name} has just changed: run the command again"
    )))
}

fn previous_start(cluster: &EtcdCluster) -> Option<String> {
    let roll_back = cluster.status.as_ref()?.roll_back.as_ref()?;
    Some(roll_back.started_at.clone())
}

/// `before`: start time of the previous roll-back.
fn progress(cluster: &EtcdCluster, before: Option<&str>) -> OperationProgress {
    let name = cluster.name_any();
    let status = cluster.status.clone().unwrap_or_default();
    let (Some(roll_back), Some(restore)) = (&status.roll_back, &status.restore) else {
        return OperationProgress::Going(not_started(&name, cluster));
    };
    if before == Some(roll_back.started_at.as_str()) {
        return OperationProgress::Going(not_started(&name, cluster));
    }
    match (roll_back.phase, restore.phase) {
        (_, RestorePhase::Failed) => OperationProgress::Failed(failed(&name, restore)),
        (RollBackPhase::Done, RestorePhase::Restored) if is_complete(cluster) => OperationProgress::Done(format!(
            "{name} serves the data of {}; the old volumes are kept",
            roll_back.to
        )),
        _ => OperationProgress::Going(in_progress(&name, cluster)),
    }
}

/// Describes a roll-back that has not started. If the backup cannot be used, the condition Degraded says why.
fn not_started(name: &str, cluster: &EtcdCluster) -> String {
    let status = cluster.status.clone().unwrap_or_default();
    let degraded = status
        .conditions
        .iter()
        .find(|one| one.type_ == "Degraded" && one.status == "True");
    match degraded {
        Some(condition) => format!("the roll-back of {name} has not started yet: {}", condition.message),
        None => format!("the roll-back of {name} has not started yet"),
    }
}
