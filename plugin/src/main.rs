//! Entry point. kubectl finds the plugin by the program's name.

use std::process::ExitCode;

use clap::Parser;
use taffrail_plugin::args::{Arguments, ClusterCommand, Command, ConnectionFlags};
use taffrail_plugin::failure::CommandError;
use taffrail_plugin::session::Session;
use taffrail_plugin::{backups, completion, download};

#[tokio::main]
async fn main() -> ExitCode {
    // Fails if a provider is already installed, which is fine.
    let _ = rustls::crypto::ring::default_provider().install_default();
    let mut words = std::env::args_os().skip(1);
    // An incomplete command line, which the parser would reject.
    let done = if words.next().is_some_and(|word| word == completion::COMMAND) {
        completion::complete(words.collect())
    } else {
        let Arguments { at, command } = Arguments::parse();
        match command {
            Command::OfCluster(command) => run(&at, command).await,
            Command::Backups(flags) => backups::run(&flags).await,
            Command::Download(flags) => download::run(flags).await,
            Command::Completion => completion::print_program(),
            Command::ManualPages { directory } => completion::write_manual_pages(&directory),
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            eprintln!("error: {failure}");
            ExitCode::from(failure.code())
        }
    }
}

async fn run(at: &ConnectionFlags, command: ClusterCommand) -> Result<(), CommandError> {
    let session = Session::open(at).await?;
    taffrail_plugin::run(&session, command).await
}
