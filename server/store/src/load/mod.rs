//! Builds a new store from a stream of revisions, such as the content of a snapshot.
//!
//! The revisions are sorted by key, and the engine's tables are written directly, without journal, memtables or merges.
//! Sorting frees its disk space as the tables grow, so both together need little more than the store.

mod tables;
mod version;

use std::ops::Range;
use std::path::Path;

use bytes::Bytes;
use fjall::PersistMode;
use prost::Message;
use taffrail_proto::etcdserverpb::AlarmMember;
use taffrail_proto::membershippb::{Attributes, DowngradeInfoSetRequest};
use taffrail_proto::mvccpb::KeyValue;

use crate::backup::AuthRecords;
use crate::mvcc::StoredRevision;
use crate::pinned::Pinned;
use crate::schema::state::{self, StateRow};
use crate::schema::{KEY_BYTES_MAX, alarm, attributes, complete, damaged, history, installed, lease, membership};
use crate::sort::{Scratch, SortedRows, Sorter};
use crate::state_dir::sync_tree;
use crate::store::{Shared, open_error};
use crate::{Auth, Lease, OpenError, Options, Position, Store, StoreFailure};

/// A revision, and the bytes of a file at which its `KeyValue` can be read again, if it can.
pub(crate) type Located = (StoredRevision, Option<Range<u64>>);
pub(crate) type ReadAgain<'a> = &'a dyn Fn(Range<u64>) -> Result<KeyValue, StoreFailure>;

/// The content of a snapshot besides the revisions. The default is an empty store that was never compacted.
#[derive(Debug, Clone)]
pub struct LoadMeta {
    /// The compaction floor, -1 if there was no compaction.
    pub compacted: i64,
    /// The newest revision. It is not below the last revision in the stream.
    pub revision: i64,
    pub leases: Vec<Lease>,
    pub alarms: Vec<AlarmMember>,
    /// Attributes by member ID.
    pub attributes: Vec<(u64, Attributes)>,
    pub cluster_version: Option<String>,
    pub downgrade: Option<DowngradeInfoSetRequest>,
    pub auth: AuthRecords,
    /// The log position of the content. The next applied entry must come after it.
    pub position: Position,
    /// The membership record of the consensus layer, and its log position.
    pub membership: Option<(Position, Bytes)>,
}

impl Default for LoadMeta {
    fn default() -> Self {
        Self {
            compacted: -1,
            revision: 1,
            leases: Vec::new(),
            alarms: Vec::new(),
            attributes: Vec::new(),
            cluster_version: None,
            downgrade: None,
            auth: AuthRecords::default(),
            position: Position::default(),
            membership: None,
        }
    }
}

impl Store {
    /// Builds a store in `dir`, which must be absent or empty, and makes it durable.
    ///
    /// `revisions` must be in ascending order without duplicates. What a compaction at the floor drops is left out, so
    /// that the store has what [`View::revisions`](crate::View::revisions) describes. Versions are stored as they are:
    /// create revision, version and lease are not computed again. If `meta` does not contain the lease of a version,
    /// the version keeps it, but the key is not attached to anything.
    ///
    /// Afterwards ranges, events, `hash_kv`, `revisions` and `in_use_bytes` are the same as in the source.
    ///
    /// Fails with [`OpenError::Damaged`] if `dir` already contains a store or the stream is not a valid history, and
    /// with any error of the stream. After a failure the folder is useless and should be removed.
    pub fn load(
        dir: &Path,
        options: &Options,
        meta: LoadMeta,
        revisions: impl IntoIterator<Item = Result<StoredRevision, StoreFailure>>,
    ) -> Result<(), OpenError> {
        let revisions = revisions.into_iter().map(|stored| Ok((stored?, None)));
        let never = |_| Err(damaged("stream", "it cannot be read again"));
        load(dir, options, &meta, revisions, &never).map(drop)
    }
}

/// Like [`Store::load`], but values that can be read again are not sorted. Returns how many revisions are kept.
pub(crate) fn load(
    dir: &Path,
    options: &Options,
    meta: &LoadMeta,
    revisions: impl Iterator<Item = Result<Located, StoreFailure>>,
    read_again: ReadAgain<'_>,
) -> Result<u64, OpenError> {
    let shared = Shared::open(dir, options)?;
    let kept = fill(&shared.newest(), meta, revisions, read_again).map_err(|why| open_error(dir, why))?;
    drop(shared);
    sync_tree(dir).map_err(StoreFailure::from)?;
    Ok(kept)
}

fn fill(
    empty: &Pinned,
    meta: &LoadMeta,
    revisions: impl Iterator<Item = Result<Located, StoreFailure>>,
    read_again: ReadAgain<'_>,
) -> Result<u64, StoreFailure> {
    let Pinned { state, engine, .. } = empty;
    if state.row.position != Position::default() || state.row.revision != 1 || state.counts.total() > 0 {
        return Err(damaged("folder", "it already holds a store"));
    }
    // Committed last, because no keyspace may have later rows than `system`.
    let mut batch = engine.database.batch().durability(Some(PersistMode::SyncAll));
    let mut set = |key: &[u8], value: &[u8]| batch.insert(&engine.system, key, value);
    facts(meta, &mut set);
    auth(meta.auth.clone(), &mut set)?;
    let by_key = sort_by_key(&engine.scratch, meta, revisions)?;
    let totals = tables::write(engine, meta, by_key, read_again)?;
    if let Some(last) = totals.last_change {
        set(&complete::KEY, &complete::value(last));
    }
    let row = StateRow {
        position: meta.position,
        revision: meta.revision,
        floor: meta.compacted,
        current_bytes: totals.current_bytes,
        log_bytes: totals.log_bytes,
        floor_bytes: totals.floor_bytes,
    };
    set(&state::KEY, &row.value());
    batch.commit()?;
    Ok(totals.revisions)
}

