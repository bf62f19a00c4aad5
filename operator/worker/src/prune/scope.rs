//! Decides which backups of an external etcd retention may count and delete. Pure.
//!
//! The operator's objects may be stored in that etcd. A rehearsed recovery then starts a second operator with the same
//! names, UIDs and bucket, and only the bucket shows that the original still exists.
//!
//! Invariant: an operator deletes backups of other histories only if its own history has succeeded them: it is several
//! hours old, and no earlier history has continued beside it.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp};

use crate::catalog::{Catalog, History};
use crate::manifest::Manifest;

/// Time in which an original shows that it is alive, and in which a restore to a wrong moment can be corrected.
const PROBATION: SignedDuration = SignedDuration::from_hours(6);
/// A recorder's pod may overlap with its replacement for this long.
const HANDOVER_MAX: SignedDuration = SignedDuration::from_mins(1);

/// Returns the keys of the backups. `after`: the newest backup of this operator.
pub fn prunable(catalog: &Catalog, manifests: &[Manifest], after: &str, now: Timestamp) -> BTreeSet<String> {
    // A copy also finishes the backup that was running when it was made. By then the original has later ones.
    let Some(own) = catalog
        .histories
        .iter()
        .find(|history| keys(history).last() == Some(after))
    else {
        return BTreeSet::new();
    };
    let Some(started) = own.started_at() else {
        let is_recording =
            |history: &History| history.started_at().is_some() && now.duration_since(history.end.time) < PROBATION;
        return if catalog.histories.iter().any(is_recording) {
            BTreeSet::new()
        } else {
            without_recording(catalog, manifests, after)
        };
    };
    let copies = copies(catalog);
    let is_successor = now.duration_since(started) >= PROBATION && !copies.contains(own.id.as_str());
    let is_predecessor = |history: &History| {
        history.started_at() < Some(started) && !own.lacks_data_of(history) && !copies.contains(history.id.as_str())
    };
    let histories = catalog
        .histories
        .iter()
        .filter(|history| history.id == own.id || (is_successor && is_predecessor(history)));
    histories.flat_map(keys).map(String::from).collect()
}

fn keys(history: &History) -> impl Iterator<Item = &str> {
    history
        .ranges
        .iter()
        .flat_map(|range| &range.backups)
        .map(|base| base.artifact.key.as_str())
}

/// Returns the histories that began while an earlier one continued.
fn copies(catalog: &Catalog) -> BTreeSet<&str> {
    let mut recorded: Vec<(Timestamp, &History)> = catalog
        .histories
        .iter()
        .filter_map(|history| Some((history.started_at()?, history)))
        .collect();
    recorded.sort_by_key(|(started, _)| *started);
    let (mut copies, mut end) = (BTreeSet::new(), Timestamp::MIN);
    for (started, history) in recorded {
        if end.duration_since(started) > HANDOVER_MAX {
            copies.insert(history.id.as_str());
        }
        end = end.max(history.end.time);
    }
    copies
}

/// Here the only sign of a second operator is a scheduled time with two backups, which then have the same name. The
/// other one may still be uploading, so the newest backup does not count yet.
fn without_recording(catalog: &Catalog, manifests: &[Manifest], after: &str) -> BTreeSet<String> {
    let mut newest_first: Vec<&Manifest> = manifests.iter().collect();
    newest_first.sort_by_key(|manifest| std::cmp::Reverse(&manifest.artifact.key));
    let slots: Vec<&[&Manifest]> = newest_first
        .chunk_by(|newer, older| newer.origin.backup == older.origin.backup)
        .collect();
    if slots.iter().take(2).any(|slot| slot.len() > 1) {
        return BTreeSet::new();
    }
    // The recorder of an idle etcd shows no sign of life, but its changes still need a backup.
    let last_recorded = catalog
        .histories
        .iter()
        .filter(|history| history.started_at().is_some())
        .max_by_key(|history| history.started_at());
    let base = last_recorded.and_then(|history| keys(history).last());
    let unique = slots
        .iter()
        .filter(|slot| slot.len() == 1)
        .map(|slot| slot[0].artifact.key.as_str());
    unique
        .filter(|key| *key < after && Some(*key) != base)
        .map(String::from)
        .collect()
}
