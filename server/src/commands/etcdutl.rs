//! `etcdutl`: etcd's tool for snapshot files and stopped members, provided by this program under that name.
//!
//! So one command restores a snapshot in Taffrail's image and in etcd's. Under this name, the program never starts a
//! member.

use std::path::Path;
use std::process::ExitCode;

use super::version;

const NAME: &str = "etcdutl";
const KNOWN: &str = "etcdutl: the commands are snapshot restore, snapshot status, hashkv, defrag and version; \
    taffrail has more";

/// Returns whether the program was called as `etcdutl`.
pub fn is_called_as_etcdutl(program: Option<&str>) -> bool {
    let name = program.map(Path::new).and_then(Path::file_name);
    name.is_some_and(|name| name == NAME)
}

/// Returns the prefix of error messages. Scripts that call etcd's tool look for etcd's prefix.
pub fn error_prefix() -> &'static str {
    if is_called_as_etcdutl(std::env::args().next().as_deref()) {
        "Error"
    } else {
        "taffrail"
    }
}

pub fn run(words: &[String]) -> ExitCode {
    let words = &command_first(words);
    match words.first().map(String::as_str) {
        Some("snapshot") => super::run(words),
        Some("hashkv") => super::run(&replace_command(&["snapshot", "hashkv"], words)),
        Some("defrag") => super::run(&replace_command(&["defragment"], words)),
        Some("version") => version::print_as_etcdutl(),
        Some("--version") => version::print(),
        Some("help" | "--help" | "-h") => {
            println!("{KNOWN}");
            ExitCode::SUCCESS
        }
        _ => {
            eprintln!("{KNOWN}");
            ExitCode::FAILURE
        }
    }
}

/// etcd also accepts flags such as `--write-out json` before the command. There, a flag without `=` takes the next word.
fn command_first(words: &[String]) -> Vec<String> {
    let mut words = words.to_vec();
    let mut command = 0;
    while let Some(flag) = words.get(command).filter(|word| word.starts_with('-')) {
        let has_value = flag.contains('=') || !flag.starts_with("--") && flag.len() > 2;
        command += if has_value { 1 } else { 2 };
    }
    if let Some(up_to_command) = words.get_mut(..=command) {
        up_to_command.rotate_right(1);
    }
    words
}

/// Replaces the first word by Taffrail's name for the command.
fn replace_command(ours: &[&str], words: &[String]) -> Vec<String> {
    let ours = ours.iter().map(|word| (*word).to_owned());
    ours.chain(words.iter().skip(1).cloned()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_name_selects_etcdutl() {
        for (program, meant) in [
            ("/usr/local/bin/etcdutl", true),
            ("etcdutl", true),
            ("/usr/local/bin/etcd", false),
            ("/etcdutl/taffrail", false),
        ] {
            assert_eq!(is_called_as_etcdutl(Some(program)), meant, "{program}");
        }
        assert!(!is_called_as_etcdutl(None));
    }

    #[test]
    fn flags_may_come_before_the_command() {
        let words = ["--write-out", "json", "snapshot", "status", "file"].map(String::from);
        assert_eq!(command_first(&words).join(" "), "snapshot --write-out json status file");
        assert_eq!(command_first(&["--version".to_owned()]), ["--version"]);
    }

    #[test]
    fn commands_are_translated() {
        let words = ["hashkv", "file", "--rev", "7"].map(String::from);
        let ours = replace_command(&["snapshot", "hashkv"], &words);
        assert_eq!(ours.join(" "), "snapshot hashkv file --rev 7");
    }
}
