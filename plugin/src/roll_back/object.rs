//! Creates, follows and cancels EtcdRollbacks.

use std::time::Duration;

use kube::ResourceExt;
use kube::api::ListParams;
use serde_json::{Value, json};
use taffrail_crds::EtcdRollback;
use taffrail_crds::EtcdRollbackPhase::{Cancelled, Failed, Pending, Running, Succeeded};
use tokio::time::Instant;

use super::{ACCEPT_POLLS_MAX, announce, other_request, too_late, withdraw_after};
use crate::args::WaitFlags;
use crate::create::create;
use crate::failure::CommandError;
use crate::find;
use crate::follow::{OperationProgress, follow};
use crate::session::Session;

/// Creates the request, unless an equal one is pending. Returns its name.
pub async fn submit(session: &Session, request: &EtcdRollback) -> Result<String, CommandError> {
    let spec = &request.spec;
    let earlier = list(session, &spec.cluster_ref.name).await?;
    let mut pending = earlier
        .iter()
        .filter(|other| other.phase() == Pending && !other.spec.cancel);
    match pending.find(|other| other.spec.accept_data_loss == spec.accept_data_loss) {
        Some(same) if same.spec.source() == spec.source() && same.spec.until == spec.until => Ok(same.name_any()),
        Some(other) => Err(other_request(&spec.cluster_ref.name, &other.spec.source())),
        None => {
            let mut request = request.clone();
            // Names have whole seconds.
            if earlier.iter().any(|other| other.metadata.name == request.metadata.name) {
                request.metadata.name = Some(format!("{}-{}", request.name_any(), earlier.len()));
            }
            create(session, &request, false).await?;
            Ok(request.name_any())
        }
    }
}

/// Waits until the operator has accepted the request, and with `--wait` until it has ended. A request that nobody
/// accepts is cancelled, because otherwise an upgrade of the operator would start it.
pub async fn wait(session: &Session, name: &str, wait: &WaitFlags) -> Result<(), CommandError> {
    let (start, patience) = (
        Instant::now(),
        wait.timeout.min(session.poll_interval * ACCEPT_POLLS_MAX),
    );
    let is_unseen = |request: &EtcdRollback| request.status.is_none();
    if withdraw_after(session, name, patience, is_unseen, cancellation()).await? {
        return Err(CommandError::TimeOver(format!(
            "no operator has accepted the EtcdRollback {name}, so it was cancelled. Check that the operator runs and \
            is not older than its CRDs"
        )));
    }
    let request = find::named(session, name).await?;
    if let OperationProgress::Failed(why) = progress(&request) {
        return Err(CommandError::Failed(why));
    }
    announce(session, &request);
    if !wait.wait {
        return Ok(());
    }
    follow(session, name, &wait.after(start.elapsed()), progress).await
}

/// Cancels the pending requests of a cluster. Returns whether there were any.
pub async fn cancel(session: &Session, cluster: &str) -> Result<bool, CommandError> {
    let requests = match list(session, cluster).await {
        // The operator is older than the kind.
        Err(CommandError::Missing(_)) => return Ok(false),
        listed => listed?,
    };
    let is_pending = |request: &EtcdRollback| request.phase() == Pending;
    let mut has_cancelled = false;
    for request in requests.iter().filter(|request| is_pending(request)) {
        has_cancelled |=
            withdraw_after(session, &request.name_any(), Duration::ZERO, is_pending, cancellation()).await?;
    }
    if !has_cancelled
        && list(session, cluster)
            .await?
            .iter()
            .any(|request| request.phase() == Running)
    {
        return Err(too_late(cluster));
    }
    Ok(has_cancelled)
}

fn cancellation() -> Value {
    json!({"spec": {"cancel": true}})
}

async fn list(session: &Session, cluster: &str) -> Result<Vec<EtcdRollback>, CommandError> {
    let listed = session.api::<EtcdRollback>().list(&ListParams::default()).await;
    let mut requests = listed
        .map_err(|error| CommandError::of(error, "list the EtcdRollbacks"))?
        .items;
    requests.retain(|request| request.spec.cluster_ref.name == cluster);
    Ok(requests)
}

fn progress(request: &EtcdRollback) -> OperationProgress {
    let status = request.status.clone().unwrap_or_default();
    match status.phase {
        Pending | Running => OperationProgress::Going(status.message),
        Succeeded => OperationProgress::Done(status.message),
        Failed | Cancelled => {
            OperationProgress::Failed(format!("{}: {}: {}", request.name_any(), status.reason, status.message))
        }
    }
}
