//! Overloads upstream etcd and Taffrail with single clients, on the same machine, one after the other.
//!
//! `cargo run --profile dist -p taffrail-e2e --bin hostile [-- --only NAME]` prints a table. It needs the programs of
//! `e2e/tools/build`, and exits with 1 if another client of Taffrail was refused, had to wait too long or lost its
//! lease, or if heavy writes took too much memory. Disks that hang need root and loop devices, and are skipped without
//! them.

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Parser;
use taffrail_e2e::hostile::{self, ATTACKS, Outcome, Reactions};
use taffrail_e2e::program;

const HUNG_LOG: &str = "the disk of the raft log hangs";

#[derive(Parser)]
struct Args {
    /// Run only attacks whose name contains this
    #[arg(long, default_value = "")]
    only: String,
    /// Longest time in milliseconds that an ordinary put may take, besides a pause of the disk
    #[arg(long, default_value_t = 200)]
    put_max_ms: u64,
    /// Skip upstream etcd
    #[arg(long)]
    alone: bool,
    /// The program to attack, instead of the built Taffrail
    #[arg(long)]
    taffrail: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let args = Args::parse();
    let upstream = match args.alone {
        true => None,
        false => {
            Some(program::tool("upstream/etcd").context("no upstream etcd: run e2e/tools/build, or pass --alone")?)
        }
    };
    let taffrail = args.taffrail.unwrap_or_else(|| program::taffrail().to_path_buf());
    println!(
        "| attack | longest put: etcd | taffrail | open files left: etcd | taffrail | MiB left: etcd | taffrail | \
         MiB at most: etcd | taffrail | MiB on disk: etcd | taffrail |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|---|");
    let mut failures = Vec::new();
    for attack in ATTACKS.iter().filter(|attack| attack.name.contains(&args.only)) {
        let upstream = match &upstream {
            Some(program) => hostile::run(attack, program).await,
            None => None,
        };
        let Some(taffrail) = hostile::run(attack, &taffrail).await else {
            print_skipped(attack.name);
            continue;
        };
        let put_max = Duration::from_millis(args.put_max_ms) + attack.disk_pause().unwrap_or_default();
        let harms = taffrail.harms(put_max, attack.memory_max_mib());
        failures.extend(harms.iter().map(|harm| format!("{}: {harm}", attack.name)));
        print_row(attack.name, upstream, taffrail);
    }
    if HUNG_LOG.contains(&args.only) {
        println!("\n| {HUNG_LOG} | metrics | /livez | exit after SIGTERM |\n|---|---|---|---|");
        if let Some(program) = &upstream {
            print_reactions("etcd", hostile::hang_the_log(program).await);
        }
        if print_reactions("taffrail", hostile::hang_the_log(&taffrail).await) {
            failures.push(format!("{HUNG_LOG}: a reaction is missing"));
        }
    }
    if failures.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    eprintln!("\nTaffrail did not stand these attacks:\n- {}", failures.join("\n- "));
    Ok(ExitCode::FAILURE)
}

fn print_row(name: &str, upstream: Option<Outcome>, taffrail: Outcome) {
    let figure = |figure: fn(&Outcome) -> String| {
        let upstream = upstream.as_ref().map_or_else(|| "-".to_owned(), figure);
        format!("{upstream} | {}", figure(&taffrail))
    };
    let put = figure(|outcome| {
        let lease = if outcome.lost_lease { ", lease lost" } else { "" };
        let refused = if outcome.failed_puts > 0 { ", puts failed" } else { "" };
        format!("{} ms{refused}{lease}", outcome.longest_put.as_millis())
    });
    let files = figure(|outcome| outcome.files_left.to_string());
    let memory = figure(|outcome| outcome.memory_left_mib.to_string());
    let peak = figure(|outcome| outcome.memory_peak_mib.to_string());
    let disk = figure(|outcome| outcome.disk_peak_mib.to_string());
    println!("| {name} | {put} | {files} | {memory} | {peak} | {disk} |");
}

/// Returns whether a reaction is missing.
fn print_reactions(name: &str, reactions: Option<Reactions>) -> bool {
    let Some(reactions) = reactions else {
        print_skipped(name);
        return false;
    };
    let times = [reactions.metrics, reactions.liveness_probe, reactions.exit];
    let cells = times.map(|time| time.map_or_else(|| "none".to_owned(), |time| format!("{} ms", time.as_millis())));
    println!("| {name} | {} |", cells.join(" | "));
    times.contains(&None)
}

fn print_skipped(name: &str) {
    assert!(std::env::var_os("CI").is_none(), "{name} needs root and loop devices");
    println!("| {name} | skipped: a disk that hangs needs root and loop devices |");
}
