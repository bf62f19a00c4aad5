//! What runs in the process of a simulated member: the store, the raft log, the member and its API, started in the same
//! order as by the real program.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::poll_fn;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::Result;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use taffrail_api::{Allowlist, Api, ApiConfig, Grpc, HttpConfig, Metrics, OverloadConfig};
use taffrail_consensus::{Node, NodeConfig, NodeSettings, Peer, PeerIdentity, StartError};
use taffrail_member::{
    AuthConfig, AutoCompaction, CorruptionChecks, Limits, Member, MemberConfig, MembershipRules, OpenMemberError,
    TokenConfig,
};
use taffrail_store::Options;
use tokio::sync::{Notify, mpsc};

use crate::machine::{self, ProcessId};
use crate::network::{HostDialer, HostId, Network, Stream};

pub const CLIENT_PORT: u16 = 2379;
pub const PEER_PORT: u16 = 2380;
/// How long requests may take to complete after the member was stopped.
const DRAIN_MAX: Duration = Duration::from_secs(2);

/// Everything a member needs to start.
#[derive(Clone)]
pub struct MemberSpec {
    pub host: HostId,
    pub identity: PeerIdentity,
    /// None for a member that joins an existing cluster.
    pub initial_members: Option<BTreeMap<u64, Peer>>,
    pub dir: PathBuf,
    pub node: NodeSettings,
    pub store: Options,
    pub lease_checkpoint_interval: Option<Duration>,
    pub limits: Limits,
    pub quota_bytes: u64,
}

/// The process in which a member runs, and its connections to the world.
pub struct Environment {
    pub process: ProcessId,
    pub network: Network,
    pub stop: Arc<Notify>,
    /// Set to the term in which the member leads, 0 if it does not.
    pub leading_term: Arc<AtomicU64>,
    /// Counts how often a member became the leader.
    pub leaders: Arc<AtomicU64>,
}

/// How a process has ended by itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Exit {
    /// It was asked to.
    Stopped,
    Removed,
    /// A peer reported its removal before it could vote or serve.
    RemovedBeforeStart,
    Failed(String),
}

pub fn address(host: HostId, port: u16) -> String {
    format!("m{host}:{port}")
}

pub fn url(host: HostId, port: u16) -> String {
    format!("http://{}", address(host, port))
}

/// Runs a member until it fails, is removed, or `stop` is notified.
pub fn run(spec: &MemberSpec, environment: &Environment) -> Exit {
    let runtime = machine::runtime().expect("a runtime needs nothing but memory");
    let exit = runtime.block_on(run_member(spec, environment));
    runtime.shutdown_timeout(Duration::from_secs(1));
    exit.unwrap_or_else(|error| Exit::Failed(format!("{error:#}")))
}

async fn run_member(spec: &MemberSpec, environment: &Environment) -> Result<Exit> {
    let Environment {
        process, network, stop, ..
    } = environment;
    let process = *process;
    let peers = network.listen(&address(spec.host, PEER_PORT), spec.host, process);
    let (node, member) = match start(spec, process, network).await {
        Err(OpenMemberError::Log(StartError::RemovalReported(_))) => return Ok(Exit::RemovedBeforeStart),
        started => started?,
    };
    tokio::spawn(follow_leadership(
        member.clone(),
        environment.leading_term.clone(),
        environment.leaders.clone(),
    ));
    let peer_service = TowerToHyperService::new(node.peer_service());
    let dead_after = spec.node.election_timeout;
    let peers = tokio::spawn(accept(peers, dead_after, peer_service));
    let api = Api::new(member.clone(), api_config(), Arc::new(Metrics::default()), None);
    let serve = async {
        member.publish().await;
        let clients = network.listen(&address(spec.host, CLIENT_PORT), spec.host, process);
        let (grpc, remote): (Grpc, Arc<str>) = (Grpc::new(api), Arc::from("client"));
        let service = service_fn(move |request: hyper::Request<Incoming>| {
            let mut answer = grpc.call(request, &remote);
            async move { poll_fn(|cx| Pin::new(&mut answer).poll(cx)).await }
        });
        accept(clients, Duration::from_secs(40), service).await;
        std::future::pending::<()>().await;
    };
    let exit = tokio::select! {
        () = serve => Exit::Stopped,
        cause = member.failed() => return Ok(Exit::Failed(cause)),
        cause = exceeded_bound(&member, spec.node.election_timeout) => panic!("{cause}"),
        _ = node.removed() => Exit::Removed,
        () = stop.notified() => Exit::Stopped,
    };
    node.yield_leadership().await;
    member.close_streams();
    tokio::time::sleep(DRAIN_MAX / 10).await;
    member.shutdown().await;
    peers.abort();
    Ok(exit)
}

