//! The store as a member uses it: opens it, returns views, persists and cleans it.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use arc_swap::ArcSwap;
use fjall::{OwnedWriteBatch, PersistMode};

use crate::apply::Applier;
use crate::deferred_rows::DeferredStates;
use crate::engine::{Engine, completeness};
use crate::mvcc::{Generation, PagedStates, Revision};
use crate::pinned::Pinned;
use crate::schema::{cleaned, format, history, revision};
use crate::state::State;
use crate::state_dir::StateDir;
use crate::view::View;
use crate::{CutJournal, DiskCheck, OpenError, Position, StoreFailure};

/// Options for opening a store.
#[derive(Debug, Clone)]
pub struct Options {
    /// Block cache, shared by all keyspaces.
    pub cache_bytes: u64,
    /// Memtable size of `current` and `values` together, and the most for other keyspaces.
    pub memtable_bytes: u64,
    /// Cache of recently written records in the applier.
    pub recent_records_bytes: u64,
    /// Rows of `history` kept in memory until they are written together. When the store opens, they are rebuilt from
    /// the log.
    pub unwritten_history_bytes: usize,
    /// Table files that are kept open, at least ten.
    pub open_tables_max: usize,
    /// Memory in which a backup, a hash or a restore sorts. More data is sorted on disk.
    pub sort_bytes: usize,
    /// Whether a new store keeps large values apart from their keys. An existing one keeps its format.
    pub separates_values: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            cache_bytes: 64 << 20,
            memtable_bytes: 32 << 20,
            recent_records_bytes: 64 << 20,
            unwritten_history_bytes: 2 << 20,
            open_tables_max: 256,
            sort_bytes: 64 << 20,
            separates_values: true,
        }
    }
}

/// Sizes and counts of the stored data.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Sizes {
    /// Logical bytes of live keys, of kept history, and of history below the floor that is not dropped yet.
    pub total_bytes: u64,
    /// Logical bytes of live keys and of history above the floor. The same on every member.
    pub in_use_bytes: u64,
    /// Bytes on disk, according to the engine.
    pub disk_bytes: u64,
    pub keys: u64,
}

/// Shared by the applier, the store and its views.
pub(crate) struct Shared {
    dir: PathBuf,
    options: Options,
    newest: ArcSwap<Pinned>,
    pages: PagedStates,
    pub(crate) deferred: DeferredStates,
    /// Number of states that other members have started to send.
    incoming: AtomicU64,
    /// Engines that [`Store::limit_old_states`] has seen. It closes them once they are replaced and unused. Otherwise
    /// the last reader would wait for their threads and delete their files, and that may be raft or a connection.
    engines: Mutex<Vec<Arc<Engine>>>,
}

impl Shared {
    pub(crate) fn open(dir: &Path, options: &Options) -> Result<Self, OpenError> {
        std::fs::create_dir_all(dir).map_err(StoreFailure::from)?;
        let format = format::check(dir, options.separates_values)?;
        let options = Options {
            separates_values: format.separates_values,
            ..options.clone()
        };
        let state_dir = StateDir::newest(dir).map_err(StoreFailure::from)?;
        let path = state_dir.path();
        completeness::check(&path, format.location)?;
        let engine = Engine::open(state_dir, &options)?;
        completeness::mark(&path)?;
        engine.state_dir.remove_others().map_err(StoreFailure::from)?;
        let pinned = Pinned::read(engine).map_err(|why| open_error(dir, why))?;
        Ok(Self {
            dir: dir.to_path_buf(),
            options,
            newest: ArcSwap::from_pointee(pinned),
            pages: PagedStates::default(),
            deferred: DeferredStates::default(),
            incoming: AtomicU64::new(0),
            engines: Mutex::default(),
        })
    }

    pub(crate) fn options(&self) -> &Options {
        &self.options
    }

    pub(crate) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the folder for a state that will be received.
    pub(crate) fn incoming(&self) -> StateDir {
        StateDir::incoming(&self.dir, self.incoming.fetch_add(1, Ordering::Relaxed))
    }

    pub(crate) fn newest(&self) -> Arc<Pinned> {
        self.newest.load_full()
    }