/// Nobody else writes to a store that is being built, so sorting may take all free space.
fn sorter(scratch: &Scratch) -> Sorter<'_> {
    Sorter::new(scratch, &|_| Ok(()))
}

/// Returns encoded [versions](version) by key and revision, with keys as in `history`.
fn sort_by_key(
    scratch: &Scratch,
    meta: &LoadMeta,
    revisions: impl Iterator<Item = Result<Located, StoreFailure>>,
) -> Result<SortedRows, StoreFailure> {
    let (mut sorter, mut last, mut encoded) = (sorter(scratch), None, Vec::new());
    for located in revisions {
        let (stored, place) = located?;
        let StoredRevision { revision, kv, .. } = &stored;
        if last.replace(*revision) >= Some(*revision) || revision.main > meta.revision {
            return Err(damaged(
                "snapshot",
                &format!("revision {} is out of order", revision.main),
            ));
        }
        if kv.key.is_empty() || kv.key.len() > KEY_BYTES_MAX {
            return Err(damaged("snapshot", &format!("key of {} bytes", kv.key.len())));
        }
        encoded.clear();
        version::encode(&stored, place, &mut encoded);
        sorter.push(&history::key(&kv.key, *revision), &encoded)?;
    }
    sorter.finish()
}

fn facts(meta: &LoadMeta, set: &mut impl FnMut(&[u8], &[u8])) {
    for granted in &meta.leases {
        set(&lease::key(granted.id), &lease::value(granted));
    }
    for active in &meta.alarms {
        set(&alarm::key(active), &[]);
    }
    for (member, of_member) in &meta.attributes {
        set(&attributes::key(*member), &of_member.encode_to_vec());
    }
    if let Some(version) = &meta.cluster_version {
        set(&attributes::VERSION_KEY, version.as_bytes());
    }
    if let Some(downgrade) = &meta.downgrade {
        set(&attributes::DOWNGRADE_KEY, &downgrade.encode_to_vec());
    }
    if let Some((position, blob)) = &meta.membership {
        set(&membership::KEY, &membership::value(*position, blob));
    }
    if meta.position != Position::default() {
        // This state does not result from log entries.
        set(&installed::KEY, &installed::value(meta.position));
    }
}

/// Writes nothing if no user was ever added.
fn auth(records: AuthRecords, set: &mut impl FnMut(&[u8], &[u8])) -> Result<(), StoreFailure> {
    let AuthRecords {
        enabled,
        revision,
        users,
        roles,
    } = records;
    let auth = Auth::new(enabled, revision, users, roles);
    if auth.is_untouched() {
        return Ok(());
    }
    for (key, value) in auth.as_change().rows() {
        if key.len() > KEY_BYTES_MAX {
            return Err(damaged("snapshot", &format!("name of {} bytes", key.len())));
        }
        if let Some(value) = value {
            set(&key, &value);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use taffrail_proto::etcdserverpb::RangeRequest;

    use super::*;
    use crate::Revision;

    const KEYS: i64 = 5_003;
    const VALUE_BYTES: usize = 1_000;

    /// Each key is written twice, in no order.
    fn stored(number: i64) -> StoredRevision {
        let kv = KeyValue {
            key: format!("key {:04}", number * 1_237 % KEYS).into(),
            create_revision: 2 + number % KEYS,
            mod_revision: 2 + number,
            version: 1 + number / KEYS,
            value: vec![number as u8; VALUE_BYTES].into(),
            lease: 0,
        };
        StoredRevision {
            revision: Revision {
                main: kv.mod_revision,
                sub: 0,
            },
            tombstone: false,
            kv,
        }
    }

    #[test]
    fn memory_use_does_not_grow_with_the_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            sort_bytes: 256 << 10,
            ..Options::default()
        };
        let meta = LoadMeta {
            revision: 2 * KEYS + 1,
            ..LoadMeta::default()
        };
        let revisions = (0..2 * KEYS).map(|number| {
            if number % 1_000 == 999 {
                let files = std::fs::read_dir(dir.path().join("scratch")).unwrap();
                let on_disk: u64 = files.map(|file| file.unwrap().metadata().unwrap().len()).sum();
                assert!(on_disk as usize + options.sort_bytes > number as usize * VALUE_BYTES);
            }
            Ok(stored(number))
        });
        Store::load(dir.path(), &options, meta, revisions).unwrap();

        let (store, _applier) = Store::open(dir.path(), &options).unwrap();
        let view = store.view();
        let journal_bytes = view.pinned().engine.database.write_buffer_size();
        assert!(journal_bytes < VALUE_BYTES as u64, "no value went through a memtable");
        assert!(
            view.revisions(view.revision())
                .unwrap()
                .map(Result::unwrap)
                .eq((0..2 * KEYS).map(stored))
        );
        let count = RangeRequest {
            count_only: true,
            ..RangeRequest::new("key 0100", "key 4100")
        };
        assert_eq!(view.range(&count).unwrap().count, 4_000);
    }
}
