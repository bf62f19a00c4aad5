//! Takes a snapshot of a running cluster for a restore, without an object store between them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use taffrail_etcd_client::SnapshotDownload;

use super::{folder, unless_done, unsigned, write};
use crate::mount_paths::MountPaths;
use crate::progress::TransferProgress;
use crate::request::FetchSnapshot;
use crate::snapshot::SnapshotSummary;
use crate::take::member::{self, SourceMember};
use crate::take::stream_error;
use crate::{Outcome, Reason, WorkFailure};

/// Executes the request. After a failure the directory contains no new files.
pub async fn fetch_snapshot(
    request: &FetchSnapshot,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
) -> Result<Outcome, WorkFailure> {
    let fetch = from(request, mount_paths, &progress);
    unless_done(&request.folder, request.data_dir.as_deref(), fetch).await
}

async fn from(
    request: &FetchSnapshot,
    mount_paths: &MountPaths,
    progress: &TransferProgress,
) -> Result<Outcome, WorkFailure> {
    let folder = Path::new(&request.folder);
    folder::clear(folder)?;
    let source = member::choose(&request.members, mount_paths).await?;
    folder::has_room(folder, unsigned(source.facts.db_size_bytes), false)?;
    let stall = Duration::from_secs(request.stall_seconds.max(1));
    match download(&source, folder, stall, progress).await {
        Ok(summary) => {
            write::publish(folder, None).await?;
            Ok(Outcome::Fetched {
                artifact: None,
                snapshot_bytes: summary.bytes,
                warning: None,
            })
        }
        Err(failure) => {
            folder::clear(folder)?;
            Err(failure)
        }
    }
}

async fn download(
    source: &SourceMember,
    folder: &Path,
    stall: Duration,
    progress: &TransferProgress,
) -> Result<SnapshotSummary, WorkFailure> {
    let snapshot = source.long.snapshot(&source.session).await;
    let snapshot = snapshot.map_err(|error| stream_error(&error, 0))?;
    let chunks = futures::stream::try_unfold((snapshot, 0), async |(mut snapshot, bytes): (SnapshotDownload, u64)| {
        let next = snapshot
            .next(stall)
            .await
            .map_err(|error| stream_error(&error, bytes))?;
        Ok(next.map(|chunk| {
            progress.moved(chunk.len());
            let bytes = bytes + chunk.len() as u64;
            (chunk, (snapshot, bytes))
        }))
    });
    let (_, summary) = write::write_chunks(folder, chunks, &[]).await?;
    let summary = summary?;
    if summary.sealed {
        return Ok(summary);
    }
    // Members always send a digest at the end.
    let message = format!("the snapshot ended early, after {} bytes", summary.bytes);
    Err(WorkFailure::new(Reason::Truncated, message))
}
