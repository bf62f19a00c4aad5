//! Deletes the backups of one schedule and cluster that its retention no longer keeps: first the manifest, then the
//! object. Then it deletes the changes that only they needed.
//!
//! Invariant: objects without a readable manifest are kept, as is the newest complete backup, and files of others are
//! never touched.

mod scope;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::{SignedDuration, Timestamp};
use taffrail_crds::{BackupRetention, Recoverable};

use super::catalog::{self, Catalog, names};
use super::manifest::{Manifest, UNUSABLE_ENDING};
use super::mount_paths::MountPaths;
use super::progress::TransferProgress;
use super::request::Prune;
use super::retention::{DatedBackup, kept};
use super::store::{BackupStore, Listed};
use super::{Outcome, Reason, WorkFailure, changes};

/// Minimum age of an object without a manifest before it is deleted, because its upload may still be in progress.
const ORPHAN_AGE: SignedDuration = SignedDuration::from_hours(24);
/// Maximum size of the keys in the termination message.
const KEYS_BYTES_MAX: usize = 2000;

/// Prunes the target. After a failure some backups may already be deleted.
pub async fn prune(
    request: &Prune,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
) -> Result<Outcome, WorkFailure> {
    let store = BackupStore::open(&request.target, mount_paths, progress, request.stall_seconds)?;
    within(&store, request, Timestamp::now()).await
}

/// Prunes this store as of the given time.
pub async fn within(store: &BackupStore, request: &Prune, now: Timestamp) -> Result<Outcome, WorkFailure> {
    let pruned = match &request.retention {
        Some(retention) => apply(store, request, retention, now).await?,
        None => Pruned::default(),
    };
    let unusable = request
        .unusable
        .iter()
        .map(|key| (key.clone(), String::new()))
        .collect();
    let listed_at = Timestamp::now();
    let recoverable = match &request.folder {
        Some(folder) => Some(
            Catalog::read_without(store, folder, &unusable)
                .await?
                .recoverable(listed_at),
        ),
        None => None,
    };
    Ok(outcome(pruned, recoverable))
}

#[derive(Default)]
struct Pruned {
    removed: Vec<String>,
    kept: usize,
    refused: usize,
    held: usize,
}

