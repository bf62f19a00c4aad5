//! Streams an object from the store to disk and verifies it, with a bounded number of chunks in memory.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::Stream;
use taffrail_crds::Artifact;

use super::folder::{ARTIFACT_PARTIAL, SNAPSHOT_PARTIAL};
use crate::chunk_reader::{ChunkReader, read_blocking};
use crate::finish::sync;
use crate::keys::Identity;
use crate::pack::Packed;
use crate::request::Fetch;
use crate::snapshot::{SnapshotSummary, SnapshotValidator};
use crate::store::BackupStore;
use crate::unpack::unpack;
use crate::{Reason, WorkFailure};

/// Downloads and verifies the snapshot. After a failure an incomplete file may remain.
pub async fn write(
    store: &BackupStore,
    key: &str,
    folder: &Path,
    identities: &[Identity],
    artifact: Option<&Artifact>,
) -> Result<SnapshotSummary, WorkFailure> {
    let download = store.download(key).await?;
    let expected = download.bytes;
    let (object, summary) = write_chunks(folder, download.into_chunks(), identities).await?;
    checked(store, key, artifact, (object, expected), summary)
}

/// Writes an object to the snapshot file. Returns what has arrived, and the snapshot in it if that is valid.
pub async fn write_chunks(
    folder: &Path,
    chunks: impl Stream<Item = Result<Bytes, WorkFailure>>,
    identities: &[Identity],
) -> Result<(Packed, Result<SnapshotSummary, WorkFailure>), WorkFailure> {
    let (at, identities) = (folder.join(SNAPSHOT_PARTIAL), identities.to_vec());
    read_blocking(chunks, move |reader| to_disk(&at, reader, &identities)).await
}

fn to_disk(at: &Path, pieces: ChunkReader, identities: &[Identity]) -> (Packed, Result<SnapshotSummary, WorkFailure>) {
    let disk = |error: &io::Error| WorkFailure::disk(at, error);
    let (mut file, mut validator) = (
        File::create(at).map_err(|error| disk(&error)),
        SnapshotValidator::default(),
    );
    let take = |piece: &[u8]| {
        validator.update(piece);
        let file = file.as_mut().map_err(|failure| failure.clone())?;
        file.write_all(piece).map_err(|error| disk(&error))
    };
    let (object, done) = unpack(pieces, identities, take);
    let sealed = done.and(file).and_then(|mut file| {
        let summary = seal(&mut file, validator.any()?).map_err(|error| disk(&error))?;
        file.sync_all().map_err(|error| disk(&error))?;
        Ok(summary)
    });
    (object, sealed)
}

/// Verifies all checksums. The object's own comes first, because damage inside follows from a damaged object.
pub fn checked(
    store: &BackupStore,
    key: &str,
    artifact: Option<&Artifact>,
    (object, expected): (Packed, u64),
    summary: Result<SnapshotSummary, WorkFailure>,
) -> Result<SnapshotSummary, WorkFailure> {
    let uri = store.uri_of(key);
    if summary.as_ref().is_err_and(|failure| !failure.is_damage()) {
        return summary;
    }
    if object.bytes != expected {
        let message = format!("{uri}: only {} of {expected} bytes arrived", object.bytes);
        return Err(WorkFailure::new(Reason::Truncated, message));
    }
    let Some(artifact) = artifact else { return summary };
    if object.sha256 != artifact.sha256 {
        let message = format!(
            "{uri} is damaged: its SHA-256 is {} instead of {}",
            object.sha256, artifact.sha256
        );
        return Err(WorkFailure::new(Reason::ChecksumMismatch, message));
    }
    let summary = summary?;
    let whole = summary.sealed && i64::try_from(summary.bytes) == Ok(artifact.snapshot_bytes);
    match whole && summary.sha256() == artifact.snapshot_sha256 {
        true => Ok(summary),
        false => {
            let message = format!(
                "the snapshot in {uri} differs from the one that was taken: it has {} bytes",
                summary.bytes
            );
            Err(WorkFailure::new(Reason::ChecksumMismatch, message))
        }
    }
}

/// Appends the digest to a database without one, so that etcdutl can restore it without `--skip-hash-check`.
fn seal(file: &mut File, summary: SnapshotSummary) -> io::Result<SnapshotSummary> {
    if summary.sealed {
        return Ok(summary);
    }
    tracing::warn!("the snapshot has no digest, so its integrity cannot be verified");
    file.write_all(&summary.digest)?;
    Ok(SnapshotSummary {
        bytes: summary.bytes + summary.digest.len() as u64,
        ..summary
    })
}

/// Gives the verified snapshot its final name.
pub async fn publish(folder: &Path, artifact: Option<&Artifact>) -> Result<(), WorkFailure> {
    let text = artifact.map(serde_json::to_vec).transpose();
    let text = text.map_err(|error| WorkFailure::new(Reason::Failed, error.to_string()))?;
    let folder = folder.to_owned();
    let done = tokio::task::spawn_blocking(move || name(&folder, text.as_deref())).await;
    done.unwrap_or_else(|error| Err(WorkFailure::new(Reason::Failed, error.to_string())))
}

fn name(folder: &Path, artifact: Option<&[u8]>) -> Result<(), WorkFailure> {
    if let Some(text) = artifact {
        let at = folder.join(ARTIFACT_PARTIAL);
        fs::write(&at, text).map_err(|error| WorkFailure::disk(&at, &error))?;
        sync(&at)?;
        rename(at, folder.join(Fetch::ARTIFACT))?;
    }
    rename(folder.join(SNAPSHOT_PARTIAL), folder.join(Fetch::SNAPSHOT))?;
    sync(folder)
}

fn rename(from: PathBuf, to: PathBuf) -> Result<(), WorkFailure> {
    fs::rename(&from, &to).map_err(|error| WorkFailure::disk(&to, &error))
}
