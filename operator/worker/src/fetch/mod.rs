//! Downloads an object and turns it into a snapshot file for a restore, after verifying all checksums.
//!
//! Input: a [`Fetch`]. Output: `restore.snapshot.db`, synced to disk. Invariant: only files of earlier attempts are
//! changed, and the snapshot gets its final name only after all checks have passed.

mod check;
mod folder;
mod key_search;
mod moment;
mod snapshot;
mod write;

use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use taffrail_crds::Artifact;

use super::catalog::{Wanted, requested_at};
use super::manifest::{MANIFEST_BYTES_MAX, Manifest};
use super::mount_paths::MountPaths;
use super::progress::TransferProgress;
use super::request::{Fetch, Lookup};
use super::store::BackupStore;
use super::{Outcome, Reason, WorkFailure, changes, keys};

pub use check::check;
pub use folder::{data_dir_in, remove_leftovers};
pub use moment::{Downloaded, download};
pub use snapshot::fetch_snapshot;

/// A damaged object is downloaded a second time, because the transfer may have damaged it.
const ATTEMPTS: usize = 2;

/// Executes the request. After a failure the directory contains no new files.
pub async fn fetch(
    request: &Fetch,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
) -> Result<Outcome, WorkFailure> {
    unless_done(&request.folder, request.data_dir.as_deref(), async {
        let store = BackupStore::open(&request.target, mount_paths, progress, request.stall_seconds)?;
        from(&store, request, mount_paths).await
    })
    .await
}

/// Fetches a snapshot, unless an earlier attempt has already restored one.
async fn unless_done(
    folder: &str,
    data_dir: Option<&str>,
    fetch: impl Future<Output = Result<Outcome, WorkFailure>>,
) -> Result<Outcome, WorkFailure> {
    if folder::is_done(Path::new(folder), data_dir)? {
        return Ok(Outcome::Fetched {
            artifact: None,
            snapshot_bytes: 0,
            warning: None,
        });
    }
    fetch.await
}

/// Fetches from this store.
pub async fn from(store: &BackupStore, request: &Fetch, mount_paths: &MountPaths) -> Result<Outcome, WorkFailure> {
    let folder = Path::new(&request.folder);
    folder::clear(folder)?;
    let identities = keys::identities(&mount_paths.identity, request.identity)?;
    if let Some(selection) = &request.in_folder {
        let wanted = Wanted::until(request.until.as_ref(), Timestamp::now());
        let source = (request.key.as_str(), selection.history.as_deref());
        let Downloaded {
            backup,
            damaged,
            warning,
            ..
        } = download(store, source, wanted, &identities, folder).await?;
        // With `until`, an older backup leads to the same data.
        let skipped = damaged
            .iter()
            .rfind(|(key, _)| request.until.is_none() && requested_at(key) > requested_at(&backup.key));
        let skipped =
            skipped.map(|(key, why)| format!("the newer backup {key} was left out, because it is unusable: {why}"));
        let warnings = skipped
            .or(warning)
            .into_iter()
            .chain(left_out(store, request, Some(&backup)).await);
        return Ok(Outcome::Fetched {
            warning: warnings.reduce(|first, second| format!("{first}; {second}")),
            snapshot_bytes: unsigned(backup.snapshot_bytes),
            artifact: Some(backup),
        });
    }
    let artifact = expected(store, &request.key, request.artifact.as_ref()).await?;
    let bytes = size(store, &request.key, artifact.as_ref()).await?;
    folder::has_room(
        folder,
        artifact
            .as_ref()
            .map_or(bytes, |artifact| unsigned(artifact.snapshot_bytes)),
        request.until.is_some(),
    )?;
    let summary = download_verified(store, &request.key, folder, &identities, artifact.as_ref()).await?;
    let warning = match &request.until {
        Some(until) => {
            let folder = folder.join(Fetch::CHANGES);
            changes::fetch(store, artifact.as_ref(), until, &identities, &folder).await?
        }
        None => left_out(store, request, artifact.as_ref()).await,
    };
    write::publish(folder, artifact.as_ref()).await?;
    Ok(Outcome::Fetched {
        artifact,
        snapshot_bytes: summary.bytes,
        warning,
    })
}

