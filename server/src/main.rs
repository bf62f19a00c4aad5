//! The `taffrail` program: runs a member or one of the subcommands.

mod adopt;
mod args;
mod boot;
mod bootstrap;
mod changes;
mod commands;
mod config;
mod data_dir;
mod etcd_client;
mod etcd_dir;
mod hex;
mod log_owner;
mod memory;
mod open_files;
mod proxy;
mod removal;
mod serve;
mod telemetry;
mod tls;

use std::ffi::OsString;
use std::process::ExitCode;

use taffrail_api::SampledAllocator;

use args::Settings;
use commands::{etcdutl, version};
use config::Config;

#[global_allocator]
static ALLOCATOR: SampledAllocator<mimalloc::MiMalloc> = SampledAllocator(mimalloc::MiMalloc);

/// etcd's exit code for an invalid command line.
const EXIT_USAGE: u8 = 2;

fn main() -> ExitCode {
    let words: Result<Vec<String>, _> = std::env::args_os().map(OsString::into_string).collect();
    let mut words = match words {
        Ok(words) => words.into_iter(),
        Err(word) => {
            eprintln!("taffrail: the argument {} is not valid UTF-8", word.display());
            return ExitCode::from(EXIT_USAGE);
        }
    };
    let program = words.next();
    let words: Vec<String> = words.collect();
    if etcdutl::is_called_as_etcdutl(program.as_deref()) {
        return etcdutl::run(&words);
    }
    match words.first().map(String::as_str) {
        Some(name) if commands::exists(name) => commands::run(&words),
        Some("--version" | "-version") => version::print(),
        _ => match Settings::read(words.into_iter(), std::env::vars_os()) {
            Ok(settings) => member(&settings),
            Err(error) => wrong_usage(&error),
        },
    }
}

fn member(settings: &Settings) -> ExitCode {
    let compatibility_version = std::env::var("ETCD_COMPATIBILITY_VERSION").ok();
    let result = Config::new(settings, compatibility_version).and_then(|config| {
        telemetry::start_log(settings)?;
        telemetry::starting(&config);
        for gate in config::ignored_features(settings) {
            tracing::warn!("feature gate {gate} has no effect and is ignored");
        }
        let dir = config.data_dir.clone();
        boot::run(config, settings).map_err(|error| data_dir::explain_permissions(error, &dir))
    });
    let Err(error) = result else { return ExitCode::SUCCESS };
    telemetry::log_fatal(&error);
    ExitCode::FAILURE
}

fn wrong_usage(error: &anyhow::Error) -> ExitCode {
    let Some(usage) = error.downcast_ref::<clap::Error>() else {
        eprintln!("taffrail: {error:#}");
        return ExitCode::FAILURE;
    };
    // If the terminal is gone, there is nowhere to print to.
    let _ = usage.print();
    if usage.use_stderr() {
        ExitCode::from(EXIT_USAGE)
    } else {
        ExitCode::SUCCESS
    }
}
