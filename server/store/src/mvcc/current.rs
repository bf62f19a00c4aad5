//! The newest version of every key, as seen by a reader or by an unfinished transaction.

use bytes::Bytes;

use super::generation::Generation;
use super::overlay::Overlay;
use super::recent::RecentRecords;
use super::sparse_rows::{Order, SparseRows};
use super::{KeyCounts, KeyRange};
use crate::StoreFailure;
use crate::engine::{Engine, Row, Snapshot};
use crate::schema::record::Record;

#[derive(Clone, Copy)]
pub(crate) struct Current<'a> {
    pub(crate) engine: &'a Engine,
    pub(crate) snapshot: &'a Snapshot,
    /// Changes that the snapshot lacks: those of the current batch, or of the transaction that reads.
    pub(crate) overlay: Option<&'a Overlay>,
    /// Recently written records, including uncommitted ones. Only the applier has them.
    pub(crate) recent: Option<&'a RecentRecords>,
    pub(crate) counts: &'a KeyCounts,
    /// The snapshot's revision.
    pub(crate) revision: i64,
    /// Rows of `history` that the snapshot does not contain yet.
    pub(crate) generation: &'a Generation,
}

pub(crate) type Keyed = Result<(Bytes, Record), StoreFailure>;

impl<'a> Current<'a> {
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Record>, StoreFailure> {
        if let Some(record) = self.recent.and_then(|recent| recent.get(key)) {
            return Ok(Some(record.clone()));
        }
        if let Some(decided) = self.overlay.and_then(|overlay| overlay.get(key)) {
            return decided.clone().map(Record::parse).transpose();
        }
        // Stored keys are never empty, and the engine does not accept an empty key.
        if key.is_empty() {
            return Ok(None);
        }
        let Some(raw) = self.snapshot.get(&self.engine.current, key)? else {
            return Ok(None);
        };
        let record = Record::parse(raw)?;
        // The writer puts it into an event, which may be kept for long.
        Ok(Some(if self.recent.is_some() { record.copied() } else { record }))
    }

    /// Returns records in key order. A single key is looked up directly, which is cheaper than a scan.
    pub(crate) fn scan(&self, range: &KeyRange) -> Box<dyn Iterator<Item = Keyed> + 'a> {
        if let KeyRange::One(key) = range {
            // Copied, because a slice would keep the whole received frame in memory.
            let keyed = |record| (Bytes::copy_from_slice(key), record);
            return Box::new(self.get(key).map(|record| record.map(keyed)).transpose().into_iter());
        }
        Box::new(
            self.rows(range)
                .map(|row| row.and_then(|(key, raw)| Ok((key, Record::parse(raw)?)))),
        )
    }

    pub(crate) fn keys(&self, range: &KeyRange) -> impl Iterator<Item = Result<Bytes, StoreFailure>> + use<'a> {
        self.rows(range).map(|row| row.map(|(key, _)| key))
    }

    /// Like [`Self::scan`], but from the last key to the first. Only readers can use it, because the overlay cannot be
    /// read backwards.
    pub(crate) fn scan_back(&self, range: &KeyRange) -> Option<impl Iterator<Item = Keyed> + use<'a>> {
        let bounds = self.overlay.is_none().then(|| range.bounds())??;
        let rows = SparseRows::new(*self, bounds, Order::Descending);
        Some(rows.map(|row| row.and_then(|(key, raw)| Ok((key, Record::parse(raw)?)))))
    }

    /// Returns the exact number of keys. Whole chunks are summed up, so only the one or two chunks that the range cuts
    /// are read.
    pub(crate) fn count(&self, range: &KeyRange) -> Result<u64, StoreFailure> {
        let divided = self.counts.divide(range);
        let mut keys = divided.whole_chunks_keys;
        for part in &divided.parts {
            keys += self.walk(part)?;
        }
        Ok(keys)
    }

    fn walk(&self, range: &KeyRange) -> Result<u64, StoreFailure> {
        self.keys(range).try_fold(0, |keys, key| key.map(|_| keys + 1))
    }

    fn rows(&self, range: &KeyRange) -> impl Iterator<Item = Row> + use<'a> {
        let rows = range
            .bounds()
            .map(|bounds| SparseRows::new(*self, bounds, Order::Ascending));
        rows.into_iter().flatten()
    }
}
