//! Access to backup targets: S3, GCS, Azure Blob Storage or a volume.
//!
//! Input: keys and bytes. Output: bytes, or a [`WorkFailure`] with advice. Invariant: nothing is overwritten, an object
//! becomes visible only when it is complete, every wait has a timeout, and memory use does not depend on object sizes.

mod http;
mod location;
mod metadata;
mod open;
mod read;
mod refusal;
mod spelling;
mod upload;
mod volume;

#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use jiff::Timestamp;
use object_store::path::Path;
use object_store::{ListResult, ObjectStore, ObjectStoreExt, PutMode, PutPayload};

use super::progress::TransferProgress;
use super::{Reason, WorkFailure};

pub use read::Download;
pub use upload::Upload;

/// Maximum number of listed objects. A schedule that records changes all the time reaches it after 19 years.
const LIST_MAX: usize = 10_000_000;
/// Deletions of several objects end after this number of refusals in a row, because then probably all are protected.
const REFUSALS_MAX: usize = 10;
/// Chunk size of request bodies, which determines how often progress is counted.
const PIECE_BYTES: usize = 128 << 10;

/// One backup target.
#[derive(Clone)]
pub struct BackupStore {
    objects: Arc<dyn ObjectStore>,
    /// Mount path of a volume target. Its files are written by [`volume`].
    mounted: Option<PathBuf>,
    prefix: String,
    /// For example `s3://BUCKET/PREFIX`, for messages.
    uri: String,
    progress: Arc<TransferProgress>,
    stall: Duration,
    /// A refused deletion was logged.
    deletion_refused: Arc<AtomicBool>,
    /// The store has refused a conditional write.
    lacks_conditions: Arc<AtomicBool>,
}

/// An object in a listing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Listed {
    /// Without the target's prefix.
    pub key: String,
    pub bytes: u64,
    pub modified: Timestamp,
}

/// Result of creating an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Created {
    Yes,
    Exists,
}

impl BackupStore {
    /// For tests: uses another object store.
    pub fn around(objects: Arc<dyn ObjectStore>, progress: Arc<TransferProgress>, stall: Duration) -> Self {
        Self {
            objects,
            mounted: None,
            prefix: String::new(),
            uri: "memory://".into(),
            progress,
            stall,
            deletion_refused: Arc::default(),
            lacks_conditions: Arc::default(),
        }
    }

    pub fn uri_of(&self, key: &str) -> String {
        format!("{}/{key}", self.uri)
    }

    pub fn progress(&self) -> &Arc<TransferProgress> {
        &self.progress
    }

    /// Checks that the bucket exists and can be listed, by listing `folder`.
    pub async fn probe(&self, folder: &str) -> Result<(), WorkFailure> {
        let path = self.path(folder)?;
        let first = async {
            self.objects
                .list(Some(&path))
                .try_next()
                .await
                .map_err(|error| self.failure(&error))
        };
        self.guarded(first).await.map(drop)
    }

    /// Returns the size of an object, or None if it does not exist.
    pub async fn size(&self, key: &str) -> Result<Option<u64>, WorkFailure> {
        let path = self.path(key)?;
        let head = async { self.found(self.objects.head(&path).await) };
        Ok(self.guarded(head).await?.map(|meta| meta.size))
    }

    /// Fails unless an object has this size.
    pub async fn check_size(&self, key: &str, bytes: u64) -> Result<(), WorkFailure> {
        match self.size(key).await? {
            Some(found) if found == bytes => Ok(()),
            found => {
                let found = found.map_or("nothing".into(), |found| format!("{found} bytes"));
                let message = format!(
                    "{bytes} bytes were written to {}, but the store has {found}",
                    self.uri_of(key)
                );
                Err(WorkFailure::new(Reason::Truncated, message))
            }
        }
    }

