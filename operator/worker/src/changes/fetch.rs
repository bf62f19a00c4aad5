//! Reads the changes that a restore needs after its snapshot.

use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;

use jiff::Timestamp;
use taffrail_crds::{Artifact, PointInTime};

use super::{ChangesName, last_revision, stored};
use crate::chunk_reader::{ChunkReader, read_blocking};
use crate::keys::Identity;
use crate::store::BackupStore;
use crate::unpack::unpack;
use crate::{Reason, WorkFailure};

const ATTEMPTS: usize = 5;

/// Downloads the changes after a backup to a folder. Whether any are missing is checked when they are applied. Returns a
/// warning if that cannot be found out for the last ones.
pub async fn fetch(
    store: &BackupStore,
    artifact: Option<&Artifact>,
    until: &PointInTime,
    identities: &[Identity],
    folder: &Path,
) -> Result<Option<String>, WorkFailure> {
    fs::create_dir_all(folder).map_err(|error| WorkFailure::disk(folder, &error))?;
    read_changes(store, artifact, until, identities, Some(folder)).await
}

/// Returns a warning if changes are stored that a restore of the backup alone leaves out. The restore itself needs no
/// listing, so it continues if that fails.
pub async fn left_out(store: &BackupStore, backup: &Artifact) -> Option<String> {
    let last = last_revision(&stored(store, backup.changes.as_ref()?).await.ok()?);
    let (restored, _) = backup.latest_content();
    (last > restored).then(|| format!("the backup ends at revision {restored}, and the recorded changes up to revision {last} were left out. To include \
             them, restore again with source.folder, or with until"))
}

/// Checks that the changes after a backup are complete and undamaged.
pub async fn check(
    store: &BackupStore,
    artifact: Option<&Artifact>,
    until: &PointInTime,
    identities: &[Identity],
) -> Result<(), WorkFailure> {
    read_changes(store, artifact, until, identities, None).await.map(drop)
}

async fn read_changes(
    store: &BackupStore,
    artifact: Option<&Artifact>,
    until: &PointInTime,
    identities: &[Identity],
    folder: Option<&Path>,
) -> Result<Option<String>, WorkFailure> {
    let backup = artifact.and_then(|artifact| Some((artifact.changes.as_ref()?, artifact.revision)));
    let (key, revision) = backup.ok_or_else(|| {
        missing(
            "this backup was not made by a schedule, so no changes were recorded after it: use a backup of a schedule \
             with recordChanges, or remove until",
        )
    })?;
    let attempt = async || {
        let stored = stored(store, key).await?;
        let last = stored.last().ok_or_else(|| {
            let folder = store.uri_of(key);
            missing(&format!(
                "no changes are stored in {folder}: set recordChanges in the schedule, or remove until"
            ))
        })?;
        let needed = needed(&stored, revision, until);
        if folder.is_none() {
            check_complete(&needed, revision, until)?;
        }
        for changes in needed {
            read(store, key, changes, identities, folder).await?;
        }
        Ok(warning(last, until, Timestamp::now()))
    };
    for _ in 1..ATTEMPTS {
        match attempt().await {
            // While changes are recorded, objects are merged and deleted.
            Err(WorkFailure {
                reason: Reason::NotFound,
                ..
            }) => {}
            done => return done,
        }
    }
    attempt().await
}

/// Returns what contains revisions after this one, up to a point in time. `stored` is sorted.
///
/// The last one may be later than that. It shows whether revisions are missing before it, which `taffrail changes replay`
/// then reports.
fn needed<'a>(stored: &'a [ChangesName], after: i64, until: &PointInTime) -> Vec<&'a ChangesName> {
    let (mut needed, mut reached) = (Vec::new(), after);
    for changes in stored {
        // What was merged may still exist beside the result.
        if changes.last <= reached {
            continue;
        }
        if until.revision.is_some_and(|last| last <= reached) {
            break;
        }
        let is_next = changes.first <= reached + 1;
        needed.push(changes);
        reached = changes.last;
        if !is_next || !until.includes(changes.first, changes.since) {
            break;
        }
    }
    needed
}

/// Only a later change proves that all were recorded up to a moment.
fn warning(last: &ChangesName, until: &PointInTime, now: Timestamp) -> Option<String> {
    let time = until.time.as_ref()?.0;
    let is_unknown = time <= now && last.since <= time;
    is_unknown.then(|| {
        format!(
            "no change from after {time} is stored, so the last ones before it may be missing. The last stored revision is {}",
            last.last
        )
    })
}

