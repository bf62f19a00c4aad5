//! `kubectl taffrail`: shows and manages EtcdClusters.
//!
//! Input: a command line and a connection to an API server. Output: text or JSON, objects that the operator acts on,
//! and an exit code. Invariant: nothing is deleted or replaced, and Secrets are only read to connect to members.

pub mod args;
mod backup;
pub mod backups;
pub mod completion;
mod create;
mod defragment;
pub mod download;
pub mod failure;
mod find;
mod follow;
mod logs;
mod member;
mod move_leader;
mod report;
mod restore;
mod roll_back;
pub mod session;
mod show;
mod status;
mod target;
mod top;

use args::ClusterCommand;
use failure::CommandError;
use session::Session;

/// Runs a command. The error determines the exit code.
pub async fn run(session: &Session, command: ClusterCommand) -> Result<(), CommandError> {
    match command {
        ClusterCommand::Status(flags) => status::run(session, flags).await,
        ClusterCommand::Backup(flags) => backup::run(session, *flags).await,
        ClusterCommand::Restore(flags) => restore::run(session, flags).await,
        ClusterCommand::RollBack(flags) => roll_back::run(session, flags).await,
        ClusterCommand::Defragment(flags) => defragment::run(session, flags).await,
        ClusterCommand::MoveLeader(flags) => move_leader::run(session, flags).await,
        ClusterCommand::Top(flags) => top::run(session, flags).await,
        ClusterCommand::Logs(flags) => logs::run(session, flags).await,
        ClusterCommand::Report(flags) => report::run(session, flags).await,
    }
}
