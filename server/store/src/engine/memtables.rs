//! Bounds the engine's memtables, because the engine's own limits work only while its worker does not wait for a disk:
//! the worker alone seals memtables, and it blocks for good once its queue is full of requests to seal them. So the
//! thread that writes seals them here, before the engine asks its worker.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread;

use fjall::{AbstractTree, Keyspace};
use lsm_tree::Memtable;

use super::{Engine, FLUSH_PAUSE, VALUES, merger};
use crate::StoreFailure;

/// At four sealed memtables, the engine blocks writes, and does not notice there if its worker has failed.
const SEALED_MAX: usize = 3;
/// Checks of the engine without a new table, while one should be written, after which the engine counts as stopped. The
/// owner of the store checks once a second. Even a very slow disk takes less time for a memtable.
const IDLE_CHECKS_MAX: u32 = 120;

/// Limits for the memory of one engine.
pub(crate) struct MemtableLimits {
    /// The keyspaces, and the size at which their memtables are sealed. It is below the engine's own limit.
    keyspaces: Vec<(Keyspace, u64)>,
    /// Sizes are checked when this much has been written.
    step_bytes: u64,
    checked_bytes: AtomicU64,
    unfinished: Mutex<Unfinished>,
    /// All memtables that were seen while they were written to. The engine does not count those of old states.
    seen: Mutex<Vec<Weak<Memtable>>>,
}

/// How long sealed memtables have waited for the engine's worker to write any of them.
#[derive(Default)]
struct Unfinished {
    /// For each keyspace, the highest sequence number in its tables.
    written: Vec<Option<u64>>,
    checks: u32,
}

impl MemtableLimits {
    /// `keyspaces` with the engine's own limits.
    pub(crate) fn new(keyspaces: &[(&Keyspace, u64)]) -> Self {
        let smallest = keyspaces.iter().map(|(_, bytes)| *bytes).min().unwrap_or(0);
        Self {
            keyspaces: keyspaces
                .iter()
                .map(|(keyspace, bytes)| ((*keyspace).clone(), bytes - bytes / 8))
                .collect(),
            step_bytes: smallest / 32,
            checked_bytes: AtomicU64::new(0),
            unfinished: Mutex::default(),
            seen: Mutex::default(),
        }
    }

    /// All memtables together may be this large: for each keyspace, one that is written to, and one that waits.
    pub(crate) fn total_bytes_max(&self) -> u64 {
        let counted = self
            .keyspaces
            .iter()
            .filter(|(keyspace, _)| &**keyspace.name() != VALUES);
        2 * counted.map(|(_, bytes)| bytes).sum::<u64>()
    }

    /// Pages keep no more than this in memory, together with the current memtables.
    pub(crate) fn with_old_bytes_max(&self) -> u64 {
        self.total_bytes_max() * 3 / 2
    }

    /// Returns the size of all memtables, including those that only old states still read.
    pub(crate) fn bytes_in_memory(&self) -> u64 {
        let active = self.keyspaces.iter().map(|(keyspace, _)| self.active(keyspace));
        active.for_each(drop);
        let seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner).clone();
        seen.iter().filter_map(Weak::upgrade).map(|one| one.size()).sum()
    }

    /// Returns the memtable that is written to, and remembers it.
    fn active(&self, keyspace: &Keyspace) -> Arc<Memtable> {
        let active = keyspace.tree.active_memtable();
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        seen.retain(|one| one.strong_count() > 0 && one.as_ptr() != Arc::as_ptr(&active));
        seen.push(Arc::downgrade(&active));
        active
    }

    fn any_sealed(&self) -> bool {
        let mut keyspaces = self.keyspaces.iter();
        keyspaces.any(|(keyspace, _)| keyspace.tree.sealed_memtable_count() > 0)
    }
}

impl Engine {
    /// Call this before each commit. Seals full memtables. If too many wait to be written, it waits for them, so that
    /// memory does not grow; it fails if they will never be written. It also pauses while merges lag behind.
    pub(crate) fn seal_full_memtables(&self) -> Result<(), StoreFailure> {
        let limits = &self.memtables;
        let bytes = self.database.write_buffer_size();
        if bytes.abs_diff(limits.checked_bytes.load(Ordering::Relaxed)) < limits.step_bytes {
            return Ok(());
        }
        let written_bytes = bytes.saturating_sub(limits.checked_bytes.swap(bytes, Ordering::Relaxed));
        self.writeback.written(written_bytes);
        if let Some(pause) = merger::write_pause(self.merger.lag(), written_bytes) {
            thread::sleep(pause);
        }
        for (keyspace, bytes_max) in &limits.keyspaces {
            if self.charged_bytes(keyspace) < *bytes_max {
                continue;
            }
            while keyspace.tree.sealed_memtable_count() >= SEALED_MAX
                || self.database.write_buffer_size() > limits.total_bytes_max() && limits.any_sealed()
            {
                self.check_alive()?;
                thread::sleep(FLUSH_PAUSE);
            }
            keyspace.rotate_memtable()?;
            self.merger.wake();
        }
        Ok(())
    }

    /// `current` and `values` share one limit. The larger of their memtables is charged for both.
    fn charged_bytes(&self, keyspace: &Keyspace) -> u64 {
        let own = self.memtables.active(keyspace).size();
        let other = match &self.values {
            Some(values) if values.id() == keyspace.id() => &self.current,
            Some(values) if self.current.id() == keyspace.id() => values,
            _ => return own,
        };
        let other = other.tree.active_memtable().size();
        if own >= other { own + other } else { own }
    }

