//! The newest version of every key, as seen by a reader or by an unfinished transaction.

use bytes::Bytes;

use super::generation::Generation;
use super::overlay::Overlay;
use super::recent::RecentRecords;
use super::sparse_rows::{Order, SparseRows};
use super::{KeyCounts, KeyRange};
use crate::StoreFailure;
use crate::engine::{Engine, Row, Snapshot, ValueReader};
use crate::schema::head::Head;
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

pub(crate) type Keyed<T = Head> = Result<(Bytes, T), StoreFailure>;

impl<'a> Current<'a> {
    pub(crate) fn get(&self, key: &[u8]) -> Result<Option<Record>, StoreFailure> {
        self.head(key)?.map(|head| self.loader()(key, head)).transpose()
    }

    /// Like [`Self::get`], but does not read a separated value.
    pub(crate) fn head(&self, key: &[u8]) -> Result<Option<Head>, StoreFailure> {
        if let Some(record) = self.recent.and_then(|recent| recent.get(key)) {
            return Ok(Some(record.clone().into()));
        }
        if let Some(decided) = self.overlay.and_then(|overlay| overlay.get(key)) {
            return decided.clone().map(Head::parse).transpose();
        }
        // Stored keys are never empty, and the engine does not accept an empty key.
        if key.is_empty() {
            return Ok(None);
        }
        let Some(raw) = self.snapshot.get(&self.engine.current, key)? else {
            return Ok(None);
        };
        // The writer puts it into an event, which would keep the engine's block for long.
        Head::parse(if self.recent.is_some() {
            Bytes::copy_from_slice(&raw)
        } else {
            raw
        })
        .map(Some)
    }

    /// Returns a function that completes the heads of this state.
    pub(crate) fn loader(&self) -> impl FnMut(&[u8], Head) -> Result<Record, StoreFailure> + use<'a> {
        let (engine, snapshot, mut values) = (self.engine, self.snapshot, ValueReader::default());
        move |key, head| values.load(engine, snapshot, key, head)
    }

    /// Returns records in key order.
    pub(crate) fn scan(&self, range: &KeyRange) -> impl Iterator<Item = Keyed<Record>> + use<'a> {
        let mut load = self.loader();
        self.heads(range)
            .map(move |row| row.and_then(|(key, head)| load(&key, head).map(|record| (key, record))))
    }

    /// Like [`Self::scan`], but reads no separated values. A single key is looked up directly, which is cheaper.
    pub(crate) fn heads(&self, range: &KeyRange) -> Box<dyn Iterator<Item = Keyed> + 'a> {
        if let KeyRange::One(key) = range {
            // Copied, because a slice would keep the whole received frame in memory.
            let keyed = |head| (Bytes::copy_from_slice(key), head);
            return Box::new(self.head(key).map(|head| head.map(keyed)).transpose().into_iter());
        }
        Box::new(
            self.rows(range)
                .map(|row| row.and_then(|(key, raw)| Ok((key, Head::parse(raw)?)))),
        )
    }

    pub(crate) fn keys(&self, range: &KeyRange) -> impl Iterator<Item = Result<Bytes, StoreFailure>> + use<'a> {
        self.rows(range).map(|row| row.map(|(key, _)| key))
    }

    /// Like [`Self::heads`], but from the last key to the first. Only readers can use it, because the overlay cannot be
    /// read backwards.
    pub(crate) fn heads_back(&self, range: &KeyRange) -> Option<impl Iterator<Item = Keyed> + use<'a>> {
        let bounds = self.overlay.is_none().then(|| range.bounds())??;
        let rows = SparseRows::new(*self, bounds, Order::Descending);
        Some(rows.map(|row| row.and_then(|(key, raw)| Ok((key, Head::parse(raw)?)))))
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
