//! Parses the command lines of etcd's subcommands, which are the proxies.

use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind;

/// Returns the parsed command line or the exit code. The codes are those of etcd's subcommands, which differ from those
/// of etcd itself.
pub fn parse<C: Parser>(words: &[String]) -> Result<C, ExitCode> {
    let program = std::iter::once("taffrail".to_owned());
    C::try_parse_from(program.chain(start_first(words))).map_err(|usage| {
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

/// etcd also accepts flags before `start`: `gateway --endpoints=a,b start`.
fn start_first(words: &[String]) -> Vec<String> {
    let mut words = words.to_vec();
    let flag_comes_first = words.get(1).is_some_and(|word| word.starts_with('-'));
    if let Some(start) = words
        .iter()
        .position(|word| word == "start")
        .filter(|_| flag_comes_first)
    {
        words[1..=start].rotate_right(1);
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_may_come_before_start() {
        let sorted = |words: &str| start_first(&words.split(' ').map(str::to_owned).collect::<Vec<_>>()).join(" ");
        assert_eq!(sorted("gateway --endpoints=a start"), "gateway start --endpoints=a");
        assert_eq!(
            sorted("gateway start --endpoints start"),
            "gateway start --endpoints start"
        );
        assert_eq!(sorted("gateway --help"), "gateway --help");
    }
}
