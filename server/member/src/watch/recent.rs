//! Keeps the latest revisions in memory, so that watchers slightly behind need no disk reads.

use std::collections::VecDeque;
use std::sync::Arc;

use taffrail_proto::mvccpb::Event;

use super::event_bytes;

/// All events of one revision.
pub(super) struct RevisionEvents {
    pub revision: i64,
    pub events: Vec<Arc<Event>>,
    pub bytes: usize,
}

impl RevisionEvents {
    pub fn new(revision: i64, events: Vec<Event>) -> Self {
        let bytes = events.iter().map(event_bytes).sum();
        // `collect` would keep the allocation of `events`, which is twenty times larger.
        let mut shared = Vec::with_capacity(events.len());
        shared.extend(events.into_iter().map(Arc::new));
        RevisionEvents {
            revision,
            events: shared,
            bytes,
        }
    }
}

pub(super) struct RecentRevisions {
    changes: VecDeque<Arc<RevisionEvents>>,
    bytes: usize,
    bytes_max: usize,
    /// Every change from this revision on is in memory.
    complete_from: i64,
}

impl RecentRevisions {
    /// `revision` is the current revision, whose events are not included.
    pub fn new(revision: i64, bytes_max: usize) -> Self {
        RecentRevisions {
            changes: VecDeque::new(),
            bytes: 0,
            bytes_max,
            complete_from: revision + 1,
        }
    }

    pub fn push(&mut self, change: Arc<RevisionEvents>) {
        self.bytes += change.bytes;
        self.changes.push_back(change);
        while self.bytes > self.bytes_max {
            let Some(oldest) = self.changes.pop_front() else { return };
            self.bytes -= oldest.bytes;
            self.complete_from = oldest.revision + 1;
        }
    }

    /// Removes compacted revisions. Watchers that start at the compaction floor must read the store, which omits the
    /// versions that the compaction removed.
    pub fn compact(&mut self, floor: i64) {
        let compacted = self.changes.partition_point(|change| change.revision <= floor);
        for change in self.changes.drain(..compacted) {
            self.bytes -= change.bytes;
        }
        self.complete_from = self.complete_from.max(floor + 1);
    }

    /// Returns changes from revision `from` on, about `bytes_max` bytes of them. Returns None if some of them are no
    /// longer in memory.
    pub fn since(&self, from: i64, bytes_max: usize) -> Option<Vec<Arc<RevisionEvents>>> {
        if from < self.complete_from {
            return None;
        }
        let first = self.changes.partition_point(|change| change.revision < from);
        let mut bytes = 0;
        let fits = |change: &&Arc<RevisionEvents>| {
            let fits = bytes < bytes_max;
            bytes += change.bytes;
            fits
        };
        Some(self.changes.range(first..).take_while(fits).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use taffrail_proto::mvccpb::KeyValue;

    use super::*;

    fn change(revision: i64) -> Arc<RevisionEvents> {
        let kv = KeyValue {
            key: "k".into(),
            mod_revision: revision,
            ..Default::default()
        };
        Arc::new(RevisionEvents::new(
            revision,
            vec![Event {
                kv: Some(kv),
                ..Default::default()
            }],
        ))
    }

    fn revisions(changes: &[Arc<RevisionEvents>]) -> Vec<i64> {
        changes.iter().map(|c| c.revision).collect()
    }

    #[test]
    fn returns_none_if_a_requested_revision_is_no_longer_in_memory() {
        let bytes_of_one = change(2).bytes;
        let mut recent = RecentRevisions::new(1, 3 * bytes_of_one);
        (2..=6).for_each(|revision| recent.push(change(revision)));
        assert_eq!(revisions(&recent.since(4, usize::MAX).expect("4 is there")), [4, 5, 6]);
        assert_eq!(revisions(&recent.since(5, usize::MAX).expect("5 is there")), [5, 6]);
        assert!(recent.since(3, usize::MAX).is_none());
    }

    #[test]
    fn compacted_revisions_are_removed() {
        let mut recent = RecentRevisions::new(1, 10_000);
        (2..=6).for_each(|revision| recent.push(change(revision)));
        recent.compact(4);
        assert!(recent.since(4, usize::MAX).is_none());
        assert_eq!(revisions(&recent.since(5, usize::MAX).expect("5 is there")), [5, 6]);
        assert_eq!(recent.bytes, 2 * change(2).bytes);
        recent.compact(9);
        assert!(recent.since(9, usize::MAX).is_none());
    }

    #[test]
    fn revisions_before_the_start_are_not_in_memory() {
        assert!(RecentRevisions::new(9, 1000).since(9, 1000).is_none());
        assert!(
            RecentRevisions::new(9, 1000)
                .since(10, 1000)
                .expect("nothing is missing")
                .is_empty()
        );
    }

    #[test]
    fn a_read_returns_at_least_one_change() {
        let mut recent = RecentRevisions::new(1, 10_000);
        (2..=6).for_each(|revision| recent.push(change(revision)));
        assert_eq!(revisions(&recent.since(2, 1).expect("2 is there")), [2]);
    }
}
