//! Runs a real Kubernetes on this machine, in Linux namespaces of its own, without a daemon or a network.

mod addons;
mod args;
mod cgroup;
mod component;
mod control_plane;
mod down;
mod host;
mod images;
mod kubeconfig;
mod namespaces;
mod network;
mod node;
mod pki;
mod provision;
mod registries;
mod state;
mod up;
mod wait;

use std::process::ExitCode;

use anyhow::Result;
use args::{Args, Command};
use clap::Parser;
use state::State;

fn main() -> ExitCode {
    let args = Args::parse();
    match run(args) {
        Ok(code) => code,
        Err(error) => {
            eprintln!("kubernetes: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(args: Args) -> Result<ExitCode> {
    let state = State::open(&args.state)?;
    match args.command {
        Command::Up(options) => up::start(&state, options),
        Command::Down { wipe } => down::down(&state, wipe),
        Command::Load { archives } => namespaces::run_inside(&state, || images::load(&state, &archives)),
        Command::Start { name } => namespaces::run_inside(&state, || component::restart(&state, &name)),
        Command::Stop { name, signal } => namespaces::run_inside(&state, || component::stop(&state, &name, &signal)),
        Command::Kubectl { args } => namespaces::exec(&state, "kubectl", &args),
        Command::Run { args } => namespaces::exec(&state, &args[0], &args[1..]),
        Command::On { node, args } => namespaces::run_inside(&state, || namespaces::exec_on_node(&state, &node, &args)),
        Command::Provision => provision::run(&state),
        Command::Inside => up::start_inside(&state),
    }
}