    /// Lets the engine write all memtables, without waiting for it. Does nothing if it is busy or short of disk space.
    pub(crate) fn seal_all_memtables(&self) -> Result<(), StoreFailure> {
        if !self.memtables.any_sealed() && self.check_spare_room(0).is_ok() {
            for (keyspace, _) in &self.memtables.keyspaces {
                keyspace.rotate_memtable()?;
            }
        }
        Ok(())
    }

    /// Fails if the engine writes no tables although it should. It reports errors, but not that it waits for itself.
    /// Call this once a second.
    pub(crate) fn check_progress(&self) -> Result<(), StoreFailure> {
        let limits = &self.memtables;
        let mut unfinished = limits.unfinished.lock().unwrap_or_else(PoisonError::into_inner);
        if !limits.any_sealed() {
            *unfinished = Unfinished::default();
            return Ok(());
        }
        // One worker writes for all keyspaces. On a slow disk, one of them may wait long behind the others.
        let keyspaces = limits.keyspaces.iter();
        let written = Vec::from_iter(keyspaces.map(|(keyspace, _)| keyspace.tree.get_highest_persisted_seqno()));
        if written != unfinished.written {
            *unfinished = Unfinished { written, checks: 0 };
        }
        unfinished.checks += 1;
        if unfinished.checks > IDLE_CHECKS_MAX {
            return Err(StoreFailure::Stalled);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use taffrail_proto::etcdserverpb::{PutRequest, RangeRequest};

    use super::*;
    use crate::{Entry, Options, Position, Store};

    const MIB: u64 = 1 << 20;

    fn options() -> Options {
        Options {
            memtable_bytes: MIB,
            recent_records_bytes: 0,
            ..Options::default()
        }
    }

    fn put(index: u64) -> Entry {
        let key = (index % 50).to_string();
        Entry::request(Position { term: 1, index }, PutRequest::new(key, vec![7; 100_000]))
    }

    #[test]
    fn an_old_state_does_not_keep_what_is_written_later_in_memory() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &options()).unwrap();
        applier.apply(&[put(1)]).unwrap();
        let old = store.view();
        for index in 2..1000 {
            applier.apply(&[put(index)]).unwrap();
        }
        let engine = &store.shared().newest().engine;
        let bytes = engine.forget_unread_versions().unwrap();
        assert!(bytes <= 32 * MIB, "{bytes} bytes of 200 MB are still in memory");
        assert_eq!(old.range(&RangeRequest::new("1", "")).unwrap().kvs[0].version, 1);
    }

    #[test]
    fn the_memory_of_a_burst_is_given_back_once_writes_are_few() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            recent_records_bytes: 8 * MIB,
            ..Options::default()
        };
        let (store, mut applier) = Store::open(dir.path(), &options).unwrap();
        let engine = store.shared().newest().engine.clone();
        let mut is_cached_after = |indexes: std::ops::Range<u64>| {
            applier.apply(&Vec::from_iter(indexes.map(put))).unwrap();
            store.release_idle_memory().unwrap();
            engine.recent().get(b"1").is_some()
        };
        assert!(is_cached_after(1..51));
        assert!(is_cached_after(51..61));
        assert!(engine.database.write_buffer_size() > MIB);
        assert!(!is_cached_after(61..63));
        while engine.memtables.any_sealed() {
            thread::yield_now();
        }
        assert!(!is_cached_after(63..64));
        assert!(engine.forget_unread_versions().unwrap() < MIB);
        assert!(is_cached_after(64..102));
        let newest = store.view().range(&RangeRequest::new("1", "")).unwrap();
        assert_eq!(newest.kvs[0].version, 3);
    }

    #[test]
    fn a_memtable_may_wait_long_while_those_of_other_keyspaces_are_written() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let engine = store.shared().newest().engine.clone();
        applier.apply(&[put(1)]).unwrap();
        // The worker is not told about this one.
        engine.log.tree.rotate_memtable().unwrap();
        for index in 2..6 {
            applier.apply(&[put(index)]).unwrap();
            engine.current.rotate_memtable_and_wait().unwrap();
            (0..IDLE_CHECKS_MAX).for_each(|_| engine.check_progress().unwrap());
        }
        assert!(matches!(engine.check_progress(), Err(StoreFailure::Stalled)));
    }

    #[test]
    fn writes_wait_for_a_slow_disk_before_memory_grows() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &options()).unwrap();
        let engine = store.shared().newest().engine.clone();
        // Flushes wait for this lock, as they would for the disk.
        let values = &engine.values.as_ref().unwrap().tree;
        let disk = values.get_flush_lock();
        thread::scope(|scope| {
            let writes = scope.spawn(|| (1..1000).for_each(|index| drop(applier.apply(&[put(index)]).unwrap())));
            while values.sealed_memtable_count() < SEALED_MAX {
                thread::yield_now();
            }
            let stopped = (0..1000).map(|_| engine.check_progress()).find(Result::is_err);
            assert!(matches!(stopped, Some(Err(StoreFailure::Stalled))));
            // Enough time for ten times as much.
            thread::sleep(FLUSH_PAUSE * 100);
            let bytes = engine.database.write_buffer_size();
            assert!(bytes < engine.memtables.total_bytes_max() + 2 * MIB, "{bytes}");
            assert!(!writes.is_finished());
            drop(disk);
            writes.join().unwrap();
        });
        store.check_alive().unwrap();
    }
}
