//! The operator's process: it waits for the CRDs, becomes the leader, runs the controllers, and shuts down in order.

mod controllers;
mod health;
mod object_controller;
mod own_clusters;
pub mod telemetry;
mod turns;
mod watches;

use std::sync::Arc;

use anyhow::{Context as _, Result};
use jiff::Timestamp;
use kube::Client;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::args::Run;
use crate::kube::events::EventRecorder;
use crate::kube::leader::{Candidate, LeaseTimings};
use crate::kube::{backoff, kinds};
use crate::rbac::LEASE;
use crate::state::context::{Context, Outlets};
use health::Readiness;
use taffrail_etcd_client::MemberClient;

pub use crate::kube::kinds::yaml as kinds;

/// Exit code after the Lease was lost, which ends the process immediately.
const LEASE_LOST: i32 = 3;

/// Runs until SIGTERM or SIGINT.
pub fn run(args: Run) -> Result<()> {
    telemetry::start(&args.log_level, args.log_format)?;
    // Selects the provider explicitly, because a dependency may link another one.
    let _ = rustls::crypto::ring::default_provider().install_default();
    tokio::runtime::Runtime::new()?.block_on(run_operator(args))
}

async fn run_operator(args: Run) -> Result<()> {
    let client = Client::try_default()
        .await
        .context("cannot find the Kubernetes cluster")?;
    let identity = identity();
    let readiness = Readiness::default();
    let context = Arc::new(context(&args, client.clone(), &identity));
    listen(&args, &context, &readiness).await?;
    let (mut stop, namespaces) = (on_signal()?, args.namespaces());
    tokio::select! {
        () = kinds::wait(&client, &namespaces) => readiness.crds_installed(),
        _ = stop.wait_for(|stopped| *stopped) => return Ok(()),
    }
    let controllers = controllers::run(context, args.clone(), readiness, stop.clone());
    match args.leader_elect {
        true => lead(candidate(&args, client, identity), controllers, stop).await,
        false => controllers.await,
    }
}

fn context(args: &Run, client: Client, identity: &str) -> Context {
    let resolv_conf = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
    let mut settings = args.settings(&resolv_conf);
    settings
        .namespace
        .get_or_insert_with(|| client.default_namespace().into());
    tracing::info!(?settings, version = env!("CARGO_PKG_VERSION"), "starting");
    Context {
        etcd: Arc::new(MemberClient::default()),
        clock: Arc::new(Timestamp::now),
        settings: Arc::new(settings),
        outlets: Outlets {
            events: EventRecorder::new(client.clone(), identity.into()),
            ..Outlets::default()
        },
        client,
    }
}

async fn listen(args: &Run, context: &Context, readiness: &Readiness) -> Result<()> {
    let metrics = health::metrics(context.outlets.metrics.clone());
    let addresses = [
        (args.health_address, health::health(readiness.clone())),
        (args.metrics_address, metrics),
    ];
    for (address, router) in addresses {
        let listening = health::serve(address, router).await;
        listening.with_context(|| format!("cannot listen on {address}"))?;
    }
    Ok(())
}

/// Runs the controllers while the Lease is held. After a loss the process exits at once, even in the middle of a step,
/// because another operator may already be active.
async fn lead(
    mut candidate: Candidate,
    controllers: impl Future<Output = Result<()>>,
    mut stop: watch::Receiver<bool>,
) -> Result<()> {
    tokio::select! {
        () = candidate.acquire() => tracing::info!("became the leader"),
        _ = stop.wait_for(|stopped| *stopped) => return Ok(()),
    }
    let ended = tokio::select! {
        ended = controllers => ended,
        () = candidate.hold() => {
            tracing::error!("lost the Lease, exiting");
            std::process::exit(LEASE_LOST);
        }
    };
    candidate.release().await;
    ended
}

fn candidate(args: &Run, client: Client, identity: String) -> Candidate {
    let namespace = args
        .lease_namespace
        .clone()
        .unwrap_or_else(|| client.default_namespace().into());
    Candidate::new(client, &namespace, LEASE, identity, LeaseTimings::default())
}

/// Returns a unique identity, which also changes with every start.
fn identity() -> String {
    let name = std::env::var("POD_NAME").or_else(|_| std::env::var("HOSTNAME"));
    let digits: String = (0..4).map(|_| format!("{:02x}", backoff::chance())).collect();
    format!("{}_{digits}", name.unwrap_or_else(|_| "taffrail-operator".into()))
}

/// Returns a receiver that becomes true when the process should stop.
fn on_signal() -> Result<watch::Receiver<bool>> {
    let (send, receive) = watch::channel(false);
    let (mut term, mut int) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    tokio::spawn(async move {
        tokio::select! { _ = term.recv() => {}, _ = int.recv() => {} }
        tracing::info!("stopping after the running reconciles");
        send.send_replace(true);
        // Keep the sender alive as long as there are receivers.
        send.closed().await;
    });
    Ok(receive)
}
