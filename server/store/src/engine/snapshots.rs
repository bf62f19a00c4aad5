//! Snapshots of the engine, and what they keep in memory and on disk.
//!
//! For each keyspace, the engine has a list of versions: which memtables and tables belonged to it at a time. While one
//! of its snapshots is open, it keeps every later version, and its merges keep every row that is overwritten or deleted.
//! Neither is needed, because a snapshot reads only its own version. So [`OpenSnapshots::detach_old`] hands each old
//! snapshot that version, and closes the snapshot in the engine.

use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard, Weak};

use bytes::Bytes;
use fjall::{AbstractTree, Database, Keyspace, PersistMode};
use lsm_tree::{Guard, InternalValue, IterGuardImpl, Tree};

use crate::StoreFailure;
use crate::schema::state;

pub(crate) type Row = Result<(Bytes, Bytes), StoreFailure>;

/// Committed rows in key order.
pub(crate) enum Rows {
    Engine(Boxed<IterGuardImpl>),
    Detached(StoredRows),
}

/// Rows as they are in tables and memtables. Those of `values` may be pointers into blob files.
pub(super) type StoredRows = Boxed<lsm_tree::Result<InternalValue>>;

type Boxed<T> = Box<dyn DoubleEndedIterator<Item = T> + Send>;

type KeyBounds<'a> = (Bound<&'a [u8]>, Bound<&'a [u8]>);

