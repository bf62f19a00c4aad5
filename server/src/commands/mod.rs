//! All subcommands. Any other command line is that of a member.

mod completion;
mod etcd_style;
pub(crate) mod etcdutl;
mod go_flags;
pub(crate) mod offline;
pub(crate) mod snapshot;
pub(crate) mod version;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{CommandFactory, Parser, Subcommand};
use clap_complete::Shell;

use crate::adopt::{self, AdoptArgs};
use crate::changes::{self, ChangesCommand};
use crate::proxy::{self, ProxyCommand};
use offline::OfflineCommand;

#[derive(Parser)]
// The last occurrence of a flag counts, as in Go.
#[command(name = "taffrail", args_override_self = true)]
enum Command {
    #[command(flatten)]
    Offline(OfflineCommand),
    #[command(flatten)]
    Proxy(ProxyCommand),
    /// Let a new cluster take over a running one without downtime
    #[command(long_about = "Let a new cluster take over a running one without downtime.\n\n\
        Create the new cluster from a snapshot of the old one, and let nobody use it. This command repeats every change \
        on it, with the same revisions. Once both are level, it makes the old cluster refuse writes, compares the data, \
        and moves the clients that use its own port. If anything does not fit, the old cluster goes on.")]
    Adopt(Box<AdoptArgs>),
    /// Record the changes of a cluster, and go back to any of them
    #[command(subcommand)]
    Changes(Box<ChangesCommand>),
    /// Print a script that lets your shell complete this program's command line
    Completion { shell: Shell },
    /// Write the manual pages, for packages
    #[command(hide = true)]
    ManualPages { directory: PathBuf },
}

pub fn exists(name: &str) -> bool {
    Command::has_subcommand(name)
}

/// Runs the subcommand with which the words begin.
pub fn run(words: &[String]) -> ExitCode {
    let words = &go_flags::normalize(&Command::command(), words);
    let parsed = match words.first().is_some_and(|name| ProxyCommand::has_subcommand(name)) {
        true => etcd_style::parse(words),
        false => Ok(Command::parse_from(
            std::iter::once("taffrail").chain(words.iter().map(String::as_str)),
        )),
    };
    match parsed {
        Ok(Command::Offline(command)) => exit_code(offline::run(command)),
        Ok(Command::Proxy(command)) => proxy::run(command),
        Ok(Command::Adopt(args)) => adopt::run(&args),
        Ok(Command::Changes(command)) => changes::run(*command),
        Ok(Command::Completion { shell }) => exit_code(completion::print(shell).map_err(Into::into)),
        Ok(Command::ManualPages { directory }) => {
            exit_code(completion::write_manual_pages(&directory).map_err(Into::into))
        }
        Err(code) => code,
    }
}

/// Prints the error, if there is one, and returns the exit code.
pub fn exit_code(result: Result<()>) -> ExitCode {
    let Err(error) = result else { return ExitCode::SUCCESS };
    if is_closed_pipe(&error) {
        return ExitCode::SUCCESS;
    }
    eprintln!("{}: {error:#}", etcdutl::error_prefix());
    ExitCode::FAILURE
}

/// The reader has closed the pipe, as `head` does.
fn is_closed_pipe(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    kind == Some(std::io::ErrorKind::BrokenPipe)
}
