//! Writes rows of `history`: a full generation at once, in key order, with a mark up to where `history` is complete.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use fjall::{OwnedWriteBatch, PersistMode};

use super::Revision;
use super::generation::{self, Generation, HistoryRow};
use crate::StoreFailure;
use crate::engine::{Engine, Snapshot};
use crate::schema::{complete, history, log, revision};

/// The next changes, in order.
#[derive(Default)]
pub(crate) struct Changes {
    /// Rows of those changes that superseded a version.
    pub(crate) rows: Vec<HistoryRow>,
    pub(crate) count: usize,
    pub(crate) last: Option<Revision>,
}

impl Changes {
    fn others(&self) -> usize {
        self.count.saturating_sub(self.rows.len())
    }

    /// Returns the size that the change adds.
    fn push(&mut self, at: Revision, row: Option<HistoryRow>) -> usize {
        let bytes = generation::bytes(row.as_slice(), 1 - row.iter().len());
        self.rows.extend(row);
        self.count += 1;
        self.last = Some(at);
        bytes
    }
}

/// Adds changes to the generation, or writes both to `history` if they exceed the limit. Returns the generation that
/// belongs to the batch, because older views must keep theirs.
pub(crate) fn add_history(
    engine: &Engine,
    batch: &mut OwnedWriteBatch,
    generation: &Arc<Generation>,
    changes: Changes,
) -> Arc<Generation> {
    let others = changes.others();
    if generation.bytes() + generation::bytes(&changes.rows, others) < engine.unwritten_history_bytes {
        generation.add(changes.rows, others);
        return generation.clone();
    }
    if let Some(last) = changes.last {
        batch.insert(&engine.system, &complete::KEY[..], &complete::value(last)[..]);
    }
    for row in generation.sorted_with(changes.rows) {
        let key = history::key(&row.key, row.superseding);
        batch.insert(&engine.history, key, &history::value(row.mod_revision)[..]);
    }
    Arc::default()
}

/// Rebuilds from `log` the rows that `history` lacks. Rows at or below the floor are useless and skipped. Whatever
/// exceeds one generation is written.
pub(crate) fn unwritten(engine: &Engine, snapshot: &Snapshot, floor: i64) -> Result<Generation, StoreFailure> {
    let (mut changes, mut bytes) = (Changes::default(), 0);
    let from = first_lacking(engine, snapshot, floor)?;
    for stored in snapshot.range(&engine.log, (from, Bound::Unbounded)) {
        let (key, value) = stored?;
        let at = revision::parse(&key)?;
        bytes += changes.push(at, row(at, &log::LogRow::parse(value)?));
        if bytes >= engine.unwritten_history_bytes {
            write(engine, std::mem::take(&mut changes))?;
            bytes = 0;
        }
    }
    let generation = Generation::default();
    let others = changes.others();
    generation.add(changes.rows, others);
    Ok(generation)
}

fn first_lacking(
    engine: &Engine,
    snapshot: &Snapshot,
    floor: i64,
) -> Result<Bound<[u8; revision::BYTES]>, StoreFailure> {
    let up_to = snapshot.get(&engine.system, complete::KEY)?;
    let up_to = up_to.map(|value| complete::parse(&value)).transpose()?;
    Ok(match up_to {
        Some(up_to) if up_to.main > floor => Bound::Excluded(revision::key(up_to)),
        _ => Bound::Included(revision::first_of(floor + 1)),
    })
}

fn row(superseding: Revision, stored: &log::LogRow) -> Option<HistoryRow> {
    let replaced = stored.replaced.as_ref()?;
    Some(HistoryRow {
        // Copied, because a slice would keep the engine's block in memory.
        key: Bytes::copy_from_slice(&stored.key),
        superseding,
        mod_revision: replaced.mod_revision(),
    })
}

fn write(engine: &Engine, changes: Changes) -> Result<(), StoreFailure> {
    engine.seal_full_memtables()?;
    let batch = OwnedWriteBatch::with_capacity(engine.database.clone(), changes.rows.len() + 1);
    let mut batch = batch.durability(Some(PersistMode::Buffer));
    add_history(engine, &mut batch, &Arc::default(), changes);
    Ok(batch.commit()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Entry, Options, Position, Store};

    use taffrail_proto::etcdserverpb::PutRequest;

    fn put(n: u64) -> Entry {
        Entry::request(
            Position { term: 1, index: n },
            PutRequest::new(n.to_be_bytes().to_vec(), ""),
        )
    }

    #[test]
    fn keys_that_were_never_overwritten_are_not_read_at_each_open() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            unwritten_history_bytes: 1000,
            ..Options::default()
        };
        let (store, mut applier) = Store::open(dir.path(), &options).unwrap();
        for n in 1..=100 {
            applier.apply(&[put(n)]).unwrap();
        }
        let pinned = store.shared().newest();
        let Bound::Excluded(up_to) = first_lacking(&pinned.engine, &pinned.snapshot, -1).unwrap() else {
            panic!("nothing is marked as complete");
        };
        assert!(revision::parse(&up_to).unwrap().main > 60);
    }
}