async fn apply(
    store: &BackupStore,
    request: &Prune,
    retention: &BackupRetention,
    now: Timestamp,
) -> Result<Pruned, WorkFailure> {
    let (namespace, name) = request.schedule.split_once('/').ok_or_else(|| {
        WorkFailure::new(
            Reason::InvalidConfiguration,
            format!("{:?} is not a schedule of the form NAMESPACE/NAME", request.schedule),
        )
    })?;
    let mut listed = BTreeMap::<String, Listed>::new();
    for cluster in store.folders(namespace).await? {
        let found = store.list(&format!("{namespace}/{cluster}/{name}")).await?;
        listed.extend(found.into_iter().map(|one| (one.key.clone(), one)));
    }
    let StoredManifests {
        of_schedule: mut manifests,
        mut others,
        unreadable,
        catalog,
    } = read_manifests(store, request, &listed, name).await?;
    let starts = range_starts(&catalog, &manifests, retention, now);
    let mut held = 0;
    if let Some(after) = &request.external_after {
        let prunable = scope::prunable(&catalog, &manifests, after, now);
        held = manifests.len();
        others.extend(manifests.extract_if(.., |manifest| !prunable.contains(&manifest.artifact.key)));
        held -= manifests.len();
    }
    let dated: Vec<DatedBackup> = manifests
        .iter()
        .filter_map(|manifest| whole(manifest, &catalog))
        .collect();
    let mark = |backup: &DatedBackup| {
        Some(format!("{}{UNUSABLE_ENDING}", backup.key)).filter(|mark| listed.contains_key(mark))
    };
    let is_good = |backup: &&DatedBackup| !request.unusable.contains(&backup.key) && mark(backup).is_none();
    let good: Vec<DatedBackup> = dated.iter().filter(is_good).cloned().collect();
    // Without a good backup, an unusable one may still be better than nothing.
    let counted = if good.is_empty() { &dated } else { &good };
    let retained = |counted: &[DatedBackup]| kept(counted, retention, &request.keep, now);
    let mut kept = retained(counted);
    kept.extend(
        dated
            .iter()
            .map(|backup| backup.key.clone())
            .filter(|key| starts.contains(key.as_str())),
    );
    // An unusable backup takes no place of a good one, but stays as long as a good one of its age: perhaps only the key
    // for its decryption was wrong.
    for unusable in dated.iter().filter(|one| !is_good(one)) {
        let with_it = [good.as_slice(), std::slice::from_ref(unusable)].concat();
        kept.extend(retained(&with_it).take(&unusable.key));
    }
    let mut doomed: Vec<DatedBackup> = dated.into_iter().filter(|one| !kept.contains(&one.key)).collect();
    doomed.sort();
    let (mut removed, mut refused) = (Vec::new(), 0);
    for one in doomed {
        let manifest = Manifest::key_of(&one.key);
        if !(store.delete_if_allowed(&manifest).await? && store.delete_if_allowed(&one.key).await?) {
            refused += 1;
            continue;
        }
        store.delete_allowed(mark(&one)).await?;
        tracing::info!(key = one.key, taken_at = %one.taken_at, "deleted a backup");
        removed.push(one.key);
    }
    // The backups of an earlier cluster with this name are in the same folder, and need their changes, too.
    let (remaining, gone) = (
        manifests.iter().chain(&others).map(|manifest| &manifest.artifact),
        BTreeSet::from_iter(&removed),
    );
    let remaining: Vec<_> = remaining.filter(|artifact| !gone.contains(&artifact.key)).collect();
    let folders = folders(&manifests);
    let readable = folders
        .iter()
        .copied()
        .filter(|folder| !unreadable.contains(*folder))
        .collect();
    changes::prune(store, &listed, &readable, &remaining, now).await?;
    removed.extend(remove_orphans(store, &listed, &folders, now).await?);
    Ok(Pruned {
        removed,
        kept: kept.len(),
        refused,
        held,
    })
}

/// Returns the first backup of each recorded range that begins within the retained time. Without it, rules such as `daily`
/// would widen each short gap to a day.
fn range_starts<'a>(
    catalog: &'a Catalog,
    manifests: &[Manifest],
    retention: &BackupRetention,
    now: Timestamp,
) -> BTreeSet<&'a str> {
    let dated: Vec<DatedBackup> = manifests
        .iter()
        .filter_map(|manifest| whole(manifest, catalog))
        .collect();
    let kept = kept(&dated, retention, &[], now);
    let oldest = dated
        .iter()
        .filter(|backup| kept.contains(&backup.key))
        .map(|backup| backup.taken_at)
        .min();
    let starts = catalog
        .ranges()
        .filter(|(_, range)| !range.changes.is_empty())
        .map(|(_, range)| &range.backups[0].artifact);
    starts
        .filter(|backup| backup.taken_at.parse().ok() > oldest)
        .map(|backup| backup.key.as_str())
        .collect()
}

struct StoredManifests {
    /// Those of this schedule and cluster.
    of_schedule: Vec<Manifest>,
    others: Vec<Manifest>,
    /// Folders with manifests that cannot be read.
    unreadable: BTreeSet<String>,
    /// Includes backups that failed their verification.
    catalog: Catalog,
}

