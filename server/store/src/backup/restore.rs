//! Builds a new store from a snapshot file.
//!
//! Members, the cluster version and the log position belong to the cluster of the snapshot. A restored member founds a
//! new cluster, so they are dropped, as `etcdutl` does. Alarms, users and roles are kept, as `etcdutl` does, too.

use std::fs::File;
use std::io;
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::thread;

use bytes::Bytes;

use super::checksum::has_checksum;
use super::open::{Backup, OpenBackupError, check};
use crate::{LoadMeta, OpenError, Options, Position, StoreFailure, sort, state_dir};

/// The revision of an empty store.
const FIRST_REVISION: i64 = 1;
/// From a file that is in memory, a larger value is read again faster than it is sorted.
const CACHED_SORTED_BYTES_MAX: usize = 2 << 10;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RestoreOptions {
    /// How much to add to the snapshot's revision, so that clients of the lost cluster never see a revision twice.
    pub bump_revision: u64,
    /// Marks everything below the raised revision as compacted, so that watchers of the lost cluster start over.
    pub mark_compacted: bool,
    /// Accepts a file with a missing or wrong checksum.
    pub skip_hash_check: bool,
    /// How much of the file the operating system can keep in memory. This changes only how long the restore takes.
    pub cached_bytes_max: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RestoreSummary {
    pub revision: i64,
    /// The oldest readable revision, -1 if all are.
    pub compacted: i64,
    pub records: u64,
    pub leases: u64,
}

/// Why a snapshot could not be restored. Each text says what to do.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error(transparent)]
    Snapshot(#[from] OpenBackupError),
    #[error("{dir} is not empty: restore into a folder that does not exist yet", dir = .0.display())]
    NotEmpty(PathBuf),
    #[error(
        "--bump-revision and --mark-compacted are needed together: one alone would let clients read revisions that never existed"
    )]
    HalfBump,
    #[error("revision {from} cannot be raised by {by}")]
    BumpTooFar { from: i64, by: u64 },
    #[error("cannot put the restored store in place: {0}")]
    Folder(io::Error),
    #[error(transparent)]
    Store(#[from] OpenError),
}

/// The start of the log of a restored cluster: its position, and the members that found the cluster.
///
/// The log begins after this position. The restored state is in no log entry, so a member that joins later must receive
/// the state.
#[derive(Debug, Clone)]
pub struct ClusterStart {
    pub position: Position,
    pub membership: Bytes,
}

impl ClusterStart {
    /// Continues the term and index of an earlier log. Clients such as Patroni refuse a cluster whose term goes back.
    pub fn not_before(self, last: Position) -> Self {
        let position = Position::new(self.position.term.max(last.term), self.position.index.max(last.index));
        Self { position, ..self }
    }
}

/// Builds a store in `store_dir`, which must be absent or empty, from the snapshot file at `path`. Without a base, the
/// store can be inspected, but no member can start with it.
pub fn restore(
    path: &Path,
    store_dir: &Path,
    options: &RestoreOptions,
    base: Option<ClusterStart>,
) -> Result<RestoreSummary, RestoreError> {
    if options.mark_compacted != (options.bump_revision > 0) {
        return Err(RestoreError::HalfBump);
    }
    check_empty(store_dir)?;
    let file = File::open(path).map_err(OpenBackupError::Open)?;
    let file_bytes = file.metadata().map_err(OpenBackupError::Open)?.len();
    let is_cached = file_bytes <= options.cached_bytes_max;
    build_beside(store_dir, |dir| {
        let build = || {
            let backup = Backup::from_file(file.try_clone().map_err(OpenBackupError::Open)?)?;
            load_all(&backup, dir, first_meta(&backup, options, base)?, is_cached)
        };
        if options.skip_hash_check {
            return build();
        }
        // At the same time only if the disk need not read the file twice for it.
        if !is_cached || !has_checksum(file_bytes) {
            check(&file)?;
            return build();
        }
        thread::scope(|scope| {
            let (checked, built) = (scope.spawn(|| check(&file)), build());
            // First, because a wrong checksum explains any other error.
            checked.join().unwrap_or_else(|panic| resume_unwind(panic))?;
            built
        })
    })
}

