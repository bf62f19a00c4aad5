//! Starts a member, in this order: data directory, store, raft log, membership, member, listeners.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Result, anyhow};
use taffrail_api::{Api, Metrics, Tracer};
use taffrail_consensus::{ClusterDescription, Dialer, Node, NodeConfig, PeerIdentity, discover};
use taffrail_member::Member;
use taffrail_store::Options;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::Settings;
use crate::bootstrap::first_members;
use crate::config::{Config, InitialMembersSource, MemberAssignment, join, peers};
use crate::data_dir::{DataDir, Identity, LockedDir};
use crate::open_files::OpenFiles;
use crate::serve::{ClientRuntimes, ListenerThreads, Listeners};
use crate::tls::Tls;
use crate::{etcd_dir, removal, telemetry};

/// Timeout for exporting the last traces at shutdown.
const TRACES_FLUSH_MAX: Duration = Duration::from_secs(1);
/// Timeout for tasks that are still running at shutdown.
const SHUTDOWN_MAX: Duration = Duration::from_secs(1);
/// Time until the member must have begun to shut down after a signal. An only member writes its log on the thread that
/// shuts it down, and the disk may hang.
const SIGNAL_UNHEARD_MAX: Duration = Duration::from_secs(5);
/// As much as a main thread has.
const CONSENSUS_STACK_BYTES: usize = 8 << 20;

/// Runs a member until it is stopped by a signal or fails.
pub fn run(config: Config, settings: &Settings) -> Result<()> {
    for warning in settings.warnings.iter().chain(&config.listen.warnings) {
        tracing::warn!("{warning}");
    }
    if config.sample_allocations {
        taffrail_api::start_sampling();
    }
    let (clients, probes) = (ClientRuntimes::start()?, ClientRuntimes::for_probes()?);
    let threads = ListenerThreads {
        clients: clients.threads(),
        probes: probes.threads(),
    };
    let consensus = Builder::new_current_thread()
        .thread_name("consensus")
        .enable_all()
        .build()?;
    // The kernel gives a signal to the main thread, even while that waits for a disk and cannot handle it.
    let result = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("consensus".into());
        let run = || consensus.block_on(run_member(config, &threads));
        let running = thread.stack_size(CONSENSUS_STACK_BYTES).spawn_scoped(scope, run)?;
        running.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    clients.shut_down();
    probes.shut_down();
    consensus.shutdown_timeout(SHUTDOWN_MAX);
    result
}

/// Runs on the runtime for raft, peers and lease expiry. Clients and probes have other runtimes, so that they cannot
/// delay heartbeats.
async fn run_member(config: Config, threads: &ListenerThreads) -> Result<()> {
    let metrics = Arc::new(Metrics::default());
    let unix_time = SystemTime::now().duration_since(UNIX_EPOCH);
    metrics.started_at_s.set(unix_time.unwrap_or_default().as_secs_f64());
    let files = OpenFiles::raise_limit();
    let tracer = config.tracing.clone().map(Tracer::start).transpose()?;
    // Whatever can refuse the flags must come before this line or be rehearsed in it, while etcd can still start.
    etcd_dir::take_over(&config, |tls| Listeners::open(&config, tls, files, threads))?;
    let locked = DataDir::lock(&config.data_dir, config.wal_dir.as_deref())?;
    let tls = Tls::new(&config)?;
    let dialer: Arc<dyn Dialer> = tls.dialer.clone();
    let dir = match locked {
        LockedDir::Claimed(dir) => {
            warn_ignored(&config.initial_members_source);
            dir
        }
        LockedDir::Unclaimed(empty) => empty.claim(&join_or_bootstrap(&config, &dialer).await?)?,
    };
    let mut listeners = Listeners::open(&config, &tls, files, threads)?;
    removal::refuse_reported(&dir, config.node.force_new_cluster.is_some())?;
    let (node, member) = match start_member(&config, &dir, dialer, files).await {
        Ok(started) => started,
        Err(error) => return removal::record_or_fail(&dir, error),
    };
    removal::forget_report(&dir)?;
    let peers = listeners.serve_peers(&node.peer_service(), &member, &config);
    if config.initial_corrupt_check {
        member.check_initially().await?;
    }
    if let Some(threshold_bytes) = config.start_defrag_threshold_bytes {
        defragment_at_start(&member, threshold_bytes).await;
    }
    telemetry::watch_leadership(&member, &metrics);
    telemetry::watch_heartbeats(&member, &metrics, config.node.heartbeat_interval);
    let api = Api::new(member.clone(), config.api.clone(), metrics.clone(), tracer.clone());
    let serving = listeners.serve(api, &config, &metrics);
    let serve = async {
        member.publish().await;
        serving.open();
        telemetry::ready();
        std::future::pending::<()>().await;
    };
    let stopping = Arc::new(AtomicBool::new(false));
    threads.probes.first().spawn(exit_if_stuck(Arc::clone(&stopping)));
    tokio::select! {
        () = serve => {}
        cause = member.failed() => return Err(anyhow!("stopped to prevent data loss: {cause}")),
        evidence = node.removed() => removal::record(&dir, evidence)?,
        signal = stop_signal() => tracing::info!(signal = signal?, "received signal, shutting down"),
    }
    stopping.store(true, Ordering::Relaxed);
    // Transfer leadership first, so that the cluster has a leader while this member drains its clients.
    node.yield_leadership().await;
    member.close_streams();
    serving.drain().await;
    member.shutdown().await;
    drop(peers);
    if let Some(tracer) = tracer {
        // Do not wait long for an unresponsive collector.
        let _ = tokio::time::timeout(TRACES_FLUSH_MAX, tracer.flush()).await;
    }
    tracing::info!("closed member");
    Ok(())
}

