//! Starts a node: opens the log and the state, checks that they belong together, and starts raft.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex};

use taffrail_store::Position;
use tokio::sync::{mpsc, oneshot, watch};

use crate::apply::{ApplyQueue, ApplyThread, OnlyMember, is_only_member};
use crate::buffers::ByteLimit;
use crate::config::{NodeConfig, NodeSettings};
use crate::error::StartError;
use crate::forward::{Forwarder, PendingForwards};
use crate::leadership::{LatestTerm, RaftMonitor, manage_members};
use crate::log::disk::LogDisk;
use crate::log::{Log, LogOptions, RealDisk, SavedVote};
use crate::membership::{self, KnownMembers};
use crate::metrics::NodeMetrics;
use crate::node::{Leadership, Node, NodeInner, OpenLog, Raft};
use crate::peer::{Dialer, PeerNetwork, PeerRegistry, PlainDialer, ping_peers};
use crate::read_index::{self, ReadIndexRounds};
use crate::removal::{RemovalReports, ask_peers};
use crate::shared::{FatalCause, NodeState};
use crate::stalls::watch_stalls;
use crate::state::{AppliedState, Apply, ReplicatedState, StateReader};
use crate::state_machine::{DurableSnapshotBuilder, Snapshots, StateMachine, persist};
use crate::storage::LogStorage;
use crate::trim::limit_log_size;

impl Node {
    /// Opens the log, replays what the store has not applied yet, and takes part in elections.
    pub async fn start(config: NodeConfig, machine: ReplicatedState) -> Result<Node, StartError> {
        Self::start_with(config, machine, Arc::new(PlainDialer)).await
    }

    /// Like [`Node::start`], with a dialer for connections to peers.
    pub async fn start_with(
        config: NodeConfig,
        machine: ReplicatedState,
        dialer: Arc<dyn Dialer>,
    ) -> Result<Node, StartError> {
        let metrics = Arc::new(NodeMetrics::default());
        let (folder, sync) = (config.log_dir.clone(), !config.settings.unsafe_no_fsync);
        let disk = RealDisk::open(&folder, sync)
            .map_err(|error| StartError::Log(format!("log folder {}: {error}", folder.display())))?;
        let entry_id = machine.entry_id;
        let (apply, state) = machine.split();
        let parts = NodeParts {
            log: LogOptions::new(metrics.clone(), &config.settings.log),
            disk: Arc::new(disk),
            apply,
            state,
            entry_id,
            dialer,
            metrics,
        };
        start(config, parts).await
    }
}

/// Everything that a node needs.
pub(crate) struct NodeParts {
    pub log: LogOptions,
    pub disk: Arc<dyn LogDisk>,
    pub apply: Box<dyn Apply>,
    pub state: Arc<dyn StateReader>,
    pub entry_id: fn(&[u8]) -> Option<u64>,
    pub dialer: Arc<dyn Dialer>,
    pub metrics: Arc<NodeMetrics>,
}

