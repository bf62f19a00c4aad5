//! Handles the EtcdRollbacks of a cluster, as a part of its reconcile.
//!
//! Input: EtcdRollbacks, and annotations that request one. Output: their status, and at most one confirmed request for
//! `plan::roll_back`. Invariant: a request starts at most once. It names the UID of its EtcdCluster, whose status
//! records it before it can start, so neither a copy of the request nor a copy of the cluster can repeat it.

mod annotations;
mod steps;
mod verdict;

use kube::ResourceExt;
use kube::api::ListParams;
use kube::core::DeserializeGuard;
use taffrail_crds::{CLUSTER, EtcdCluster, EtcdRollback, EtcdRollbackPhase, RollBackPhase, RollBackStatus};

use super::observe::Observed;
use super::status;
use crate::error::Error;
use crate::kube::objects::write_status;
use crate::problem::Problem;
use crate::state::context::Context;
use verdict::Verdict;

pub use steps::{check_backup, store_progress};

/// Reads the requests, ends those that must not run, and confirms the one that may start.
pub async fn admit(context: &Context, observed: &mut Observed) {
    let result = try_admit(context, observed).await;
    note_error(observed, result);
}

/// Writes what the confirmed request waits for, or ends it if its backup cannot be used.
pub async fn report(context: &Context, observed: &mut Observed) {
    let Some(request) = observed.rollback.take() else {
        return;
    };
    let written = write(context, observed, &request, &verdict::of_confirmed(observed, &request)).await;
    let result = written.map(|request| observed.rollback = (!request.phase().is_final()).then_some(request));
    note_error(observed, result);
}

/// After an error no rollback starts, but the rest of the reconcile continues.
fn note_error(observed: &mut Observed, result: Result<(), Error>) {
    if let Some(error) = result.err().filter(|error| !error.is_conflict()) {
        let message = format!(
            "no rollback can start, because the operator cannot read or update the requests: {}",
            error.text()
        );
        observed.problems.push(Problem::new("RollbacksUnavailable", message));
    }
}

async fn try_admit(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    annotations::convert(context, observed).await?;
    let requests = list(context, observed).await?;
    record(context, observed, &requests).await?;
    observed.problems.extend(verdict::recent_failure(observed, &requests));
    let (confirmed, others) = verdict::decide(observed, &requests);
    for (request, verdict) in others {
        if confirmed.is_none() && request.phase() == EtcdRollbackPhase::Pending {
            steps::delete_check(context, observed).await?;
        }
        write(context, observed, request, &verdict).await?;
    }
    observed.rollback = confirmed.cloned();
    Ok(())
}

/// Returns the cluster's requests, oldest first. Those with the label of another cluster are not read.
async fn list(context: &Context, observed: &Observed) -> Result<Vec<EtcdRollback>, Error> {
    let (api, cluster) = (
        observed.api::<DeserializeGuard<EtcdRollback>>(context),
        &observed.names.cluster,
    );
    let mut requests = Vec::new();
    for labels in [format!("{CLUSTER}={cluster}"), format!("!{CLUSTER}")] {
        let listed = api.list(&ListParams::default().labels(&labels)).await?;
        requests.extend(listed.into_iter().filter_map(|guarded| guarded.0.ok()));
    }
    requests.retain(|request| request.spec.cluster_ref.name == *cluster);
    requests.sort_by_key(|request| (request.creation_timestamp(), request.name_any()));
    Ok(requests)
}

/// Records new requests in the cluster's status.
async fn record(context: &Context, observed: &mut Observed, requests: &[EtcdRollback]) -> Result<(), Error> {
    let (seen, handled) = (verdict::seen_with(observed, requests), observed.handled_requests());
    let stored = observed
        .cluster
        .status
        .iter()
        .flat_map(|status| &status.handled_requests);
    if seen == verdict::seen(observed) && stored.eq(&handled) {
        return Ok(());
    }
    let written = status::change(context, &observed.cluster, |status| {
        status.seen_rollbacks = seen;
        status.handled_requests = handled;
    });
    let written = written.await?;
    continue_with(context, observed, written);
    Ok(())
}

/// The next write needs the new resource version.
fn continue_with(context: &Context, observed: &mut Observed, written: EtcdCluster) {
    observed.cluster = context.settings.with_defaults(written).into();
}

/// Writes a request's status if it differs. Fails with a conflict if the request has changed since it was read.
async fn write(
    context: &Context,
    observed: &Observed,
    request: &EtcdRollback,
    verdict: &Verdict,
) -> Result<EtcdRollback, Error> {
    let status = verdict.status(request, observed.now);
    if request.status.as_ref() == Some(&status) {
        return Ok(request.clone());
    }
    let written = write_status(&context.client, request, request.status.as_ref(), &status).await?;
    if status.phase == EtcdRollbackPhase::Failed {
        let note = format!("EtcdRollback {}: {}", request.name_any(), status.message);
        context
            .outlets
            .events
            .warn(&*observed.cluster, "RollbackFailed", &note)
            .await;
    }
    Ok(written)
}

impl Observed {
    /// Returns the request that may start now: it is for this cluster and its ID, has not started, and is neither
    /// expired nor cancelled. Once it has started, `status.rollBack` takes its place.
    pub fn confirmed_rollback(&self) -> Option<&EtcdRollback> {
        self.rollback.as_ref()
    }

    /// Returns the progress of the rollback that started last.
    pub fn last_rollback(&self) -> Option<&RollBackStatus> {
        self.cluster.status.as_ref()?.roll_back.as_ref()
    }

    /// Returns whether the cluster exists and is not being rolled back, or the restore of a rollback is failing.
    fn accepts_rollback(&self) -> bool {
        let is_failing = self.restore_status().is_some_and(|restore| restore.failures > 0)
            && self
                .members
                .iter()
                .all(|member| member.record.spec.restored_from.is_none());
        match self.last_rollback() {
            Some(last) => last.phase == RollBackPhase::Done && (self.cluster_id().is_some() || is_failing),
            None => self.cluster_id().is_some(),
        }
    }
}
