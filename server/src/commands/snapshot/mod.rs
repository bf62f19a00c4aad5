//! `taffrail snapshot`: commands for snapshot files that need no running member.
//!
//! Commands, flags and output are the same as in `etcdutl`, so that scripts keep working.

mod print;
mod restore;
mod save;

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};
use clap::Subcommand;
use taffrail_store::backup::{self, RestoreOptions};
use taffrail_store::{HashKv, Options, RangeError, Store};

use print::OutputFormat;

use crate::memory::MemoryLimit;

pub use save::save_to;

#[derive(Subcommand)]
pub enum SnapshotCommand {
    /// Print hash, revision, keys and size of a snapshot file
    Status {
        file: PathBuf,
        #[arg(short, long, default_value = "simple")]
        write_out: OutputFormat,
    },
    /// Print the hash of all keys and their history in a snapshot file, as HashKV returns it for the same data
    Hashkv {
        file: PathBuf,
        /// The newest revision to include; 0 for all
        #[arg(long, default_value_t = 0)]
        rev: i64,
        #[arg(short, long, default_value = "simple")]
        write_out: OutputFormat,
    },
    /// Create a data directory from a snapshot file
    Restore(restore::Restore),
    /// Create a snapshot file from a stopped member; etcdutl can restore it as well
    Save(save::Save),
}

pub fn run(command: SnapshotCommand) -> Result<()> {
    match command {
        SnapshotCommand::Status { file, write_out } => status(&file, write_out),
        SnapshotCommand::Hashkv { file, rev, write_out } => hashkv(&file, rev, write_out),
        SnapshotCommand::Restore(options) => options.run(),
        SnapshotCommand::Save(options) => options.run(),
    }
}

fn status(file: &Path, format: OutputFormat) -> Result<()> {
    let found = backup::status(file).with_context(|| format!("cannot read {}", file.display()))?;
    print!("{}", print::status(&found, format));
    Ok(())
}

/// The hash depends on compaction, so the file is restored to a temporary store, which knows these rules.
fn hashkv(file: &Path, revision: i64, format: OutputFormat) -> Result<()> {
    let folder = tempfile::tempdir().context("cannot create a directory for a temporary store")?;
    let dir = folder.path().join("store");
    let options = RestoreOptions {
        skip_hash_check: true,
        ..MemoryLimit::new(None).restore_options()
    };
    eprintln!("reading {} ...", file.display());
    backup::restore(file, &dir, &options, None)?;
    let (store, _applier) = Store::open(&dir, &Options::default())?;
    let hash: HashKv = store.view().hash_kv(revision).map_err(etcd_error)?;
    print!("{}", print::hash_kv(&hash, format));
    Ok(())
}

fn etcd_error(error: RangeError) -> anyhow::Error {
    match error {
        RangeError::Compacted(_) => anyhow!("mvcc: required revision has been compacted"),
        RangeError::FutureRevision(_) => anyhow!("mvcc: required revision is a future revision"),
        other => other.into(),
    }
}
