//! Runs this program again inside network namespaces, and removes them afterwards.

use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, Stdio};

use anyhow::{Context, Result};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::network::{self, Network};

/// Names the hub in which this process runs.
const HUB: &str = "TAFFRAIL_NETWORK";

/// Returns the network if this process already runs in one. Otherwise runs this program again in a new one, and returns
/// its exit code.
///
/// The first process stays outside, so that the namespaces are removed however the second one ends.
pub async fn enter_network(members: usize) -> Result<std::result::Result<Network, ExitCode>> {
    if let Ok(hub) = std::env::var(HUB) {
        return Ok(Ok(Network::entered(hub, members)));
    }
    let hub = network::create(members)?;
    let code = run_inside(&hub).await;
    network::remove(&hub);
    code.map(Err)
}

async fn run_inside(hub: &str) -> Result<ExitCode> {
    let this = std::env::current_exe().context("a running program has a path")?;
    let mut inside = Command::new("ip")
        .args(["netns", "exec", hub])
        .arg(this)
        .args(std::env::args_os().skip(1))
        .env(HUB, hub)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .context("cannot enter the network namespace")?;
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    let status = tokio::select! {
        status = inside.wait() => status?,
        _ = terminate.recv() => std::process::ExitStatus::from_raw(libc::SIGTERM),
        _ = interrupt.recv() => std::process::ExitStatus::from_raw(libc::SIGINT),
    };
    let code = status.code().and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}
