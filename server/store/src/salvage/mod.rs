//! Finds the newest consistent state in a store whose files may be damaged, or copied at different times.
//!
//! The engine assumes that its files are those of one moment. In a copy of a running store, the tables of a keyspace can
//! be ahead of the journal, or the journal that would complete them is gone. The engine may open such a copy and return
//! a mix of old and new rows.
//!
//! Input: the folder of a store, which is only read. Output: a temporary store. Invariants: the tables of each keyspace
//! end within one unbroken run of journals, the history has every revision, and [`StoppedStore::check`] finds nothing.
//! Where the files cannot show the first of these, a note says so.

mod coverage;
mod journals;

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use crate::engine::BLOBS_FOLDER;
use crate::engine::manifests::Tables;
use crate::state_dir::StateDir;
use crate::stopped::{ENGINE, mirror, temporary_dir};
use crate::{OpenError, StoppedStore, StoreFailure};
use journals::Journal;

/// A verified state.
pub struct SalvagedStore {
    pub state: StoppedStore,
    /// What was left out, and what could not be verified.
    pub notes: Vec<String>,
}

impl SalvagedStore {
    /// Returns an empty state if there is no consistent one, because the raft log may still have all entries. Fails if
    /// the cause is not the content of the files, such as a full disk or a missing permission.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let mut notes = Vec::new();
        let state = match newest_state(dir, &mut notes) {
            Ok(state) => state,
            Err(error) => {
                notes.push(format!("the store cannot be used: {}", damage(error)?));
                StoppedStore::open_copy(temporary_dir()?, dir)?
            }
        };
        Ok(Self { state, notes })
    }
}

fn newest_state(dir: &Path, notes: &mut Vec<String>) -> Result<StoppedStore, OpenError> {
    let source = Source::find(dir)?;
    let [_, (log, _), _, (system, system_folder)] = &source.keyspaces;
    let journals = journals::read(&source.engine, *log, *system)?;
    for journal in journals.iter().filter(|journal| journal.is_cut) {
        let (file, offset) = (journal.path.display(), journal.whole_bytes);
        notes.push(format!("{file} cannot be read from byte {offset} on"));
    }
    // The empty run stands for the tables alone. They are the newer state if the journals were copied before them.
    let flushed = Tables::newest(system_folder, u64::MAX)?.seqno();
    let mut runs = vec![&journals[..0]];
    runs.extend(journals.chunk_by(Journal::is_continued_by));
    runs.sort_by_key(|run| last_seqno(run).or(flushed));
    for run in runs.into_iter().rev() {
        let files = run.last().map_or("the tables alone".into(), |last| {
            format!("the tables and {}", last.path.display())
        });
        let is_all = !run.is_empty() && run.len() == journals.len();
        match source.open(run, is_all, notes) {
            Ok(state) => {
                notes.extend((!is_all).then(|| format!("the state is that of {files}")));
                return Ok(state);
            }
            Err(error) => notes.push(format!("{files} are not consistent: {}", damage(error)?)),
        }
    }
    Err(inconsistent("its files do not fit together").into())
}

fn last_seqno(run: &[Journal]) -> Option<u64> {
    run.iter().rev().find_map(|journal| journal.last_seqno)
}

/// The files of the original store.
struct Source<'a> {
    dir: &'a Path,
    engine: PathBuf,
    /// IDs and folders of `current`, `log`, `history` and `system`. The engine numbers them in the order of creation.
    keyspaces: [(u64, PathBuf); 4],
    /// The same for `values`, if the format has it.
    values: Option<(u64, PathBuf)>,
}

impl<'a> Source<'a> {
    fn find(dir: &'a Path) -> Result<Self, StoreFailure> {
        let engine = StateDir::newest(dir)?.path().join(ENGINE);
        let mut keyspaces = numbered(&engine.join("keyspaces"), "", "")?;
        // The engine keeps its own settings in keyspace 0.
        keyspaces.retain(|(id, _)| *id != 0);
        let values = keyspaces.pop_if(|(_, folder)| folder.join(BLOBS_FOLDER).exists());
        let keyspaces = keyspaces
            .try_into()
            .map_err(|_| inconsistent("a keyspace is missing"))?;
        Ok(Self {
            dir,
            engine,
            keyspaces,
            values,
        })
    }

