//! The rows of a large range, read in batches as its client receives them.
//!
//! They pin their state, so that a compaction does not affect them. A pinned state keeps memtables, so the store releases
//! it if old states use too much memory. The remaining rows are then read from history, at the same revision.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use arc_swap::ArcSwapOption;
use taffrail_proto::mvccpb::KeyValue;

use crate::mvcc::{KeysAt, RangeCursor, check_revision};
use crate::pinned::Pinned;
use crate::store::Shared;
use crate::{RangeError, RowSizes};

pub struct DeferredRows {
    cursor: RangeCursor,
    revision: i64,
    pinned: Arc<ArcSwapOption<Pinned>>,
    shared: Arc<Shared>,
}

impl DeferredRows {
    pub(crate) fn new(cursor: RangeCursor, revision: i64, pinned: Arc<Pinned>, shared: Arc<Shared>) -> Self {
        let pinned = Arc::new(ArcSwapOption::new(Some(pinned)));
        shared.deferred.add(&pinned);
        Self {
            cursor,
            revision,
            pinned,
            shared,
        }
    }

    pub fn sizes(&self) -> RowSizes {
        self.cursor.sizes
    }

    pub fn is_finished(&self) -> bool {
        self.cursor.remaining_rows == 0
    }

    /// Reads about `bytes_max` of rows. Blocks. Fails if the state was released and its revision compacted.
    pub fn next_batch(&mut self, bytes_max: usize) -> Result<Vec<KeyValue>, RangeError> {
        let pinned = self.pinned.load_full().unwrap_or_else(|| self.shared.newest());
        let newest = pinned.state.row.revision;
        check_revision(self.revision, newest, pinned.state.row.floor)?;
        Ok(self
            .cursor
            .next_batch(KeysAt::new(pinned.current(), self.revision, newest), bytes_max)?)
    }
}

/// The states that deferred rows pin, the oldest first.
#[derive(Default)]
pub(crate) struct DeferredStates(Mutex<VecDeque<Weak<ArcSwapOption<Pinned>>>>);

impl DeferredStates {
    fn add(&self, pinned: &Arc<ArcSwapOption<Pinned>>) {
        let mut states = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if states.len() == states.capacity() {
            states.retain(|state| state.strong_count() > 0);
        }
        states.push_back(Arc::downgrade(pinned));
    }

    /// Returns whether there was one.
    pub(crate) fn release_oldest(&self) -> bool {
        let mut states = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let oldest = std::iter::from_fn(|| states.pop_front()).find_map(|state| state.upgrade());
        oldest.map(|state| state.store(None)).is_some()
    }
}

#[cfg(test)]
mod tests {
    use taffrail_proto::etcdserverpb::{CompactionRequest, PutRequest, RangeRequest};

    use crate::{Entry, Options, Position, RangeError, Store};

    #[test]
    fn rows_keep_their_revision_and_fail_only_if_released_and_compacted() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let at = |index| Position { term: 1, index };
        let put =
            |index, key: &'static str, value: &'static str| Entry::request(at(index), PutRequest::new(key, value));
        applier.apply(&[put(1, "a", "old"), put(2, "b", "old")]).unwrap();
        let defer = || {
            store
                .view()
                .range_within(&RangeRequest::new("a", "z"), &mut 0_usize)
                .unwrap()
                .1
                .unwrap()
        };
        let (mut released, mut pinned) = (defer(), defer());
        applier.apply(&[put(3, "a", "new"), put(4, "b", "new")]).unwrap();
        assert!(store.shared().deferred.release_oldest());
        assert_eq!(released.next_batch(1).unwrap()[0].value, "old");

        let compaction = CompactionRequest {
            revision: 5,
            physical: false,
        };
        applier.apply(&[Entry::request(at(5), compaction)]).unwrap();
        store.clean().unwrap();
        assert!(matches!(released.next_batch(1), Err(RangeError::Compacted(_))));
        assert_eq!(pinned.next_batch(usize::MAX).unwrap()[1].value, "old");
    }
}
