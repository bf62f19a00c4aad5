//! Derives the restorable ranges of one history from its backups and the names of its recorded changes. Pure.

use std::fmt;

use jiff::Timestamp;
use serde::Serialize;
use taffrail_changes::ChangesName;
use taffrail_crds::Artifact;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Moment {
    pub revision: i64,
    pub time: Timestamp,
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "time {} or revision {}", self.time, self.revision)
    }
}

/// Backups that recorded changes connect without a gap, or a single backup.
#[derive(Debug, Serialize)]
pub struct RestorableRange {
    pub from: Moment,
    /// The time is a lower bound, because the name of an object only tells when its first change was received.
    pub until: Moment,
    /// Oldest first, and not empty.
    pub backups: Vec<Base>,
    /// The objects with the changes, in order.
    #[serde(skip)]
    pub changes: Vec<ChangesName>,
}

/// A backup, and the earliest moment that can be restored from it.
#[derive(Debug, Serialize)]
pub struct Base {
    pub from: Moment,
    pub artifact: Artifact,
}

#[derive(Debug, Serialize)]
pub struct History {
    pub folder: String,
    /// The cluster ID. The time of a quorum recovery is appended, or when the recording of an external etcd began.
    pub id: String,
    /// The oldest and the newest of what is stored, whether or not it can be restored.
    pub begin: Timestamp,
    pub end: Moment,
    /// Oldest first. What lies between them cannot be restored.
    pub ranges: Vec<RestorableRange>,
}

impl History {
    /// Returns the time in its ID, which unlike `begin` does not move when old backups are deleted.
    pub fn started_at(&self) -> Option<Timestamp> {
        self.id.split_once('-')?.1.parse().ok()
    }

    pub(super) fn last_backup(&self) -> Option<&Artifact> {
        Some(&self.ranges.last()?.backups.last()?.artifact)
    }

    /// Returns whether the cluster seems to have started empty after losing the data of an earlier history.
    pub fn lacks_data_of(&self, earlier: &Self) -> bool {
        let has_shrunk = |(now, before): (&Artifact, &Artifact)| now.revision == 1 || now.keys < before.keys / 2;
        earlier.begin < self.begin
            && self.end.revision < earlier.end.revision
            && self.last_backup().zip(earlier.last_backup()).is_some_and(has_shrunk)
    }

    /// Returns whether it only collects backups that belong to no recording, although the same cluster has one.
    pub(super) fn stands_beside(&self, recorded: &Self) -> bool {
        let mut backups = self.ranges.iter().flat_map(|range| &range.backups);
        recorded
            .id
            .split_once('-')
            .is_some_and(|(cluster_id, _)| cluster_id == self.id)
            && backups.all(|base| base.artifact.changes.is_none())
    }

    pub(super) fn new(folder: String, id: String, mut backups: Vec<Artifact>, mut changes: Vec<ChangesName>) -> Self {
        backups.sort_by(|left, right| (&left.taken_at, &left.key).cmp(&(&right.taken_at, &right.key)));
        ChangesName::sort(&mut changes);
        // Merged objects may still exist beside the result.
        changes.dedup_by(|next, kept| kept.covers(next));
        let times = backups
            .iter()
            .filter_map(|backup| backup.taken_at.parse().ok())
            .chain(changes.iter().map(|object| object.since));
        // Backups that stand alone may come from before a restore by hand, and then have higher revisions than the newest.
        let revisions = backups
            .last()
            .map(|backup| backup.revision)
            .into_iter()
            .chain(changes.last().map(|object| object.last));
        Self {
            folder,
            id,
            begin: times.clone().min().unwrap_or_default(),
            end: Moment {
                revision: revisions.max().unwrap_or(0),
                time: times.max().unwrap_or_default(),
            },
            ranges: ranges(backups, &changes),
        }
    }
}

fn ranges(backups: Vec<Artifact>, changes: &[ChangesName]) -> Vec<RestorableRange> {
    let runs: Vec<&[ChangesName]> = changes.chunk_by(|object, next| next.first <= object.last + 1).collect();
    let mut ranges: Vec<RestorableRange> = Vec::new();
    for artifact in backups {
        let begun = runs.partition_point(|run| run[0].first <= artifact.revision + 1);
        let run = runs[..begun].last().copied().unwrap_or_default();
        let last_changes = run.last().filter(|object| object.last >= artifact.revision);
        let (revision, mut time) = artifact.latest_content();
        // If the recorder received the backup's revision only later, it was behind, and earlier times mean nothing.
        let with_revision = run.get(run.partition_point(|object| object.last < artifact.revision));
        if let Some(object) = with_revision.filter(|object| object.first <= artifact.revision) {
            time = time.max(object.since);
        }
        let from = Moment { revision, time };
        let until = last_changes.map_or(from, |object| Moment {
            revision: revision.max(object.last),
            time: time.max(object.since),
        });
        let base = Base { from, artifact };
        match ranges.last_mut() {
            Some(range) if last_changes.is_some() && range.changes.last() == last_changes => {
                range.until = until;
                range.backups.push(base);
            }
            _ => ranges.push(RestorableRange {
                from,
                until,
                backups: vec![base],
                changes: last_changes.map_or_else(Vec::new, |_| run.to_vec()),
            }),
        }
    }
    ranges
}
