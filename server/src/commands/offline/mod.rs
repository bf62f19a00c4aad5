//! Commands for the data directory of a stopped member and for snapshot files.
//!
//! Input: a command line that begins with one of these commands. Output: results on stdout, progress on stderr. The
//! exit code is 0, 1 on failure or damage, or 2 for an invalid command line. Invariants: a directory that is in use by
//! a member is refused. Only `defragment` changes a directory, and `migrate` those that it creates.

mod check;
mod defragment;
mod directory;
mod log_dump;
mod migrate;
mod new_cluster;
mod salvage;
mod state;

use anyhow::Result;
use clap::Subcommand;

use super::snapshot::{self, SnapshotCommand};

pub use directory::StoppedMember;
pub use new_cluster::NewClusterArgs;
pub use salvage::Salvage;
pub use state::ReplayedState;

#[derive(Subcommand)]
pub enum OfflineCommand {
    /// Verify all data of a stopped member; the exit code is 1 if there is damage
    Check(check::CheckArgs),
    /// Reclaim all space that compaction and deletion have freed
    Defragment(defragment::DefragmentArgs),
    /// Inspect the raft log
    #[command(subcommand)]
    Log(LogCommand),
    /// Import the data of a stopped etcd member, or export data to etcd
    Migrate(migrate::MigrateArgs),
    /// Inspect or restore a snapshot file, or create one from a stopped member
    #[command(subcommand)]
    Snapshot(SnapshotCommand),
}

#[derive(Subcommand)]
pub enum LogCommand {
    /// Print the raft log, one record per line
    Dump(log_dump::LogDumpArgs),
}

pub fn run(command: OfflineCommand) -> Result<()> {
    match command {
        OfflineCommand::Check(options) => check::run(&options),
        OfflineCommand::Defragment(options) => defragment::run(&options),
        OfflineCommand::Log(LogCommand::Dump(options)) => log_dump::run(&options),
        OfflineCommand::Migrate(options) => migrate::run(&options),
        OfflineCommand::Snapshot(command) => snapshot::run(command),
    }
}
