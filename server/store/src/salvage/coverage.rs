//! Detects batches that are neither in the tables nor in the journals.
//!
//! The check of a store compares its rows with each other. That misses a lost change of a user or a lease, and a lost
//! overwrite whose history has been compacted.

use super::inconsistent;
use super::journals::{Journal, Step};
use crate::StoreFailure;
use crate::engine::manifests::Tables;
use crate::pinned::Pinned;
use crate::schema::log::LogRow;
use crate::schema::state::StateRow;
use crate::schema::{complete, history, revision};

/// Fails if the tables end before the journals begin. Returns a doubt where the files do not tell. Sequence numbers alone
/// cannot, because flushes and merges take numbers too.
pub(super) fn check_start(
    run: &[Journal],
    [current, log, _, system]: &[Tables; 4],
) -> Result<Option<String>, StoreFailure> {
    let first_seqno = run.iter().find_map(|journal| journal.first_seqno);
    if first_seqno.is_some() && run[0].number == 0 {
        return Ok(None);
    }
    let reach_journal = |tables: &Tables| first_seqno.is_some_and(|first| tables.seqno() >= first.checked_sub(1));
    let flushed = system.state_row()?;
    let first = run.iter().find_map(|journal| journal.first);
    if !reach_journal(current) {
        let last = run.iter().rev().find_map(|journal| journal.last);
        let needed = first.map_or(flushed.revision, |first| first.revision_before);
        let floor = last.map_or(flushed.floor, |last| last.after.floor);
        check_current(current, log, needed, floor)?;
    }
    first
        .filter(|_| !reach_journal(system))
        .map_or(Ok(None), |first| check_system(flushed, first))
}

fn check_system(flushed: StateRow, first: Step) -> Result<Option<String>, StoreFailure> {
    if flushed.revision != first.revision_before {
        return Err(gap(flushed.revision, first.revision_before));
    }
    // A batch has at least one entry, and one for each of its revisions.
    let entries_min = first.after.revision.abs_diff(first.revision_before).max(1);
    let (from, to) = (flushed.position.index + 1, first.after.position.index);
    Ok((from + entries_min <= to).then(|| {
        format!(
            "changes of leases, users and roles in entries {from} to {to} cannot be verified: if the directory was \
            copied while in use, they may be missing"
        )
    }))
}

/// The tables of `current` must have all changes up to revision `needed`.
fn check_current(current: &Tables, log: &Tables, needed: i64, floor: i64) -> Result<(), StoreFailure> {
    // One batch writes a key and its row of `log`.
    if log
        .seqno_of(&revision::first_of(needed))?
        .is_some_and(|seqno| current.seqno() >= Some(seqno))
    {
        return Ok(());
    }
    // From the floor on, the check of the store compares each change with its key.
    let newest = current.newest_revision()?;
    if newest >= needed.min(floor - 1) {
        Ok(())
    } else {
        Err(gap(newest, needed))
    }
}

fn gap(tables: i64, journal: i64) -> StoreFailure {
    inconsistent(format!(
        "tables end at revision {tables}, but the journal begins after revision {journal}"
    ))
}

/// Fails unless `log` and `history` have every revision above the floor. Their tables may be from after a later
/// compaction.
pub(super) fn check_history(pinned: &Pinned) -> Result<(), StoreFailure> {
    let (snapshot, engine) = (&pinned.snapshot, &pinned.engine);
    let missing = |revision: i64| Err(inconsistent(format!("the history of revision {revision} is missing")));
    let written = snapshot.get(&engine.system, complete::KEY)?;
    let written = written.map(|value| complete::parse(&value)).transpose()?;
    let mut reached = pinned.state.row.floor.max(1);
    for row in snapshot.range(&engine.log, revision::first_of(reached + 1)..) {
        let (key, value) = row?;
        let (at, change) = (revision::parse(&key)?, LogRow::parse(value)?);
        if at.main != reached && (at.main, at.sub) != (reached + 1, 0) {
            return missing(reached + 1);
        }
        reached = at.main;
        let needs_row = change.replaced.is_some() && Some(at) <= written;
        if needs_row && snapshot.get(&engine.history, history::key(&change.key, at))?.is_none() {
            return missing(reached);
        }
    }
    if reached < pinned.state.row.revision {
        missing(reached + 1)
    } else {
        Ok(())
    }
}