pub(crate) async fn start(config: NodeConfig, parts: NodeParts) -> Result<Node, StartError> {
    let NodeSettings {
        snapshot_count_entries,
        elect_early,
        buffers,
        ..
    } = config.settings;
    let (timing, raft_config) = (config.settings.timing(), config.settings.raft()?);
    let member_id = config.identity.member_id;
    let NodeParts {
        log,
        disk,
        apply,
        state,
        entry_id,
        dialer,
        metrics,
    } = parts;
    let failure = FatalCause::new();
    let shared = Arc::new(NodeState::default());

    let (log, log_closed) = open_log(disk, log, failure.clone()).await?;
    let applied_state = state.applied_state();
    catch_up_log(&log, &applied_state).await?;
    check(&log, applied_state.position)?;
    continue_term(&log, member_id).await?;
    let founded = membership::bootstrap_new_cluster(&log, &config).await?;
    let read_members = || KnownMembers::read(&log, &applied_state, member_id).map_err(StartError::Log);
    let mut known = read_members()?;
    // Raft has not started, so a removed member neither votes nor serves. Without a vote, the member is new or restored.
    if log.state().vote.is_some()
        && let Some(reporter) = ask_peers(&config, &known.peers, &dialer).await
    {
        return Err(StartError::RemovalReported(reporter));
    }
    if let Some(force) = &config.settings.force_new_cluster {
        membership::force_new_cluster(&log, &config, force, &known).await?;
        known = read_members()?;
    }
    // A raft snapshot at this position is reported from now on, so it must be durable.
    persist(state.clone(), metrics.clone())
        .await
        .map_err(|error| StartError::State(error.to_string()))?;
    shared.applied(applied_state.position);

    let registry = PeerRegistry::new(
        config.identity,
        timing,
        buffers,
        dialer,
        state.clone(),
        failure.clone(),
        metrics.clone(),
    );
    let membership = applied_state.membership.map(|(_, bytes)| bytes);
    registry.add_removed(known.removed);
    let start_term = log.state().vote.map_or(0, |vote| vote.term).max(log.state().last.term);
    let only_member = OnlyMember {
        member_id,
        is_only: membership
            .as_ref()
            .is_some_and(|bytes| is_only_member(member_id, bytes)),
    };
    let waiters = Arc::new(PendingForwards::default());
    let applying = ApplyThread {
        state: apply,
        shared: shared.clone(),
        logged: log.durable(),
        only_member,
        membership,
        waiters: waiters.clone(),
        entry_id,
        registry: registry.clone(),
        failure: failure.clone(),
        metrics: metrics.clone(),
    };
    let (jobs, applying) = ApplyQueue::new(applying, buffers.apply_queue_bytes());
    let apply_closed = spawn("apply", move || applying.run())?;
    let machine = StateMachine {
        shared: shared.clone(),
        jobs,
        log: log.clone(),
        registry: registry.clone(),
        builder: DurableSnapshotBuilder {
            state: state.clone(),
            failure: failure.clone(),
            metrics,
            snapshots: Arc::new(Snapshots {
                member_id,
                count_entries: snapshot_count_entries,
                last_index: AtomicU64::new(applied_state.position.index),
            }),
        },
    };

    let storage = LogStorage {
        buffers,
        log: log.clone(),
        shared: shared.clone(),
    };
    let raft = Raft::new(member_id, raft_config, PeerNetwork(registry.clone()), storage, machine)
        .await
        .map_err(|error| StartError::Raft(failure.get().unwrap_or_else(|| error.to_string())))?;
    let (leads, leadership) = watch::channel(Leadership::default());
    let (readers, reader_queue) = mpsc::channel(read_index::READERS_MAX);
    let rounds = ReadIndexRounds {
        raft: raft.clone(),
        member_id,
        leadership: leadership.clone(),
        registry: registry.clone(),
        shared: shared.clone(),
    };
    let (confirmations, confirmation_queue) = mpsc::channel(read_index::READERS_MAX);
    tokio::spawn(rounds.clone().serve(confirmation_queue));
    tokio::spawn(rounds.serve(reader_queue));
    let watch = RaftMonitor {
        raft: raft.clone(),
        member_id,
        shared: shared.clone(),
        registry: registry.clone(),
        failure: failure.clone(),
        leads,
        latest_term: LatestTerm::at_startup(start_term),
        was_member: false,
        leading_since: None,
        removal_reports: RemovalReports::new(timing.election, std::time::Instant::now()),
    };
    tokio::spawn(watch.run());
    let inner = Arc::new(NodeInner {
        member_id,
        raft,
        shared,
        failure,
        proposals: ByteLimit::new(buffers.proposals_bytes()),
        forwarded_proposals: ByteLimit::new(buffers.proposals_bytes()),
        forwarder: Forwarder::new(registry.clone(), waiters),
        registry,
        state,
        handler: Arc::default(),
        changing: tokio::sync::Mutex::new(()),
        leadership,
        readers,
        confirmations,
        open: Mutex::new(Some(OpenLog {
            log,
            closed: vec![log_closed, apply_closed],
        })),
    });
    tokio::spawn(ping_peers(Arc::downgrade(&inner)));
    tokio::spawn(manage_members(Arc::downgrade(&inner)));
    tokio::spawn(watch_stalls(Arc::downgrade(&inner)));
    tokio::spawn(limit_log_size(Arc::downgrade(&inner)));
    let node = Node { inner };
    node.elect_early(founded && elect_early).await;
    Ok(node)
}

