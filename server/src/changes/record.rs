//! `taffrail changes record`: writes every change of a running cluster to files.

use std::num::ParseIntError;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use taffrail_changes::Recording;

use crate::boot::stop_signal;
use crate::config::duration::parse as duration;
use crate::etcd_client::ClusterFlags;

#[derive(Args)]
pub struct Record {
    /// The folder for the files; it is created if it is missing
    #[arg(long)]
    dir: PathBuf,
    #[command(flatten)]
    cluster: ClusterFlags,
    /// Also watch all other members, at the URLs that they advertise
    #[arg(long = "cluster", env = "TAFFRAIL_RECORD_CLUSTER", action = clap::ArgAction::Set)]
    #[arg(num_args = 0..=1, require_equals = true, default_value_t = false, default_missing_value = "true")]
    all_members: bool,
    /// How long changes wait until they are written to a file
    #[arg(long, default_value = "500ms", value_parser = duration, value_name = "DURATION")]
    interval: Duration,
    /// File with the last revision that is already stored elsewhere; recording continues after it
    #[arg(long, value_name = "FILE")]
    after_file: Option<PathBuf>,
    /// The ID that the cluster must have, in hexadecimal
    #[arg(long, value_name = "ID", value_parser = cluster_id)]
    cluster_id: Option<u64>,
}

impl Record {
    pub async fn run(self) -> Result<()> {
        let recording = Recording {
            ends_at_doubt: false,
            dir: self.dir,
            all_members: self.all_members,
            interval: self.interval,
            after_revision: self.after_file.as_deref().map_or(Ok(0), read_revision)?,
            cluster_id: self.cluster_id,
        };
        recording.run(self.cluster.client()?, stop_signal()).await
    }
}

fn cluster_id(text: &str) -> Result<u64, ParseIntError> {
    u64::from_str_radix(text, 16)
}

fn read_revision(path: &Path) -> Result<i64> {
    let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    text.trim()
        .parse()
        .with_context(|| format!("{} contains no revision", path.display()))
}
