//! Stores the snapshot of a member as an object with a manifest.
//!
//! Input: a [`Take`]. Output: an [`Artifact`] whose manifest is in the store. Invariant: the manifest is written last
//! and never replaces another, and an object is completed only if its snapshot arrived completely.

pub mod history;
pub mod member;
mod name;
mod point;
mod stream;

use std::sync::Arc;

use jiff::Timestamp;
use taffrail_crds::Artifact;

use super::manifest::{MANIFEST_BYTES_MAX, Manifest};
use super::mount_paths::MountPaths;
use super::progress::TransferProgress;
use super::request::Take;
use super::run::Stop;
use super::store::{BackupStore, Created};
use super::{Reason, WorkFailure, keys, pack};
use history::Witness;
use member::SourceMember;
use name::Name;
use point::Point;
use stream::Streamed;

pub use stream::stream_error;

/// Attempts if the chosen revision is compacted before the snapshot starts.
const POINTS_MAX: usize = 5;

/// Executes the request. After a failure nothing remains in the store, if it can be reached.
pub async fn take(
    request: &Take,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
    stop: Stop,
) -> Result<Artifact, WorkFailure> {
    let store = BackupStore::open(&request.target, mount_paths, progress, request.stall_seconds)?;
    into(store, request, mount_paths, stop).await
}

/// Stores the backup in this store.
pub async fn into(
    store: BackupStore,
    request: &Take,
    mount_paths: &MountPaths,
    stop: Stop,
) -> Result<Artifact, WorkFailure> {
    let identities = keys::identities(&mount_paths.identity, request.identity)?;
    let recipients = keys::recipients(&request.recipients, &identities)?;
    let ending = format!(".snap{}", pack::ending(request.compression, !recipients.is_empty()));
    let key = match name::free(&store, &request.key, &ending, &request.origin).await? {
        Name::Taken(artifact) => return Ok(*artifact),
        Name::Free(key) => key,
    };
    let witness = Witness::find(request).await;
    let source = member::choose(&request.members, mount_paths).await?;
    if let Some(external) = &request.external {
        history::check_cluster_id(&source.name, &source.facts, &external.cluster_id)?;
    }
    let mut last = None;
    for _ in 0..POINTS_MAX {
        let point = match point::find(&source).await {
            Err(point::PointError::Compacted) => continue,
            Err(point::PointError::Failed(failure)) => return Err(failure),
            Ok(point) => point,
        };
        match stream::stream(&store, request, &source, &point, (&key, &recipients), stop.clone()).await {
            Err(stream::StreamError::Compacted) => last = Some(point.revision),
            Err(stream::StreamError::Failed(failure)) => return Err(failure),
            Ok(streamed) => {
                let changes = match witness {
                    Some(witness) => witness.confirm().await,
                    None => request.changes.clone().filter(|_| request.external.is_none()),
                };
                return commit(
                    &store,
                    &Take {
                        changes,
                        ..request.clone()
                    },
                    &source,
                    (&key, !recipients.is_empty()),
                    point,
                    streamed,
                )
                .await;
            }
        }
    }
    Err(compacted_away(last))
}

fn compacted_away(last: Option<i64>) -> WorkFailure {
    let message = format!(
        "the cluster is compacted before a snapshot can start (last attempt at revision {}): compact less often",
        last.map_or("?".into(), |revision| revision.to_string())
    );
    WorkFailure::new(Reason::Failed, message)
}

/// Writes the manifest, which makes the object a valid backup.
async fn commit(
    store: &BackupStore,
    request: &Take,
    source: &SourceMember,
    (key, encrypted): (&str, bool),
    point: Point,
    streamed: Streamed,
) -> Result<Artifact, WorkFailure> {
    store.check_size(key, streamed.object.bytes).await?;
    if let Err(failure) = store.check_listed(key).await {
        // Retention would never find it.
        store.delete_if_allowed(key).await?;
        return Err(failure);
    }
    let Streamed {
        object,
        summary,
        taken_at,
        last_revision,
    } = streamed;
    let artifact = Artifact {
        uri: store.uri_of(key),
        key: key.into(),
        size_bytes: signed(object.bytes),
        snapshot_bytes: signed(summary.bytes),
        sha256: object.sha256,
        snapshot_sha256: summary.sha256(),
        revision: point.revision,
        last_revision,
        hash_kv: i64::from(point.hashed.hash),
        compact_revision: point.hashed.compact_revision,
        keys: point.keys,
        cluster_id: format!("{:x}", source.facts.cluster_id),
        etcd_version: source.facts.version.clone(),
        compression: request.compression,
        encrypted,
        member: source.name.clone(),
        taken_at: rfc3339(taken_at),
        changes: request.changes.clone(),
    };
    let manifest = Manifest::new(artifact, request.origin.clone());
    write(store, key, &manifest).await?;
    Ok(manifest.artifact)
}

async fn write(store: &BackupStore, key: &str, manifest: &Manifest) -> Result<(), WorkFailure> {
    let at = Manifest::key_of(key);
    let created = store.create(&at, manifest.encode()?.into()).await?;
    // Read the manifest back, because the response to the write may have been lost.
    let found = store.read_small(&at, MANIFEST_BYTES_MAX).await?;
    let found = found.ok_or_else(|| {
        WorkFailure::new(
            Reason::Truncated,
            format!("{} disappeared after it was written", store.uri_of(&at)),
        )
    })?;
    match Manifest::decode(&found) {
        Ok(found) if found == *manifest => Ok(()),
        Err(failure) if created == Created::Yes => Err(failure),
        _ => Err(WorkFailure::new(
            Reason::AlreadyExists,
            format!(
                "{} already exists for another backup and was not overwritten",
                store.uri_of(&at)
            ),
        )),
    }
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}

/// Formats a time in whole seconds.
fn rfc3339(at: Timestamp) -> String {
    at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