    /// Makes the last commit visible. Only the applier commits, so the snapshot matches the state.
    pub(crate) fn publish(&self, engine: &Arc<Engine>, state: State, generation: Arc<Generation>) -> Arc<Pinned> {
        engine.merger.set_live_bytes(state.row.current_bytes);
        let floor_moved = self.newest.load().state.row.floor != state.row.floor;
        if floor_moved {
            self.pages.forget_below(state.row.floor);
        }
        let pinned = Arc::new(Pinned {
            snapshot: engine.snapshot(),
            state,
            generation,
            engine: engine.clone(),
        });
        self.newest.store(pinned.clone());
        pinned
    }

    /// Makes a state from another member visible. The files of the previous state are deleted after its last reader.
    pub(crate) fn replace(&self, pinned: Pinned) {
        let before = self.newest.swap(Arc::new(pinned));
        before.engine.state_dir.mark_obsolete();
        self.pages.clear();
    }

    fn close_replaced_engines(&self) {
        let newest = self.newest().engine.clone();
        let mut engines = self.engines.lock().unwrap_or_else(PoisonError::into_inner);
        engines.retain(|engine| Arc::strong_count(engine) > 1 && !Arc::ptr_eq(engine, &newest));
        engines.push(newest);
    }

    /// Measures each cache, and describes the first that exceeds its bound.
    pub(crate) fn check_bounds(&self) -> Result<(), String> {
        let Pinned { engine, generation, .. } = &*self.newest();
        let recent = engine.recent().usage();
        let caches = [
            ("bytes of recent records", recent),
            ("bytes of empty ranges", engine.empty_spans.usage()),
            ("recently added keys", engine.empty_spans.added_usage()),
            (
                "bytes of unwritten history",
                (generation.bytes(), engine.unwritten_history_bytes),
            ),
            ("states pinned for pages", self.pages.usage()),
        ];
        let exceeded = caches.into_iter().find(|(_, (used, max))| used > max);
        exceeded.map_or(Ok(()), |(what, (used, max))| {
            Err(format!("{used} {what} exceed the bound of {max}"))
        })
    }

    pub(crate) fn page_at(&self, revision: i64) -> Option<Arc<Pinned>> {
        self.pages.at(revision)
    }

    /// Does nothing if another state has replaced this one, because the page must not keep the old one alive.
    pub(crate) fn remember_page(&self, page: &Arc<Pinned>) {
        let is_live = || Arc::ptr_eq(&self.newest.load().engine, &page.engine);
        self.pages.remember(page, is_live);
    }
}

pub(crate) fn open_error(dir: &Path, why: StoreFailure) -> OpenError {
    match why {
        StoreFailure::Damaged(why) => OpenError::Damaged {
            dir: dir.to_path_buf(),
            why,
        },
        why => why.into(),
    }
}

/// A handle to a store. Clones refer to the same store.
#[derive(Clone)]
pub struct Store {
    shared: Arc<Shared>,
}

impl Store {
    /// Opens the store in `dir`, or creates it if the folder is empty or absent. A store has exactly one applier.
    pub fn open(dir: &Path, options: &Options) -> Result<(Store, Applier), OpenError> {
        let shared = Arc::new(Shared::open(dir, options)?);
        let applier = Applier::new(shared.clone());
        Ok((Store { shared }, applier))
    }

    /// Returns the newest committed state. Cheap.
    pub fn view(&self) -> View {
        View::new(self.shared.newest(), self.shared.clone())
    }

    /// Makes everything applied so far durable, and returns the position that is now durable. Blocks for an fsync.
    pub fn persist(&self) -> Result<Position, StoreFailure> {
        let pinned = self.shared.newest();
        pinned.engine.database.persist(PersistMode::SyncAll)?;
        Ok(pinned.state.row.position)
    }

    /// Returns the compaction floor if data below it is not dropped yet.
    pub fn unfinished_compaction(&self) -> Option<i64> {
        let pinned = self.shared.newest();
        let is_unfinished = pinned.engine.cleaned_bytes.load(Ordering::Acquire) != pinned.state.row.floor_bytes;
        is_unfinished.then_some(pinned.state.row.floor)
    }

