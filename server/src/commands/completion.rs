//! Completion scripts for shells, and manual pages.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use clap::Subcommand;
use clap_complete::{Shell, generate};

use super::Command;
use crate::args;

/// Writes the script at once, because the generator panics if its reader has left.
pub fn print(shell: Shell) -> std::io::Result<()> {
    let mut script = Vec::new();
    generate(shell, &mut whole_command(), "taffrail", &mut script);
    std::io::stdout().write_all(&script)
}

/// Writes one page for the program and one for each subcommand.
pub fn write_manual_pages(directory: &Path) -> std::io::Result<()> {
    clap_mangen::generate_to(whole_command(), directory)?;
    // The generated synopsis would name each of the member's flags.
    let page = clap_mangen::Man::new(whole_command());
    let mut out = File::create(directory.join(page.get_filename()))?;
    page.render_title(&mut out)?;
    page.render_name_section(&mut out)?;
    out.write_all(b".SH SYNOPSIS\n\\fBtaffrail\\fR [FLAGS]\n.br\n\\fBtaffrail\\fR COMMAND\n")?;
    page.render_options_section(&mut out)?;
    page.render_subcommands_section(&mut out)
}

/// Returns the flags of a member together with all subcommands.
fn whole_command() -> clap::Command {
    Command::augment_subcommands(args::command())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_and_subcommands_are_completed() {
        whole_command().debug_assert();
        let mut script = Vec::new();
        generate(Shell::Bash, &mut whole_command(), "taffrail", &mut script);
        let script = String::from_utf8(script).expect("a script is text");
        for word in [
            "--listen-client-urls",
            "adopt",
            "replay",
            "grpc-proxy",
            "defragment",
            "hashkv",
        ] {
            assert!(script.contains(word), "{word}");
        }
    }
}
