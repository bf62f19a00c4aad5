//! Builds a new store from a snapshot file.
//!
//! Members, the cluster version and the log position belong to the cluster of the snapshot. A restored member founds a
//! new cluster, so they are dropped, as `etcdutl` does. Alarms, users and roles are kept, as `etcdutl` does, too.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::open::{Backup, OpenBackupError};
use crate::{LoadMeta, OpenError, Options, Position, StoreFailure, sort};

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

/// Builds a store in `store_dir`, which must be absent or empty, from the snapshot file at `path`. Without a base, the
/// store can be inspected, but no member can start with it.
pub fn restore(
    path: &Path,
    store_dir: &Path,
    options: &RestoreOptions,
    base: Option<ClusterStart>,
) -> Result<RestoreSummary, RestoreError> {
    let RestoreOptions {
        bump_revision,
        mark_compacted,
        skip_hash_check,
        cached_bytes_max,
    } = *options;
    if mark_compacted != (bump_revision > 0) {
        return Err(RestoreError::HalfBump);
    }
    check_empty(store_dir)?;
    let backup = if skip_hash_check {
        Backup::open(path)?
    } else {
        Backup::open_checked(path)?
    };
    let (mut revision, mut compacted) = (newest_revision(&backup)?, backup.compacted()?);
    if mark_compacted {
        revision = bumped(revision, bump_revision)?;
        compacted = revision;
    }
    let meta = LoadMeta {
        compacted,
        revision,
        position: base.as_ref().map_or_else(Position::default, |base| base.position),
        membership: base.map(|base| (base.position, base.membership)),
        ..LoadMeta::default()
    };
    load_beside(&backup, store_dir, meta, backup.data_bytes() <= cached_bytes_max)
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
    load_beside(backup, dir, meta, false)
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
/// Leases, alarms, users and roles come from the file.
fn load_beside(backup: &Backup, dir: &Path, meta: LoadMeta, is_cached: bool) -> Result<RestoreSummary, RestoreError> {
    let meta = LoadMeta {
        leases: backup.leases()?,
        alarms: backup.alarms()?,
        auth: backup.auth()?,
        ..meta
    };
    let mut summary = RestoreSummary {
        revision: meta.revision,
        compacted: meta.compacted,
        leases: meta.leases.len() as u64,
        records: 0,
    };
    let unfinished = dir.with_extension("unfinished");
    match std::fs::remove_dir_all(&unfinished) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(RestoreError::Folder(error)),
        _ => {}
    }
    summary.records = load(backup, &unfinished, &meta, is_cached)?;
    put_in_place(&unfinished, dir).map_err(RestoreError::Folder)?;
    Ok(summary)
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
