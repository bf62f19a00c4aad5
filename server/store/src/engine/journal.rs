//! Repairs the engine's newest journal after a crash.
//!
//! Data written since the last fsync may be on disk only in part. The engine truncates a batch that it cannot parse and
//! continues, because the raft log has the rest. But a missing page inside a large value reads as zeros, and only the
//! checksum of the batch is wrong. Then the engine refuses the whole store. So this module truncates the journal, and
//! the engine is opened again. [`Engine`](crate::engine::Engine) detects whether more than unsynced data was lost.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::xxh3_64;

const EXTENSION: &str = "jnl";
const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const TRAILER: [u8; 4] = *b"FJL\x03";

/// A journal of the engine whose unreadable end was cut off. The raft log replays its content at startup.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CutJournal {
    pub file: PathBuf,
    pub offset: u64,
    pub lost_bytes: u64,
}

/// Truncates the newest journal after its last complete batch. Returns None if only zeros follow that batch.
pub(crate) fn cut(engine: &Path) -> io::Result<Option<CutJournal>> {
    let Some(path) = newest(engine)? else {
        return Ok(None);
    };
    let journal = fs::read(&path)?;
    let (whole, written) = (whole_bytes(&journal), written_bytes(&journal));
    if written <= whole {
        return Ok(None);
    }
    let file = File::options().write(true).open(&path)?;
    file.set_len(whole as u64)?;
    file.sync_all()?;
    Ok(Some(CutJournal {
        file: path,
        offset: whole as u64,
        lost_bytes: (written - whole) as u64,
    }))
}

/// Returns the journal with the highest number.
pub(super) fn newest(engine: &Path) -> io::Result<Option<PathBuf>> {
    let mut newest = None;
    for entry in fs::read_dir(engine)? {
        let path = entry?.path();
        if is_journal(&path) {
            let number: Option<u64> = path.file_stem().and_then(|stem| stem.to_str()?.parse().ok());
            newest = newest.max(number.map(|number| (number, path)));
        }
    }
    Ok(newest.map(|(_, path)| path))
}

pub(crate) fn is_journal(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == EXTENSION)
}

/// Returns the length without trailing zeros, because the engine fills a journal with zeros in advance.
pub(crate) fn written_bytes(mut journal: &[u8]) -> usize {
    const ZEROS: [u8; 4096] = [0; 4096];
    while let Some(rest) = journal.strip_suffix(&ZEROS) {
        journal = rest;
    }
    journal.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

/// Returns where the last complete batch ends.
fn whole_bytes(journal: &[u8]) -> usize {
    let mut rest = journal;
    while let Some((_, behind)) = split_batch(rest) {
        rest = behind;
    }
    journal.len() - rest.len()
}

/// A complete batch.
pub(crate) struct JournalBatch<'a> {
    pub seqno: u64,
    items: &'a [u8],
}

#[derive(Default)]
pub(crate) struct JournalItem<'a> {
    pub keyspace: u64,
    pub key: &'a [u8],
    /// As stored: earlier versions compressed large values.
    pub value: &'a [u8],
}

impl<'a> JournalBatch<'a> {
    pub fn items(&self) -> impl Iterator<Item = JournalItem<'a>> {
        std::iter::successors(split_item(self.items), |(_, rest)| split_item(rest)).map(|(item, _)| item)
    }
}

/// Returns the first batch and what follows it, or None if that batch is not complete.
pub(crate) fn split_batch(journal: &[u8]) -> Option<(JournalBatch<'_>, &[u8])> {
    let rest = journal.strip_prefix(&[START])?;
    let (count, rest) = rest.split_first_chunk()?;
    let (seqno, items) = rest.split_first_chunk()?;
    let seqno = u64::from_le_bytes(*seqno);
    let mut rest = items;
    for _ in 0..u32::from_le_bytes(*count) {
        rest = split_item(rest)?.1;
    }
    let items = &items[..items.len() - rest.len()];
    let (checksum, rest) = rest.strip_prefix(&[END])?.split_first_chunk()?;
    let rest = rest.strip_prefix(&TRAILER)?;
    (xxh3_64(items) == u64::from_le_bytes(*checksum)).then_some((JournalBatch { seqno, items }, rest))
}

