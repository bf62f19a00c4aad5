//! The catalog: which backups and recorded changes a store holds, and which moments can be restored from them.
//!
//! It is built from one listing and the manifests, and needs no Kubernetes object. A *history* is the time in which a
//! cluster's revisions follow each other. A restore, rollback or quorum recovery begins a new one.

mod choice;
mod history;
pub(crate) mod names;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};
use serde::Serialize;
use taffrail_changes::ChangesName;
use taffrail_crds::{Artifact, Recoverable, RecoverableRange};

use crate::manifest::{ENDING, MANIFEST_BYTES_MAX, Manifest, UNUSABLE_ENDING};
use crate::store::{BackupStore, Listed};
use crate::{Reason, WorkFailure};

pub use choice::{Choice, Wanted};
pub use history::{History, Moment, RestorableRange};

/// Manifests that are read at the same time.
const READS_MAX: usize = 8;
/// Ranges in a status. They must fit into a termination message.
const REPORTED_RANGES_MAX: usize = 8;

#[derive(Debug, Default, Serialize)]
pub struct Catalog {
    /// By folder, and then by the time at which they begin. Revisions of different histories are not comparable.
    pub histories: Vec<History>,
    /// Why objects are unusable, by their keys.
    pub damaged: BTreeMap<String, String>,
}

/// The backups and changes of one history.
type Content = (Vec<Artifact>, Vec<ChangesName>);

impl Catalog {
    /// Reads everything below a folder, which may have been moved or copied since it was written.
    pub async fn read(store: &BackupStore, folder: &str) -> Result<Self, WorkFailure> {
        Self::read_without(store, folder, &BTreeMap::new()).await
    }

    /// Leaves out objects that turned out to be damaged when they were read. `damaged` has the reason for each key.
    pub(crate) async fn read_without(
        store: &BackupStore,
        folder: &str,
        damaged: &BTreeMap<String, String>,
    ) -> Result<Self, WorkFailure> {
        let mut listed = store.list(folder.trim_matches('/')).await?;
        listed.retain(|object| !damaged.contains_key(&object.key));
        let manifests = read_manifests(store, listed.iter().map(|object| object.key.as_str())).await?;
        let mut catalog = Self::new(&listed, manifests);
        catalog.damaged.extend(damaged.clone());
        Ok(catalog)
    }

    /// Returns the oldest range and the newest ones, for the status of a schedule.
    pub fn recoverable(&self, now: jiff::Timestamp) -> Recoverable {
        let mut all: Vec<(&History, &RestorableRange)> = self.ranges().collect();
        all.sort_by_key(|(_, range)| range.until.time);
        let omitted = all.len().saturating_sub(REPORTED_RANGES_MAX);
        let shown = all.iter().take(1).chain(all.iter().skip(1 + omitted));
        let ranges = shown.map(|(history, range)| RecoverableRange {
            history: history.id.clone(),
            from: range.from.time.to_string(),
            until: range.until.time.to_string(),
            from_revision: range.from.revision,
            until_revision: range.until.revision,
        });
        Recoverable {
            listed_at: now.to_string(),
            ranges: ranges.collect(),
            omitted: omitted.try_into().unwrap_or(u32::MAX),
        }
    }

    /// Builds the catalog from a listing and its manifests. Pure.
    pub fn new(listed: &[Listed], manifests: Vec<StoredManifest<'_>>) -> Self {
        let sizes: BTreeMap<&str, u64> = listed
            .iter()
            .map(|object| (object.key.as_str(), object.bytes))
            .collect();
        let mut contents: BTreeMap<(&str, String), Content> = BTreeMap::new();
        let mut damaged = BTreeMap::new();
        for (key, manifest) in manifests {
            match manifest.and_then(|manifest| located(manifest.artifact, key, sizes.get(key).copied())) {
                Ok(_) if sizes.contains_key(format!("{key}{UNUSABLE_ENDING}").as_str()) => {
                    damaged.insert(key.to_owned(), "it failed its verification".into());
                }
                Ok(backup) => {
                    let id = backup
                        .changes
                        .as_deref()
                        .map_or(backup.cluster_id.as_str(), |changes| split(changes).1);
                    contents.entry((split(key).0, id.into())).or_default().0.push(backup);
                }
                Err(why) => drop(damaged.insert(key.to_owned(), why)),
            }
        }
        for key in sizes.keys() {
            let (parent, name) = split(key);
            let (parent, id) = split(parent);
            if let ((folder, "changes"), Some(changes)) = (split(parent), ChangesName::parse(name)) {
                contents.entry((folder, id.into())).or_default().1.push(changes);
            }
        }
        let mut histories: Vec<History> = contents
            .into_iter()
            .map(|((folder, id), (backups, changes))| History::new(folder.into(), id, backups, changes))
            .collect();
        histories.sort_by_cached_key(|history| (history.folder.clone(), history.begin));
        Self { histories, damaged }
    }
}

/// The key of a backup, and its manifest or why that is unreadable.
pub type StoredManifest<'a> = (&'a str, Result<Manifest, String>);

/// Reads the manifests among these keys.
pub(crate) async fn read_manifests<'a>(
    store: &BackupStore,
    keys: impl Iterator<Item = &'a str>,
) -> Result<Vec<StoredManifest<'a>>, WorkFailure> {
    let backups = keys
        .filter_map(|key| key.strip_suffix(ENDING))
        .filter(|key| names::is_ours(key));
    let reads = stream::iter(backups).map(|key| async move {
        let manifest = match store.read_small(&Manifest::key_of(key), MANIFEST_BYTES_MAX).await {
            Ok(Some(text)) => Manifest::decode(&text).map_err(|failure| failure.message),
            Ok(None) => Err("it has just been deleted".into()),
            Err(failure) if failure.reason == Reason::InvalidConfiguration => Err(failure.message),
            Err(failure) => return Err(failure),
        };
        Ok((key, manifest))
    });
    reads.buffer_unordered(READS_MAX).try_collect().await
}

/// Checks a backup against the listing, and updates its keys to where it was found.
fn located(mut backup: Artifact, key: &str, bytes: Option<u64>) -> Result<Artifact, String> {
    let (folder, name) = split(key);
    if split(&backup.key).1 != name {
        return Err("its manifest belongs to another object".into());
    }
    let bytes = bytes.ok_or("the snapshot is missing")?;
    if i64::try_from(bytes) != Ok(backup.size_bytes) {
        return Err(format!("it has {bytes} bytes instead of {}", backup.size_bytes));
    }
    backup.key = key.into();
    backup.changes = backup.changes.map(|changes| {
        format!("{folder}/changes/{}", split(&changes).1)
            .trim_start_matches('/')
            .to_owned()
    });
    Ok(backup)
}

/// Returns the folder and the name of a key.
pub fn split(key: &str) -> (&str, &str) {
    key.rsplit_once('/').unwrap_or(("", key))
}

/// Returns the time in the key of a backup.
pub fn requested_at(key: &str) -> Option<jiff::Timestamp> {
    split(key).1.split('-').next()?.parse().ok()
}
