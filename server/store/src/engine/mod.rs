//! The storage engine: one fjall database with four keyspaces.

pub(crate) mod completeness;
pub(crate) mod journal;
mod memtables;
mod merger;
mod room;
mod snapshots;

use std::path::Path;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use fjall::compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict};
use fjall::config::{FilterPolicy, PartitioningPolicy};
use fjall::{AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, PersistMode};

use self::memtables::MemtableLimits;
use self::merger::Merger;
use self::room::{MergeGate, WaitForRoom};
use self::snapshots::OpenSnapshots;
use crate::mvcc::{EmptySpans, RecentRecords};
use crate::schema::{history, revision};
use crate::sort::Scratch;
use crate::state_dir::StateDir;
use crate::{OpenError, Options, StoreFailure};

pub use journal::CutJournal;
pub use room::{DiskCheck, DiskRoom};
pub(crate) use snapshots::{Row, Rows, Snapshot};

/// The engine reads the whole journal when it opens, so it must not grow far beyond the memtables.
const JOURNAL_BYTES_MAX: u64 = 64 << 20;
const SMALL_MEMTABLE_BYTES: u64 = 8 << 20;
/// Writes memtables to tables. Merging is left to the [`Merger`].
const WORKER_THREADS: usize = 1;
/// Pause between checks whether a memtable has been written to a table.
pub(crate) const FLUSH_PAUSE: Duration = Duration::from_millis(5);
const CURRENT: &str = "current";
const HISTORY: &str = "history";
const LOG: &str = "log";