/// Splits off the first item. An item consists of kind, compression and keyspace, the lengths of the key, the value
/// and the value as stored, and the bytes of the key and the stored value.
fn split_item(rest: &[u8]) -> Option<(JournalItem<'_>, &[u8])> {
    let (&tag, rest) = rest.split_first()?;
    match tag {
        ITEM => {
            let (_kind_compression, rest) = rest.split_at_checked(1 + 1)?;
            let (keyspace, rest) = rest.split_first_chunk()?;
            let (key, rest) = rest.split_first_chunk()?;
            let (_value, rest) = rest.split_at_checked(4)?;
            let (stored, rest) = rest.split_first_chunk()?;
            let (key, rest) = rest.split_at_checked(u16::from_le_bytes(*key).into())?;
            let (value, rest) = rest.split_at_checked(u32::from_le_bytes(*stored) as usize)?;
            let keyspace = u64::from_le_bytes(*keyspace);
            Some((JournalItem { keyspace, key, value }, rest))
        }
        CLEAR => Some((JournalItem::default(), rest.get(8..)?)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use fjall::AbstractTree;

    use taffrail_proto::etcdserverpb::PutRequest;

    use super::*;
    use crate::{Applier, Entry, OpenError, Options, Position, Store};

    const VALUE_BYTES: usize = 20_000;
    const PAGE_BYTES: u64 = 4096;

    fn put(index: u64) -> Entry {
        // Bytes that cannot be compressed.
        let mut noise = index;
        let value: Vec<u8> = (0..VALUE_BYTES)
            .map(|_| {
                noise = noise.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                (noise >> 56) as u8 | 1
            })
            .collect();
        Entry::request(
            Position { term: 1, index },
            PutRequest::new(format!("key {}", index % 3), value),
        )
    }

    fn journal(dir: &Path) -> PathBuf {
        newest(&dir.join("engine")).unwrap().unwrap()
    }

    fn written(dir: &Path) -> u64 {
        written_bytes(&fs::read(journal(dir)).unwrap()) as u64
    }

    /// Simulates that one page of an unsynced batch never reached the disk.
    fn lose_a_page(dir: &Path, from: u64) {
        let hole = (from + VALUE_BYTES as u64 / 2).next_multiple_of(PAGE_BYTES);
        let file = File::options().write(true).open(journal(dir)).unwrap();
        file.write_all_at(&[0; PAGE_BYTES as usize], hole).unwrap();
    }

    fn apply(applier: &mut Applier, indices: std::ops::RangeInclusive<u64>) {
        for index in indices {
            applier.apply(&[put(index)]).unwrap();
        }
    }

    #[test]
    fn a_page_that_never_reached_the_disk_is_replayed_from_the_log() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        apply(&mut applier, 1..=7);
        let lost_from = written(dir.path());
        apply(&mut applier, 8..=10);
        let expected = store.view().hash().unwrap();
        drop((store, applier));
        lose_a_page(dir.path(), lost_from);
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        assert_eq!(applier.position().index, 7);
        assert_eq!(store.cut_journal().map(|cut| cut.offset), Some(lost_from));
        apply(&mut applier, 8..=10);
        assert_eq!(store.view().hash().unwrap(), expected);
        drop((store, applier));
        let (store, _applier) = Store::open(dir.path(), &Options::default()).unwrap();
        assert_eq!(store.cut_journal(), None);
        assert_eq!(store.view().hash().unwrap(), expected);
    }

    #[test]
    fn a_store_whose_tables_are_ahead_of_its_journal_is_refused() {
        for with_hole in [true, false] {
            let dir = tempfile::tempdir().unwrap();
            let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
            apply(&mut applier, 1..=7);
            let lost_from = written(dir.path());
            apply(&mut applier, 8..=10);
            let engine = store.shared().newest().engine.clone();
            engine.flush(&engine.current).unwrap();
            assert!(engine.system.tree.get_highest_persisted_seqno().is_none());
            drop((engine, store, applier));
            if with_hole {
                lose_a_page(dir.path(), lost_from);
            } else {
                let file = File::options().write(true).open(journal(dir.path())).unwrap();
                file.write_all_at(&[9], lost_from).unwrap();
            }
            let refused = Store::open(dir.path(), &Options::default());
            assert!(matches!(refused, Err(OpenError::Damaged { .. })), "{:?}", refused.err());
        }
    }
}