/// Returns once a cache of the store is larger than it may be.
async fn exceeded_bound(member: &Member, interval: Duration) -> String {
    loop {
        tokio::time::sleep(interval).await;
        if let Err(cause) = member.view().check_bounds() {
            return cause;
        }
    }
}

async fn follow_leadership(member: Member, leading_term: Arc<AtomicU64>, leaders: Arc<AtomicU64>) {
    let mut leadership = member.leadership();
    loop {
        let now = *leadership.borrow_and_update();
        let term = if now.leader == Some(member.id()) { now.term } else { 0 };
        if leading_term.swap(term, Ordering::Relaxed) < term {
            leaders.fetch_add(1, Ordering::Relaxed);
        }
        if leadership.changed().await.is_err() {
            return leading_term.store(0, Ordering::Relaxed);
        }
    }
}

async fn start(spec: &MemberSpec, process: ProcessId, network: &Network) -> Result<(Node, Member), OpenMemberError> {
    let config = NodeConfig {
        identity: spec.identity,
        initial_members: spec.initial_members.clone(),
        log_dir: spec.dir.join("wal"),
        settings: spec.node.clone(),
    };
    let dialer = HostDialer {
        network: network.clone(),
        host: spec.host,
        process,
    };
    let (dir, options) = (spec.dir.join("store"), with_other_memory(&spec.store));
    Member::open(member_config(spec), dir, options, config, Arc::new(dialer)).await
}

/// Changes the memory limit at every second start, on average.
fn with_other_memory(options: &Options) -> Options {
    let halves = [1, 2, 2, 8][machine::random() as usize % 4];
    Options {
        cache_bytes: options.cache_bytes * halves / 2,
        memtable_bytes: options.memtable_bytes * halves / 2,
        recent_records_bytes: options.recent_records_bytes * halves / 2,
        ..options.clone()
    }
}

/// Serves connections until the listener closes.
async fn accept<S>(mut connections: mpsc::UnboundedReceiver<Stream>, dead_after: Duration, service: S)
where
    S: hyper::service::Service<
            hyper::Request<Incoming>,
            Response = hyper::Response<tonic::body::Body>,
            Error = Infallible,
        > + Clone
        + Send
        + 'static,
    S::Future: Send + 'static,
{
    while let Some(stream) = connections.recv().await {
        let service = service.clone();
        tokio::spawn(async move {
            let mut builder = Builder::new(TokioExecutor::new()).http2_only();
            builder
                .http2()
                .timer(TokioTimer::new())
                .keep_alive_interval(dead_after)
                .keep_alive_timeout(dead_after);
            // The other side notices errors, too.
            let _ = builder.serve_connection(TokioIo::new(stream), service).await;
        });
    }
}

fn member_config(spec: &MemberSpec) -> MemberConfig {
    let election_timeout = spec.node.election_timeout;
    MemberConfig {
        name: format!("m{}", spec.host),
        client_urls: vec![url(spec.host, CLIENT_PORT)],
        version: "3.7.4".to_owned(),
        request_timeout: Duration::from_secs(5) + 2 * election_timeout,
        lease_ttl_min_s: (election_timeout * 3 / 2).as_secs_f64().ceil() as i64,
        lease_checkpoint_interval: spec.lease_checkpoint_interval,
        election_timeout,
        auth: AuthConfig {
            tokens: TokenConfig::Simple {
                ttl: Duration::from_secs(300),
            },
            bcrypt_cost: 4,
        },
        limits: spec.limits.clone(),
        membership: MembershipRules::default(),
        quota_bytes: Some(spec.quota_bytes),
        auto_compaction: AutoCompaction::Off,
        warning_apply_duration: Duration::from_secs(3600),
        watch_progress_interval: Duration::from_secs(10),
        corruption_checks: CorruptionChecks {
            full: None,
            compactions: None,
        },
        downgrade_check_interval: None,
    }
}

fn api_config() -> ApiConfig {
    ApiConfig {
        txn_ops_max: 128,
        storage_version: "3.7.0".to_owned(),
        extensive_metrics: false,
        warning_unary_request_duration: Duration::from_secs(3600),
        stop_on_defrag: false,
        features: Vec::new(),
        http: HttpConfig {
            gateway: false,
            profiles: false,
            origins: Allowlist::Everyone,
            hosts: Allowlist::Everyone,
        },
        overload: OverloadConfig {
            requests_max: 1_000,
            long_reads_max: 4,
            wait_max: Duration::from_secs(1),
            txn_parts_max: 128 << 10,
            budget_bytes: 128 << 20,
        },
    }
}
