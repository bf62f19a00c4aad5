//! Summarizes the engine's journals: which batches each has, and whether the next one continues it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::numbered;
use crate::StoreFailure;
use crate::engine::journal::{split_batch, written_bytes};
use crate::schema::revision;
use crate::schema::state::{self, StateRow};

const SUFFIX: &str = ".jnl";

#[derive(Default)]
pub(super) struct Journal {
    pub number: u64,
    pub path: PathBuf,
    /// Where the last readable batch ends.
    pub whole_bytes: usize,
    /// Something unreadable follows.
    pub is_cut: bool,
    pub first_seqno: Option<u64>,
    pub last_seqno: Option<u64>,
    pub first: Option<Step>,
    pub last: Option<Step>,
}

/// A batch that applied entries of the raft log.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub revision_before: i64,
    pub after: StateRow,
}

impl Journal {
    pub fn is_continued_by(&self, next: &Self) -> bool {
        let follows = |first: Step| {
            self.last
                .is_some_and(|last| last.after.revision == first.revision_before)
        };
        !self.is_cut && next.number - self.number == 1 && next.first.is_none_or(follows)
    }

    fn read(number: u64, path: PathBuf, log: u64, system: u64) -> Result<Self, StoreFailure> {
        let bytes = fs::read(&path)?;
        let mut journal = Self {
            number,
            path,
            ..Self::default()
        };
        let mut rest = &bytes[..];
        // The checksum of a batch does not cover its sequence number.
        while let Some((batch, behind)) = split_batch(rest).filter(|(batch, _)| Some(batch.seqno) > journal.last_seqno)
        {
            rest = behind;
            journal.first_seqno.get_or_insert(batch.seqno);
            journal.last_seqno = Some(batch.seqno);
            if let Some(row) = batch
                .items()
                .find(|item| item.keyspace == system && item.key == state::KEY)
            {
                let after = StateRow::parse(row.value)?;
                let revision_before = match batch.items().find(|item| item.keyspace == log) {
                    Some(change) => revision::parse(change.key)?.main - 1,
                    None => after.revision,
                };
                journal.last = Some(Step { revision_before, after });
                journal.first = journal.first.or(journal.last);
            }
        }
        journal.whole_bytes = bytes.len() - rest.len();
        journal.is_cut = written_bytes(rest) > 0;
        Ok(journal)
    }
}

/// Returns all journals, oldest first. `log` and `system` are the IDs of these keyspaces.
pub(super) fn read(engine: &Path, log: u64, system: u64) -> Result<Vec<Journal>, StoreFailure> {
    let files = numbered(engine, "", SUFFIX)?.into_iter();
    files
        .map(|(number, path)| Journal::read(number, path, log, system))
        .collect()
}

/// Removes from a copy of the engine's folder all batches but those of `run`.
pub(super) fn keep_only(run: &[Journal], engine: &Path) -> Result<(), StoreFailure> {
    for (number, path) in numbered(engine, "", SUFFIX)? {
        match run.iter().find(|journal| journal.number == number) {
            Some(journal) => File::options()
                .write(true)
                .open(path)?
                .set_len(journal.whole_bytes as u64)?,
            None => fs::remove_file(path)?,
        }
    }
    if run.is_empty() {
        // Without any journal, the engine would not restore its sequence number, and see none of its rows.
        File::create(engine.join(format!("0{SUFFIX}")))?;
    }
    Ok(())
}
