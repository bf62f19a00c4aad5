//! `taffrail changes`: records every change of a running cluster, and goes back to any of them.
//!
//! Input: a running cluster of Taffrail or etcd, and snapshots of it. Output: files with its changes, snapshots of any
//! revision in them, and the history of a key. Invariants: the cluster is only read. A snapshot is made only if every
//! revision up to it was recorded and fits the one before.

mod history;
mod prune;
mod record;

use std::process::ExitCode;

use clap::Subcommand;

use crate::commands::exit_code;
use crate::memory::MemoryLimit;
use crate::{proxy, telemetry};

#[derive(Subcommand)]
pub enum ChangesCommand {
    /// Write every change of a running cluster to files in a folder, until a signal
    Record(record::Record),
    /// Create a snapshot file of a later revision or moment from an earlier snapshot file
    Replay(taffrail_replay::Replay),
    /// Print the history of a key, or one of its values
    History(history::History),
    /// Delete recorded changes that are older than your oldest snapshot
    Prune(prune::Prune),
}

pub fn run(command: ChangesCommand) -> ExitCode {
    match command {
        ChangesCommand::Record(record) => {
            telemetry::start_plain_log(false);
            telemetry::exit_code(proxy::block_on(record.run()))
        }
        ChangesCommand::Replay(replay) => {
            let revision = replay.run(MemoryLimit::new(None).restore_options());
            exit_code(
                revision.map(|revision| println!("saved revision {revision} to {}", replay.new_snapshot.display())),
            )
        }
        ChangesCommand::History(history) => exit_code(history.run()),
        ChangesCommand::Prune(prune) => exit_code(prune.run()),
    }
}