    /// Drops the data below the compaction floor. Blocks. Returns the logical bytes freed. It can safely be repeated: a
    /// member does so at startup, in case a crash interrupted it.
    pub fn clean(&self) -> Result<u64, StoreFailure> {
        let pinned = self.shared.newest();
        let (engine, floor, floor_bytes) = (
            pinned.engine.clone(),
            pinned.state.row.floor,
            pinned.state.row.floor_bytes,
        );
        // Pinned data could not be dropped.
        drop(pinned);
        if floor < 0 {
            return Ok(0);
        }
        // If a crash lost the new floor after this, reads above the older floor would find missing data.
        engine.database.persist(PersistMode::SyncAll)?;
        engine.allow_dropping(floor);
        // This step needs no space, and may free some.
        drop_log_below(&engine, floor)?;
        engine.check_room(0)?;
        drop_below(&engine, floor)?;
        let before = engine.cleaned_bytes.swap(floor_bytes, Ordering::AcqRel);
        let batch = OwnedWriteBatch::with_capacity(engine.database.clone(), 2);
        let mut batch = batch.durability(Some(PersistMode::Buffer));
        batch.insert(&engine.system, &cleaned::KEY[..], &cleaned::value(floor_bytes)[..]);
        // The engine keeps its journals until each keyspace has a table with newer data. `history` may be empty now, so
        // it gets a row that nothing reads.
        let unread = history::key(&[], Revision::default());
        batch.insert(&engine.history, unread, &history::value(0)[..]);
        batch.commit()?;
        // Old tables and journals are released when memtables are written.
        for keyspace in engine
            .values
            .iter()
            .chain([&engine.history, &engine.current, &engine.system])
        {
            engine.flush(keyspace)?;
        }
        Ok(floor_bytes.saturating_sub(before))
    }

    /// Frees the disk space of overwritten and deleted values while entries are applied. Blocks. Fails harmlessly, with
    /// [`StoreFailure::is_no_space`], if the disk is too full for that or stays full.
    pub fn reclaim(&self) -> Result<(), StoreFailure> {
        let pinned = self.shared.newest();
        let (engine, live_bytes) = (pinned.engine.clone(), pinned.state.row.current_bytes);
        // It would keep the replaced tables on disk.
        drop(pinned);
        engine.reclaim(live_bytes)
    }

    /// Releases older states that are pinned only for clients which read page by page, if no page was requested since
    /// the last call. The caller must do this at intervals.
    pub fn release_unused_pages(&self) {
        self.shared.pages.release_unused();
    }

    /// Frees what only old states need, and releases pages early if that is not enough. Call this at least once a
    /// second. Blocks while the engine registers a table.
    pub fn limit_old_states(&self) -> Result<(), StoreFailure> {
        self.shared.close_replaced_engines();
        loop {
            let engine = self.shared.newest().engine.clone();
            let bytes = engine.forget_unread_versions()?;
            if bytes <= engine.memtables.with_old_bytes_max()
                || !(self.shared.pages.release_oldest() || self.shared.deferred.release_oldest())
            {
                return Ok(());
            }
        }
    }

    /// Gives back the memory that a burst of writes has left, if there were few since the last call. Returns whether it
    /// did.
    pub fn release_idle_memory(&self) -> Result<bool, StoreFailure> {
        let engine = &self.shared.newest().engine;
        // Freed without the lock, which the applier needs.
        let idle = engine.recent().take_if_idle();
        idle.map_or(Ok(false), |_| engine.seal_all_memtables().map(|()| true))
    }

    /// Fails if the engine can no longer write, which callers that wait for it would not notice. Call this once a
    /// second. Blocks briefly.
    pub fn check_alive(&self) -> Result<(), StoreFailure> {
        let engine = &self.shared.newest().engine;
        engine.check_alive()?;
        engine.check_progress()
    }

    /// Call this at least once a second, and more often if the result says so. The caller must refuse all growth while
    /// the disk is full.
    pub fn check_disk(&self) -> Result<DiskCheck, StoreFailure> {
        let Pinned { engine, state, .. } = &*self.shared.newest();
        engine.merger.set_live_bytes(state.row.current_bytes);
        engine.check_disk()
    }

    /// Returns the disk space that is left for the history of deletions.
    pub fn deletion_room_bytes(&self) -> Result<u64, StoreFailure> {
        self.shared.newest().engine.deletion_room_bytes()
    }

    /// Returns a handle that does not keep the store open.
    pub fn downgrade(&self) -> WeakStore {
        WeakStore(Arc::downgrade(&self.shared))
    }

