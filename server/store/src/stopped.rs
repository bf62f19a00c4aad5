//! Opens the store of a stopped member without changing it.
//!
//! The engine repairs and cleans up every folder that it opens. So it gets a temporary one: tables, which never change,
//! are linked, and everything else, which is small, is copied. Entries applied here are lost when the value is dropped.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::Path;

use tempfile::TempDir;

use crate::engine::BLOBS_FOLDER;
use crate::engine::journal::{is_journal, written_bytes};
use crate::state_dir::StateDir;
use crate::{Applied, Applier, CutJournal, Entry, OpenError, Options, Store, StoreFailure};

/// The engine's folder of tables, inside the folder of each keyspace.
const TABLES: &str = "tables";
pub(crate) const ENGINE: &str = "engine";
/// Small, because nothing is read twice.
const CACHE_BYTES: u64 = 16 << 20;

pub struct StoppedStore {
    store: Store,
    applier: Applier,
    cut: Vec<CutJournal>,
    /// Dropped last, because this deletes the folder.
    _copy: TempDir,
}

impl StoppedStore {
    /// Needs space for the engine's journals in the directory for temporary files.
    pub fn open(dir: &Path) -> Result<Self, OpenError> {
        let copy = temporary_dir()?;
        let copied = copy.path().to_owned();
        let unreadable = |why: io::Error| match why.kind() {
            io::ErrorKind::NotFound => OpenError::Damaged {
                dir: dir.to_owned(),
                why: "files are missing".into(),
            },
            _ => StoreFailure::from(why).into(),
        };
        mirror(dir, &copied).map_err(unreadable)?;
        let mut stopped = Self::open_copy(copy, dir)?;
        stopped.cut = cut_journals(dir, &copied).map_err(unreadable)?;
        Ok(stopped)
    }

    /// Errors name `dir`, of which `copy` is a copy.
    pub(crate) fn open_copy(copy: TempDir, dir: &Path) -> Result<Self, OpenError> {
        let options = Options {
            cache_bytes: CACHE_BYTES,
            ..Options::default()
        };
        let (store, applier) = Store::open(copy.path(), &options).map_err(|why| of_origin(why, dir))?;
        Ok(Self {
            store,
            applier,
            cut: Vec::new(),
            _copy: copy,
        })
    }

    pub fn store(&self) -> &Store {
        &self.store
    }

    pub fn cut_journals(&self) -> &[CutJournal] {
        &self.cut
    }

    /// Applies entries that are in the log but not in the state.
    pub fn apply(&mut self, entries: &[Entry]) -> Result<Vec<Applied>, StoreFailure> {
        self.applier.apply(entries)
    }
}

/// Only the owner may read it, because the data contains secrets.
pub(crate) fn temporary_dir() -> Result<TempDir, StoreFailure> {
    let private = fs::Permissions::from_mode(0o700);
    Ok(tempfile::Builder::new()
        .prefix("taffrail-")
        .permissions(private)
        .tempdir()?)
}

/// The copy is writable even if the original is not.
fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    io::copy(&mut File::open(from)?, &mut File::create(to)?).map(drop)
}

/// Makes an error name the folder that the caller passed, instead of the copy.
fn of_origin(why: OpenError, origin: &Path) -> OpenError {
    let dir = origin.to_path_buf();
    match why {
        OpenError::Newer { found, known, .. } => OpenError::Newer { dir, found, known },
        OpenError::InUse { .. } => OpenError::InUse { dir },
        OpenError::Damaged { why, .. } => OpenError::Damaged { dir, why },
        OpenError::Failure(why) => OpenError::Failure(why),
    }
}

/// Copies the files next to the states, and the newest state.
pub(crate) fn mirror(dir: &Path, into: &Path) -> io::Result<()> {
    copy_files(dir, into)?;
    let state_dir = StateDir::newest(dir)?.path();
    let copied = state_dir
        .strip_prefix(dir)
        .map_or(into.to_path_buf(), |inside| into.join(inside));
    fs::create_dir_all(&copied)?;
    if copied != into {
        copy_files(&state_dir, &copied)?;
    }
    let engine = state_dir.join(ENGINE);
    if engine.exists() {
        mirror_engine(&engine, &copied.join(ENGINE))?;
    }
    Ok(())
}

fn copy_files(from: &Path, into: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            copy_file(&entry.path(), &into.join(entry.file_name()))?;
        }
    }
    Ok(())
}

pub(crate) fn mirror_engine(from: &Path, into: &Path) -> io::Result<()> {
    fs::create_dir_all(into)?;
    let are_tables = from
        .file_name()
        .is_some_and(|name| name == TABLES || name == BLOBS_FOLDER);
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (path, copied) = (entry.path(), into.join(entry.file_name()));
        match entry.file_type()?.is_dir() {
            true => mirror_engine(&path, &copied)?,
            false if are_tables => symlink(fs::canonicalize(path)?, copied)?,
            false => copy_file(&path, &copied)?,
        }
    }
    Ok(())
}

/// Finds journals that the engine has truncated after the last batch it could read.
fn cut_journals(dir: &Path, copy: &Path) -> io::Result<Vec<CutJournal>> {
    let state_dir = StateDir::newest(dir)?.path();
    let inside = state_dir.strip_prefix(dir).unwrap_or(Path::new("")).join(ENGINE);
    let mut cut = Vec::new();
    for entry in fs::read_dir(dir.join(&inside))? {
        let entry = entry?;
        let copied = copy.join(&inside).join(entry.file_name());
        if is_journal(&entry.path())
            && let Ok(after) = fs::metadata(copied)
        {
            let lost_bytes = (written_bytes(&fs::read(entry.path())?) as u64).saturating_sub(after.len());
            cut.extend((lost_bytes > 0).then(|| CutJournal {
                file: entry.path(),
                offset: after.len(),
                lost_bytes,
            }));
        }
    }
    Ok(cut)
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::Position;

    use std::collections::BTreeMap;
    use taffrail_proto::etcdserverpb::{InternalRaftRequest, PutRequest};

    fn put(index: u64) -> Entry {
        let put = PutRequest::new(format!("key {index}"), vec![index as u8; 100]);
        let request = InternalRaftRequest::from(put);
        Entry::request(Position { term: 1, index }, request)
    }

    fn files(dir: &Path, into: &mut BTreeMap<PathBuf, Vec<u8>>) {
        for entry in fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            match path.is_dir() {
                true => files(&path, into),
                false => drop(into.insert(path.clone(), fs::read(&path).unwrap())),
            }
        }
    }

    #[test]
    fn nothing_is_changed_whatever_is_applied() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut applier) = Store::open(dir.path(), &Options::default()).unwrap();
        applier.apply(&(1..=100).map(put).collect::<Vec<_>>()).unwrap();
        store.clean().unwrap();
        drop((store, applier));
        let (mut before, mut after) = (BTreeMap::new(), BTreeMap::new());
        files(dir.path(), &mut before);
        let mut stopped = StoppedStore::open(dir.path()).unwrap();
        stopped.apply(&(101..=200).map(put).collect::<Vec<_>>()).unwrap();
        assert_eq!(stopped.store().view().revision(), 201);
        assert!(stopped.cut_journals().is_empty());
        drop(stopped);
        files(dir.path(), &mut after);
        assert_eq!(after, before);
    }
}
