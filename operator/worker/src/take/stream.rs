//! Streams the snapshot from the member to the store: validates, compresses, encrypts and uploads it in parts.

use std::time::Duration;

use jiff::Timestamp;

use super::member::SourceMember;
use super::point::Point;
use crate::keys::Recipient;
use crate::pack::{Packed, Packer};
use crate::request::Take;
use crate::run::{Stop, stop_requested};
use crate::snapshot::{SnapshotSummary, SnapshotValidator};
use crate::store::{BackupStore, Upload};
use crate::{Reason, WorkFailure};
use taffrail_etcd_client::{DataError, EtcdError, SnapshotDownload};

/// S3's minimum part size. Only the last part may be smaller.
const PART_BYTES_MIN: usize = 5 << 20;
/// Part sizes are rounded up to a multiple of this.
const PART_STEP_BYTES: u64 = 1 << 20;
/// S3 allows 10,000 parts. The reserve is for the overhead of compression and encryption.
const PARTS_MAX: u64 = 9_000;

/// What was stored.
pub struct Streamed {
    pub object: Packed,
    pub summary: SnapshotSummary,
    pub taken_at: Timestamp,
    /// The snapshot contains nothing later.
    pub last_revision: i64,
}

#[derive(Debug)]
pub enum StreamError {
    /// The chosen revision was compacted before the snapshot started, so the snapshot does not contain it.
    Compacted,
    Failed(WorkFailure),
}

impl From<WorkFailure> for StreamError {
    fn from(failure: WorkFailure) -> Self {
        Self::Failed(failure)
    }
}

/// Streams the snapshot. After a failure nothing remains in the store.
pub async fn stream(
    store: &BackupStore,
    request: &Take,
    source: &SourceMember,
    point: &Point,
    (key, recipients): (&str, &[Recipient]),
    stop: Stop,
) -> Result<Streamed, StreamError> {
    let part_bytes = part_bytes(request.part_bytes, source.facts.db_size_bytes);
    let packer = Packer::new(request.compression, recipients, part_bytes)?;
    let mut upload = store.upload(key).await?;
    let stall = Duration::from_secs(request.stall_seconds.max(1));
    let done = tokio::select! {
        done = copy_snapshot(source, point, packer, &mut upload, stall) => done,
        () = stop_requested(stop) => Err(stopped().into()),
    };
    if done.is_err() {
        upload.abort().await;
    }
    done
}

/// Returns a part size with which a database of this size fits into the allowed number of parts.
fn part_bytes(preferred: usize, db_size_bytes: i64) -> usize {
    let database = u64::try_from(db_size_bytes).unwrap_or(0);
    let needed = (database / PARTS_MAX).next_multiple_of(PART_STEP_BYTES);
    preferred
        .max(PART_BYTES_MIN)
        .max(usize::try_from(needed).unwrap_or(usize::MAX))
}

async fn copy_snapshot(
    source: &SourceMember,
    point: &Point,
    mut packer: Packer,
    upload: &mut Upload,
    stall: Duration,
) -> Result<Streamed, StreamError> {
    let taken_at = Timestamp::now();
    let mut snapshot = source
        .long
        .snapshot(&source.session)
        .await
        .map_err(|error| stream_error(&error, 0))?;
    let mut validator = SnapshotValidator::default();
    let mut last_revision = None;
    while let Some(piece) = next(&mut snapshot, &validator, stall).await? {
        if last_revision.is_none() {
            last_revision = Some(check_revision(source, point).await?);
        }
        validator.update(&piece);
        packer.write(&piece)?;
        upload.send_packed(&mut packer).await?;
    }
    let summary = validator.sealed()?;
    Ok(Streamed {
        object: upload.complete_packed(packer).await?,
        summary,
        taken_at,
        last_revision: last_revision.unwrap_or(point.revision),
    })
}

async fn next(
    snapshot: &mut SnapshotDownload,
    validator: &SnapshotValidator,
    stall: Duration,
) -> Result<Option<bytes::Bytes>, WorkFailure> {
    snapshot
        .next(stall)
        .await
        .map_err(|error| stream_error(&error, validator.bytes()))
}

/// Checks that the snapshot contains the chosen revision. The member's view is fixed once the stream has started, so a
/// revision that can still be read afterwards is in the snapshot. Returns the member's revision, which is not older than
/// the view.
async fn check_revision(source: &SourceMember, point: &Point) -> Result<i64, StreamError> {
    match source.quick.check_readable(&source.session, point.revision).await {
        Ok(revision) => Ok(revision),
        Err(DataError::Compacted) => Err(StreamError::Compacted),
        Err(DataError::Etcd(error)) => Err(stream_error(&error, 0).into()),
        Err(error @ DataError::Future) => Err(WorkFailure::new(Reason::MemberBehind, error.to_string()).into()),
    }
}

pub fn stream_error(error: &EtcdError, bytes: u64) -> WorkFailure {
    let reason = match error {
        EtcdError::TimedOut(_) => Reason::Stalled,
        EtcdError::Denied(_) | EtcdError::Tls(_) => Reason::MemberAccessDenied,
        _ if bytes > 0 => Reason::Truncated,
        _ => Reason::NoMemberAvailable,
    };
    WorkFailure::new(
        reason,
        format!("the member aborted the snapshot after {bytes} bytes: {error}"),
    )
}

fn stopped() -> WorkFailure {
    WorkFailure::new(
        Reason::PodStopped,
        "the pod was stopped before the backup was complete; the incomplete upload was deleted",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_database_fits_into_the_allowed_parts() {
        assert_eq!(part_bytes(8 << 20, 1 << 30), 8 << 20);
        assert_eq!(part_bytes(1, -1), PART_BYTES_MIN);
        let terabyte = part_bytes(8 << 20, 1 << 40) as u64;
        assert!(terabyte * 10_000 > (1 << 40) + (1 << 36));
    }
}