    /// Returns the part of the engine's journal that was unreadable after a crash. The raft log contains the same data.
    pub fn cut_journal(&self) -> Option<CutJournal> {
        self.shared.newest().engine.cut.clone()
    }

    /// Frees as much disk space as possible by rewriting the remaining data. Blocks until that is done, and needs free
    /// space for it. `progress` is called with a description of each step.
    pub fn defragment(&self, progress: &mut dyn FnMut(&str)) -> Result<(), StoreFailure> {
        progress("compacted history");
        self.clean()?;
        let engine = self.shared.newest().engine.clone();
        let keyspaces = [
            ("the log of changes", &engine.log),
            ("old versions", &engine.history),
            ("keys", &engine.current),
            ("leases, users, counts", &engine.system),
        ];
        for (what, keyspace) in keyspaces {
            progress(what);
            engine.flush(keyspace)?;
            engine.check_room(keyspace.disk_space())?;
            engine.merger.merge_all(keyspace)?;
        }
        engine.reclaim_values()?;
        Ok(engine.database.persist(PersistMode::SyncAll)?)
    }

    /// Returns [`Sizes::total_bytes`] without accessing the disk, because every write is checked against it.
    pub fn total_bytes(&self) -> u64 {
        total_bytes(&self.shared.newest())
    }

    pub fn sizes(&self) -> Sizes {
        let pinned = self.shared.newest();
        let state = &pinned.state;
        Sizes {
            total_bytes: total_bytes(&pinned),
            in_use_bytes: state.in_use_bytes(),
            disk_bytes: pinned.engine.disk_bytes().unwrap_or_default(),
            keys: state.counts.total(),
        }
    }

    pub(crate) fn shared(&self) -> &Arc<Shared> {
        &self.shared
    }
}

fn total_bytes(pinned: &Pinned) -> u64 {
    let state = &pinned.state;
    let cleaned_bytes = pinned.engine.cleaned_bytes.load(Ordering::Acquire);
    state.row.current_bytes + state.row.log_bytes - cleaned_bytes.min(state.row.log_bytes)
}

/// A handle to a [`Store`] that may have been closed.
pub struct WeakStore(Weak<Shared>);

impl WeakStore {
    pub fn upgrade(&self) -> Option<Store> {
        self.0.upgrade().map(|shared| Store { shared })
    }
}

/// Drops data below the floor. `log` is never merged, so whole tables are deleted. `history` is merged, so that its
/// filter sees every row.
fn drop_below(engine: &Engine, floor: i64) -> Result<(), StoreFailure> {
    // The step that needs the least space comes first, because it deletes dropped files.
    engine.flush(&engine.system)?;
    engine.flush(&engine.log)?;
    drop_log_below(engine, floor)?;
    engine.flush(&engine.history)?;
    engine.merger.merge_all(&engine.history)
}

fn drop_log_below(engine: &Engine, floor: i64) -> Result<(), StoreFailure> {
    engine.merger.drop_before(&engine.log, &revision::first_of(floor))
}

#[cfg(test)]
mod tests {

    use taffrail_proto::etcdserverpb::{PutRequest, RangeRequest};

    use super::*;
    use crate::Entry;

    fn put(index: u64) -> Entry {
        Entry::request(Position { term: 1, index }, PutRequest::new(format!("key {index}"), ""))
    }

    #[test]
    fn a_state_is_released_once_no_pages_are_read_from_it() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        applier.apply(&[put(1), put(2)]).unwrap();
        let page = |revision| {
            let request = RangeRequest {
                key: "a".into(),
                range_end: "z".into(),
                limit: 1,
                revision,
                ..RangeRequest::default()
            };
            store.view().range(&request).unwrap()
        };
        let first = page(0);
        applier.apply(&[put(3)]).unwrap();
        let revision = first.header.unwrap().revision;
        let is_kept = || store.shared.page_at(revision).is_some();
        assert!(first.more && is_kept());
        for _ in 0..3 {
            store.release_unused_pages();
            assert_eq!(page(revision).count, 2);
            assert!(is_kept(), "it was asked for since the last time");
        }
        store.release_unused_pages();
        store.release_unused_pages();
        assert!(store.shared.page_at(revision).is_none());
        assert_eq!(page(revision).kvs, first.kvs);
    }
}
