//! Records changes, stores them in the target of the backups, and fetches those that a restore needs.
//!
//! Input: a running cluster. Output: an object for each file with its changes, compressed and encrypted. Invariants: an
//! object is only deleted after another one with the same revisions was stored. The name of an object shows which revisions
//! it contains, so no index is needed.

mod external;
mod fetch;
mod prune;
mod record;
mod status;
mod upload;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::mount_paths::MountPaths;
use crate::progress::TransferProgress;
use crate::request::StoreChanges;
use crate::run::{Stop, stop_requested};
use crate::store::BackupStore;
use crate::{Outcome, WorkFailure};
use status::SharedStatus;

pub use fetch::{check, fetch, left_out, read};
pub use prune::prune;
pub use taffrail_changes::ChangesName;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Pause after a failure.
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// Records and stores changes until it is stopped. Failures are retried, and shown on the status page. Recording does not
/// wait for the store, except to find out where to begin.
pub async fn store(
    request: &StoreChanges,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
    stop: Stop,
) -> Result<Outcome, WorkFailure> {
    let status = SharedStatus::default();
    if let Some(base) = &request.base {
        let recorder = external::ExternalRecorder {
            request,
            base,
            mount_paths,
            progress,
            status: &status,
            stop,
        };
        return tokio::select! {
            failure = status.serve(request.status_port) => Err(failure),
            stopped = recorder.run() => stopped.map(|()| Outcome::ChangesStored),
        };
    }
    let recording = async {
        while let Err(failure) = record::record(request, mount_paths, &status, stop.clone()).await {
            tracing::warn!(%failure, "cannot record changes, will try again");
            status.set_recording_error(Some(failure.message));
            tokio::select! {
                () = sleep(RETRY_PAUSE) => {}
                () = stop_requested(stop.clone()) => break,
            }
        }
        // The cluster may be deleted together with this pod.
        let last = last_revision(&upload::local_files(request)?);
        while status.lock().changes.revision < last {
            sleep(POLL_INTERVAL).await;
        }
        Ok(Outcome::ChangesStored)
    };
    tokio::select! {
        never = keep_storing(request, mount_paths, progress, &status) => match never {},
        never = status.check(&request.cluster, mount_paths) => match never {},
        failure = status.serve(request.status_port) => Err(failure),
        stopped = recording => stopped,
    }
}

async fn keep_storing(
    request: &StoreChanges,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
    status: &SharedStatus,
) -> Infallible {
    loop {
        let Err(failure) = upload::follow_recorder(request, mount_paths, progress.clone(), status).await;
        tracing::warn!(%failure, "cannot store changes, will try again");
        status.lock().changes.error = Some(failure.message);
        sleep(RETRY_PAUSE).await;
    }
}

fn last_revision(changes: &[ChangesName]) -> i64 {
    changes.iter().map(|one| one.last).max().unwrap_or(0)
}

/// Returns the changes in a folder of the target, in the order of their first revisions.
async fn stored(store: &BackupStore, key: &str) -> Result<Vec<ChangesName>, WorkFailure> {
    let listed = store.list(key).await?;
    let names = listed.iter().filter_map(|object| object.key.rsplit('/').next());
    let mut stored: Vec<_> = names.filter_map(ChangesName::parse).collect();
    ChangesName::sort(&mut stored);
    Ok(stored)
}

#[cfg(test)]
mod interruption_tests;
#[cfg(test)]
mod tests;
