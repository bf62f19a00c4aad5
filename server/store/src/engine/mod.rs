//! The storage engine: one fjall database with five keyspaces.
//!
//! Only this module uses hidden APIs of fjall and lsm-tree. Before upgrading either, follow the checklist in
//! `docs/internals/storage.md`.

mod blobs;
pub(crate) mod completeness;
mod filter;
mod garbage;
mod garbage_plan;
pub(crate) mod journal;
mod keyspaces;
mod levels;
pub(crate) mod manifests;
mod memtables;
mod merge_plan;
mod merger;
mod room;
mod snapshots;
#[cfg(test)]
mod tests;
mod values;
mod writeback;

use std::path::Path;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use fjall::{AbstractTree, CompressionType, Database, Keyspace, PersistMode};

use self::memtables::MemtableLimits;
use self::merger::Merger;
use self::room::MergeGate;
use self::snapshots::OpenSnapshots;
use self::writeback::Writeback;
use crate::mvcc::{EmptySpans, RecentRecords};
use crate::sort::Scratch;
use crate::state_dir::StateDir;
use crate::{OpenError, Options, StoreFailure};

pub(crate) use blobs::BLOBS_FOLDER;
pub use journal::CutJournal;
pub use room::{DiskCheck, DiskRoom};
pub(crate) use snapshots::{Row, Rows, Snapshot};
pub(crate) use values::ValueReader;

/// The engine reads the whole journal when it opens, so it must not grow far beyond the memtables.
const JOURNAL_BYTES_MAX: u64 = 64 << 20;
/// Writes memtables to tables. Merging is left to the [`Merger`].
const WORKER_THREADS: usize = 1;
/// Pause between checks whether a memtable has been written to a table.
pub(crate) const FLUSH_PAUSE: Duration = Duration::from_millis(5);
const CURRENT: &str = "current";
const HISTORY: &str = "history";
const LOG: &str = "log";
const SYSTEM: &str = "system";
const VALUES: &str = "values";

pub(crate) struct Engine {
    /// Dropped before the database.
    pub(crate) merger: Merger,
    pub(crate) database: Database,
    pub(crate) current: Keyspace,
    pub(crate) log: Keyspace,
    pub(crate) history: Keyspace,
    pub(crate) system: Keyspace,
    /// None before format 4. Read it with a [`ValueReader`].
    pub(crate) values: Option<Keyspace>,
    pub(crate) memtables: MemtableLimits,
    recent: Mutex<RecentRecords>,
    snapshots: Arc<OpenSnapshots>,
    writeback: Writeback,
    pub(crate) scratch: Scratch,
    pub(crate) empty_spans: EmptySpans,
    /// Limit for rows of `history` that are not written yet.
    pub(crate) unwritten_history_bytes: usize,
    /// Logical bytes below the floor that are already dropped.
    pub(crate) cleaned_bytes: AtomicU64,
    droppable: Arc<AtomicI64>,
    /// Set if the end of the newest journal was unreadable after a crash and has been cut off.
    pub(crate) cut: Option<CutJournal>,
    /// Dropped last, because dropping it may delete the folder.
    pub(crate) state_dir: StateDir,
}

impl Engine {
    pub(crate) fn open(state_dir: StateDir, options: &Options) -> Result<Self, OpenError> {
        let dir = state_dir.path();
        let droppable = Arc::new(AtomicI64::new(i64::MIN));
        let gate = MergeGate::new(&dir).map_err(StoreFailure::from)?;
        let open = || open_database(&dir.join("engine"), options, &droppable, &gate);
        let (database, cut) = match open() {
            Err(why @ fjall::Error::JournalRecovery(_)) => {
                match journal::cut(&dir.join("engine")).map_err(StoreFailure::from)? {
                    Some(cut) => (open(), Some(cut)),
                    None => (Err(why), None),
                }
            }
            opened => (opened, None),
        };
        let opened =
            database.and_then(|database| Self::with(database, gate, droppable.clone(), cut, state_dir, options));
        let engine = opened.map_err(|why| open_error(&dir, why))?;
        engine.check_journal(&dir)?;
        Ok(engine)
    }

