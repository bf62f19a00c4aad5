//! Puts a converted directory in the place of etcd's, on the same disks.
//!
//! The data is converted into `DATA/converted/member`, which is then exchanged with `DATA/member`. A start that was
//! interrupted before the exchange begins again. After it, the next start finishes moving etcd's files to `member.etcd`.
//! If `member` is a link to `TARGET`, the link stays, and the other names are `TARGET.converted` and `TARGET.etcd`.

use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use taffrail_changes::complete_file::sync_dir;

use crate::config::MemberAssignment;
use crate::data_dir;

const MEMBER: &str = "member";
const WAL: &str = "wal";
/// etcd's log stays under this name in a log directory outside of `member`.
const KEPT_LOG: &str = "member.etcd";
/// This file exists in the converted directory until all of etcd's files are moved.
const UNFINISHED: &str = "takeover-unfinished";

pub struct Layout {
    /// `DATA/member`, or the target of that link.
    root: PathBuf,
    staging: PathBuf,
    wal: PathBuf,
}

impl Layout {
    pub fn new(data_dir: &Path, wal_dir: Option<&Path>) -> Self {
        let member = data_dir.join(MEMBER);
        // A target may be missing between two renames, so `canonicalize` cannot be used. Linux follows 40 links.
        let follow = |link: &PathBuf| Some(link.with_file_name(fs::read_link(link).ok()?).components().collect());
        let (root, staging) = match std::iter::successors(follow(&member), follow).take(40).last() {
            Some(target) => (target.clone(), with_suffix(&target, "converted")),
            None => (member, data_dir.join("converted")),
        };
        let wal = wal_dir.map_or_else(|| root.join(WAL), Path::to_owned);
        Self { root, staging, wal }
    }

    pub fn kept(&self) -> PathBuf {
        with_suffix(&self.root, "etcd")
    }

    fn staged(&self) -> PathBuf {
        self.staging.join(MEMBER)
    }

    pub fn is_of_etcd(&self) -> bool {
        data_dir::has_etcd_database(&self.root) && matches!(data_dir::read_identity(&self.root), Ok(None))
    }

    pub fn is_unfinished(&self) -> bool {
        self.root.join(UNFINISHED).exists() || (!self.root.exists() && self.staged().exists() && self.kept().exists())
    }

    /// Refuses a layout in which data would move to another disk, or would be mixed with an earlier log.
    pub fn check(&self) -> Result<()> {
        let (snap, wal) = (self.root.join("snap"), self.root.join(WAL));
        for (path, is_elsewhere) in [
            (&self.root, is_mount_point(&self.root)),
            (&snap, snap.is_symlink() || is_mount_point(&snap)),
            (
                &snap.join("db"),
                snap.join("db").is_symlink() || is_mount_point(&snap.join("db")),
            ),
            (&wal, !wal.is_symlink() && is_mount_point(&wal)),
        ] {
            ensure!(
                !is_elsewhere,
                "{} is a link or a mount point, and the converted data would not stay on its disk: convert it with \
                 `taffrail migrate --from-etcd-dir`, and choose the disks with --data-dir and --wal-dir",
                path.display()
            );
        }
        ensure!(
            self.wal.exists() || !self.wal.is_symlink(),
            "the target of the link {} is missing: mount the disk of the log",
            self.wal.display()
        );
        ensure!(
            self.log_files(&["log"])?.is_empty(),
            "{} contains the raft log of an earlier Taffrail member: move its *.log files elsewhere",
            self.wal.display()
        );
        Ok(())
    }

    /// Replaces etcd's directory with a member whose store is written by `fill`. After an error, etcd's is in place.
    pub fn replace(&self, assignment: &MemberAssignment, fill: impl FnOnce(&Path) -> Result<()>) -> Result<()> {
        // etcd may have run since an earlier attempt.
        self.clear_staging()?;
        let replaced = data_dir::restore_into(&self.staging, assignment, fill)
            .and_then(|()| self.prepare_exchange())
            .and_then(|()| self.exchange());
        if replaced.is_err() && self.is_of_etcd() {
            // etcd may need the space. If this fails, the next attempt removes it.
            let _ = self.clear_staging();
        }
        replaced
    }

