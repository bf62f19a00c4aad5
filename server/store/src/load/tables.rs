//! Writes the tables of all keyspaces from versions that are sorted by key.

use std::collections::HashSet;

use bytes::{Buf, BufMut, Bytes};

use super::{LoadMeta, ReadAgain, sorter, version};
use crate::engine::Engine;
use crate::mvcc::{CHUNK_KEYS_MAX, delete_bytes, version_bytes};
use crate::schema::log::{ChangeKind, LogRowFields};
use crate::schema::{attachment, chunk, history, revision};
use crate::sort::{SortedRows, Sorter};
use crate::{Revision, StoreFailure};

/// Leaves room for new keys.
const CHUNK_KEYS: u32 = CHUNK_KEYS_MAX * 3 / 4;

#[derive(Default)]
pub(super) struct Totals {
    pub(super) revisions: u64,
    pub(super) current_bytes: u64,
    pub(super) log_bytes: u64,
    pub(super) floor_bytes: u64,
    /// The last row of `log`.
    pub(super) last_change: Option<Revision>,
}

/// `current` and `history` have the order of the keys. Rows of `log` and `system` are sorted once more.
pub(super) fn write(
    engine: &Engine,
    meta: &LoadMeta,
    by_key: SortedRows,
    read_again: ReadAgain<'_>,
) -> Result<Totals, StoreFailure> {
    let (floor, mut totals) = (meta.compacted, Totals::default());
    let mut superseded = engine.history.start_ingestion()?;
    let (mut changes, mut system) = (sorter(&engine.scratch), SystemRows::new(engine, meta));
    // The version of the same key before this one, and its revision.
    let mut previous: Option<(Revision, Bytes)> = None;
    engine.ingest_current(|write| {
        let mut rows = by_key.peekable();
        while let Some(row) = rows.next() {
            let (sorted_key, version) = row?;
            let (prefix, at) = history::split_key(&sorted_key)?;
            // If the next row is an error, it ends the loop.
            let next = match rows.peek() {
                Some(Ok((next, _))) => next.strip_prefix(prefix).map(revision::parse).transpose()?,
                _ => None,
            };
            let value_bytes = version::value_bytes(&version);
            if !survives(floor, at, value_bytes.is_none(), next) {
                continue;
            }
            totals.revisions += 1;
            let (key, replaced) = (history::user_key(prefix)?, previous.take());
            if let Some((written, _)) = &replaced {
                // Keys are copied, here and below, because the engine keeps some until a table is complete.
                superseded.write(&sorted_key[..], &history::value(written.main)[..])?;
            }
            // No event below the floor can be read.
            if at.main >= floor {
                let replaced = replaced.unwrap_or_default().1;
                changes.push(&revision::key(at), &encode_change(&key, value_bytes, &replaced))?;
            }
            if next.is_some() {
                previous = value_bytes.map(|_| (at, version));
            } else if let Some(record) = version::record(&key, version, read_again)? {
                totals.current_bytes += version_bytes(&key, &record);
                system.add_key(&key, record.lease())?;
                write(key.into(), record)?;
            }
        }
        Ok(())
    })?;
    superseded.finish()?;
    system.write(engine)?;
    write_log(engine, floor, changes.finish()?, read_again, &mut totals)?;
    Ok(totals)
}

/// Follows etcd's compaction: a version remains unless the `next` change of its key is at the floor or below. A deletion
/// remains from the floor on.
fn survives(floor: i64, at: Revision, is_tombstone: bool, next: Option<Revision>) -> bool {
    match is_tombstone {
        true => at.main >= floor,
        false => next.is_none_or(|next| next.main > floor),
    }
}

/// Whether it is a put 1, value length 4, key length 4, key, the version that it replaces.
fn encode_change(key: &[u8], value_bytes: Option<u32>, replaced: &[u8]) -> Vec<u8> {
    let mut change = Vec::with_capacity(9 + key.len() + replaced.len());
    change.put_u8(value_bytes.is_some().into());
    change.put_u32(value_bytes.unwrap_or(0));
    change.put_u32(key.len() as u32);
    change.put_slice(key);
    change.put_slice(replaced);
    change
}

fn write_log(
    engine: &Engine,
    floor: i64,
    changes: SortedRows,
    read_again: ReadAgain<'_>,
    totals: &mut Totals,
) -> Result<(), StoreFailure> {
    let mut log = engine.log.start_ingestion()?;
    for row in changes {
        let (sorted_key, mut change) = row?;
        let at = revision::parse(&sorted_key)?;
        let (is_put, value_bytes, key_bytes) = (change.get_u8() != 0, change.get_u32(), change.get_u32());
        let key = change.split_to(key_bytes as usize);
        let replaced = version::record(&key, change, read_again)?;
        totals.log_bytes += replaced.as_ref().map_or(0, |record| version_bytes(&key, record));
        if !is_put {
            totals.log_bytes += delete_bytes(&key);
        }
        if at.main <= floor {
            totals.floor_bytes = totals.log_bytes;
        }
        totals.last_change = Some(at);
        let row = LogRowFields {
            kind: if is_put { ChangeKind::Put } else { ChangeKind::Delete },
            bytes_so_far: totals.log_bytes,
            value_bytes,
            key: &key,
            replaced: replaced.as_ref(),
        };
        log.write(&sorted_key[..], row.value())?;
    }
    Ok(log.finish()?)
}

/// The rows of `system` that follow from the keys: counts of chunks, and attachments to leases.
struct SystemRows<'a> {
    rows: Sorter<'a>,
    leases: HashSet<i64>,
    chunk_first: Vec<u8>,
    chunk_keys: u32,
}

impl<'a> SystemRows<'a> {
    fn new(engine: &'a Engine, meta: &LoadMeta) -> Self {
        Self {
            rows: sorter(&engine.scratch),
            leases: meta.leases.iter().map(|lease| lease.id).collect(),
            chunk_first: Vec::new(),
            chunk_keys: 0,
        }
    }

    fn add_key(&mut self, key: &[u8], lease: i64) -> Result<(), StoreFailure> {
        if self.chunk_keys == CHUNK_KEYS {
            self.end_chunk()?;
            (self.chunk_first, self.chunk_keys) = (key.to_vec(), 0);
        }
        self.chunk_keys += 1;
        if lease != 0 && self.leases.contains(&lease) {
            self.rows.push(&attachment::key(lease, key), &[])?;
        }
        Ok(())
    }

    fn end_chunk(&mut self) -> Result<(), StoreFailure> {
        self.rows
            .push(&chunk::key(&self.chunk_first), &chunk::value(self.chunk_keys))
    }

    fn write(mut self, engine: &Engine) -> Result<(), StoreFailure> {
        self.end_chunk()?;
        let mut system = engine.system.start_ingestion()?;
        for row in self.rows.finish()? {
            let (key, value) = row?;
            system.write(&key[..], value)?;
        }
        Ok(system.finish()?)
    }
}