    /// Opens a copy that has only these journals, and verifies it.
    fn open(&self, run: &[Journal], is_all: bool, notes: &mut Vec<String>) -> Result<StoppedStore, OpenError> {
        let copy = temporary_dir()?;
        let (tables, doubt) = self.assemble(run, copy.path())?;
        // An intact store can leave a doubt too, and must not be refused for it. A store with signs of damage is.
        let looks_intact = is_all && tables.iter().all(|tables| tables.is_current);
        if let Some(doubt) = doubt.as_ref().filter(|_| !looks_intact) {
            return Err(inconsistent(doubt).into());
        }
        drop(tables);
        let state = StoppedStore::open_copy(copy, self.dir)?;
        coverage::check_history(state.store().view().pinned())?;
        if let Some(finding) = state.check(&mut |_| {}).findings.first() {
            return Err(inconsistent(format!("keyspace {}: {}", finding.keyspace, finding.why)).into());
        }
        notes.extend(doubt);
        Ok(state)
    }

    /// Fills `copy` with the journals and the tables that fit them. Returns these tables, and any doubt about them.
    fn assemble(&self, run: &[Journal], copy: &Path) -> Result<([Tables; 4], Option<String>), StoreFailure> {
        let last_seqno = last_seqno(run);
        let [current, log, history, system] = self.keyspaces.each_ref().map(|(_, folder)| folder);
        let system = Tables::newest(system, last_seqno.unwrap_or(u64::MAX))?;
        // Every batch has a row in `system`.
        let seqno_max = last_seqno.or(system.seqno()).unwrap_or(0);
        let fitting = |folder| Tables::newest(folder, seqno_max);
        let tables = [fitting(current)?, fitting(log)?, fitting(history)?, system];
        let doubt = coverage::check_start(run, &tables)?;

        mirror(self.dir, copy)?;
        let engine = StateDir::newest(copy)?.path().join(ENGINE);
        journals::keep_only(run, &engine)?;
        for ((id, _), tables) in self.keyspaces.iter().zip(&tables) {
            tables.select_in(&engine.join("keyspaces").join(id.to_string()))?;
        }
        // The check of the store shows whether these have the record of each stub.
        if let Some((id, folder)) = &self.values {
            fitting(folder)?.select_in(&engine.join("keyspaces").join(id.to_string()))?;
        }
        Ok((tables, doubt))
    }
}

/// Returns the files whose name is a number between a prefix and a suffix, in ascending order.
pub(crate) fn numbered(dir: &Path, prefix: &str, suffix: &str) -> Result<Vec<(u64, PathBuf)>, StoreFailure> {
    let number = |name: &str| name.strip_prefix(prefix)?.strip_suffix(suffix)?.parse().ok();
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        found.extend(entry.file_name().to_str().and_then(number).zip(Some(entry.path())));
    }
    found.sort();
    Ok(found)
}

pub(crate) fn inconsistent(why: impl Into<String>) -> StoreFailure {
    StoreFailure::Damaged(why.into())
}

/// Returns the description of damage. Other errors are passed on: they are no reason to settle for an older state.
fn damage(error: OpenError) -> Result<String, OpenError> {
    match error {
        OpenError::Damaged { why, .. } | OpenError::Failure(StoreFailure::Damaged(why)) => Ok(why),
        OpenError::Failure(failure) if is_damage(&failure) => Ok(failure.to_string()),
        error => Err(error),
    }
}

pub(crate) fn is_damage(failure: &StoreFailure) -> bool {
    use ErrorKind::{AlreadyExists, InvalidData, InvalidInput, NotFound, UnexpectedEof};
    let kind = failure.io_kind();
    kind.is_none_or(|kind| {
        matches!(
            kind,
            NotFound | AlreadyExists | UnexpectedEof | InvalidData | InvalidInput
        )
    })
}