fn check_complete(needed: &[&ChangesName], after: i64, until: &PointInTime) -> Result<(), WorkFailure> {
    let mut reached = after;
    for changes in needed {
        if changes.first > reached + 1 {
            let (first, last) = (reached + 1, changes.first - 1);
            return Err(missing(&format!(
                "revisions {first} to {last} are not stored: use a backup from after them"
            )));
        }
        reached = changes.last;
    }
    match until.revision {
        Some(wanted) if wanted > reached => Err(missing(&format!(
            "revision {wanted} is not stored: the last one is {reached}"
        ))),
        _ => Ok(()),
    }
}

/// Reads an object, and writes its content to the folder if there is one.
pub async fn read(
    store: &BackupStore,
    key: &str,
    changes: &ChangesName,
    identities: &[Identity],
    folder: Option<&Path>,
) -> Result<(), WorkFailure> {
    let object = format!("{key}/{}", changes.name);
    let name = changes.plain_name();
    let (path, identities) = (folder.map(|folder| folder.join(name)), identities.to_vec());
    let unpack = move |chunks: ChunkReader| {
        let disk = |error: &io::Error| WorkFailure::disk(path.as_deref().unwrap_or(Path::new("")), error);
        let mut out: Box<dyn Write> = match &path {
            Some(path) => Box::new(BufWriter::new(File::create(path).map_err(|error| disk(&error))?)),
            None => Box::new(io::sink()),
        };
        let (_, unpacked) = unpack(chunks, &identities, |piece| {
            out.write_all(piece).map_err(|error| disk(&error))
        });
        unpacked.and_then(|()| out.flush().map_err(|error| disk(&error)))
    };
    let chunks = store.download(&object).await?.into_chunks();
    read_blocking(chunks, unpack).await?.map_err(|failure| WorkFailure {
        message: format!("{}: {}", store.uri_of(&object), failure.message),
        ..failure
    })
}

fn missing(message: &str) -> WorkFailure {
    WorkFailure::new(Reason::ChangesMissing, message)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn names(revisions: &[(i64, i64, &str)]) -> Vec<ChangesName> {
        let name = |(first, last, minute): &(i64, i64, &str)| {
            ChangesName::parse(&format!("{first}-{last}-20261222T10{minute}00.000Z.changes")).unwrap()
        };
        revisions.iter().map(name).collect()
    }

    fn until(point: serde_json::Value) -> PointInTime {
        serde_json::from_value(point).unwrap()
    }

    #[test]
    fn only_necessary_changes_are_fetched() {
        let stored = names(&[
            (1, 9, "00"),
            (10, 30, "01"),
            (10, 19, "01"),
            (20, 30, "02"),
            (31, 40, "03"),
            (50, 60, "04"),
            (61, 70, "05"),
        ]);
        let revisions = |after, point| {
            let needed = needed(&stored, after, &until(point));
            needed.iter().map(|one| (one.first, one.last)).collect::<Vec<_>>()
        };
        assert_eq!(revisions(9, json!({"revision": 30})), [(10, 30)]);
        assert_eq!(revisions(5, json!({"revision": 31})), [(1, 9), (10, 30), (31, 40)]);
        assert_eq!(revisions(40, json!({"revision": 40})), []);
        // Whether something is missing before the next ones.
        assert_eq!(
            revisions(9, json!({"time": "2026-12-22T10:02:30Z"})),
            [(10, 30), (31, 40)]
        );
        assert_eq!(
            revisions(31, json!({"time": "2026-12-22T11:00:00Z"})),
            [(31, 40), (50, 60)]
        );
    }

    #[test]
    fn moments_after_the_last_change_are_pointed_out() {
        let (last, now) = (&names(&[(1, 9, "05")])[0], "2026-12-22T10:30:00Z".parse().unwrap());
        let warned = |time| warning(last, &until(json!({"time": time})), now).is_some();
        assert!(warned("2026-12-22T10:10:00Z"));
        assert!(!warned("2026-12-22T10:04:00Z"));
        assert!(!warned("2100-01-01T00:00:00Z"), "everything that is stored");
    }

    #[test]
    fn gaps_are_noticed_before_a_roll_back() {
        let stored = names(&[(1, 9, "00"), (10, 20, "01"), (31, 40, "02")]);
        let reason = |point| {
            let until = until(point);
            check_complete(&needed(&stored, 5, &until), 5, &until).map_err(|failure| failure.message)
        };
        assert_eq!(reason(json!({"revision": 20})), Ok(()));
        assert!(reason(json!({"revision": 21})).unwrap_err().contains("21 to 30"));
        assert!(
            reason(json!({"time": "2100-01-01T00:00:00Z"}))
                .unwrap_err()
                .contains("21 to 30")
        );
        let later = until(json!({"revision": 41}));
        let failure = check_complete(&needed(&stored, 35, &later), 35, &later).unwrap_err();
        assert!(failure.message.contains("the last one is 40"), "{failure}");
    }
}
