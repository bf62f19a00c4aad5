//! Parses the command lines of etcd's subcommands, which are the proxies.

use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind;

/// Returns the parsed command line or the exit code. The codes are those of etcd's subcommands, which differ from those
/// of etcd itself.
pub fn parse<C: Parser>(words: &[String]) -> Result<C, ExitCode> {
    let program = std::iter::once("taffrail".to_owned());
    C::try_parse_from(program.chain(words.iter().cloned())).map_err(|usage| {
        // If the terminal is gone, there is nowhere to print to.
        let _ = usage.print();
        // A missing subcommand prints the help and is not a failure in etcd.
        let is_lost = usage.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand;
        if usage.use_stderr() && !is_lost {
            ExitCode::FAILURE
        } else {
            ExitCode::SUCCESS
        }
    })
}
