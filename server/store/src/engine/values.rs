//! Key-value separation: a large record is in the keyspace `values`, and `current` has a stub for it.
//!
//! The engine writes the rows of `values` to blob files, and merges only pointers to them. Invariants: a stub and its
//! record are written and removed in one batch. Stubs do not leave the member: transfers, backups and hashes contain
//! whole records, so they are the same in all formats.

use bytes::Bytes;
use fjall::{Keyspace, OwnedWriteBatch};

use super::snapshots::StoredRows;
use super::{Engine, Snapshot, blobs};
use crate::StoreFailure;
use crate::schema::head::{self, Head, MARKER_KEY};
use crate::schema::record::Record;

/// Skipping more rows than this is slower than a new seek.
const SKIPPED_ROWS_MAX: usize = 16;
/// So many values are looked up before a scan is opened, which costs more than a lookup.
const LOOKUPS_MAX: usize = 3;

type WriteRecord<'a> = &'a mut dyn FnMut(Bytes, Record) -> Result<(), StoreFailure>;

impl Engine {
    fn separate(&self, key: &[u8], record: &Record) -> Option<(&Keyspace, Vec<u8>)> {
        Some((self.values.as_ref()?, head::stub(key, record)?))
    }

    pub(crate) fn is_separated(&self, key: &[u8], record: &Record) -> bool {
        self.separate(key, record).is_some()
    }

    /// Adds new records and deletions to a batch. `was_separated` tells whether `values` may have an older row of a key.
    pub(crate) fn write_current(
        &self,
        batch: &mut OwnedWriteBatch,
        rows: impl IntoIterator<Item = (Bytes, Option<Bytes>)>,
        was_separated: impl Fn(&Bytes) -> bool,
    ) -> Result<(), StoreFailure> {
        let mut removed_from = None;
        for (key, raw) in rows {
            let record = raw.map(Record::parse).transpose()?;
            if let Some(record) = &record
                && let Some((values, stub)) = self.separate(&key, record)
            {
                batch.insert(values, key.clone(), record.raw().clone());
                batch.insert(&self.current, key, stub);
                continue;
            }
            if let Some(values) = self.values.as_ref().filter(|_| was_separated(&key)) {
                batch.remove(values, key.clone());
                removed_from = Some(values);
            }
            match record {
                Some(record) => batch.insert(&self.current, key, record.into_raw()),
                None => batch.remove(&self.current, key),
            }
        }
        // The engine keeps a journal until the tables of each keyspace have a row of its last batch. Merges drop
        // tombstones, so without this row, journals would pile up until the next large value.
        if let Some(values) = removed_from {
            batch.insert(values, MARKER_KEY, []);
        }
        Ok(())
    }

    /// Writes records of new keys directly to tables. `fill` must supply them in key order.
    pub(crate) fn ingest_current(
        &self,
        fill: impl FnOnce(WriteRecord<'_>) -> Result<(), StoreFailure>,
    ) -> Result<(), StoreFailure> {
        let (mut current, mut separated) = (self.current.start_ingestion()?, None);
        fill(&mut |key, record| {
            let Some((values, stub)) = self.separate(&key, &record) else {
                return Ok(current.write(key, record.into_raw())?);
            };
            let separated = match &mut separated {
                Some(started) => started,
                None => separated.insert(values.start_ingestion()?),
            };
            separated.write(key.clone(), record.into_raw())?;
            Ok(current.write(key, stub)?)
        })?;
        if let Some(separated) = separated {
            separated.finish()?;
        }
        Ok(current.finish()?)
    }
}

/// Completes the stubs of one snapshot. It is fastest if they come in key order.
#[derive(Default)]
pub(crate) struct ValueReader {
    lookups: usize,
    /// Keeps the blob files to which its rows point.
    rows: Option<StoredRows>,
}

impl ValueReader {
    pub(crate) fn load(
        &mut self,
        engine: &Engine,
        snapshot: &Snapshot,
        key: &[u8],
        head: Head,
    ) -> Result<Record, StoreFailure> {
        head.complete(|| {
            let Some(values) = &engine.values else { return Ok(None) };
            if let Some(raw) = self.next_in_scan(values, key)? {
                return Ok(Some(raw));
            }
            if self.lookups < LOOKUPS_MAX {
                self.lookups += 1;
                return snapshot.with_stored(values, key, |row| blobs::read(values, row));
            }
            (self.lookups, self.rows) = (0, Some(snapshot.stored_rows(values, key..)));
            self.next_in_scan(values, key)
        })
    }

    /// Closes the scan unless the key is among its next rows.
    fn next_in_scan(&mut self, values: &Keyspace, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        for row in self.rows.iter_mut().flatten().take(SKIPPED_ROWS_MAX) {
            let row = row.map_err(fjall::Error::from)?;
            if *row.key.user_key == *key {
                return blobs::read(values, row).map(Some);
            }
        }
        self.rows = None;
        Ok(None)
    }
}
