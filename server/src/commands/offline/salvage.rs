//! The newest consistent state of a directory on which no member can start.

use std::path::Path;

use anyhow::{Context, Result, ensure};
use taffrail_consensus::log::{SalvagedEntry, SalvagedLog};
use taffrail_store::{SalvagedStore, StoppedStore};

use super::ReplayedState;
use super::directory::lock_member;
use super::state::is_alone;
use crate::data_dir::{read_identity, store_in};

pub struct Salvage {
    pub state: ReplayedState,
    /// Says what may be missing.
    pub warning: String,
    _lock: Option<std::fs::File>,
}

impl Salvage {
    /// Prints the damage that it finds, and changes nothing. The identity of the member is not needed.
    pub fn open(data_dir: &Path, wal_dir: Option<&Path>) -> Result<Self> {
        let (root, lock) = lock_member(data_dir)?;
        ensure!(
            root.is_dir(),
            "{} is not the data directory of a member: {} is missing",
            data_dir.display(),
            root.display()
        );
        let wal = wal_dir.map_or_else(|| root.join("wal"), Path::to_owned);
        if let Ok(Some(identity)) = read_identity(&root) {
            crate::log_owner::check(&wal, &identity).context("to salvage the store alone, name an empty --wal-dir")?;
        }
        eprintln!("reading the raft log ...");
        let log = SalvagedLog::open(&wal)?;
        eprintln!("verifying the store ...");
        let SalvagedStore { mut state, notes } =
            SalvagedStore::open(&store_in(&root)).context("cannot open a copy of the store in TMPDIR")?;
        for note in log.damage.iter().chain(&notes) {
            println!("note: {note}");
        }
        if log.last_index() == 0 {
            println!(
                "note: {} has no log entries: if the log is elsewhere, use --wal-dir",
                wal.display()
            );
        }
        let stored = state.store().view().position().index;
        replay(&log, &mut state)?;
        let view = state.store().view();
        let reached = view.position().index;
        ensure!(
            reached > 0,
            "{} has no consistent state: the store cannot be used, and the raft log does not begin at its first entry. \
            Use another copy, the directory of another member, or a snapshot",
            data_dir.display()
        );
        println!(
            "took {stored} entries from the store and {} from the raft log",
            reached - stored
        );
        Ok(Self {
            warning: warning(reached, log.last_index(), view.revision()),
            state: ReplayedState {
                state,
                skipped_entries: 0,
            },
            _lock: lock,
        })
    }
}

/// Applies entries until one is missing or may not be committed. One at a time, because each can change the membership.
fn replay(log: &SalvagedLog, state: &mut StoppedStore) -> Result<()> {
    loop {
        let applied = state.store().view().position();
        for salvaged in log.after(applied) {
            let SalvagedEntry { entry, is_committed } = salvaged?;
            if !is_committed && !is_alone(&state.store().view())? {
                break;
            }
            state.apply(&[entry])?;
        }
        if state.store().view().position() == applied {
            return Ok(());
        }
    }
}

fn warning(reached: u64, logged: u64, revision: i64) -> String {
    let known = if logged > reached {
        format!(
            "entries {} to {logged} are missing: they are lost, follow a lost one, or may not be committed",
            reached + 1
        )
    } else {
        format!("the readable log ends at entry {logged}, and does not show whether any followed entry {reached}")
    };
    format!(
        "{known}. Acknowledged writes after revision {revision}, and later changes of leases, users and roles, may be \
        missing. If clients may have seen later revisions, restore with --bump-revision and --mark-compacted"
    )
}
