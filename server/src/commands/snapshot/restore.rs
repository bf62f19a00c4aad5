//! `taffrail snapshot restore`: creates a member of a new cluster from a snapshot file.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Args;
use taffrail_consensus::first_membership;
use taffrail_store::backup::{self, RestoreOptions, RestoreSummary};

use crate::commands::offline::NewClusterArgs;
use crate::config::peers;
use crate::data_dir;
use crate::memory::MemoryLimit;

#[derive(Args)]
pub struct Restore {
    file: PathBuf,
    /// Data directory of the member; must be empty
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// Directory for the raft log, if it is not in the data directory; must be empty or missing
    #[arg(long)]
    wal_dir: Option<PathBuf>,
    #[command(flatten)]
    new_cluster: NewClusterArgs,
    /// Increase the revision by this number, so that clients see no revision twice; requires --mark-compacted
    #[arg(long, default_value_t = 0)]
    bump_revision: u64,
    /// Mark all earlier revisions as compacted, so that watchers start over
    #[arg(long)]
    mark_compacted: bool,
    /// Accept a file without a valid checksum, such as one copied from a data directory
    #[arg(long)]
    skip_hash_check: bool,
    /// Ignored
    #[arg(long, hide = true)]
    initial_memory_map_size: Option<u64>,
}

impl Restore {
    pub fn run(&self) -> Result<()> {
        let by_name = || format!("{}.etcd", self.new_cluster.name).into();
        let data_dir = self.data_dir.clone().unwrap_or_else(by_name);
        self.check_wal_dir()?;
        eprintln!("restoring {} into {} ...", self.file.display(), data_dir.display());
        let options = RestoreOptions {
            bump_revision: self.bump_revision,
            mark_compacted: self.mark_compacted,
            skip_hash_check: self.skip_hash_check,
            ..MemoryLimit::new(None).restore_options()
        };
        let assignment = self.new_cluster.assignment()?;
        let (position, membership) = first_membership(&peers(&assignment.initial_members))?;
        let base = backup::ClusterStart { position, membership };
        let mut summary = RestoreSummary::default();
        data_dir::restore_into(&data_dir, &assignment, |store| {
            summary = backup::restore(&self.file, store, &options, Some(base))?;
            Ok(())
        })?;
        for member in &assignment.initial_members {
            println!("added member {:x} at {}", member.id, member.peer_urls.join(","));
        }
        println!(
            "restored revision {} with {} records and {} leases",
            summary.revision, summary.records, summary.leases
        );
        Ok(())
    }

    /// The log is created at the first start. Existing entries would be taken for those of this member.
    fn check_wal_dir(&self) -> Result<()> {
        let Some(wal_dir) = &self.wal_dir else { return Ok(()) };
        let is_empty = fs::read_dir(wal_dir).map_or(true, |mut entries| entries.next().is_none());
        ensure!(is_empty, "wal-dir {wal_dir:?} exists: choose an empty directory");
        eprintln!("also start the member with --wal-dir {}", wal_dir.display());
        Ok(())
    }
}