fn first_meta(backup: &Backup, options: &RestoreOptions, base: Option<ClusterStart>) -> Result<LoadMeta, RestoreError> {
    let (mut revision, mut compacted) = (newest_revision(backup)?, backup.compacted()?);
    if options.mark_compacted {
        revision = bumped(revision, options.bump_revision)?;
        compacted = revision;
    }
    Ok(LoadMeta {
        compacted,
        revision,
        position: base.as_ref().map_or_else(Position::default, |base| base.position),
        membership: base.map(|base| (base.position, base.membership)),
        ..LoadMeta::default()
    })
}

/// Like [`restore`], but without founding a cluster: the state keeps the position in its own log.
pub(super) fn load_backup(backup: &Backup, dir: &Path, position: Position) -> Result<RestoreSummary, RestoreError> {
    check_empty(dir)?;
    let meta = LoadMeta {
        compacted: backup.compacted()?,
        revision: newest_revision(backup)?,
        position,
        ..LoadMeta::default()
    };
    build_beside(dir, |dir| load_all(backup, dir, meta, false))
}

fn check_empty(dir: &Path) -> Result<(), RestoreError> {
    let is_empty = match std::fs::read_dir(dir) {
        Ok(mut entries) => entries.next().is_none(),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    };
    if is_empty {
        Ok(())
    } else {
        Err(RestoreError::NotEmpty(dir.to_path_buf()))
    }
}

/// Returns the revision at which etcd would start with this data. Compaction may have removed the newest records.
fn newest_revision(backup: &Backup) -> Result<i64, OpenBackupError> {
    let last = backup.last_revision()?.unwrap_or(FIRST_REVISION);
    Ok(last.max(backup.compacted()?).max(FIRST_REVISION))
}

fn bumped(from: i64, by: u64) -> Result<i64, RestoreError> {
    // Half of the number space is more than any cluster reaches, and leaves enough for later revisions.
    let raised = from.checked_add_unsigned(by).filter(|raised| *raised < i64::MAX / 2);
    raised.ok_or(RestoreError::BumpTooFar { from, by })
}

/// Builds the store under a temporary name first, so that an interrupted restore is never mistaken for a complete one.
fn build_beside(
    dir: &Path,
    build: impl FnOnce(&Path) -> Result<RestoreSummary, RestoreError>,
) -> Result<RestoreSummary, RestoreError> {
    let unfinished = dir.with_extension("unfinished");
    state_dir::remove(&unfinished).map_err(RestoreError::Folder)?;
    let summary = build(&unfinished).inspect_err(|_| drop(state_dir::remove(&unfinished)))?;
    put_in_place(&unfinished, dir).map_err(RestoreError::Folder)?;
    Ok(summary)
}

/// Leases, alarms, users and roles come from the file.
fn load_all(backup: &Backup, dir: &Path, meta: LoadMeta, is_cached: bool) -> Result<RestoreSummary, RestoreError> {
    let meta = LoadMeta {
        leases: backup.leases()?,
        alarms: backup.alarms()?,
        auth: backup.auth()?,
        ..meta
    };
    Ok(RestoreSummary {
        revision: meta.revision,
        compacted: meta.compacted,
        leases: meta.leases.len() as u64,
        records: load(backup, dir, &meta, is_cached)?,
    })
}

fn put_in_place(unfinished: &Path, dir: &Path) -> io::Result<()> {
    std::fs::rename(unfinished, dir)?;
    let parent = dir
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty())
        .unwrap_or(Path::new("."));
    File::open(parent)?.sync_all()
}

fn load(backup: &Backup, dir: &Path, meta: &LoadMeta, is_cached: bool) -> Result<u64, RestoreError> {
    let options = Options::default();
    let sorted_bytes_max = match is_cached {
        true => CACHED_SORTED_BYTES_MAX,
        false => sort::block_bytes(options.sort_bytes),
    };
    // The loader of the store can only return errors of the store, so an error of the file is remembered here.
    let mut failed = None;
    let records = backup.located_records()?.filter_map(|located| match located {
        // etcd's tool marks a raised revision with a record that has no key. It contains nothing but its revision.
        Ok((stored, _)) if stored.kv.key.is_empty() => None,
        Ok((stored, _)) if stored.kv.value.len() <= sorted_bytes_max => Some(Ok((stored, None))),
        Ok(located) => Some(Ok(located)),
        Err(error) => {
            failed = Some(error);
            Some(Err(StoreFailure::Damaged("snapshot".to_owned())))
        }
    });
    let loaded = crate::load::load(dir, &options, meta, records, &|place| backup.read_again(place));
    match failed {
        Some(error) => Err(error.into()),
        None => Ok(loaded?),
    }
}
