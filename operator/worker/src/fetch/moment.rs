//! Downloads the backup and the changes that the catalog chooses for a moment.
//!
//! An object that turns out to be damaged or gone is left out of the catalog, and the choice is repeated. So an older
//! backup replaces a damaged one if it leads to the same moment, and errors name moments that avoid the damage.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use taffrail_changes::{ChangeFile, ChangesName};
use taffrail_crds::Artifact;

use super::{download_verified, folder, unsigned, write};
use crate::catalog::{Catalog, Choice, Wanted};
use crate::keys::Identity;
use crate::request::Fetch;
use crate::store::BackupStore;
use crate::{Reason, WorkFailure, changes};

/// Each one causes the catalog to be read again.
const DAMAGED_MAX: usize = 8;
const DOWNLOADS_MAX: usize = 4;
const SILENCE_MAX: jiff::SignedDuration = jiff::SignedDuration::from_secs(2);

pub struct Downloaded {
    pub backup: Artifact,
    pub history: String,
    /// Set if nothing shows that the recorder was working at the wanted time.
    pub warning: Option<String>,
    /// Objects that were left out, with the reasons.
    pub damaged: BTreeMap<String, String>,
}

/// A failure, with the key of the object that has caused it.
struct Failure(Option<String>, WorkFailure);

impl From<WorkFailure> for Failure {
    fn from(failure: WorkFailure) -> Self {
        Self(None, failure)
    }
}

/// Writes [`Fetch::SNAPSHOT`] and [`Fetch::CHANGES`] into `dir`, from the folder `path` of the store.
pub async fn download(
    store: &BackupStore,
    (path, history): (&str, Option<&str>),
    wanted: Wanted,
    identities: &[Identity],
    dir: &Path,
) -> Result<Downloaded, WorkFailure> {
    let download = Download {
        store,
        wanted,
        identities,
        dir,
    };
    let mut damaged = BTreeMap::new();
    loop {
        let mut catalog = Catalog::read_without(store, path, &damaged).await?;
        if let Some(history) = history {
            catalog.select_history(history)?;
        }
        match download.run(catalog).await {
            Ok(downloaded) => return Ok(downloaded),
            Err(Failure(Some(key), failure)) if is_lost(&failure) && damaged.len() < DAMAGED_MAX => {
                tracing::warn!(key, %failure, "choosing again without this object");
                damaged.insert(key, failure.message);
            }
            Err(Failure(key, mut failure)) if failure.reason == Reason::DecryptionFailed && !identities.is_empty() => {
                if let Ok(advice) = super::key_search::nearest_readable(store, path, wanted, identities, key).await {
                    failure.message.push_str(&advice);
                }
                return Err(failure);
            }
            Err(Failure(_, failure)) => return Err(failure),
        }
    }
}

/// Retention and the recorder's merges delete objects at any time. A wrong key is not the object's fault.
fn is_lost(failure: &WorkFailure) -> bool {
    failure.reason == Reason::NotFound || (failure.is_damage() && failure.reason != Reason::DecryptionFailed)
}

struct Download<'a> {
    store: &'a BackupStore,
    wanted: Wanted,
    identities: &'a [Identity],
    dir: &'a Path,
}

