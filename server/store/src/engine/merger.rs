//! Merges the tables of the storage engine.
//!
//! The engine's own workers could do this. But while one of them merges, another one asks without pause whether it has
//! finished, which takes a whole CPU. So the engine has one worker, which writes memtables to tables.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, TryLockError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use fjall::{AbstractTree, Database, Keyspace};

use super::garbage::{self, MovedKeys};
use super::garbage_plan::Totals;
use super::merge_plan::{Budget, Goal, Merge, Plan};
use super::room::{MergeGate, RUNS_MAX, is_aborted_merge};
use super::snapshots::OpenSnapshots;
use super::{CURRENT, SYSTEM, VALUES, blobs, levels};
use crate::StoreFailure;

/// After a merge was aborted, only merges that fit for certain are started for so long.
const CAUTION: Duration = Duration::from_secs(60);
/// Ends a defragmentation even if writes keep adding tables. It is twice the most slices of a run.
const RECLAIM_MERGES_MAX: usize = 256;
/// Fresh tables of this size do not slow writes down. It is about one memtable.
const UNPACED_BYTES_MIN: u64 = 32 << 20;
/// With less room, pointers are merged after each flush, so that stale values are counted at once.
const AMPLE_ROOM_BYTES: u64 = 512 << 20;
const UNKNOWN: u64 = u64::MAX;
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

struct Tables {
    keyspace: Keyspace,
    /// Locked while tables are being merged or dropped. Contains when a merge was last aborted.
    merging: Mutex<Option<Instant>>,
    /// While a merge runs, the size of fresh tables above which writes are slowed down.
    unpaced_bytes: AtomicU64,
}

struct Shared {
    tables: Vec<Tables>,
    snapshots: Arc<OpenSnapshots>,
    gate: Arc<MergeGate>,
    /// Of the newest records. Unknown as long as the engine may still be loaded with whole tables.
    live_bytes: AtomicU64,
    database: Database,
}

/// Stops merging when it is dropped. This must happen before the engine's database is opened again.
pub(crate) struct Merger {
    pub(crate) gate: Arc<MergeGate>,
    shared: Arc<Shared>,
    failure: Arc<Mutex<Option<StoreFailure>>>,
    thread: Option<JoinHandle<()>>,
}

impl Merger {
    pub(super) fn start(
        database: &Database,
        keyspaces: &[&Keyspace],
        snapshots: Arc<OpenSnapshots>,
        gate: Arc<MergeGate>,
    ) -> std::io::Result<Self> {
        let tables = keyspaces.iter().map(|keyspace| Tables {
            keyspace: (*keyspace).clone(),
            merging: Mutex::default(),
            unpaced_bytes: AtomicU64::new(UNKNOWN),
        });
        let shared = Arc::new(Shared {
            tables: tables.collect(),
            snapshots,
            gate: gate.clone(),
            live_bytes: AtomicU64::new(UNKNOWN),
            database: database.clone(),
        });
        let failure = Arc::new(Mutex::new(None));
        let (merged, failed) = (shared.clone(), failure.clone());
        let merge = move || {
            let why = merged.run().err();
            *failed.lock().unwrap_or_else(PoisonError::into_inner) = why;
        };
        Ok(Self {
            gate,
            shared,
            failure,
            thread: Some(thread::Builder::new().name("merge".into()).spawn(merge)?),
        })
    }

    /// Sets the logical size of the newest records. After the first call, the engine must be written to in batches only.
    pub(crate) fn set_live_bytes(&self, bytes: u64) {
        self.shared.live_bytes.store(bytes, Relaxed);
    }

    /// Looks for a due merge now instead of after the pause.
    pub(super) fn wake(&self) {
        if let Some(thread) = &self.thread {
            thread.thread().unpark();
        }
    }