/// A verification, which has no data directory, needs no warning.
async fn left_out(store: &BackupStore, request: &Fetch, backup: Option<&Artifact>) -> Option<String> {
    changes::left_out(
        store,
        backup.filter(|_| request.until.is_none() && request.data_dir.is_some())?,
    )
    .await
}

/// Returns the result of a backup that was taken earlier.
pub async fn lookup(
    request: &Lookup,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
) -> Result<Outcome, WorkFailure> {
    let store = BackupStore::open(&request.target, mount_paths, progress, request.stall_seconds)?;
    let Some(artifact) = expected(&store, &request.key, None).await? else {
        let message = format!(
            "this backup was stored as {}, which no longer exists: create an EtcdBackup with another name for a new backup",
            store.uri_of(&request.key)
        );
        return Err(WorkFailure::new(Reason::NotFound, message));
    };

    size(&store, &request.key, Some(&artifact)).await?;
    Ok(Outcome::Taken { artifact })
}

async fn download_verified(
    store: &BackupStore,
    key: &str,
    folder: &Path,
    identities: &[crate::keys::Identity],
    artifact: Option<&Artifact>,
) -> Result<super::snapshot::SnapshotSummary, WorkFailure> {
    let mut attempt = 1;
    loop {
        let failure = match write::write(store, key, folder, identities, artifact).await {
            Ok(summary) => return Ok(summary),
            Err(failure) => failure,
        };
        folder::clear(folder)?;
        let damaged = matches!(failure.reason, Reason::ChecksumMismatch | Reason::Truncated);
        if !damaged || attempt == ATTEMPTS {
            return Err(failure);
        }
        tracing::warn!(%failure, "the object arrived damaged, downloading it again");
        attempt += 1;
    }
}

/// Returns the expected artifact from the manifest and the EtcdBackup's status. Fails if they contradict each other.
async fn expected(store: &BackupStore, key: &str, status: Option<&Artifact>) -> Result<Option<Artifact>, WorkFailure> {
    let at = Manifest::key_of(key);
    let manifest = match store.read_small(&at, MANIFEST_BYTES_MAX).await? {
        Some(text) => Some(Manifest::decode(&text)?.artifact),
        None => None,
    };
    match (manifest, status) {
        (Some(manifest), _) if manifest.key != key => {
            Err(mismatch(store, &at, "the manifest belongs to another object"))
        }
        (Some(manifest), Some(status)) if !artifacts_match(&manifest, status) => Err(mismatch(
            store,
            &at,
            "the manifest contradicts the status of the EtcdBackup, so the object was replaced",
        )),
        (None, Some(status)) => {
            tracing::warn!(
                at,
                "there is no manifest, using only the checksums in the status of the EtcdBackup"
            );
            Ok(Some(status.clone()))
        }
        (manifest, _) => Ok(manifest),
    }
}

fn artifacts_match(manifest: &Artifact, status: &Artifact) -> bool {
    let sizes = |one: &Artifact| (one.size_bytes, one.snapshot_bytes, one.revision, one.keys, one.hash_kv);
    sizes(manifest) == sizes(status)
        && manifest.sha256 == status.sha256
        && manifest.snapshot_sha256 == status.snapshot_sha256
}

fn mismatch(store: &BackupStore, at: &str, why: &str) -> WorkFailure {
    WorkFailure::new(
        Reason::ManifestMismatch,
        format!("{}: {why}; nothing was restored", store.uri_of(at)),
    )
}

async fn size(store: &BackupStore, key: &str, artifact: Option<&Artifact>) -> Result<u64, WorkFailure> {
    let uri = store.uri_of(key);
    let Some(bytes) = store.size(key).await? else {
        store.probe("").await?;
        return Err(WorkFailure::new(
            Reason::NotFound,
            format!("{uri} does not exist: check the key and the contents of the target"),
        ));
    };
    match artifact.map(|artifact| unsigned(artifact.size_bytes)) {
        Some(expected) if expected != bytes => Err(WorkFailure::new(
            Reason::Truncated,
            format!("{uri} is damaged: it has {bytes} bytes instead of {expected}"),
        )),
        _ => Ok(bytes),
    }
}

fn unsigned(bytes: i64) -> u64 {
    u64::try_from(bytes).unwrap_or(0)
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