pub(crate) struct Engine {
    /// Dropped before the database.
    pub(crate) merger: Merger,
    pub(crate) database: Database,
    pub(crate) current: Keyspace,
    pub(crate) log: Keyspace,
    pub(crate) history: Keyspace,
    pub(crate) system: Keyspace,
    pub(crate) memtables: MemtableLimits,
    recent: Mutex<RecentRecords>,
    snapshots: OpenSnapshots,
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
        let memtable = |bytes: u64| {
            move || {
                let options = KeyspaceCreateOptions::default().compaction_strategy(merger::worker_strategy());
                // Below the first level, indexes and filters are read through the cache. Undivided, each miss would
                // read up to a megabyte.
                let divided = || PartitioningPolicy::new([false, true]);
                options
                    .max_memtable_size(bytes)
                    .index_block_partitioning_policy(divided())
                    .filter_block_partitioning_policy(divided())
            }
        };
        // Rows of these two are only looked up where they are known to exist, so a filter would be useless.
        let unfiltered = |bytes| move || memtable(bytes)().filter_policy(FilterPolicy::disabled());
        let current = database.keyspace(CURRENT, memtable(options.memtable_bytes))?;
        // Rows of `log` are written in order, so its tables do not overlap, and small ones cost little.
        let small_bytes = SMALL_MEMTABLE_BYTES.min(options.memtable_bytes);
        let log = database.keyspace(LOG, unfiltered(small_bytes))?;
        let history = database.keyspace(HISTORY, unfiltered(small_bytes))?;
        let system = database.keyspace("system", memtable(small_bytes))?;
        let memtables = MemtableLimits::new(&[
            (&current, options.memtable_bytes),
            (&log, small_bytes),
            (&history, small_bytes),
            (&system, small_bytes),
        ]);
        Ok(Self {
            merger: Merger::start(&database, &[&current, &log, &history, &system], gate)?,
            database,
            current,
            log,
            history,
            system,
            memtables,
            recent: Mutex::new(RecentRecords::new(options.recent_records_bytes)),
            snapshots: OpenSnapshots::default(),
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
        let others = [&self.current, &self.log, &self.history];
        if others
            .iter()
            .all(|other| other.tree.get_highest_persisted_seqno() <= newest)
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

    fn keyspaces(&self) -> [&Keyspace; 4] {
        [&self.current, &self.log, &self.history, &self.system]
    }

    /// Frees memory and disk space of states that nobody reads any more, and returns the size of all memtables that are
    /// still in memory. Blocks while a table is being registered.
    pub(crate) fn forget_unread_versions(&self) -> Result<u64, StoreFailure> {
        self.snapshots.detach_old(&self.keyspaces())?;
        Ok(self.memtables.bytes_in_memory())
    }

    /// Writes the keyspace's memtable to a table and waits for it. The engine's own function for this never returns if
    /// its workers have failed.
    pub(crate) fn flush(&self, keyspace: &Keyspace) -> Result<(), StoreFailure> {
        if keyspace.rotate_memtable()? {
            while keyspace.tree.sealed_memtable_count() > 0 {
                self.check_alive()?;
                thread::sleep(FLUSH_PAUSE);
            }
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

    /// Like [`Engine::flush`], but fails with `StorageFull` before the engine's workers run out of space.
    pub(crate) fn flush_if_room(&self, keyspace: &Keyspace) -> Result<(), StoreFailure> {
        self.merger
            .gate
            .disk()?
            .check_room(keyspace.tree.active_memtable().size())?;
        self.flush(keyspace)
    }

    /// Call this often: merging uses the size of the tables as of the last call.
    pub(crate) fn check_disk(&self) -> Result<DiskCheck, StoreFailure> {
        let gate = &self.merger.gate;
        gate.tables_bytes
            .store(self.current.tree.disk_space(), Ordering::Relaxed);
        let memtable_bytes = self.database.write_buffer_size();
        Ok(gate.disk()?.check(memtable_bytes, gate.waits(), self.unmerged_runs()))
    }

    /// Returns how many sorted runs wait to be merged in the keyspace that has the most.
    pub(crate) fn unmerged_runs(&self) -> usize {
        let runs = self.keyspaces().map(|keyspace| keyspace.tree.l0_run_count());
        runs.into_iter().max().unwrap_or(0)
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

fn open_database(
    path: &Path,
    options: &Options,
    droppable: &Arc<AtomicI64>,
    gate: &Arc<MergeGate>,
) -> Result<Database, fjall::Error> {
    Database::builder(path)
        .cache_size(options.cache_bytes)
        .max_journaling_size(JOURNAL_BYTES_MAX)
        // To verify a compressed value, the engine compresses it again. Another version of the compressor may find a
        // shorter form, and then the journal could not be opened.
        .journal_compression(CompressionType::None)
        .max_cached_files(Some(options.open_tables_max))
        .worker_threads(WORKER_THREADS)
        .with_compaction_filter_factories(filters(droppable.clone(), gate.clone()))
        .open()
}

fn open_error(dir: &Path, why: fjall::Error) -> OpenError {
    let dir = dir.to_path_buf();
    match why {
        fjall::Error::Locked => OpenError::InUse { dir },
        fjall::Error::Io(why) if why.kind() != std::io::ErrorKind::NotFound => OpenError::Failure(why.into()),
        why => OpenError::Damaged {
            dir,
            why: why.to_string(),
        },
    }
}

type Filters = Arc<dyn Fn(&str) -> Option<Arc<dyn Factory>> + Send + Sync>;

fn filters(droppable: Arc<AtomicI64>, gate: Arc<MergeGate>) -> Filters {
    Arc::new(move |keyspace| match keyspace {
        CURRENT => Some(Arc::new(WaitForRoom(gate.clone()))),
        HISTORY => Some(Arc::new(DropSuperseded {
            droppable: droppable.clone(),
            gate: gate.clone(),
            is_droppable: |key, floor| matches!(history::split_key(key), Ok((_, at)) if at.main <= floor),
        })),
        // Merged only on request. Usually whole tables are deleted instead.
        LOG => Some(Arc::new(DropSuperseded {
            droppable: droppable.clone(),
            gate: gate.clone(),
            is_droppable: |key, floor| matches!(revision::parse(key), Ok(at) if at.main < floor),
        })),
        _ => None,
    })
}

type IsDroppable = fn(&[u8], i64) -> bool;

/// Drops rows that no read at or above the floor needs.
struct DropSuperseded {
    droppable: Arc<AtomicI64>,
    gate: Arc<MergeGate>,
    is_droppable: IsDroppable,
}

impl Factory for DropSuperseded {
    fn name(&self) -> &str {
        "superseded"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(DropSupersededBelow {
            floor: self.droppable.load(Ordering::Acquire),
            gate: self.gate.clone(),
            is_droppable: self.is_droppable,
        })
    }
}

struct DropSupersededBelow {
    floor: i64,
    gate: Arc<MergeGate>,
    is_droppable: IsDroppable,
}

impl CompactionFilter for DropSupersededBelow {
    /// Every row is written only once, so it can be removed without a tombstone.
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.gate.check_open()?;
        Ok(match (self.is_droppable)(item.key(), self.floor) {
            true => Verdict::Destroy,
            false => Verdict::Keep,
        })
    }
}

#[cfg(test)]
mod tests {

    use taffrail_proto::etcdserverpb::{PutRequest, RangeRequest};

    use super::*;
    use crate::schema::record::Record;
    use crate::{Entry, Position, Store};

    #[test]
    fn a_compressed_journal_of_an_earlier_version_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let value: Vec<u8> = (0..100_000u32).flat_map(|number| (number / 7).to_be_bytes()).collect();
        let request = PutRequest::new("k", value.clone());
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let entry = Entry::request(Position { term: 1, index: 1 }, request);
        applier.apply(&[entry]).unwrap();
        drop((store, applier));
        // Write the same row as earlier versions of the store did.
        let database = Database::builder(dir.path().join("engine")).open().unwrap();
        let current = database.keyspace("current", KeyspaceCreateOptions::default).unwrap();
        let row = current.get("k").unwrap().unwrap();
        assert_eq!(Record::parse(row.clone().into()).unwrap().value(), value);
        let before = journal::written_bytes(&std::fs::read(dir.path().join("engine/0.jnl")).unwrap());
        assert!(before > value.len(), "it is not compressed");
        current.insert("k", row).unwrap();
        drop((current, database));
        let after = journal::written_bytes(&std::fs::read(dir.path().join("engine/0.jnl")).unwrap());
        assert!(after - before < value.len() / 2, "it is compressed");
        let (store, _applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let request = RangeRequest::new("k", "");
        assert_eq!(store.view().range(&request).unwrap().kvs[0].value, value);
    }
}
