//! Stores the files of the recorder while they are written.
//!
//! The recorder replaces small files by a merged one from time to time. Then the objects of the small ones are deleted.

use std::convert::Infallible;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use futures::FutureExt;

use taffrail_crds::RecoverableRange;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::status::SharedStatus;
use super::{ChangesName, POLL_INTERVAL, stored};
use crate::keys::{self, Recipient};
use crate::mount_paths::MountPaths;
use crate::pack::{Packed, Packer, ending};
use crate::progress::TransferProgress;
use crate::request::{RecorderStatus, StoreChanges};
use crate::store::{BackupStore, Upload};
use crate::{Reason, WorkFailure};

const PART_BYTES: usize = 8 << 20;
const PIECE_BYTES: usize = 128 << 10;

/// Stores files as they appear, until one cannot be stored.
pub async fn follow_recorder(
    request: &StoreChanges,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
    status: &SharedStatus,
) -> Result<Infallible, WorkFailure> {
    let store = BackupStore::open(&request.target, mount_paths, progress, request.stall_seconds)?;
    let mut uploader = Uploader::open(&store, request, mount_paths).await?;
    status.found_in_store(uploader.last_revision);
    loop {
        uploader.store_new_files().await?;
        uploader.update(&mut status.lock());
        sleep(POLL_INTERVAL).await;
    }
}

#[derive(Clone)]
pub struct Uploader<'a> {
    store: &'a BackupStore,
    request: &'a StoreChanges,
    recipients: Vec<Recipient>,
    /// Objects with revisions that may also be in the local folder.
    stored: Vec<ChangesName>,
    last_revision: i64,
    /// The changes since the last gap.
    run: Option<RecoverableRange>,
}

impl<'a> Uploader<'a> {
    pub async fn open(
        store: &'a BackupStore,
        request: &'a StoreChanges,
        mount_paths: &MountPaths,
    ) -> Result<Self, WorkFailure> {
        let identities = keys::identities(&mount_paths.identity, request.identity)?;
        let mut uploader = Self {
            store,
            request,
            recipients: keys::recipients(&request.recipients, &identities)?,
            stored: Vec::new(),
            last_revision: 0,
            run: None,
        };
        let mut merged = Vec::new();
        for one in stored(store, &request.key).await? {
            match one.last > uploader.last_revision {
                true => uploader.add(one),
                // An earlier attempt has merged it, but did not delete it.
                false => merged.push(one),
            }
        }
        uploader.delete(&merged).await?;
        Ok(uploader)
    }

    fn add(&mut self, stored: ChangesName) {
        self.run.take_if(|run| stored.first > run.until_revision + 1);
        let run = self.run.get_or_insert_with(|| RecoverableRange {
            history: crate::catalog::split(&self.request.key).1.into(),
            from: stored.since.to_string(),
            from_revision: stored.first,
            ..RecoverableRange::default()
        });
        if stored.last > run.until_revision {
            (run.until, run.until_revision) = (stored.since.to_string(), stored.last);
        }
        self.last_revision = self.last_revision.max(stored.last);
        self.stored.push(stored);
    }

    pub fn update(&self, status: &mut RecorderStatus) {
        status.changes.revision = self.last_revision;
        status.changes.complete_since = self.run.as_ref().map(|run| run.from.clone());
        status.changes.error = None;
        status.run.clone_from(&self.run);
    }

    pub async fn store_new_files(&mut self) -> Result<(), WorkFailure> {
        let local = local_files(self.request)?;
        let oldest = local.first().map_or(i64::MAX, |file| file.first);
        self.stored.retain(|one| one.last >= oldest);
        for file in &local {
            if self.stored.iter().any(|one| one.covers(file)) {
                continue;
            }
            let beside = self.clone();
            let uploaded = match file.last > self.last_revision {
                true => self.upload(file).await?,
                false => self.store_during(beside.upload(file)).await?,
            };
            if let Some(stored) = uploaded {
                let merged: Vec<_> = self.stored.extract_if(.., |one| stored.covers(one)).collect();
                self.add(stored);
                self.store_during(beside.delete(&merged)).await?;
                if !merged.is_empty() {
                    self.remove_before(file, &local)?;
                }
            }
        }
        Ok(())
    }