    /// Returns how far merges lag behind, in sorted runs. Fresh tables can only be merged all at once, so those that
    /// outgrow their share of the disk count as more than [`RUNS_MAX`].
    pub(super) fn lag(&self) -> usize {
        let lags = self.shared.tables.iter().map(|tables| {
            let version = tables.keyspace.tree.current_version();
            let fresh = version.l0().iter().flat_map(|run| run.iter());
            let blob_bytes: u64 = fresh.filter_map(|table| table.referenced_blob_bytes().ok()).sum();
            let by_size = (version.l0().size() + blob_bytes) * RUNS_MAX as u64 / tables.unpaced_bytes.load(Relaxed);
            version.l0().run_count().max(by_size as usize)
        });
        lags.max().unwrap_or(0)
    }

    /// Frees the memtables and deletes the tables that no state needs.
    pub(super) fn release_replaced(&self) -> Result<(), StoreFailure> {
        self.shared.release_replaced()
    }

    /// Fails if merging has failed, so tables accumulate.
    pub(crate) fn check_alive(&self) -> Result<(), StoreFailure> {
        if self.thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            return Ok(());
        }
        let why = self.failure.lock().unwrap_or_else(PoisonError::into_inner).take();
        Err(why.unwrap_or(StoreFailure::Stopped))
    }

    /// Merges all tables of a keyspace into one sorted run. Flushes may have to wait for it, so a running member does this
    /// only for a small keyspace.
    pub(crate) fn merge_all(&self, keyspace: &Keyspace) -> Result<(), StoreFailure> {
        let _lock = self.tables(keyspace).lock();
        self.shared.merge_and_release(keyspace, || keyspace.major_compact())
    }

    /// Frees overwritten and deleted rows while writes continue, in steps if space is short. Returns false if a step
    /// did not fit.
    pub(super) fn reclaim(&self, keyspace: &Keyspace) -> Result<bool, StoreFailure> {
        let tables = self.tables(keyspace);
        let mut aborted = tables.lock();
        *aborted = None;
        let has_fit = self.shared.merge_to_bottom(tables, &mut aborted)?;
        if !tables.is(VALUES) {
            return Ok(has_fit);
        }
        // Ends even if writes keep making new files stale.
        let newest_file = blobs::on_disk(keyspace)?.into_keys().max().unwrap_or(0);
        for _ in 0..RECLAIM_MERGES_MAX {
            match self.shared.collect(tables, Totals::negligible_bytes, newest_file)? {
                Plan::Done => break,
                Plan::NoRoom => return Ok(false),
                Plan::Merge(()) => self.shared.merge_to_bottom(tables, &mut aborted)?,
            };
        }
        Ok(has_fit)
    }

    /// Drops the tables that contain only keys before `end`.
    pub(crate) fn drop_before(&self, keyspace: &Keyspace, end: &[u8]) -> Result<(), StoreFailure> {
        let _lock = self.tables(keyspace).lock();
        keyspace.tree.drop_range(..end).map_err(fjall::Error::from)?;
        self.release_replaced()
    }

    fn tables(&self, keyspace: &Keyspace) -> &Tables {
        let found = self
            .shared
            .tables
            .iter()
            .find(|tables| tables.keyspace.id() == keyspace.id());
        found.expect("the merger is started with all keyspaces of its engine")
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
    fn lock(&self) -> MutexGuard<'_, Option<Instant>> {
        self.merging.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is(&self, name: &str) -> bool {
        &**self.keyspace.name() == name
    }
}

impl Shared {
    fn run(&self) -> Result<(), StoreFailure> {
        while self.gate.check_open().is_ok() {
            let (mut merged, mut waits) = (false, false);
            for tables in &self.tables {
                let mut aborted = match tables.merging.try_lock() {
                    Ok(lock) => lock,
                    Err(TryLockError::Poisoned(lock)) => lock.into_inner(),
                    Err(TryLockError::WouldBlock) => continue,
                };
                match self.upkeep(tables, &mut aborted)? {
                    Plan::Done => {}
                    Plan::Merge(()) => merged = true,
                    Plan::NoRoom => waits = true,
                }
            }
            self.gate.waits.store(waits, Relaxed);
            if !merged {
                thread::park_timeout(PAUSE);
            }
        }
        Ok(())
    }

