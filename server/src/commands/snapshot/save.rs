//! `taffrail snapshot save`: writes the state of a stopped member to a snapshot file.

use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};
use clap::Args;
use taffrail_replay::write_snapshot;

use crate::commands::offline::{ReplayedState, Salvage, StoppedMember};
use crate::config::{ETCD_VERSION, storage_version_of};

#[derive(Args)]
pub struct Save {
    file: PathBuf,
    /// Data directory of the stopped member; for a running one use: etcdctl snapshot save
    #[arg(long)]
    data_dir: PathBuf,
    /// Directory of the raft log, if it is not in the data directory
    #[arg(long)]
    wal_dir: Option<PathBuf>,
    /// Save the newest consistent state although the raft log is damaged, missing or behind, or the directory was copied
    /// while the member was running. Prints what may be missing
    #[arg(long)]
    salvage: bool,
}

impl Save {
    pub fn run(&self) -> Result<()> {
        if self.salvage {
            let salvage = Salvage::open(&self.data_dir, self.wal_dir.as_deref())?;
            save_to(&salvage.state, &self.file)?;
            println!("warning: {}", salvage.warning);
            return Ok(());
        }
        let dir = StoppedMember::open(&self.data_dir, self.wal_dir.as_deref())?;
        save_to(&ReplayedState::open(&dir)?, &self.file)
    }
}

/// Fails if the file exists or cannot be written.
pub fn save_to(state: &ReplayedState, path: &Path) -> Result<()> {
    ensure!(!path.exists(), "{} already exists: choose another file", path.display());
    let facts = state.backup_facts(storage_version_of(ETCD_VERSION))?;
    let revision = write_snapshot(state.view(), facts, path)?;
    println!("saved revision {revision} to {}", path.display());
    if state.skipped_entries > 0 {
        println!("skipped {} entries that may not be committed", state.skipped_entries);
    }
    Ok(())
}
