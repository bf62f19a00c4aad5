//! Finds all versions that a compaction keeps, in the order in which they are stored.
//!
//! Each version is stored exactly once: in `current` while it is the newest of its key, otherwise in the log row of the
//! change that replaced it.

use bytes::Bytes;
use taffrail_proto::mvccpb::KeyValue;

use super::{Revision, StoredRevision};
use crate::StoreFailure;
use crate::pinned::Pinned;
use crate::schema::head::Head;
use crate::schema::log::{ChangeKind, LogRow};
use crate::schema::record::Record;
use crate::schema::revision;

/// A version or tombstone, and where it is.
pub(super) struct Found {
    pub(super) stored: StoredRevision,
    /// The change in whose log row the version is. None for `current`, and for tombstones.
    pub(super) replaced_by: Option<Revision>,
}

impl Found {
    fn version(key: Bytes, record: &Record, replaced_by: Option<Revision>) -> Self {
        let stored = StoredRevision {
            revision: record.revision(),
            tombstone: false,
            kv: record.clone().key_value(key),
        };
        Self { stored, replaced_by }
    }

    fn tombstone(key: Bytes, revision: Revision) -> Self {
        let kv = KeyValue {
            key,
            ..KeyValue::default()
        };
        Self {
            stored: StoredRevision {
                revision,
                tombstone: true,
                kv,
            },
            replaced_by: None,
        }
    }
}

/// Selects the revisions up to `up_to` that remain after a compaction at `floor`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct KeptVersions {
    pub(crate) floor: i64,
    pub(crate) up_to: i64,
    /// Leaves out versions at the floor that are no longer current at `up_to`.
    pub(crate) only_current_of_floor: bool,
}

impl KeptVersions {
    fn keeps(&self, record: &Record, superseding: Option<Revision>) -> bool {
        let superseded = superseding.map_or(i64::MAX, |superseding| superseding.main);
        let made = record.mod_revision();
        let superseded_after = if self.only_current_of_floor {
            self.up_to
        } else {
            self.floor
        };
        made <= self.up_to && (made > self.floor || superseded > superseded_after)
    }

    fn keeps_tombstone(&self, at: Revision) -> bool {
        at.main >= self.floor && at.main <= self.up_to
    }

    /// Reads each row once. Ends at the first error of `visit`.
    pub(super) fn for_each(
        &self,
        pinned: &Pinned,
        mut visit: impl FnMut(&Found) -> Result<(), StoreFailure>,
    ) -> Result<(), StoreFailure> {
        let Pinned { engine, snapshot, .. } = pinned;
        let mut load = pinned.current().loader();
        for row in snapshot.iter(&engine.current) {
            let (key, raw) = row?;
            let record = load(&key, Head::parse(raw)?)?;
            if self.keeps(&record, None) {
                visit(&Found::version(key, &record, None))?;
            }
        }
        for row in snapshot.range(&engine.log, revision::first_of(self.floor)..) {
            let (key, value) = row?;
            let (at, row) = (revision::parse(&key)?, LogRow::parse(value)?);
            if row.kind == ChangeKind::Delete && self.keeps_tombstone(at) {
                visit(&Found::tombstone(row.key.clone(), at))?;
            }
            // Rows after `up_to` can contain versions from before it.
            if let Some(record) = row.replaced.filter(|record| self.keeps(record, Some(at))) {
                visit(&Found::version(row.key, &record, Some(at)))?;
            }
        }
        Ok(())
    }
}
