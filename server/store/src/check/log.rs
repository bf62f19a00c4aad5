//! Checks the rows of `log`: they are in order, and their running sum of bytes has no gap and ends at the stored total.
//! Every version that a change wrote can be found in the same way as for watchers.

use super::CheckReport;
use crate::mvcc::{delete_bytes, version_bytes};
use crate::pinned::Pinned;
use crate::schema::head::Head;
use crate::schema::log::{ChangeKind, LogRow};
use crate::schema::{revision, state};
use crate::{EventsError, StoreFailure, View};

const LOG: &str = "log";
const EVENTS_AT_ONCE: usize = 10_000;
const BYTES_AT_ONCE: usize = 8 << 20;

pub(super) fn check(pinned: &Pinned, view: &View, report: &mut CheckReport) -> Result<(), StoreFailure> {
    sums(pinned, report)?;
    events(view, report);
    Ok(())
}

fn sums(pinned: &Pinned, report: &mut CheckReport) -> Result<(), StoreFailure> {
    let state = &pinned.state;
    let (mut before, mut floor_bytes) = (None, state.row.floor_bytes);
    for row in pinned.snapshot.iter(&pinned.engine.log) {
        let (key, value) = row?;
        report.log_rows += 1;
        let at = revision::parse(&key);
        let (Ok(at), Ok(row)) = (at, LogRow::parse(value)) else {
            report.damage(LOG, &key, "the row cannot be parsed");
            before = None;
            continue;
        };
        if at.main > state.row.revision {
            report.damage(LOG, &key, format!("the store is at revision {}", state.row.revision));
        }
        if before.is_some_and(|before| before + bytes(&row) != row.bytes_so_far) {
            report.damage(LOG, &key, "its running total does not follow from the previous row");
        }
        if row.kind == ChangeKind::Delete && is_older_than(pinned, &row, at.main)? {
            report.damage(LOG, &key, "the key it deletes still has an older version");
        }
        before = Some(row.bytes_so_far);
        if at.main <= state.row.floor {
            floor_bytes = row.bytes_so_far;
        }
    }
    if before.is_some_and(|before| before != state.row.log_bytes) || floor_bytes != state.row.floor_bytes {
        report.damage(
            "system",
            &state::KEY,
            "the size of the history differs from the total in the log",
        );
    }
    Ok(())
}

/// Returns what a row adds to the running sum.
fn bytes(row: &LogRow) -> u64 {
    let replaced = row
        .replaced
        .as_ref()
        .map_or(0, |record| version_bytes(&row.key, record));
    match row.kind {
        ChangeKind::Put => replaced,
        ChangeKind::Delete => replaced + delete_bytes(&row.key),
    }
}

fn is_older_than(pinned: &Pinned, row: &LogRow, deleted: i64) -> Result<bool, StoreFailure> {
    let stored = pinned.snapshot.get(&pinned.engine.current, &row.key)?;
    let record = stored.and_then(|raw| Head::parse(raw).ok());
    Ok(record.is_some_and(|record| record.mod_revision() < deleted))
}

/// Reads every event that a watcher could request.
fn events(view: &View, report: &mut CheckReport) {
    let mut from = view.compacted().max(1);
    while from <= view.revision() {
        match view.events(from, EVENTS_AT_ONCE, BYTES_AT_ONCE, &|_| true) {
            Ok(batch) => from = batch.next_revision,
            Err(_) => from = one_by_one(view, from, report),
        }
    }
}

/// Reads one revision at a time to find the one that cannot be read. Returns the revision after it.
fn one_by_one(view: &View, mut from: i64, report: &mut CheckReport) -> i64 {
    while from <= view.revision() {
        match view.events(from, 1, 1, &|_| true) {
            Ok(batch) => from = batch.next_revision,
            Err(EventsError::Compacted(_)) => from += 1,
            Err(EventsError::Failure(why)) => {
                report.damage(LOG, &revision::first_of(from), why.to_string());
                return from + 1;
            }
        }
    }
    from
}
