//! Logging, disk metrics and readiness notifications.

mod format;
mod journal;
mod outputs;
mod rotate;
mod rotated_files;

use std::ffi::OsStr;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use taffrail_api::Metrics;
use taffrail_member::Member;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use crate::args::Settings;
use crate::config::Config;
use format::{EtcdFormat, LogFormat};
use outputs::LogOutputs;

/// Starts logging as configured. Fails on an unknown level, format or output.
pub fn start_log(settings: &Settings) -> Result<()> {
    let form = match settings.get("log-format") {
        "json" => LogFormat::Json,
        "console" => LogFormat::Console,
        other => bail!("--log-format={other} is neither json nor console"),
    };
    let level = level(settings.get("log-level"))?;
    // openraft logs every step, so it is only enabled for debugging. It reports the loss of a peer as an error, which
    // is normal in a cluster; relevant events are logged by our own code.
    let steps = if level > LevelFilter::INFO {
        level
    } else {
        LevelFilter::OFF
    };
    let targets = Targets::new().with_default(level).with_target("openraft", steps);
    let lines = tracing_subscriber::fmt::layer().event_format(EtcdFormat(form));
    let lines = lines.with_writer(LogOutputs::new(settings)?);
    tracing_subscriber::registry().with(lines.with_filter(targets)).init();
    Ok(())
}

/// Logs the main settings, as etcd does. They help to explain why members behave differently.
pub fn starting(config: &Config) {
    tracing::info!(
        name = config.member.name,
        etcd_version = config.member.version,
        taffrail_version = env!("CARGO_PKG_VERSION"),
        data_dir = %config.data_dir.display(),
        heartbeat_interval = ?config.node.heartbeat_interval,
        election_timeout = ?config.node.election_timeout,
        snapshot_count = config.node.snapshot_count_entries,
        snapshot_catchup_entries = config.node.snapshot_catchup_entries,
        quota_backend_bytes = config.member.quota_bytes,
        max_request_bytes = config.member.limits.request_bytes_max,
        v2_deprecation = "write-only",
        "starting an etcd server"
    );
}

fn level(name: &str) -> Result<LevelFilter> {
    Ok(match name.to_lowercase().as_str() {
        "debug" => LevelFilter::DEBUG,
        "info" => LevelFilter::INFO,
        "warn" | "warning" => LevelFilter::WARN,
        "error" | "dpanic" | "panic" | "fatal" => LevelFilter::ERROR,
        _ => bail!("--log-level={name} is none of debug, info, warn, error, dpanic, panic, fatal"),
    })
}

/// Starts logging for a proxy, which has no flags for it.
pub fn start_plain_log(debug: bool) {
    let level = if debug { LevelFilter::DEBUG } else { LevelFilter::INFO };
    let lines = tracing_subscriber::fmt::layer().event_format(EtcdFormat(LogFormat::Json));
    let lines = lines.with_writer(std::io::stderr);
    tracing_subscriber::registry().with(lines.with_filter(level)).init();
}

/// Logs the error, if there is one, and returns the exit code.
pub fn exit_code(result: Result<()>) -> ExitCode {
    let Err(error) = result else { return ExitCode::SUCCESS };
    log_fatal(&error);
    ExitCode::FAILURE
}

/// Logs why the process ends, and prints it in plain text for interactive use.
pub fn log_fatal(error: &anyhow::Error) {
    tracing::error!(error = format!("{error:#}"), "fatal error");
    eprintln!("taffrail: {error:#}");
}

/// Reports in the log and to systemd that clients are served (sd_notify(3)).
pub fn ready() {
    tracing::info!("ready to serve client requests");
    notify_systemd();
}

/// Notifies systemd that this process is ready.
pub fn notify_systemd() {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else {
        return;
    };
    let notified = UnixDatagram::unbound().and_then(|socket| socket.send_to_addr(b"READY=1", &socket_address(&path)?));
    if let Err(error) = notified {
        tracing::warn!(%error, "cannot notify systemd that the process is ready");
    }
}

/// A leading `@` stands for an abstract socket, see sd_notify(3).
fn socket_address(name: &OsStr) -> std::io::Result<SocketAddr> {
    #[cfg(target_os = "linux")]
    if let Some(name) = name.as_encoded_bytes().strip_prefix(b"@") {
        return <SocketAddr as std::os::linux::net::SocketAddrExt>::from_abstract_name(name);
    }
    SocketAddr::from_pathname(name)
}

/// Logs and counts changes of leader.
pub fn watch_leadership(member: &Member, metrics: &Arc<Metrics>) {
    let (mut leadership, metrics) = (member.leadership(), Arc::clone(metrics));
    tokio::spawn(async move {
        let mut last = None;
        loop {
            let now = *leadership.borrow_and_update();
            if now.leader.is_some() && now.leader != last {
                tracing::info!(
                    leader = format!("{:x}", now.leader.unwrap_or(0)),
                    term = now.term,
                    "elected leader"
                );
                metrics.leader_changes.inc();
                last = now.leader;
            }
            if leadership.changed().await.is_err() {
                return;
            }
        }
    });
}

/// Heartbeats are sent by timers of the runtime. If a timer is late by more than an interval on the leader, its
/// heartbeats were late too, because disk or CPU are overloaded.
pub fn watch_heartbeats(member: &Member, metrics: &Arc<Metrics>, interval: Duration) {
    let (member, metrics) = (member.clone(), Arc::clone(metrics));
    tokio::spawn(async move {
        loop {
            let started = Instant::now();
            tokio::time::sleep(interval).await;
            if member.is_leader() && started.elapsed() > 2 * interval {
                metrics.late_heartbeats.inc();
                tracing::warn!(
                    expected_duration = format!("{:?}", 2 * interval),
                    took = format!("{:?}", started.elapsed()),
                    "leader failed to send out heartbeat on time; took too long, leader is overloaded"
                );
            }
        }
    });
}