    fn with(
        database: Database,
        gate: Arc<MergeGate>,
        droppable: Arc<AtomicI64>,
        cut: Option<CutJournal>,
        state_dir: StateDir,
        options: &Options,
    ) -> Result<Self, fjall::Error> {
        let open = |name| database.keyspace(name, || keyspaces::create_options(name, options));
        let (current, log, history, system) = (open(CURRENT)?, open(LOG)?, open(HISTORY)?, open(SYSTEM)?);
        let values = options.separates_values.then(|| open(VALUES)).transpose()?;
        values.iter().try_for_each(blobs::check_present)?;
        let all = Vec::from_iter([&current, &log, &history, &system].into_iter().chain(&values));
        let limits = Vec::from_iter(
            all.iter()
                .map(|keyspace| (*keyspace, keyspaces::memtable_bytes(keyspace.name(), options))),
        );
        let memtables = MemtableLimits::new(&limits);
        let snapshots = Arc::new(OpenSnapshots::default());
        Ok(Self {
            merger: Merger::start(&database, &all, snapshots.clone(), gate)?,
            database,
            current,
            log,
            history,
            system,
            values,
            memtables,
            recent: Mutex::new(RecentRecords::new(options.recent_records_bytes)),
            snapshots,
            writeback: Writeback::start(state_dir.path().join("engine"))?,
            scratch: Scratch::open(&state_dir.path(), options.sort_bytes)?,
            empty_spans: EmptySpans::default(),
            unwritten_history_bytes: options.unwritten_history_bytes,
            cleaned_bytes: AtomicU64::new(0),
            droppable,
            cut,
            state_dir,
        })
    }

    /// Fails if a synced part of the journal is missing. Every batch has a row in `system`, and the journal is synced
    /// before any table is written. So if a table of another keyspace contains a later batch than `system`, a synced
    /// part of the journal is lost. The engine does not notice this, and the log would be applied to rows that already
    /// contain its changes.
    fn check_journal(&self, dir: &Path) -> Result<(), OpenError> {
        let newest = self.system.tree.get_highest_seqno();
        if self
            .keyspaces()
            .all(|keyspace| keyspace.tree.get_highest_persisted_seqno() <= newest)
        {
            return Ok(());
        }
        Err(OpenError::Damaged {
            dir: dir.to_path_buf(),
            why: "the end of the engine's journal is missing".into(),
        })
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        self.snapshots.open(&self.database)
    }

