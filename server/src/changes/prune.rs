//! `taffrail changes prune`: deletes files that are not needed any more.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result};
use clap::Args;
use taffrail_changes::ChangeFolder;

#[derive(Args)]
pub struct Prune {
    /// The folder with the recorded changes
    #[arg(long)]
    dir: PathBuf,
    /// The revision of the oldest snapshot that you keep
    #[arg(long)]
    snapshot_revision: i64,
}

impl Prune {
    pub fn run(&self) -> Result<()> {
        let folder = ChangeFolder::open(&self.dir)?;
        let newest = folder.last().map(|file| file.last);
        // `record` continues after the newest one.
        let unneeded = folder.files().iter().filter(|file| file.last <= self.snapshot_revision);
        let unneeded: Vec<_> = unneeded.filter(|file| Some(file.last) != newest).collect();
        for file in &unneeded {
            fs::remove_file(&file.path).with_context(|| format!("cannot delete {}", file.path.display()))?;
        }
        println!(
            "deleted {} files, kept {}",
            unneeded.len(),
            folder.files().len() - unneeded.len()
        );
        Ok(())
    }
}