impl Download<'_> {
    async fn run(&self, mut catalog: Catalog) -> Result<Downloaded, Failure> {
        folder::clear(self.dir)?;
        if let Wanted::Time(time) = self.wanted
            && catalog
                .choose(self.wanted)
                .is_err_and(|failure| failure.reason == Reason::ChangesMissing)
        {
            self.find_exact_end(&mut catalog, time).await?;
            folder::clear(self.dir)?;
        }
        let choice = catalog.choose(self.wanted)?;
        let backup = choice.backup;
        tracing::info!(key = backup.key, history = choice.history.id, "chose a backup");
        folder::has_room(
            self.dir,
            unsigned(backup.snapshot_bytes),
            self.wanted != Wanted::NewestBackup,
        )?;
        let snapshot = download_verified(self.store, &backup.key, self.dir, self.identities, Some(backup)).await;
        snapshot.map_err(|failure| Failure(Some(backup.key.clone()), failure))?;
        let last = self
            .changes(backup, needed(choice, self.wanted), self.wanted)
            .await?
            .max(backup.latest_content().1);
        let warning = match self.wanted {
            Wanted::Time(time) if time.duration_since(last) > SILENCE_MAX => Some(format!(
                "this is the state as of {last}, because no change was received from then until {time}. Either the cluster was \
                 idle, or the recorder was interrupted and received them later: in that case, restore a later revision"
            )),
            _ => None,
        };
        write::publish(self.dir, Some(backup)).await?;
        Ok(Downloaded {
            backup: backup.clone(),
            history: choice.history.id.clone(),
            damaged: catalog.damaged,
            warning,
        })
    }

    /// Extends the last range before `time` to its last change, whose time is only known inside the object.
    async fn find_exact_end(&self, catalog: &mut Catalog, time: Timestamp) -> Result<(), Failure> {
        let ranges = catalog.histories.iter_mut().flat_map(|history| &mut history.ranges);
        if let Some(range) = ranges
            .filter(|range| range.until.time < time)
            .max_by_key(|range| range.until.time)
        {
            let last = &range.changes[range.changes.len().saturating_sub(1)..];
            range.until.time = range
                .until
                .time
                .max(self.changes(&range.backups[0].artifact, last, Wanted::Latest).await?);
        }
        Ok(())
    }

    /// Downloads and verifies changes. Returns when the last one up to a wanted time was received.
    async fn changes(&self, backup: &Artifact, objects: &[ChangesName], until: Wanted) -> Result<Timestamp, Failure> {
        let (key, dir) = (
            backup.changes.as_deref().unwrap_or_default(),
            &self.dir.join(Fetch::CHANGES),
        );
        fs::create_dir_all(dir).map_err(|error| WorkFailure::disk(dir, &error))?;
        // All downloads of a batch end before an error is returned, so that none writes into the next attempt.
        let batches = stream::iter(objects.chunks(DOWNLOADS_MAX)).then(|batch| {
            futures::future::join_all(batch.iter().map(|object| async move {
                let read = changes::read(self.store, key, object, self.identities, Some(dir)).await;
                let verified = read.and_then(|()| {
                    last_received(dir, object, until)
                        .map_err(|error| WorkFailure::new(Reason::ChecksumMismatch, format!("{error:#}")))
                });
                verified.map_err(|failure| Failure(Some(format!("{key}/{}", object.name)), failure))
            }))
        });
        batches
            .flat_map(stream::iter)
            .try_fold(Timestamp::MIN, async |_, time| Ok(time))
            .await
    }
}

/// Returns the changes between the chosen backup and the wanted moment.
fn needed(choice: Choice<'_>, wanted: Wanted) -> &[ChangesName] {
    let all = &choice.range.changes;
    let later = &all[all.partition_point(|object| object.last <= choice.backup.revision)..];
    let last = later.iter().rposition(|object| match wanted {
        Wanted::NewestBackup => false,
        Wanted::Latest => true,
        Wanted::Revision(revision) => object.first <= revision,
        Wanted::Time(time) => object.since <= time,
    });
    last.map_or(&[], |last| &later[..=last])
}

fn last_received(dir: &Path, object: &ChangesName, until: Wanted) -> anyhow::Result<Timestamp> {
    let file = ChangeFile {
        first: object.first,
        last: object.last,
        since: object.since,
        path: dir.join(object.plain_name()),
    };
    let mut received_ms = 0;
    for changes in file.read()? {
        let next_ms = changes?.received_unix_ms;
        if !matches!(until, Wanted::Time(time) if time.as_millisecond() < next_ms) {
            received_ms = next_ms;
        }
    }
    Ok(Timestamp::from_millisecond(received_ms)?)
}
