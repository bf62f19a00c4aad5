//! Ties a raft log to its data directory.
//!
//! Terms and indexes cannot: the log of a member fits the state that is restored in its place, and would be applied to it.
//! So an empty file in the log directory names the owner. A log of an earlier version has none, and is accepted.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::data_dir::Identity;

const PREFIX: &str = "owner-";

/// Fails if the directory contains the log of another data directory.
pub fn check(wal: &Path, identity: &Identity) -> Result<()> {
    let has_segments = names(wal).any(|name| name.ends_with(".log"));
    if let Some(foreign) = foreign_markers(wal, identity).find(|_| has_segments) {
        bail!(
            "the raft log in {} belongs to another data directory ({foreign}, expected {}), and applying it would corrupt \
             the data. Check --wal-dir. After a restore, it must be an empty directory",
            wal.display(),
            marker(identity)
        );
    }
    Ok(())
}

/// Like [`check`], and records the owner.
pub fn claim(wal: &Path, identity: &Identity) -> Result<()> {
    check(wal, identity)?;
    for stale in foreign_markers(wal, identity).map(|name| wal.join(name)) {
        fs::remove_file(&stale).with_context(|| format!("cannot delete {}", stale.display()))?;
    }
    // A full disk must not prevent a start. The log syncs the directory when it creates a segment.
    let _ = File::create_new(wal.join(marker(identity)));
    Ok(())
}

fn marker(identity: &Identity) -> String {
    format!("{PREFIX}{:x}-{:x}", identity.member_id, identity.incarnation)
}

fn foreign_markers(wal: &Path, identity: &Identity) -> impl Iterator<Item = String> {
    let own = marker(identity);
    names(wal).filter(move |name| name.starts_with(PREFIX) && *name != own)
}

/// An unreadable directory is reported when the log is opened.
fn names(wal: &Path) -> impl Iterator<Item = String> {
    let entries = fs::read_dir(wal).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().into_string().ok())
}
