//! Runs a cluster under load and faults, and checks what its clients saw.
//!
//! It needs root, for network namespaces and small disks. The program under test is any program with etcd's flags:
//!
//! ```text
//! cargo run -p taffrail-e2e --bin faults -- run --program target/debug/taffrail --minutes 5 --seed 7
//! cargo run -p taffrail-e2e --bin faults -- acknowledged --program target/debug/taffrail --rounds 100
//! cargo run -p taffrail-e2e --bin faults -- stale --program target/debug/taffrail --rounds 20
//! cargo run -p taffrail-e2e --bin faults -- grow --program target/debug/taffrail
//! cargo run -p taffrail-e2e --bin faults -- check /tmp/faults-7/history.jsonl
//! ```
//!
//! etcd 3.6 itself violates some of the guarantees. To run it without these, add `--no-old-reads-in-txns` and
//! `--tolerate 'keep lease'`.

mod acknowledged;
mod args;
mod fault;
mod grow;
mod injector;
mod progress;
mod run;
mod stale;
mod testbed;

use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use taffrail_e2e::cluster::enter_network;

use args::{Args, Command};

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let command = Args::parse().command;
    let members = match &command {
        Command::Run(run) => run.members,
        Command::Acknowledged(rounds) | Command::Stale(rounds) => rounds.members,
        Command::Grow(_) => grow::SLOTS,
        Command::Check(check) => return testbed::check(&check.history, &check.tolerate),
    };
    let network = match enter_network(members).await? {
        Ok(network) => network,
        Err(code) => return Ok(code),
    };
    match command {
        Command::Run(run) => run::run(run, network).await,
        Command::Acknowledged(rounds) => acknowledged::run(rounds, network).await,
        Command::Stale(rounds) => stale::run(rounds, network).await,
        Command::Grow(grow) => grow::run(grow, network).await,
        Command::Check(_) => unreachable!("it returned before"),
    }
}
