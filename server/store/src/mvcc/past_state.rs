//! Reads at a revision that is not the newest.
//!
//! A key's version at revision R is its newest one, unless that was written after R. Then it is the version that the
//! first change after R superseded, if that version already existed at R. `history` finds that change, and `log`
//! contains the version. A range is read by merging `current` with `history`, key by key.

use bytes::Bytes;

use super::current::Keyed;
use super::past_range::PastRange;
use super::superseded::{Superseded, SupersededKey};
use super::{Current, KeyRange, Revision};
use crate::StoreFailure;
use crate::engine::{Engine, Snapshot};
use crate::schema::head::Head;
use crate::schema::log::{ChangeKind, LogRow};
use crate::schema::record::Record;
use crate::schema::{damaged, revision};

/// Counting by the log may read this many rows even if the range is short.
const COUNT_ROWS_MIN: u64 = 256;

/// The committed state at `revision`, which must be between the floor and the newest revision of the snapshot.
#[derive(Clone, Copy)]
pub(crate) struct PastState<'a> {
    pub(crate) current: Current<'a>,
    pub(crate) revision: i64,
}

impl<'a> PastState<'a> {
    pub(crate) fn scan(&self, range: &KeyRange) -> Box<dyn Iterator<Item = Keyed> + 'a> {
        if let KeyRange::One(key) = range {
            let key = key.clone();
            let found = self.get(&key).transpose();
            return Box::new(
                found
                    .into_iter()
                    .map(move |record| record.map(|record| (key.clone(), record))),
            );
        }
        Box::new(PastRange::new(self, range))
    }

    fn get(&self, key: &[u8]) -> Result<Option<Head>, StoreFailure> {
        match self.current.head(key)? {
            Some(record) if record.mod_revision() <= self.revision => Ok(Some(record)),
            _ => {
                let range = KeyRange::One(Bytes::copy_from_slice(key));
                match Superseded::new(self.current, &range, self.revision)
                    .next()
                    .transpose()?
                {
                    Some(old) => Ok(self.log().version_at(&old, self.revision)?.map(Head::from)),
                    None => Ok(None),
                }
            }
        }
    }

    /// Returns the exact number of keys. `newest_count` is the number of keys in the same range at the snapshot's
    /// newest revision.
    pub(crate) fn count(&self, range: &KeyRange, newest_count: u64) -> Result<u64, StoreFailure> {
        match self.count_by_log(range, newest_count)? {
            Some(count) => Ok(count),
            None => self.scan(range).try_fold(0, |keys, row| row.map(|_| keys + 1)),
        }
    }

    /// Starts from the newest count and reverts all additions and deletions since `revision`. Returns None if that is
    /// more work than reading the range.
    fn count_by_log(&self, range: &KeyRange, newest_count: u64) -> Result<Option<u64>, StoreFailure> {
        let rows_max = newest_count.max(COUNT_ROWS_MIN);
        let mut count = newest_count as i64;
        let since = revision::first_of(self.revision + 1);
        let rows = self.current.snapshot.range(&self.current.engine.log, since..);
        for (rows, row) in rows.enumerate() {
            if rows as u64 >= rows_max {
                return Ok(None);
            }
            let row = LogRow::parse(row?.1)?;
            count -= if range.contains(&row.key) { keys_gained(&row) } else { 0 };
        }
        Ok(Some(count.max(0) as u64))
    }

    pub(super) fn log(&self) -> ReplacedVersions<'a> {
        ReplacedVersions {
            engine: self.current.engine,
            snapshot: self.current.snapshot,
        }
    }
}

fn keys_gained(row: &LogRow) -> i64 {
    match (row.kind, &row.replaced) {
        (ChangeKind::Put, None) => 1,
        (ChangeKind::Delete, Some(_)) => -1,
        _ => 0,
    }
}

/// Looks up replaced versions.
#[derive(Clone, Copy)]
pub(super) struct ReplacedVersions<'a> {
    engine: &'a Engine,
    snapshot: &'a Snapshot,
}

impl ReplacedVersions<'_> {
    pub(super) fn version_at(&self, old: &SupersededKey, revision: i64) -> Result<Option<Record>, StoreFailure> {
        if old.mod_revision > revision {
            return Ok(None);
        }
        replaced_at(self.engine, self.snapshot, old.superseding).map(Some)
    }
}

/// Returns the version that the change at this revision replaced. `history` says that there is one.
pub(crate) fn replaced_at(engine: &Engine, snapshot: &Snapshot, at: Revision) -> Result<Record, StoreFailure> {
    let raw = snapshot
        .get(&engine.log, revision::key(at))?
        .ok_or_else(|| damaged("log", "a row is missing"))?;
    LogRow::parse(raw)?
        .replaced
        .ok_or_else(|| damaged("log row", "the replaced version is missing"))
}