    /// Reads a small object. Returns None if it does not exist, and fails if it is larger than `bytes_max`.
    pub async fn read_small(&self, key: &str, bytes_max: u64) -> Result<Option<Bytes>, WorkFailure> {
        let path = self.path(key)?;
        let read = async {
            let Some(found) = self.found(self.objects.get(&path).await)? else {
                return Ok(None);
            };
            if found.meta.size > bytes_max {
                return Err(WorkFailure::new(
                    Reason::InvalidConfiguration,
                    format!("{} is too large: it has {} bytes", self.uri_of(key), found.meta.size),
                ));
            }
            found.bytes().await.map(Some).map_err(|error| self.failure(&error))
        };
        self.guarded(read).await
    }

    /// Creates a small object unless it exists.
    pub async fn create(&self, key: &str, bytes: Bytes) -> Result<Created, WorkFailure> {
        let path = self.path(key)?;
        match &self.mounted {
            Some(root) => volume::create(root, &path, bytes).await,
            None => self.guarded(self.put(&path, bytes)).await,
        }
    }

    async fn put(&self, path: &Path, bytes: Bytes) -> Result<Created, WorkFailure> {
        use object_store::Error::{AlreadyExists, NotImplemented, Precondition};
        if self.lacks_conditions.load(Ordering::Relaxed) {
            return self.put_after_a_look(path, bytes).await;
        }
        let put = self
            .objects
            .put_opts(path, payload(bytes.clone()), PutMode::Create.into())
            .await;
        match put {
            Ok(_) => Ok(Created::Yes),
            Err(AlreadyExists { .. } | Precondition { .. }) => Ok(Created::Exists),
            // The store does not support conditional writes, so check first. Keys contain a UID, so nobody else uses
            // the same one.
            Err(NotImplemented { .. }) => self.put_after_a_look(path, bytes).await,
            Err(error) if refusal::lacks_conditional_writes(&error) => self.put_after_a_look(path, bytes).await,
            Err(error) => Err(self.failure(&error)),
        }
    }

    async fn put_after_a_look(&self, path: &Path, bytes: Bytes) -> Result<Created, WorkFailure> {
        self.lacks_conditions.store(true, Ordering::Relaxed);
        if self.found(self.objects.head(path).await)?.is_some() {
            return Ok(Created::Exists);
        }
        let put = self.objects.put(path, payload(bytes)).await;
        put.map(|_| Created::Yes).map_err(|error| self.failure(&error))
    }

    /// Lists all objects below a directory.
    pub async fn list(&self, folder: &str) -> Result<Vec<Listed>, WorkFailure> {
        let path = self.path(folder)?;
        let list = async {
            let (mut all, mut stream) = (Vec::new(), self.objects.list(Some(&path)));
            while let Some(meta) = stream.try_next().await.map_err(|error| self.failure(&error))? {
                self.progress.moved(0);
                all.extend(self.listed(&meta));
                if all.len() > LIST_MAX {
                    let message = format!("there are more than {LIST_MAX} objects in {}", self.uri_of(folder));
                    return Err(WorkFailure::new(Reason::InvalidConfiguration, message));
                }
            }
            Ok(all)
        };
        self.guarded(list).await
    }

    /// Returns the names of the directories in a directory.
    pub async fn folders(&self, folder: &str) -> Result<Vec<String>, WorkFailure> {
        let found = self.children(folder).await?.common_prefixes;
        Ok(found.iter().filter_map(Path::filename).map(str::to_owned).collect())
    }