async fn read_manifests(
    store: &BackupStore,
    request: &Prune,
    listed: &BTreeMap<String, Listed>,
    name: &str,
) -> Result<StoredManifests, WorkFailure> {
    let keys = listed.keys().map(String::as_str).filter(|key| names::is_in(key, name));
    let mut all: Vec<(&str, Option<Manifest>)> = Vec::new();
    let manifests = catalog::read_manifests(store, keys).await?;
    let objects: Vec<Listed> = listed
        .values()
        .filter(|object| !object.key.ends_with(UNUSABLE_ENDING))
        .cloned()
        .collect();
    let catalog = Catalog::new(&objects, manifests.clone());
    for (object, manifest) in manifests {
        let manifest =
            manifest.inspect_err(|why| tracing::warn!(object, why, "keeping an object with an unreadable manifest"));
        // A backup that somebody has copied here is kept as well.
        all.push((object, manifest.ok().filter(|manifest| manifest.artifact.key == object)));
    }
    let is_of_schedule = |manifest: &Manifest| {
        manifest.origin.schedule.as_ref() == Some(&request.schedule)
            && manifest.origin.cluster_uid == request.cluster_uid
    };
    let unreadable = all.iter().filter(|(_, manifest)| manifest.is_none());
    let unreadable = unreadable.filter_map(|(object, _)| object.rsplit_once('/'));
    let unreadable = unreadable.map(|(folder, _)| folder.to_owned()).collect();
    let (of_schedule, others) = all
        .into_iter()
        .filter_map(|(_, manifest)| manifest)
        .partition(is_of_schedule);
    Ok(StoredManifests {
        of_schedule,
        others,
        unreadable,
        catalog,
    })
}

/// Returns the backup if its object exists and has the right size.
fn whole(manifest: &Manifest, catalog: &Catalog) -> Option<DatedBackup> {
    let artifact = &manifest.artifact;
    let taken_at = artifact.taken_at.parse().ok();
    if catalog.damaged.contains_key(&artifact.key) || taken_at.is_none() {
        tracing::warn!(
            key = artifact.key,
            "keeping an incomplete backup, which does not count for retention"
        );
        return None;
    }
    Some(DatedBackup {
        taken_at: taken_at?,
        key: artifact.key.clone(),
    })
}

fn folders(manifests: &[Manifest]) -> BTreeSet<&str> {
    manifests
        .iter()
        .filter_map(|manifest| manifest.artifact.key.rsplit_once('/'))
        .map(|(folder, _)| folder)
        .collect()
}

/// Deletes objects without a manifest, which interrupted uploads and deletions leave behind.
async fn remove_orphans(
    store: &BackupStore,
    listed: &BTreeMap<String, Listed>,
    folders: &BTreeSet<&str>,
    now: Timestamp,
) -> Result<Vec<String>, WorkFailure> {
    let mut removed = Vec::new();
    for (key, object) in listed {
        let in_ours = key.rsplit_once('/').is_some_and(|(folder, _)| folders.contains(folder));
        let old = now.duration_since(object.modified) > ORPHAN_AGE;
        if !(in_ours && old && names::is_ours(key)) || listed.contains_key(&Manifest::key_of(key)) {
            continue;
        }
        // The listing may be outdated, so check again.
        if store.size(&Manifest::key_of(key)).await?.is_none() && store.delete_if_allowed(key).await? {
            tracing::info!(key, "deleted an object without a manifest");
            removed.push(key.clone());
        }
    }
    Ok(removed)
}

fn outcome(pruned: Pruned, recoverable: Option<Recoverable>) -> Outcome {
    let Pruned {
        removed,
        kept,
        refused,
        held,
    } = pruned;
    let (count, mut bytes) = (removed.len(), 0);
    // The newest ones are those that still have an EtcdBackup.
    let fit = removed.iter().rev().take_while(|key| {
        bytes += key.len() + 3;
        bytes <= KEYS_BYTES_MAX
    });
    Outcome::Pruned {
        keys: removed[count - fit.count()..].to_vec(),
        count,
        kept,
        refused,
        held,
        recoverable,
    }
}

#[cfg(test)]
mod rehearsal_tests;
#[cfg(test)]
#[path = "tests.rs"]
mod tests;