    /// Goes on storing new files, because replacing the objects of a minute by a merged one takes seconds.
    async fn store_during<T>(&mut self, work: impl Future<Output = Result<T, WorkFailure>>) -> Result<T, WorkFailure> {
        let ended = Notify::new();
        let storing = async {
            while timeout(POLL_INTERVAL, ended.notified()).await.is_err() {
                for file in local_files(self.request)? {
                    if file.first == self.last_revision + 1
                        && let Some(stored) = self.upload(&file).await?
                    {
                        self.add(stored);
                    }
                }
            }
            Ok(())
        };
        let (done, stored) = tokio::join!(work.inspect(|_| ended.notify_one()), storing);
        stored.and(done)
    }

    /// Returns None if the file was merged in the meantime.
    async fn upload(&self, file: &ChangesName) -> Result<Option<ChangesName>, WorkFailure> {
        let path = Path::new(&self.request.folder).join(&file.name);
        let mut source = match File::open(&path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened.map_err(|error| WorkFailure::disk(&path, &error))?,
        };
        let ending = ending(self.request.compression, !self.recipients.is_empty());
        let stored = ChangesName {
            name: format!("{}{ending}", file.name),
            ..file.clone()
        };
        let key = self.key(&stored);
        let packer = Packer::new(self.request.compression, &self.recipients, PART_BYTES)?;
        let mut upload = self.store.upload(&key).await?;
        match copy(&mut source, &path, packer, &mut upload).await {
            Ok(object) => self.store.check_size(&key, object.bytes).await?,
            // The response to an earlier attempt was lost.
            Err(failure) if failure.reason == Reason::AlreadyExists => {}
            Err(failure) => {
                upload.abort().await;
                return Err(failure);
            }
        }
        Ok(Some(stored))
    }

    fn key(&self, stored: &ChangesName) -> String {
        format!("{}/{}", self.request.key, stored.name)
    }

    /// Deletes merged objects. A restore ignores those that the store refuses to delete.
    async fn delete(&self, merged: &[ChangesName]) -> Result<(), WorkFailure> {
        let keys = merged.iter().map(|one| self.key(one));
        self.store.delete_allowed(keys).await.map(drop)
    }

    /// Deletes local files that are stored. The recorder does not need those before a merged one any more.
    fn remove_before(&self, merged: &ChangesName, local: &[ChangesName]) -> Result<(), WorkFailure> {
        for file in local.iter().filter(|file| file.last < merged.first) {
            let path = Path::new(&self.request.folder).join(&file.name);
            fs::remove_file(&path).map_err(|error| WorkFailure::disk(&path, &error))?;
        }
        Ok(())
    }
}

/// Returns the complete files in the folder of the recorder.
pub fn local_files(request: &StoreChanges) -> Result<Vec<ChangesName>, WorkFailure> {
    let folder = Path::new(&request.folder);
    let entries = fs::read_dir(folder).map_err(|error| WorkFailure::disk(folder, &error))?;
    let names = entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let mut files: Vec<_> = names.filter_map(|name| ChangesName::parse(&name)).collect();
    ChangesName::sort(&mut files);
    Ok(files)
}

/// The file was just written, so reading it does not wait for the disk.
async fn copy(source: &mut File, path: &Path, mut packer: Packer, upload: &mut Upload) -> Result<Packed, WorkFailure> {
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        match source
            .read(&mut piece)
            .map_err(|error| WorkFailure::disk(path, &error))?
        {
            0 => return upload.complete_packed(packer).await,
            bytes => packer.write(&piece[..bytes])?,
        }
        upload.send_packed(&mut packer).await?;
    }
}