    /// Fails if listings lack an object, because retention and restores to a moment rely on them.
    pub async fn check_listed(&self, key: &str) -> Result<(), WorkFailure> {
        let (path, folder) = (self.path(key)?, key.rsplit_once('/').map_or("", |(folder, _)| folder));
        // Listings of some stores lag behind.
        for _ in 0..=self.stall.as_secs() / 2 {
            if self
                .children(folder)
                .await?
                .objects
                .iter()
                .any(|object| object.location == path)
            {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let message = format!(
            "the store has accepted {}, but does not list it, so it has put it elsewhere: set forcePathStyle for S3, and \
            use no backslash in the prefix",
            self.uri_of(key)
        );
        Err(WorkFailure::new(Reason::InvalidConfiguration, message))
    }

    async fn children(&self, folder: &str) -> Result<ListResult, WorkFailure> {
        let path = self.path(folder)?;
        let list = async {
            let listed = self.objects.list_with_delimiter(Some(&path)).await;
            listed.map_err(|error| self.failure(&error))
        };
        self.guarded(list).await
    }

    fn listed(&self, meta: &object_store::ObjectMeta) -> Option<Listed> {
        let path = meta.location.as_ref();
        let key = match self.prefix.as_str() {
            "" => path,
            prefix => path.strip_prefix(prefix)?.strip_prefix('/')?,
        };
        Some(Listed {
            key: key.into(),
            bytes: meta.size,
            modified: Timestamp::from_second(meta.last_modified.timestamp()).ok()?,
        })
    }

    /// Deletes an object. Succeeds if it does not exist.
    pub async fn delete(&self, key: &str) -> Result<(), WorkFailure> {
        let path = self.path(key)?;
        let delete = async { self.found(self.objects.delete(&path).await).map(drop) };
        self.guarded(delete).await
    }

    /// Deletes an object unless the store refuses that, because the permission is missing or a policy protects the object.
    /// Returns whether it was deleted. Only the first refusal is logged.
    pub async fn delete_if_allowed(&self, key: &str) -> Result<bool, WorkFailure> {
        match self.delete(key).await {
            Err(failure) if failure.reason == Reason::AccessDenied => {
                if !self.deletion_refused.swap(true, Ordering::Relaxed) {
                    tracing::warn!(key, %failure, "the store refuses to delete objects, so they stay");
                }
                Ok(false)
            }
            deleted => deleted.map(|()| true),
        }
    }

    /// Deletes objects, but keeps those that the store refuses to delete. Returns how many were deleted.
    pub async fn delete_allowed(&self, keys: impl IntoIterator<Item = String>) -> Result<usize, WorkFailure> {
        let (mut deleted, mut refusals) = (0, 0);
        for key in keys {
            match self.delete_if_allowed(&key).await? {
                true => (deleted, refusals) = (deleted + 1, 0),
                false => refusals += 1,
            }
            if refusals == REFUSALS_MAX {
                break;
            }
        }
        Ok(deleted)
    }

    fn found<T>(&self, answer: object_store::Result<T>) -> Result<Option<T>, WorkFailure> {
        match answer {
            Ok(found) => Ok(Some(found)),
            Err(error) if refusal::is_absence(&error) => Ok(None),
            Err(error) => Err(self.failure(&error)),
        }
    }

    fn failure(&self, error: &object_store::Error) -> WorkFailure {
        refusal::failure(error, &self.uri)
    }

    async fn guarded<T>(&self, work: impl Future<Output = Result<T, WorkFailure>>) -> Result<T, WorkFailure> {
        self.progress.guard(self.stall, &self.uri, work).await
    }

    fn path(&self, key: &str) -> Result<Path, WorkFailure> {
        let full = match self.prefix.as_str() {
            "" => key.to_owned(),
            prefix => format!("{prefix}/{key}"),
        };
        let path = Path::parse(&full);
        path.map_err(|error| {
            WorkFailure::new(
                Reason::InvalidConfiguration,
                format!("{full:?} is not a valid object key: {error}"),
            )
        })
    }
}

/// Splits a body into chunks without copying.
fn payload(mut bytes: Bytes) -> PutPayload {
    let mut pieces = Vec::with_capacity(bytes.len() / PIECE_BYTES + 1);
    while bytes.len() > PIECE_BYTES {
        pieces.push(bytes.split_to(PIECE_BYTES));
    }
    pieces.push(bytes);
    PutPayload::from_iter(pieces)
}