/// Owns a version and reads it. It is a closure because the engine does not export the type of versions.
type ReadVersion = Box<dyn Fn(KeyBounds<'_>) -> StoredRows + Send + Sync>;

/// One version of each keyspace, with its ID.
type Versions = Vec<(u64, ReadVersion)>;

enum Source {
    Engine(fjall::Snapshot),
    Detached(Arc<Versions>),
}

/// An open snapshot.
pub(crate) struct Snapshot {
    source: Arc<RwLock<Source>>,
}

#[derive(Default)]
pub(crate) struct OpenSnapshots {
    /// Those that are open in the engine, with their sequence numbers, the oldest first.
    in_engine: Mutex<Vec<(u64, Weak<RwLock<Source>>)>>,
    /// Otherwise the last reader would free their memtables and delete their tables, and that may be a connection.
    detached: Mutex<Vec<Arc<Versions>>>,
}

impl OpenSnapshots {
    pub(crate) fn open(&self, database: &Database) -> Snapshot {
        let mut in_engine = lock(&self.in_engine);
        let snapshot = database.snapshot();
        let seqno = snapshot.seqno();
        let source = Arc::new(RwLock::new(Source::Engine(snapshot)));
        in_engine.retain(|(_, source)| source.strong_count() > 0);
        in_engine.push((seqno, Arc::downgrade(&source)));
        Snapshot { source }
    }

    /// Lets the newest snapshot read the newest tables, if no entry was applied since it was opened. Otherwise the input
    /// of a merge would stay on disk until the next write, and a full disk allows none.
    pub(super) fn renew_newest(&self, database: &Database, system: &Keyspace) -> Result<(), StoreFailure> {
        // Keeps the snapshot from being detached meanwhile.
        let _detached = lock(&self.detached);
        let Some((seqno, source)) = lock(&self.in_engine).last().cloned() else {
            return Ok(());
        };
        let renewed = database.snapshot();
        let Some(source) = source.upgrade().filter(|_| renewed.seqno() > seqno) else {
            return Ok(());
        };
        // Waits for a batch that is being committed, of which `renewed` might see a part.
        database.persist(PersistMode::Buffer)?;
        let applied = system.tree.get_internal_entry(&state::KEY, u64::MAX).map_err(failure)?;
        if applied.is_some_and(|row| row.key.seqno >= seqno) {
            return Ok(());
        }
        // A reader may be waiting for the disk, and others must not queue behind it. The next call tries again.
        if let Some(newest) = lock(&self.in_engine).last_mut()
            && newest.1.as_ptr() == Arc::as_ptr(&source)
            && let Ok(mut source) = source.try_write()
        {
            newest.0 = renewed.seqno();
            *source = Source::Engine(renewed);
        }
        Ok(())
    }

    /// Detaches all snapshots except the newest one from the engine. Then frees the memtables and deletes the replaced
    /// tables that no snapshot reads.
    pub(crate) fn detach_old(&self, keyspaces: &[&Keyspace]) -> Result<(), StoreFailure> {
        // Held to the end, or a second caller could remove a version that the first has not handed over yet.
        let mut detached = lock(&self.detached);
        let mut in_engine = lock(&self.in_engine);
        let Some(newest) = in_engine.pop() else { return Ok(()) };
        let oldest_read = newest.0;
        let old = std::mem::replace(&mut *in_engine, vec![newest]);
        drop(in_engine);
        for (seqno, source) in old {
            let Some(source) = source.upgrade() else { continue };
            let versions = keyspaces.iter().map(|one| (one.id(), hold_version(one, seqno)));
            let versions = Arc::new(Vec::from_iter(versions));
            detached.push(versions.clone());
            *source.write().unwrap_or_else(PoisonError::into_inner) = Source::Detached(versions);
        }
        for keyspace in keyspaces {
            let mut versions = keyspace.tree.get_version_history_lock();
            versions.maintenance(keyspace.path(), oldest_read).map_err(failure)?;
        }
        detached.retain(|versions| Arc::strong_count(versions) > 1);
        Ok(())
    }
}

/// The snapshot must still be open in the engine.
fn hold_version(keyspace: &Keyspace, seqno: u64) -> ReadVersion {
    let version = keyspace.tree.get_version_history_lock().get_version_for_snapshot(seqno);
    Box::new(move |(from, to)| {
        let bounds = (from.map(Bytes::copy_from_slice), to.map(Bytes::copy_from_slice));
        Box::new(Tree::create_internal_range(version.clone(), &bounds, seqno, None))
    })
}

fn detached_rows<K: AsRef<[u8]>>(versions: &Versions, keyspace: &Keyspace, range: impl RangeBounds<K>) -> StoredRows {
    match versions.iter().find(|(id, _)| *id == keyspace.id()) {
        Some((_, read)) => read((range.start_bound().map(K::as_ref), range.end_bound().map(K::as_ref))),
        None => unreachable!("a snapshot is detached with all keyspaces of its engine"),
    }
}

impl Snapshot {
    pub(crate) fn get(&self, keyspace: &Keyspace, key: impl AsRef<[u8]>) -> Result<Option<Bytes>, StoreFailure> {
        let key = key.as_ref();
        let source = self.source();
        if let Source::Engine(snapshot) = &*source {
            return Ok(keyspace
                .tree
                .get(key, snapshot.seqno())
                .map_err(failure)?
                .map(Bytes::from));
        }
        drop(source);
        // Slower, because it does not use filters.
        let found = self.range(keyspace, key..=key).next().transpose()?;
        Ok(found.map(|(_, value)| value))
    }

    pub(crate) fn range<K: AsRef<[u8]>>(&self, keyspace: &Keyspace, range: impl RangeBounds<K>) -> Rows {
        match &*self.source() {
            Source::Engine(snapshot) => Rows::Engine(keyspace.tree.range(range, snapshot.seqno(), None)),
            Source::Detached(versions) => Rows::Detached(detached_rows(versions, keyspace, range)),
        }
    }

    pub(super) fn stored_rows<'a>(&self, keyspace: &Keyspace, range: impl RangeBounds<&'a [u8]>) -> StoredRows {
        match &*self.source() {
            Source::Engine(snapshot) => {
                hold_version(keyspace, snapshot.seqno())((range.start_bound().cloned(), range.end_bound().cloned()))
            }
            Source::Detached(versions) => detached_rows(versions, keyspace, range),
        }
    }

    /// Passes a stored row to `read`, while the files that it points to cannot be deleted.
    pub(super) fn with_stored<T>(
        &self,
        keyspace: &Keyspace,
        key: &[u8],
        read: impl FnOnce(InternalValue) -> Result<T, StoreFailure>,
    ) -> Result<Option<T>, StoreFailure> {
        let source = self.source();
        let row = match &*source {
            Source::Engine(snapshot) => keyspace.tree.get_internal_entry(key, snapshot.seqno()),
            Source::Detached(versions) => detached_rows(versions, keyspace, key..=key).next().transpose(),
        };
        row.map_err(failure)?.map(read).transpose()
    }

    pub(crate) fn prefix(&self, keyspace: &Keyspace, prefix: impl AsRef<[u8]>) -> Rows {
        self.range(keyspace, fjall::util::prefix_to_range(prefix.as_ref()))
    }

    pub(crate) fn iter(&self, keyspace: &Keyspace) -> Rows {
        self.range::<&[u8]>(keyspace, ..)
    }

    /// Hold this while the engine looks for the version.
    fn source(&self) -> RwLockReadGuard<'_, Source> {
        self.source.read().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Iterator for Rows {
    type Item = Row;

    fn next(&mut self) -> Option<Row> {
        match self {
            Self::Engine(rows) => rows.next().map(|guard| row(guard.into_inner())),
            Self::Detached(rows) => rows.next().map(detached_row),
        }
    }
}

impl DoubleEndedIterator for Rows {
    fn next_back(&mut self) -> Option<Row> {
        match self {
            Self::Engine(rows) => rows.next_back().map(|guard| row(guard.into_inner())),
            Self::Detached(rows) => rows.next_back().map(detached_row),
        }
    }
}

fn row(stored: lsm_tree::Result<lsm_tree::KvPair>) -> Row {
    let (key, value) = stored.map_err(failure)?;
    Ok((key.into(), value.into()))
}

fn detached_row(stored: lsm_tree::Result<InternalValue>) -> Row {
    row(stored.map(|stored| (stored.key.user_key, stored.value)))
}

fn failure(why: lsm_tree::Error) -> StoreFailure {
    fjall::Error::from(why).into()
}

/// A panic cannot leave these lists wrong, so a poisoned lock can still be used.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use fjall::KeyspaceCreateOptions;
    use taffrail_proto::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest};

    use super::*;
    use crate::engine::levels::worker_strategy;
    use crate::{Entry, Options, Position, Store};

    type Expected = BTreeMap<Vec<u8>, Vec<u8>>;

    fn numbers(seed: u64) -> impl FnMut(u64) -> u64 {
        let state = AtomicU64::new(seed);
        move |below| {
            let mixed = state
                .fetch_add(0x9e37_79b9_7f4a_7c15, Relaxed)
                .wrapping_mul(0xbf58_476d_1ce4_e5b9);
            (mixed ^ (mixed >> 31)) % below
        }
    }

    fn read(snapshot: &Snapshot, keyspace: &Keyspace) -> Expected {
        let rows = snapshot.iter(keyspace).map(Result::unwrap);
        rows.map(|(key, value)| (key.to_vec(), value.to_vec())).collect()
    }

    #[test]
    fn detached_snapshots_stay_readable_while_the_engine_drops_their_rows() {
        for seed in 0..20 {
            let dir = tempfile::tempdir().unwrap();
            let database = Database::builder(&dir).worker_threads(1).open().unwrap();
            let options = || KeyspaceCreateOptions::default().compaction_strategy(worker_strategy());
            let keyspace = database.keyspace("rows", options).unwrap();
            let (open, mut rows, mut read_later) = (OpenSnapshots::default(), Expected::new(), Vec::new());
            let mut number = numbers(seed);
            for step in 0..150u64 {
                let key = number(20).to_be_bytes().to_vec();
                match number(12) {
                    0 => keyspace.rotate_memtable_and_wait().unwrap(),
                    1 => keyspace.major_compact().unwrap(),
                    2 => read_later.push((open.open(&database), rows.clone())),
                    3 if !read_later.is_empty() => {
                        let at = number(read_later.len() as u64) as usize;
                        read_later.swap_remove(at);
                    }
                    4 | 5 => open.detach_old(&[&keyspace]).unwrap(),
                    6 => {
                        keyspace.remove(&key).unwrap();
                        rows.remove(&key);
                    }
                    _ => {
                        keyspace.insert(&key, step.to_be_bytes()).unwrap();
                        rows.insert(key, step.to_be_bytes().to_vec());
                    }
                }
            }
            for (snapshot, rows) in &read_later {
                assert_eq!(&read(snapshot, &keyspace), rows, "seed {seed}");
                for key in (0..20u64).map(|key| key.to_be_bytes().to_vec()) {
                    let found = snapshot.get(&keyspace, &key).unwrap();
                    assert_eq!(found.as_deref(), rows.get(&key).map(Vec::as_slice), "seed {seed}");
                    let last = snapshot.range(&keyspace, ..key.clone()).next_back();
                    let expected = rows.range(..key).next_back().map(|(key, _)| key.clone());
                    assert_eq!(last.map(|row| row.unwrap().0.to_vec()), expected, "seed {seed}");
                }
            }
            read_later.push((open.open(&database), rows.clone()));
            open.detach_old(&[&keyspace]).unwrap();
            let versions = keyspace.tree.get_version_history_lock().len();
            assert_eq!(versions, 1, "seed {seed}");
            drop((read_later, open, keyspace, database));
            let database = Database::builder(&dir).worker_threads(1).open().unwrap();
            let keyspace = database.keyspace("rows", options).unwrap();
            let reopened = OpenSnapshots::default().open(&database);
            assert_eq!(read(&reopened, &keyspace), rows, "seed {seed}");
        }
    }

    #[test]
    fn merges_drop_overwritten_and_deleted_rows_while_an_old_state_is_read() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        let at = |index| Position { term: 1, index };
        let put = |index, key: &str| Entry::request(at(index), PutRequest::new(key.to_owned(), index.to_string()));
        applier.apply(&[put(1, "lease")]).unwrap();
        let old = store.view();
        let mut export = old.export();
        export.by_ref().take(2).for_each(|chunk| drop(chunk.unwrap()));
        for index in (2..3000).step_by(3) {
            let pod = format!("pod {index}");
            let delete = Entry::request(at(index + 2), DeleteRangeRequest::new(pod.clone(), ""));
            for entry in [put(index, "lease"), put(index + 1, &pod), delete] {
                applier.apply(&[entry]).unwrap();
            }
        }
        store.limit_old_states().unwrap();
        store.defragment(&mut |_| {}).unwrap();
        let rows = store.shared().newest().engine.current.approximate_len();
        assert!(rows < 10, "{rows} rows for one key");
        assert_eq!(old.range(&RangeRequest::new("lease", "")).unwrap().kvs[0].value, "1");
        assert!(export.all(|chunk| chunk.is_ok()));
    }
}