    fn prepare_exchange(&self) -> Result<()> {
        if let Some(wal) = self.outside_of_root(&self.wal) {
            tempfile::tempfile_in(&wal).with_context(|| format!("cannot write to {}", wal.display()))?;
            keep_earlier_copy(&wal.join(KEPT_LOG))?;
        } else if !self.wal.starts_with(&self.root) {
            fs::create_dir_all(&self.wal).with_context(|| format!("cannot create {}", self.wal.display()))?;
        }
        if let Some(target) = self.outside_of_root(&self.root.join(WAL)) {
            symlink(target, self.staged().join(WAL))?;
        }
        File::create(self.staged().join(UNFINISHED))?;
        sync_dir(&self.staged())?;
        sync_parent(&self.staging)
    }

    /// Uses one atomic step if the file system can, because etcd would start a new cluster while `member` is missing.
    fn exchange(&self) -> Result<()> {
        if renameat_with(CWD, self.staged(), CWD, &self.root, RenameFlags::EXCHANGE).is_err() {
            set_aside(&self.root, &self.kept())?;
        }
        sync_parent(&self.root)
    }

    /// Moves etcd's files out of the way. Can be repeated after an interruption.
    pub fn finish(&self) -> Result<()> {
        if !self.root.exists() {
            // Earlier versions did not write this file.
            File::create(self.staged().join(UNFINISHED))?;
            sync_dir(&self.staged())?;
            rename(&self.staged(), &self.root)?;
        }
        self.clear_staging()?;
        let kept_log = self.wal.join(KEPT_LOG);
        for name in self.log_files(&["wal", "tmp"])? {
            fs::create_dir_all(&kept_log)?;
            rename(&self.wal.join(&name), &kept_log.join(&name))?;
            sync_dir(&self.wal)?;
        }
        fs::remove_file(self.root.join(UNFINISHED))?;
        sync_dir(&self.root)
    }

    fn clear_staging(&self) -> Result<()> {
        if data_dir::has_etcd_database(&self.staged()) {
            set_aside(&self.staged(), &self.kept())?;
        } else if self.staged().exists() {
            fs::remove_dir_all(self.staged())?;
        }
        // It stays if somebody else has files there.
        let _ = fs::remove_dir(&self.staging);
        Ok(())
    }

    /// Returns the real path, if it exists and does not move with the root.
    fn outside_of_root(&self, path: &Path) -> Option<PathBuf> {
        let root = self.root.canonicalize().ok()?;
        path.canonicalize().ok().filter(|real| !real.starts_with(root))
    }

    /// Returns the names in the log directory that have one of these extensions.
    fn log_files(&self, extensions: &[&str]) -> Result<Vec<PathBuf>> {
        let mut names = Vec::new();
        if self.wal.exists() {
            for entry in fs::read_dir(&self.wal).with_context(|| format!("cannot read {}", self.wal.display()))? {
                names.push(PathBuf::from(entry?.file_name()));
            }
        }
        names.retain(|name| {
            extensions
                .iter()
                .any(|extension| name.extension() == Some(extension.as_ref()))
        });
        Ok(names)
    }
}

/// Renames `path` to `kept` without replacing anything.
pub fn set_aside(path: &Path, kept: &Path) -> Result<()> {
    keep_earlier_copy(kept)?;
    rename(path, kept)
}

/// A restore script may have replaced `member` alone.
fn keep_earlier_copy(kept: &Path) -> Result<()> {
    let mut names = (1..u32::MAX).map(|number| with_suffix(kept, &number.to_string()));
    match names.find(|name| !name.exists()) {
        Some(unused) if kept.exists() => rename(kept, &unused),
        _ => Ok(()),
    }
}

fn rename(from: &Path, to: &Path) -> Result<()> {
    fs::rename(from, to).with_context(|| format!("cannot rename {} to {}", from.display(), to.display()))?;
    sync_parent(to)
}

fn sync_parent(path: &Path) -> Result<()> {
    sync_dir(&path.with_file_name("."))
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(format!(".{suffix}"));
    name.into()
}

fn is_mount_point(path: &Path) -> bool {
    // A bind mount can have the same device as its parent.
    #[cfg(target_os = "linux")]
    {
        use rustix::fs::{AtFlags, StatxAttributes, StatxFlags, statx};
        let status = statx(CWD, path, AtFlags::empty(), StatxFlags::empty());
        if status.is_ok_and(|status| status.stx_attributes.contains(StatxAttributes::MOUNT_ROOT)) {
            return true;
        }
    }
    let device = |path: &Path| path.metadata().ok().map(|metadata| metadata.dev());
    path.is_dir() && device(path) != device(&path.join(".."))
}