/// Determines member and cluster of an empty data directory by asking the members named in the flags.
async fn join_or_bootstrap(config: &Config, dialer: &Arc<dyn Dialer>) -> Result<MemberAssignment> {
    let mut found: Option<ClusterDescription> = None;
    let bootstrap = first_members(config).await?;
    for url in bootstrap.others()? {
        match discover(Arc::clone(dialer), &url).await {
            Ok(facts) if !facts.members.is_empty() => found = Some(facts),
            Ok(_) => {}
            Err(error) => tracing::info!(%error, "could not get cluster response"),
        }
        if bootstrap.joining && found.is_some() {
            break;
        }
        // Check after each response: one that knows an earlier life of this member is enough to refuse.
        if found.is_some() {
            join(found.as_ref(), &bootstrap, config.member.membership.learners_max)?;
        }
    }
    join(found.as_ref(), &bootstrap, config.member.membership.learners_max)
}

/// Defragments only if the flag is set and at least this much space can be freed.
async fn defragment_at_start(member: &Member, threshold_bytes: u64) {
    let sizes = member.status().sizes;
    if sizes.total_bytes.saturating_sub(sizes.in_use_bytes) >= threshold_bytes {
        if let Err(error) = member.defragment().await {
            tracing::warn!(%error, "starting without defragmentation");
        }
        return;
    }
    tracing::info!(
        "current-db-size-bytes" = sizes.total_bytes,
        "current-db-size-in-use-bytes" = sizes.in_use_bytes,
        "bootstrap-defrag-threshold-bytes" = threshold_bytes,
        "Skipping defragmentation"
    );
}

/// A member with data already knows its cluster.
fn warn_ignored(founding: &InitialMembersSource) {
    if matches!(founding, InitialMembersSource::Discovered(_)) {
        tracing::warn!("discovery token is ignored since cluster already initialized; valid logs are found");
    }
}

/// Opens the store and the raft log and starts the member.
async fn start_member(
    config: &Config,
    dir: &DataDir,
    dialer: Arc<dyn Dialer>,
    files: OpenFiles,
) -> Result<(Node, Member)> {
    let options = Options {
        open_tables_max: files.tables_max(),
        ..config.memory.store_options()
    };
    let Identity {
        cluster_id,
        member_id,
        incarnation,
        ref initial_members,
        ..
    } = dir.identity;
    let node_config = NodeConfig {
        identity: PeerIdentity {
            cluster_id,
            member_id,
            incarnation,
        },
        // A member that joined an existing cluster has none.
        initial_members: (!initial_members.is_empty()).then(|| peers(initial_members)),
        log_dir: dir.wal().to_owned(),
        settings: config.node.clone(),
    };
    Ok(Member::open(config.member.clone(), dir.store(), options, node_config, dialer).await?)
}

/// Waits for SIGTERM or SIGINT and returns its name.
pub async fn stop_signal() -> Result<&'static str> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        _ = terminate.recv() => Ok("terminated"),
        _ = interrupt.recv() => Ok("interrupt"),
    }
}

/// Ends the process if another signal arrives during shutdown, or if the member does not react to the first one.
async fn exit_if_stuck(stopping: Arc<AtomicBool>) {
    if stop_signal().await.is_err() {
        // Then the member cannot hear signals either, and reports it.
        return;
    }
    tokio::select! {
        Ok(signal) = stop_signal() => tracing::warn!(signal, "received another signal, exiting immediately"),
        () = unheard(&stopping) => tracing::error!(
            "received a signal, but the disk of the log does not answer; exiting without it, acknowledged writes are safe"
        ),
    }
    std::process::exit(1);
}

async fn unheard(stopping: &AtomicBool) {
    tokio::time::sleep(SIGNAL_UNHEARD_MAX).await;
    if stopping.load(Ordering::Relaxed) {
        std::future::pending().await
    }
}