pub async fn open_log(
    disk: Arc<dyn LogDisk>,
    options: LogOptions,
    failure: FatalCause,
) -> Result<(Log, oneshot::Receiver<()>), StartError> {
    let open = move || Log::open(disk, options, failure);
    let opened = tokio::task::spawn_blocking(open)
        .await
        .map_err(|error| StartError::Log(error.to_string()))?;
    let (log, writer) = opened?;
    let closed = spawn("log-writer", move || writer.run())?;
    Ok((log, closed))
}

/// Checks that the log contains everything that the state has not applied, and that everything it has applied was
/// logged.
pub fn check(log: &Log, applied: Position) -> Result<(), StartError> {
    let same = log
        .read(applied.index..applied.index + 1, 1)
        .map_err(|error| StartError::Log(error.to_string()))?;
    let logged = same.first().map(|entry| entry.position);
    fits(log.first_index(), log.state().last, applied, logged).map_err(StartError::Log)
}

/// `logged` is the position of the log's entry at the applied index, if the log still has that entry.
pub fn fits(first_index: u64, last: Position, applied: Position, logged: Option<Position>) -> Result<(), String> {
    let refuse = |why: String| Err(format!("{why}: {}", taffrail_store::DAMAGE_ADVICE));
    if applied.index + 1 < first_index {
        return refuse(format!(
            "the state has applied entry {}, but the log begins after entry {}",
            applied.index,
            first_index - 1
        ));
    }
    if applied.index > last.index {
        return refuse(format!(
            "the state has applied entry {}, but the log ends at entry {}: acknowledged entries are lost",
            applied.index, last.index
        ));
    }
    match logged {
        Some(logged) if logged != applied => refuse(format!(
            "entry {} has term {} in the state and term {} in the log: they do not belong together",
            applied.index, applied.term, logged.term
        )),
        _ => Ok(()),
    }
}

/// A state received from another member is ahead of the log if the process ended before the log was updated. Then
/// nothing after that position can have been logged.
pub async fn catch_up_log(log: &Log, applied_state: &AppliedState) -> Result<(), StartError> {
    if applied_state.installed != Some(applied_state.position) || log.state().last.index >= applied_state.position.index
    {
        return Ok(());
    }
    tracing::info!(position = ?applied_state.position, "the log continues after an installed snapshot");
    let purged = log.purge(applied_state.position).await;
    purged.map_err(|error| StartError::Log(error.to_string()))
}

/// A state that was converted from etcd has a term, but no vote yet. Raft takes its term from the vote alone.
async fn continue_term(log: &Log, member_id: u64) -> Result<(), StartError> {
    let state = log.state();
    if state.vote.is_some() || state.last.term == 0 {
        return Ok(());
    }
    let vote = SavedVote {
        term: state.last.term,
        voted_for: member_id,
        committed: false,
    };
    log.save_vote(vote)
        .await
        .map_err(|error| StartError::Log(error.to_string()))
}

/// Starts a thread. The receiver resolves once the thread has dropped everything.
pub fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<oneshot::Receiver<()>, StartError> {
    let (closed, receiver) = oneshot::channel();
    let body = move || {
        work();
        let _ = closed.send(());
    };
    std::thread::Builder::new()
        .name(name.into())
        .spawn(body)
        .map_err(StartError::thread)?;
    Ok(receiver)
}