    /// Empty while the writer has borrowed it.
    pub(crate) fn recent(&self) -> MutexGuard<'_, RecentRecords> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn keyspaces(&self) -> impl Iterator<Item = &Keyspace> {
        [&self.current, &self.log, &self.history, &self.system]
            .into_iter()
            .chain(&self.values)
    }

    /// Frees memory and disk space of states that nobody reads any more, and returns the size of all memtables that are
    /// still in memory. Blocks while a table is being registered.
    pub(crate) fn forget_unread_versions(&self) -> Result<u64, StoreFailure> {
        self.merger.release_replaced()?;
        Ok(self.memtables.bytes_in_memory())
    }

    /// Writes the keyspace's memtable to a table and waits for it. The engine's own function for this never returns if
    /// its workers have failed.
    pub(crate) fn flush(&self, keyspace: &Keyspace) -> Result<(), StoreFailure> {
        keyspace.rotate_memtable()?;
        // Another thread may have sealed it just before.
        while keyspace.tree.sealed_memtable_count() > 0 {
            self.check_alive()?;
            thread::sleep(FLUSH_PAUSE);
        }
        Ok(())
    }

    /// Fails with `StorageFull` if the disk has no space for `tables_bytes` in addition to everything in memory.
    pub(crate) fn check_room(&self, tables_bytes: u64) -> Result<(), StoreFailure> {
        let needed_bytes = self.database.write_buffer_size() + tables_bytes;
        Ok(self.merger.gate.disk()?.check_room(needed_bytes)?)
    }

    /// Fails with `StorageFull` unless so much is free beyond what writes and merges need.
    pub(crate) fn check_spare_room(&self, bytes: u64) -> Result<(), StoreFailure> {
        Ok(self
            .merger
            .gate
            .disk()?
            .check_spare_room(self.memtables.total_bytes_max(), bytes)?)
    }

    pub(crate) fn deletion_room_bytes(&self) -> Result<u64, StoreFailure> {
        Ok(self
            .merger
            .gate
            .disk()?
            .deletion_room_bytes(self.database.write_buffer_size()))
    }

    /// Frees the overwritten and deleted records. The live ones have this logical size. Fails with
    /// `StorageFull` if the disk stays full, or is too full to free most of them.
    pub(crate) fn reclaim(&self, live_bytes: u64) -> Result<(), StoreFailure> {
        self.merger.set_live_bytes(live_bytes);
        self.check_room(0)?;
        self.flush(&self.current)?;
        let has_fit = self.reclaim_values()? & self.merger.reclaim(&self.current)?;
        let used_bytes: u64 = self
            .values
            .iter()
            .chain([&self.current])
            .map(Keyspace::disk_space)
            .sum();
        let is_reclaimed = has_fit || used_bytes <= live_bytes + live_bytes / 4;
        if !is_reclaimed || self.check_disk()?.room == DiskRoom::Full {
            return Err(std::io::Error::from(std::io::ErrorKind::StorageFull).into());
        }
        Ok(())
    }

    /// Frees the stale values in blob files. Returns false if a step did not fit.
    pub(crate) fn reclaim_values(&self) -> Result<bool, StoreFailure> {
        let Some(values) = &self.values else { return Ok(true) };
        self.flush(values)?;
        self.merger.reclaim(values)
    }

    /// Call this often: running merges leave space for the memtables as of the last call.
    pub(crate) fn check_disk(&self) -> Result<DiskCheck, StoreFailure> {
        let (gate, memtable_bytes) = (&self.merger.gate, self.database.write_buffer_size());
        gate.memtable_bytes.store(memtable_bytes, Ordering::Relaxed);
        let merging_waits = gate.waits.load(Ordering::Relaxed);
        Ok(gate.disk()?.check(memtable_bytes, merging_waits, self.unmerged_runs()))
    }

    /// Returns how many sorted runs wait to be merged in the keyspace that has the most.
    pub(crate) fn unmerged_runs(&self) -> usize {
        let runs = self.keyspaces().map(|keyspace| keyspace.tree.l0_run_count());
        runs.max().unwrap_or(0)
    }

    /// Fails if a write of the engine's workers has failed. Nothing is written to tables after that, so waiting for it
    /// would never end.
    pub(crate) fn check_alive(&self) -> Result<(), StoreFailure> {
        self.merger.check_alive()?;
        Ok(self.database.persist(PersistMode::Buffer)?)
    }

    /// Closes all files, but keeps the folder.
    pub(crate) fn close(self) -> StateDir {
        self.state_dir
    }

    /// From now on, merges of `history` drop versions that were superseded at or before `floor`. The floor must already
    /// be durable.
    pub(crate) fn allow_dropping(&self, floor: i64) {
        self.droppable.fetch_max(floor, Ordering::AcqRel);
    }

    pub(crate) fn disk_bytes(&self) -> Result<u64, StoreFailure> {
        Ok(self.database.disk_space()?)
    }
}

/// Visits each table and blob file of a keyspace with its recorded checksum. The files are not deleted meanwhile.
pub(crate) fn for_each_table(
    keyspace: &Keyspace,
    mut visit: impl FnMut(&Path, u128) -> Result<(), StoreFailure>,
) -> Result<(), StoreFailure> {
    let version = keyspace.tree.current_version();
    version
        .blob_files
        .iter()
        .try_for_each(|file| visit(file.path(), file.checksum().into_u128()))?;
    version
        .iter_tables()
        .try_for_each(|table| visit(&table.path, table.checksum().into_u128()))
}

fn open_database(
    path: &Path,
    options: &Options,
    droppable: &Arc<AtomicI64>,
    gate: &Arc<MergeGate>,
) -> Result<Database, fjall::Error> {
    keyspaces::update_stored(path, options)?;
    Database::builder(path)
        .cache_size(options.cache_bytes)
        .max_journaling_size(JOURNAL_BYTES_MAX)
        // To verify a compressed value, the engine compresses it again. Another version of the compressor may find a
        // shorter form, and then the journal could not be opened.
        .journal_compression(CompressionType::None)
        .max_cached_files(Some(options.open_tables_max))
        .worker_threads(WORKER_THREADS)
        .with_compaction_filter_factories(filter::filters(droppable.clone(), gate.clone()))
        .open()
}

fn open_error(dir: &Path, why: fjall::Error) -> OpenError {
    let dir = dir.to_path_buf();
    match why {
        fjall::Error::Locked => OpenError::InUse { dir },
        fjall::Error::Io(why) if why.kind() != std::io::ErrorKind::NotFound => OpenError::Failure(why.into()),
        fjall::Error::Storage(fjall::LsmError::Io(why)) if why.kind() == std::io::ErrorKind::StorageFull => {
            OpenError::Failure(why.into())
        }
        why => OpenError::Damaged {
            dir,
            why: why.to_string(),
        },
    }
}
