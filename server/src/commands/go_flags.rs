//! Rewrites a command line from the syntax of Go's cobra and pflag, which etcd's tools use, to one that clap accepts.
//!
//! In Go, flags may precede their subcommand, a boolean flag may have a value, and a value may begin with a dash. What
//! is not understood here passes through, so that clap reports it.

use std::any::TypeId;

use clap::{Arg, Command};

use crate::args::plain_number;
use crate::config::parse_bool;

/// Flags that every command of `etcdutl` accepts, even if it has no use for them.
const ETCDUTL_GLOBALS: [&str; 3] = ["-w", "--write-out", "--timeout"];
/// For these flags of `etcdutl snapshot restore`, an empty value selects the default.
const OPTIONAL_PATHS: [&str; 2] = ["--data-dir", "--wal-dir"];

struct Flag<'a> {
    /// With its dashes.
    name: &'a str,
    value: Option<&'a str>,
}

/// Returns the subcommands, then the flags, then the operands.
pub fn normalize(root: &Command, words: &[String]) -> Vec<String> {
    let mut command = root;
    let (mut path, mut flags, mut operands) = (Vec::new(), Vec::new(), Vec::new());
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if word == "--" {
            operands.extend(std::iter::once(word).chain(words.by_ref()).cloned());
        } else if let Some(mut flag) = Flag::parse(word) {
            let needs_value =
                find(command, flag.name).map_or(ETCDUTL_GLOBALS.contains(&flag.name), |arg| !is_boolean(arg));
            if needs_value && flag.value.is_none() {
                flag.value = words.next().map(String::as_str);
                if flag.value.is_none() {
                    // It stays the last word, so that it does not take an operand for its value.
                    operands.push(word.clone());
                    break;
                }
            }
            flags.push(flag);
        } else if let Some(subcommand) = command.find_subcommand(word).filter(|_| operands.is_empty()) {
            command = subcommand;
            path.push(word.clone());
        } else {
            operands.push(word.clone());
        }
    }
    let is_etcdutl = path
        .first()
        .is_some_and(|name| name == "snapshot" || name == "defragment");
    [path, spell(command, &flags, is_etcdutl), operands].concat()
}

fn spell(command: &Command, flags: &[Flag<'_>], is_etcdutl: bool) -> Vec<String> {
    let mut spelled: Vec<String> = Vec::new();
    for &Flag { name, value } in flags {
        let unset = |spelled: &mut Vec<String>| spelled.retain(|earlier| earlier.split('=').next() != Some(name));
        match (find(command, name), value) {
            (None, _) if is_etcdutl && ETCDUTL_GLOBALS.contains(&name) => {}
            (_, None) => spelled.push(name.to_owned()),
            (_, Some("")) if command.get_name() == "restore" && OPTIONAL_PATHS.contains(&name) => unset(&mut spelled),

            (Some(arg), Some(value)) if is_boolean(arg) => match parse_bool(value) {
                Ok(true) => spelled.push(name.to_owned()),
                // Omitting the flag would not override its variable.
                Ok(false) if arg.is_require_equals_set() => spelled.push(format!("{name}=false")),
                Ok(false) => unset(&mut spelled),
                Err(_) => spelled.push(format!("{name}={value}")),
            },
            (Some(arg), Some(value)) if is_integer(arg) => {
                spelled.push(format!("{name}={}", plain_number(value.to_owned())))
            }
            (_, Some(value)) => spelled.push(format!("{name}={value}")),
        }
    }
    spelled
}

impl<'a> Flag<'a> {
    fn parse(word: &'a str) -> Option<Self> {
        if word.starts_with("--") {
            let (name, value) = word
                .split_once('=')
                .map_or((word, None), |(name, value)| (name, Some(value)));
            return Some(Self { name, value });
        }
        let (name, rest) = word.split_at_checked(2).filter(|_| word.starts_with('-'))?;
        let value = (!rest.is_empty()).then(|| rest.strip_prefix('=').unwrap_or(rest));
        Some(Self { name, value })
    }
}

/// Finds a flag of this command or of one below it.
fn find<'a>(command: &'a Command, name: &str) -> Option<&'a Arg> {
    let has_name = |arg: &&Arg| match name.strip_prefix("--") {
        Some(long) => {
            arg.get_long() == Some(long) || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&long))
        }
        None => arg.get_short() == name.chars().nth(1),
    };
    let below = || command.get_subcommands().find_map(|subcommand| find(subcommand, name));
    command.get_arguments().find(has_name).or_else(below)
}

fn is_boolean(arg: &Arg) -> bool {
    !arg.get_action().takes_values() || arg.is_require_equals_set()
}

fn is_integer(arg: &Arg) -> bool {
    let integers = [
        TypeId::of::<i64>(),
        TypeId::of::<u64>(),
        TypeId::of::<u32>(),
        TypeId::of::<usize>(),
    ];
    integers
        .iter()
        .any(|integer| arg.get_value_parser().type_id() == *integer)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn normalized(line: &str) -> String {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        normalize(&crate::commands::Command::command(), &words).join(" ")
    }

    #[test]
    fn go_spellings_are_rewritten() {
        for (line, expected) in [
            (
                "snapshot --data-dir status restore f",
                "snapshot restore --data-dir=status f",
            ),
            ("snapshot -wjson status f --timeout 1s", "snapshot status -w=json f"),
            ("snapshot restore f -w json --wal-dir=", "snapshot restore f"),
            ("snapshot restore --name -a -- --f", "snapshot restore --name=-a -- --f"),
            (
                "snapshot restore f --bump-revision 1_000",
                "snapshot restore --bump-revision=1000 f",
            ),
            ("gateway --endpoints start start", "gateway start --endpoints=start"),
        ] {
            assert_eq!(normalized(line), expected);
        }
    }

    #[test]
    fn mistakes_are_left_for_clap_to_refuse() {
        for line in [
            "snapshot restore --skip-hash-check=maybe f",
            "snapshot restore --skip-hash-check f false",
            "snapshot restore --unknown f",
            "snapshot restore f --data-dir",
            "snapshot save --data-dir= f",
            "check --data-dir=d --timeout=1s",
        ] {
            assert_eq!(normalized(line), line);
            let words = std::iter::once("taffrail").chain(line.split(' '));
            assert!(
                crate::commands::Command::command().try_get_matches_from(words).is_err(),
                "{line}"
            );
        }
    }

    #[test]
    fn every_boolean_flag_takes_a_value_and_the_last_one_counts() {
        let root = crate::commands::Command::command();
        let (mut commands, mut count) = (vec![(String::new(), &root)], 0);
        while let Some((path, command)) = commands.pop() {
            commands.extend(
                command
                    .get_subcommands()
                    .map(|below| (format!("{path}{} ", below.get_name()), below)),
            );
            for arg in command.get_arguments().filter(|arg| is_boolean(arg)) {
                let flag = format!("--{}", arg.get_long().unwrap());
                assert!(normalized(&format!("{path}{flag}=0 {flag}=T")).ends_with(&flag));
                let off = normalized(&format!("{path}{flag} {flag}=False"));
                assert!(
                    off.ends_with("=false") || off == path.trim_end() && arg.get_env().is_none(),
                    "{off}"
                );
                count += 1;
            }
        }
        assert!(count > 10);
    }
}