    /// Does the next piece of due work on a keyspace.
    fn upkeep(&self, tables: &Tables, aborted: &mut Option<Instant>) -> Result<Plan<()>, StoreFailure> {
        let live_bytes = self.live_bytes().filter(|_| tables.is(VALUES));
        if let Some(live_bytes) = live_bytes {
            let totals = garbage::totals(&tables.keyspace, self.room_bytes()?);
            let is_mostly_deleted = totals.live_bytes > 2 * live_bytes + totals.stale_bytes_max();
            if totals.is_due(totals.stale_bytes_max()) || totals.room_bytes < AMPLE_ROOM_BYTES || is_mostly_deleted {
                let has_fit = self.merge_to_bottom(tables, aborted)?;
                let plan = self.collect(tables, Totals::stale_bytes_max, u64::MAX)?;
                return Ok(if plan == Plan::Done && !has_fit {
                    Plan::NoRoom
                } else {
                    plan
                });
            }
        }
        // Staged pointers would hide much garbage.
        let goal = if live_bytes.is_some() {
            Goal::EmptyStaged
        } else {
            Goal::Upkeep
        };
        Ok(match self.step(tables, aborted, goal)? {
            Plan::Done => Plan::Done,
            Plan::Merge(_) => Plan::Merge(()),
            Plan::NoRoom => Plan::NoRoom,
        })
    }

    /// Merges the tables that exist now into the bottom run. Returns false if a step did not fit.
    fn merge_to_bottom(&self, tables: &Tables, aborted: &mut Option<Instant>) -> Result<bool, StoreFailure> {
        let mut goal = Goal::EmptyAll;
        for _ in 0..RECLAIM_MERGES_MAX {
            match self.step(tables, aborted, goal)? {
                Plan::Done | Plan::Merge(Merge::Direct { .. }) => break,
                Plan::Merge(Merge::Collapse { .. }) if goal == Goal::EmptyStaged => break,
                Plan::Merge(Merge::Stage { .. }) => goal = Goal::EmptyStaged,
                Plan::Merge(_) => {}
                Plan::NoRoom => return Ok(false),
            }
        }
        Ok(true)
    }

    /// Runs at most one round of garbage collection, on the blob files up to `newest_file`.
    fn collect(
        &self,
        tables: &Tables,
        stale_bytes_max: fn(Totals) -> u64,
        newest_file: u64,
    ) -> Result<Plan<()>, StoreFailure> {
        let values = &tables.keyspace;
        let totals = garbage::totals(values, self.room_bytes()?);
        if !totals.is_due(stale_bytes_max(totals)) {
            return Ok(Plan::Done);
        }
        // Even deleting files needs space for a new manifest.
        if self.gate.disk()?.check_room(0).is_err() {
            return Ok(Plan::NoRoom);
        }
        let mut survey = garbage::survey(values)?;
        if !survey.has_unused_files {
            survey.movable.retain(|file| file.id <= newest_file);
            let chosen = totals.choose(survey.movable, stale_bytes_max(totals));
            // While a backup keeps the collected files, more rounds would only fill the disk.
            let Some(files) = chosen.filter(|_| survey.pinned_bytes <= totals.room_bytes) else {
                return Ok(Plan::NoRoom);
            };
            if files.is_empty() {
                return Ok(Plan::Done);
            }
            let keys = MovedKeys::of_files(values, &files)?;
            tables
                .unpaced_bytes
                .store((totals.room_bytes / 4).max(blobs::FILE_BYTES), Relaxed);
            let moved = self.merge_and_release(values, || self.gate.relocation.run(values, keys, self.oldest_read()));
            tables.unpaced_bytes.store(UNKNOWN, Relaxed);
            if matches!(&moved, Err(StoreFailure::Engine(why)) if is_aborted_merge(why)) {
                blobs::delete_unfinished(values, &survey.on_disk)?;
                return Ok(Plan::NoRoom);
            }
            moved?;
        }
        self.merge_and_release(values, || garbage::delete_unused_files(values, self.oldest_read()))?;
        let after = garbage::totals(values, 0);
        let has_progressed = after.stale_bytes < totals.stale_bytes || after.files < totals.files;
        Ok(if has_progressed { Plan::Merge(()) } else { Plan::Done })
    }

