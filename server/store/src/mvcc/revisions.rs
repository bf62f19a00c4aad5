//! What a backup reads: all kept versions, or only their sizes, in the order in which they were written.

use bytes::{Buf, BufMut, Bytes};
use prost::Message;
use taffrail_proto::mvccpb::KeyValue;

use super::by_revision::{ByRevision, IsWanted, Note};
use super::kept::{Found, KeptVersions};
use super::{Revision, StoredRevision};
use crate::StoreFailure;
use crate::pinned::Pinned;
use crate::schema::log::LogRow;
use crate::schema::{damaged, revision};

pub(crate) fn revisions<'a>(
    pinned: &'a Pinned,
    kept: KeptVersions,
    is_wanted: IsWanted<'a>,
) -> impl Iterator<Item = Result<StoredRevision, StoreFailure>> {
    ByRevision::new(pinned, kept, is_wanted)
}

pub(crate) fn extents<'a>(
    pinned: &'a Pinned,
    kept: KeptVersions,
    is_wanted: IsWanted<'a>,
) -> impl Iterator<Item = Result<Extent, StoreFailure>> {
    ByRevision::new(pinned, kept, is_wanted)
}

/// The size of a version or tombstone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Extent {
    pub revision: Revision,
    pub tombstone: bool,
    /// Length of the encoded `KeyValue`.
    pub kv_bytes: usize,
}

impl Note for Extent {
    fn write(found: &Found, _: usize, note: &mut Vec<u8>) {
        note.put_u8(found.stored.tombstone.into());
        note.put_u32(found.stored.kv.encoded_len() as u32);
    }

    fn read(_: &Pinned, revision: Revision, mut note: Bytes) -> Result<Self, StoreFailure> {
        Ok(Self {
            revision,
            tombstone: note.get_u8() != 0,
            kv_bytes: note.get_u32() as usize,
        })
    }
}

/// The first byte of a note. An encoded `KeyValue` follows, or the key of the row that has the version.
const VERSION: u8 = 0;
const TOMBSTONE: u8 = 1;
const IN_CURRENT: u8 = 2;
const IN_LOG: u8 = 3;

impl Note for StoredRevision {
    fn write(Found { stored, replaced_by }: &Found, value_bytes_max: usize, note: &mut Vec<u8>) {
        if stored.kv.value.len() <= value_bytes_max {
            note.put_u8(if stored.tombstone { TOMBSTONE } else { VERSION });
            stored.kv.encode_raw(note);
        } else if let Some(by) = replaced_by {
            note.put_u8(IN_LOG);
            note.put_slice(&revision::key(*by));
        } else {
            note.put_u8(IN_CURRENT);
            note.put_slice(&stored.kv.key);
        }
    }

    fn read(pinned: &Pinned, revision: Revision, mut note: Bytes) -> Result<Self, StoreFailure> {
        let kind = note.get_u8();
        let kv = match kind {
            IN_CURRENT => pinned.current().get(&note)?.map(|record| record.key_value(note)),
            IN_LOG => {
                let row = pinned.snapshot.get(&pinned.engine.log, note)?;
                let row = row.map(LogRow::parse).transpose()?;
                row.and_then(|row| Some(row.replaced?.key_value(row.key)))
            }
            _ => KeyValue::decode(note).ok(),
        };
        let tombstone = kind == TOMBSTONE;
        let kv = kv.filter(|kv| tombstone || kv.mod_revision == revision.main);
        Ok(Self {
            revision,
            tombstone,
            kv: kv.ok_or_else(|| damaged("store", "a version is missing"))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::sync::atomic::Ordering::Relaxed;

    use taffrail_proto::etcdserverpb::{CompactionRequest, DeleteRangeRequest, InternalRaftRequest, PutRequest};

    use super::*;
    use crate::{Entry, Options, Position, Store};

    /// Keys that are written often, written once, or deleted, some of them below the floor.
    fn request(index: u64) -> InternalRaftRequest {
        let key = |number: u64| format!("key {:03}", number % 101);
        match index {
            200 => InternalRaftRequest::from(CompactionRequest {
                revision: 100,
                physical: false,
            }),
            index if index % 7 == 0 => InternalRaftRequest::from(DeleteRangeRequest::new(key(index / 2), "")),
            index => InternalRaftRequest::from(PutRequest::new(
                key(index * 37),
                vec![index as u8; index as usize % 300],
            )),
        }
    }

    fn filled(sort_bytes: usize) -> (crate::View, tempfile::TempDir) {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(
            dir.path(),
            &Options {
                sort_bytes,
                ..Options::default()
            },
        )
        .unwrap();
        let entries = (1..=400).map(|index| Entry::request(Position { term: 1, index }, request(index)));
        applier.apply(&entries.collect::<Vec<_>>()).unwrap();
        (store.view(), dir)
    }

    fn fill_disk(view: &crate::View, is_full: bool) {
        view.pinned().engine.merger.gate.seems_full.store(is_full, Relaxed);
    }

    #[test]
    fn all_versions_are_in_order_however_little_fits_in_memory_or_on_disk() {
        let (view, _dir) = filled(1 << 20);
        let all: Vec<_> = view.revisions(view.revision()).unwrap().map(Result::unwrap).collect();
        assert!(all.len() > 300 && all.is_sorted_by(|a, b| a.revision < b.revision));
        let hash = view.hash_kv(0).unwrap();
        for sort_bytes in [1, 2_000, 10_000, 100_000] {
            let (view, dir) = filled(sort_bytes);
            let files = || std::fs::read_dir(dir.path().join("scratch")).map_or(0, Iterator::count);
            for full_from in [0, 100, usize::MAX] {
                let mut again = view.revisions(view.revision()).unwrap();
                for (number, expected) in all.iter().enumerate() {
                    fill_disk(&view, number >= full_from);
                    assert_eq!(&again.next().unwrap().unwrap(), expected, "{sort_bytes}");
                    assert!(number < full_from || files() == 0);
                }
                assert!(again.next().is_none());
                let sizes = all.iter().map(|stored| Extent {
                    revision: stored.revision,
                    tombstone: stored.tombstone,
                    kv_bytes: stored.kv.encoded_len(),
                });
                let kept = view.kept(view.revision()).unwrap();
                assert!(sizes.eq(extents(view.pinned(), kept, &|| true).map(Result::unwrap)));
                assert_eq!(view.hash_kv(0).unwrap(), hash);
            }
        }
    }

    #[test]
    fn each_version_is_visited_once_and_only_while_it_is_wanted() {
        let (view, _dir) = filled(2_000);
        let (kept, visits) = (view.kept(view.revision()).unwrap(), Cell::new(0));
        let read = |visits_max| {
            visits.set(0);
            let is_wanted = || visits.replace(visits.get() + 1) < visits_max;
            revisions(view.pinned(), kept, &is_wanted).collect::<Result<Vec<_>, _>>()
        };
        assert_eq!(read(usize::MAX).unwrap().len(), visits.get());
        assert!(read(10).is_err());
        assert_eq!(visits.get(), 11);
    }
}
