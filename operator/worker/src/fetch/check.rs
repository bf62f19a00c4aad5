//! Reads a stored backup and verifies it before a running cluster is rolled back to it.

use std::sync::Arc;

use super::{changes, expected, size, write};
use crate::chunk_reader::read_blocking;
use crate::mount_paths::MountPaths;
use crate::progress::TransferProgress;
use crate::request::Fetch;
use crate::snapshot::SnapshotValidator;
use crate::store::BackupStore;
use crate::unpack::unpack;
use crate::{Outcome, WorkFailure, keys};

pub async fn check(
    request: &Fetch,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
) -> Result<Outcome, WorkFailure> {
    let store = BackupStore::open(&request.target, mount_paths, progress, request.stall_seconds)?;
    within(&store, request, mount_paths).await
}

/// Checks a backup in this store.
pub async fn within(store: &BackupStore, request: &Fetch, mount_paths: &MountPaths) -> Result<Outcome, WorkFailure> {
    // The choice from a folder depends on what turns out to be damaged, so this rehearses the download.
    if request.in_folder.is_some() {
        return super::from(store, request, mount_paths)
            .await
            .map(|_| Outcome::BackupChecked);
    }
    let identities = keys::identities(&mount_paths.identity, request.identity)?;
    let artifact = expected(store, &request.key, request.artifact.as_ref()).await?;
    let bytes = size(store, &request.key, artifact.as_ref()).await?;
    let (chunks, keys) = (store.download(&request.key).await?.into_chunks(), identities.clone());
    let (object, summary) = read_blocking(chunks, move |reader| {
        let mut validator = SnapshotValidator::default();
        let (object, unpacked) = unpack(reader, &keys, |piece| {
            validator.update(piece);
            Ok(())
        });
        (object, unpacked.and_then(|()| validator.any()))
    })
    .await?;
    write::checked(store, &request.key, artifact.as_ref(), (object, bytes), summary)?;
    if let Some(until) = &request.until {
        changes::check(store, artifact.as_ref(), until, &identities).await?;
    }
    Ok(Outcome::BackupChecked)
}