    fn room_bytes(&self) -> Result<u64, StoreFailure> {
        Ok(self.gate.disk()?.merge_room_bytes(self.database.write_buffer_size()))
    }

    fn oldest_read(&self) -> u64 {
        self.database.supervisor.snapshot_tracker.get_seqno_safe_to_gc()
    }

    /// Runs at most one merge, and returns what happened.
    fn step(&self, tables: &Tables, aborted: &mut Option<Instant>, goal: Goal) -> Result<Plan, StoreFailure> {
        let keyspace = &tables.keyspace;
        let tiers = levels::tiers(keyspace);
        let budget = Budget {
            room_bytes: self.room_bytes()?,
            live_bytes: self.live_bytes().filter(|_| tables.is(CURRENT)),
            is_cautious: aborted.is_some_and(|at| at.elapsed() < CAUTION),
        };
        let plan = tiers.plan(budget, goal);
        let Plan::Merge(merge) = plan else { return Ok(plan) };
        let unpaced_bytes = UNPACED_BYTES_MIN.max(2 * tiers.fresh_bytes_max(budget));
        tables.unpaced_bytes.store(unpaced_bytes, Relaxed);
        let oldest_read = self.oldest_read();
        let changed = self.merge_and_release(keyspace, || Ok(levels::merge(keyspace, &tiers, merge, oldest_read)?));
        tables.unpaced_bytes.store(UNKNOWN, Relaxed);
        match changed {
            Ok(changed) => Ok(if changed { plan } else { Plan::Done }),
            Err(StoreFailure::Engine(why)) if is_aborted_merge(&why) => {
                *aborted = Some(Instant::now());
                Ok(Plan::NoRoom)
            }
            Err(why) => Err(why),
        }
    }

    /// Runs a merge. Then deletes its input, or its output if it was aborted. The caller holds the keyspace's lock.
    fn merge_and_release<T>(
        &self,
        keyspace: &Keyspace,
        merge: impl FnOnce() -> fjall::Result<T>,
    ) -> Result<T, StoreFailure> {
        self.gate
            .memtable_bytes
            .store(self.database.write_buffer_size(), Relaxed);
        let first_id = keyspace.tree.next_table_id();
        let merged = merge();
        match &merged {
            Ok(_) => self.release_replaced()?,
            // After other errors, the manifest on disk may already list the output.
            Err(why) if is_aborted_merge(why) && self.live_bytes().is_some() => {
                levels::delete_unfinished(keyspace, first_id)?
            }
            Err(_) => {}
        }
        Ok(merged?)
    }

    fn release_replaced(&self) -> Result<(), StoreFailure> {
        if self.live_bytes().is_some()
            && let Some(system) = self.tables.iter().find(|tables| tables.is(SYSTEM))
        {
            self.snapshots.renew_newest(&self.database, &system.keyspace)?;
        }
        let keyspaces = Vec::from_iter(self.tables.iter().map(|tables| &tables.keyspace));
        self.snapshots.detach_old(&keyspaces)
    }

    fn live_bytes(&self) -> Option<u64> {
        Some(self.live_bytes.load(Relaxed)).filter(|bytes| *bytes != UNKNOWN)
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
        let options = || KeyspaceCreateOptions::default().compaction_strategy(levels::worker_strategy());
        let rows = database.keyspace("rows", options).unwrap();
        for value in 0..8 {
            rows.insert("key", [value]).unwrap();
            rows.rotate_memtable_and_wait().unwrap();
        }
        assert_eq!(rows.tree.table_count(), 8);

        let merger = Merger::start(&database, &[&rows], Arc::default(), MergeGate::new(dir.path()).unwrap()).unwrap();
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
