//! Merges the tables of the storage engine.
//!
//! The engine's own workers could do this. But while one of them merges, another one asks without pause whether it has
//! finished, which takes a whole CPU. So the engine has one worker, which writes memtables to tables.

use std::sync::{Arc, Mutex, PoisonError, TryLockError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use fjall::compaction::Leveled;
use fjall::{AbstractTree, Database, Keyspace};

use super::room::{MergeGate, RUNS_MAX};
use crate::StoreFailure;

/// Pause after no keyspace needed a merge. Few tables are written in this time.
const PAUSE: Duration = Duration::from_secs(1);

/// Speed of writes with one run more than [`RUNS_MAX`]. Each further run halves it.
const PACED_BYTES_PER_SECOND: f64 = 128e6;
const WRITE_PAUSE_MAX: Duration = Duration::from_millis(200);

/// Returns how long to pause after writing so much, while so many sorted runs wait to be merged. The engine itself
/// hardly slows writes down, and at 30 runs stops them until a whole merge has ended.
pub(crate) fn write_pause(runs: usize, written_bytes: u64) -> Option<Duration> {
    let halvings = runs.checked_sub(RUNS_MAX + 1)?.min(16);
    let seconds = (written_bytes << halvings) as f64 / PACED_BYTES_PER_SECOND;
    Some(Duration::from_secs_f64(seconds).min(WRITE_PAUSE_MAX))
}

/// For the engine's own worker. No keyspace reaches these limits, so it only moves tables to other levels.
pub(crate) fn worker_strategy() -> Arc<Leveled> {
    Arc::new(
        Leveled::default()
            .with_l0_threshold(u8::MAX)
            .with_table_target_size(1 << 40),
    )
}

struct Tables {
    keyspace: Keyspace,
    /// Locked while the tables are being merged.
    merging: Mutex<()>,
}

/// Stops merging when it is dropped. This must happen before the engine's database is opened again.
pub(crate) struct Merger {
    pub(crate) gate: Arc<MergeGate>,
    tables: Arc<[Tables]>,
    failure: Arc<Mutex<Option<fjall::Error>>>,
    thread: Option<JoinHandle<()>>,
}

impl Merger {
    pub(crate) fn start(database: &Database, keyspaces: &[&Keyspace], gate: Arc<MergeGate>) -> std::io::Result<Self> {
        let with_lock = |keyspace: &&Keyspace| Tables {
            keyspace: (*keyspace).clone(),
            merging: Mutex::default(),
        };
        let tables: Arc<[Tables]> = keyspaces.iter().map(with_lock).collect();
        let failure = Arc::new(Mutex::new(None));
        let snapshots = database.supervisor.snapshot_tracker.clone();
        let (merged, stopped, failed) = (tables.clone(), gate.clone(), failure.clone());
        let merge = move || {
            let strategy = Arc::new(Leveled::default());
            while stopped.check_open().is_ok() {
                let mut idle = true;
                for tables in merged.iter() {
                    match tables.merge(strategy.clone(), snapshots.get_seqno_safe_to_gc()) {
                        Ok(changed) => idle &= !changed,
                        Err(why) => {
                            *failed.lock().unwrap_or_else(PoisonError::into_inner) = Some(why);
                            return;
                        }
                    }
                }
                if idle {
                    thread::park_timeout(PAUSE);
                }
            }
        };
        Ok(Self {
            gate,
            tables,
            failure,
            thread: Some(thread::Builder::new().name("merge".into()).spawn(merge)?),
        })
    }

    /// Fails if merging has failed, so tables accumulate.
    pub(crate) fn check_alive(&self) -> Result<(), StoreFailure> {
        if self.thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            return Ok(());
        }
        let why = self.failure.lock().unwrap_or_else(PoisonError::into_inner).take();
        Err(why.map_or(StoreFailure::Stopped, StoreFailure::from))
    }

    /// Merges all tables of a keyspace into one sorted run. Other keyspaces are still merged meanwhile.
    pub(crate) fn merge_all(&self, keyspace: &Keyspace) -> Result<(), StoreFailure> {
        let tables = self.tables.iter().find(|tables| tables.keyspace.id() == keyspace.id());
        let _lock = tables.map(|tables| tables.merging.lock().unwrap_or_else(PoisonError::into_inner));
        Ok(keyspace.major_compact()?)
    }
}

impl Drop for Merger {
    fn drop(&mut self) {
        self.gate.close();
        let Some(thread) = self.thread.take() else { return };
        thread.thread().unpark();
        // It has no result, and a panic was printed.
        let _ = thread.join();
    }
}

impl Tables {
    /// Merges some tables if there are too many in a level. Returns whether it did.
    fn merge(&self, strategy: Arc<Leveled>, oldest_read: u64) -> Result<bool, fjall::Error> {
        let _lock = match self.merging.try_lock() {
            Err(TryLockError::WouldBlock) => return Ok(false),
            lock => lock,
        };
        let tree = &self.keyspace.tree;
        let before = tree.next_table_id();
        tree.compact(strategy, oldest_read)?;
        Ok(tree.next_table_id() != before)
    }
}

#[cfg(test)]
mod tests {
    use fjall::KeyspaceCreateOptions;

    use super::*;

    #[test]
    fn only_the_merger_merges_tables() {
        let dir = tempfile::tempdir().unwrap();
        let database = Database::builder(&dir).worker_threads(1).open().unwrap();
        let options = || KeyspaceCreateOptions::default().compaction_strategy(worker_strategy());
        let rows = database.keyspace("rows", options).unwrap();
        for value in 0..8 {
            rows.insert("key", [value]).unwrap();
            rows.rotate_memtable_and_wait().unwrap();
        }
        assert_eq!(rows.tree.table_count(), 8);

        let merger = Merger::start(&database, &[&rows], MergeGate::new(dir.path()).unwrap()).unwrap();
        while rows.tree.table_count() > 4 {
            merger.check_alive().unwrap();
            thread::yield_now();
        }
        assert_eq!(*rows.get("key").unwrap().unwrap(), [7]);
    }

    #[test]
    fn writes_slow_down_step_by_step_while_merges_lag_behind() {
        let millis = |runs| write_pause(runs, 256_000).map(|pause| pause.as_millis());
        assert_eq!([0, 16].map(millis), [None, None]);
        assert_eq!(
            [17, 18, 23, 24, 29, 500].map(millis),
            [2, 4, 128, 200, 200, 200].map(Some)
        );
    }
}
