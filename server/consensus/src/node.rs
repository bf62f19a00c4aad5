//! One consensus node: the only handle that other crates hold.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::ClientWriteError;
use openraft::impls::ProgressResponder;
use openraft::raft::ClientWriteResult;
use taffrail_proto::taffrailpb::CallRequest;
use taffrail_proto::taffrailpb::call_reply::Result as CallResult;
use taffrail_store::ApplyResult;
use tokio::sync::{mpsc, oneshot, watch};
use tonic::Code;

use crate::buffers::{ByteLimit, hold_until};
use crate::error::{ConsensusError, PeerRequestError};
use crate::forward::{ForwardError, Forwarder};
use crate::log::Log;
use crate::membership;
use crate::metrics::NodeMetrics;
use crate::peer::{ChannelKind, Peer, PeerIdentity, PeerInner, PeerRegistry, PeerService, service, within};
use crate::read_index::ReadWaiter;
use crate::shared::{FatalCause, NodeState, ProposalCounts, RaftProgress};
use crate::state::StateReader;
use crate::state_machine::StateMachine;
use crate::types::{Request, TypeConfig, leader_of};

pub(crate) type Raft = openraft::Raft<TypeConfig, StateMachine>;

/// Threads that have files open get this long to close them at shutdown.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// A proposal that was not appended is retried after this pause, or when the leader changes.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(20);

/// The leader, as far as this member knows. None if no leader was heard of for an election timeout, or if this member
/// leads but a quorum no longer answers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Leadership {
    pub leader: Option<u64>,
    pub term: u64,
}

#[derive(Clone)]
pub struct Node {
    pub(crate) inner: Arc<NodeInner>,
}

pub(crate) struct NodeInner {
    pub member_id: u64,
    pub raft: Raft,
    pub shared: Arc<NodeState>,
    pub failure: FatalCause,
    pub registry: Arc<PeerRegistry>,
    pub state: Arc<dyn StateReader>,
    /// Limits the proposals of this member's clients that it has passed to raft as the leader.
    pub proposals: ByteLimit,
    /// A separate limit, because otherwise a whole follower would get no more turns than one local client.
    pub forwarded_proposals: ByteLimit,
    pub forwarder: Forwarder,
    pub handler: Arc<OnceLock<Arc<dyn PeerRequestHandler>>>,
    /// Locked during a change of the membership.
    pub changing: tokio::sync::Mutex<()>,
    pub leadership: watch::Receiver<Leadership>,
    pub readers: mpsc::Sender<ReadWaiter>,
    /// Has ReadIndex rounds of its own, because those of `readers` may all be waiting for a busy store.
    pub confirmations: mpsc::Sender<ReadWaiter>,
    /// Taken at shutdown.
    pub open: Mutex<Option<OpenLog>>,
}

/// Everything that has files open.
pub(crate) struct OpenLog {
    pub log: Log,
    /// One for each thread. Resolves once the thread has closed its files.
    pub closed: Vec<oneshot::Receiver<()>>,
}

impl Node {
    pub fn identity(&self) -> PeerIdentity {
        self.inner.registry.identity
    }

    pub fn metrics(&self) -> &NodeMetrics {
        &self.inner.registry.metrics
    }

    /// Proposes a request, whoever leads. Returns the answer once the entry is durable on a quorum and applied here.
    /// `id` is the ID inside the request. A proposal that was certainly not appended is retried until the caller gives
    /// up. One that may have been appended is never retried.
    pub async fn propose(&self, id: u64, request: Bytes) -> Result<ApplyResult, ConsensusError> {
        let pending = self.inner.shared.pending();
        let (mut leadership, mut pause) = (self.leadership(), RETRY_PAUSE_MIN);
        loop {
            match self.try_propose(id, request.clone(), &mut leadership).await {
                Some(result) => {
                    if result.is_ok() {
                        pending.answered();
                    }
                    return result;
                }
                None => self.pause(&mut leadership, &mut pause).await?,
            }
        }
    }

    /// Returns None if nothing was appended.
    async fn try_propose(
        &self,
        id: u64,
        request: Bytes,
        leadership: &mut watch::Receiver<Leadership>,
    ) -> Option<Result<ApplyResult, ConsensusError>> {
        let Leadership { leader, term } = *leadership.borrow_and_update();
        if leader == Some(self.inner.member_id) {
            return self.append(request).await;
        }
        match self.inner.forwarder.forward(leader?, term, id, request).await {
            Ok(answer) => Some(Ok(answer)),
            Err(ForwardError::NotAppended) => None,
            Err(ForwardError::Unknown) => Some(Err(ConsensusError::LeaderChanged)),
        }
    }

    /// Returns None if raft did not append the request because this member no longer leads.
    async fn append(&self, request: Bytes) -> Option<Result<ApplyResult, ConsensusError>> {
        let raft = &self.inner.raft;
        let permit = self.inner.proposals.reserve(request.len()).await;
        let (responder, mut outcome) = ProgressResponder::complete_only();
        // Raft's queue nearly always has room. Waiting for some takes a future of more than 1 KiB, which thousands of
        // proposals would otherwise keep until they are applied.
        let sent = match raft
            .client_write_ff(Request(request.clone()), Some(responder))
            .now_or_never()
        {
            Some(sent) => sent,
            None => {
                let (responder, again) = ProgressResponder::complete_only();
                outcome = again;
                Box::pin(raft.client_write_ff(Request(request), Some(responder))).await
            }
        };
        if sent.is_err() {
            return Some(Err(ConsensusError::Stopped));
        }
        match written(hold_until(permit, outcome).await) {
            Err(ConsensusError::NoLeader) => None,
            result => Some(result),
        }
    }

    /// Proposes a request that only a leader may decide on. It is appended in the term in which this member leads now,
    /// or not at all.
    pub async fn propose_as_leader(&self, request: Bytes) -> Result<ApplyResult, ConsensusError> {
        let Leadership { leader, term } = *self.inner.leadership.borrow();
        if leader != Some(self.inner.member_id) {
            return Err(ConsensusError::NoLeader);
        }
        let pending = self.inner.shared.pending();
        let (responder, outcome) = ProgressResponder::complete_only();
        let write = self.inner.raft.write(Request(request));
        let sent = write.with_leader(leader_of(term)).responder(responder).await;
        sent.map_err(|_| ConsensusError::Stopped)?;
        let result = written(outcome.await);
        if result.is_ok() {
            pending.answered();
        }
        result
    }

    /// Waits until the leader changes. If there is one, it may only need a moment until it knows that it leads, so this
    /// waits at most for `pause`, which doubles each time.
    async fn pause(
        &self,
        leadership: &mut watch::Receiver<Leadership>,
        pause: &mut Duration,
    ) -> Result<(), ConsensusError> {
        if self.inner.shared.is_stopped() {
            return Err(ConsensusError::Stopped);
        }
        let has_leader = leadership.borrow().leader.is_some();
        let changed = leadership.changed();
        // An error means that the node is stopping, which the next attempt will notice.
        if has_leader {
            let _ = tokio::time::timeout(*pause, changed).await;
            *pause = (2 * *pause).min(self.inner.registry.timing.heartbeat.max(RETRY_PAUSE_MIN));
        } else {
            let _ = changed.await;
        }
        Ok(())
    }

    /// Returns once everything that was acknowledged before the call is applied here. Retries until the caller gives
    /// up.
    pub async fn read_barrier(&self) -> Result<(), ConsensusError> {
        let (mut leadership, mut pause) = (self.leadership(), RETRY_PAUSE_MIN);
        loop {
            leadership.borrow_and_update();
            match self.try_barrier().await {
                Err(ConsensusError::NoLeader | ConsensusError::LeaderChanged) => {
                    self.pause(&mut leadership, &mut pause).await?;
                }
                result => return result,
            }
        }
    }

    /// Makes one attempt: the current leader confirms the barrier, or it fails at once.
    pub async fn try_barrier(&self) -> Result<(), ConsensusError> {
        if self.inner.shared.is_only_member() {
            return Ok(());
        }
        let (reader, passed) = oneshot::channel();
        self.inner
            .readers
            .send(ReadWaiter::Local(reader))
            .await
            .map_err(|_| ConsensusError::Stopped)?;
        passed.await.unwrap_or(Err(ConsensusError::Stopped))
    }

    /// Makes one attempt to confirm with a quorum that this member leads. Does not wait for the store.
    pub async fn confirm_quorum(&self) -> Result<(), ConsensusError> {
        let (waiter, index) = oneshot::channel();
        let sent = self.inner.confirmations.send(ReadWaiter::Remote(waiter)).await;
        sent.map_err(|_| ConsensusError::Stopped)?;
        index.await.unwrap_or(Err(ConsensusError::Stopped)).map(drop)
    }

    /// Returns once this entry is applied here, or the node has stopped.
    pub async fn wait_applied(&self, index: u64) {
        // An error means that the node has stopped, which the caller's next request will notice.
        let _ = self.inner.shared.wait_applied(index).await;
    }

    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.inner.leadership.clone()
    }

    pub fn progress(&self) -> RaftProgress {
        self.inner.shared.progress()
    }

    pub fn proposals(&self) -> ProposalCounts {
        self.inner.shared.proposals()
    }

    pub fn members(&self) -> BTreeMap<u64, Peer> {
        let metrics = self.inner.raft.server_metrics();
        let stored = metrics.borrow_watched().membership_config.clone();
        membership::members(stored.membership())
    }

    /// Returns the service for the peer port.
    pub fn peer_service(&self) -> PeerService {
        let inner = &self.inner;
        service(PeerInner {
            raft: inner.raft.clone(),
            registry: inner.registry.clone(),
            state: inner.state.clone(),
            shared: inner.shared.clone(),
            proposals: inner.forwarded_proposals.clone(),
            readers: inner.readers.clone(),
            handler: inner.handler.clone(),
            node: Arc::downgrade(inner),
        })
    }

    /// Resolves with the cause if the node can no longer run. The process must then stop.
    pub async fn failed(&self) -> String {
        self.inner.failure.wait().await
    }

    /// Stops the node and closes all files. Acknowledged requests stay durable.
    pub async fn shutdown(&self) {
        self.inner.shared.stop();
        let open = self.inner.open.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(OpenLog { log, closed }) = open else { return };
        if let Err(error) = self.inner.raft.shutdown().await {
            tracing::warn!(%error, "raft did not stop cleanly");
        }
        if let Err(error) = log.flush().await {
            tracing::warn!(%error, "the log was not flushed");
        }
        drop(log);
        for thread in closed {
            if tokio::time::timeout(CLOSE_TIMEOUT, thread).await.is_err() {
                tracing::warn!("a thread still holds files after shutdown");
            }
        }
    }
}

/// Handles requests of other members, which this crate does not interpret. An error is sent back as its text.
pub trait PeerRequestHandler: Send + Sync + 'static {
    fn handle(&self, from: u64, request: Bytes) -> BoxFuture<'static, Result<Bytes, String>>;
}

impl Node {
    /// Sets the handler, which is possible only once. Until then requests of other members are refused as unavailable.
    pub fn handle_peer_requests(&self, handler: Arc<dyn PeerRequestHandler>) {
        if self.inner.handler.set(handler).is_err() {
            tracing::error!("a handler for requests of other members is already set");
        }
    }

    /// Sends a request to another member and waits at most `timeout` for the response.
    pub async fn call_peer(&self, member: u64, request: Bytes, timeout: Duration) -> Result<Bytes, PeerRequestError> {
        let registry = &self.inner.registry;
        let request = registry.request_to(member, CallRequest { request });
        let mut client = registry.client(member, ChannelKind::Requests, &[]);
        let answer = within(timeout, client.call(request)).await;
        let reply = registry
            .verify_response(member, answer)
            .map_err(|status| match status.code() {
                Code::DeadlineExceeded => PeerRequestError::TimedOut,
                _ => PeerRequestError::Unreachable(member),
            })?;
        match reply.result {
            Some(CallResult::Response(response)) => Ok(response),
            Some(CallResult::Error(error)) => Err(PeerRequestError::Refused(error)),
            None => Err(PeerRequestError::Unreachable(member)),
        }
    }
}

/// Returns the answer to a write. `NoLeader` means that raft did not append it.
fn written<E>(outcome: Result<ClientWriteResult<TypeConfig>, E>) -> Result<ApplyResult, ConsensusError> {
    match outcome {
        Ok(Ok(written)) => Ok(written.data),
        Ok(Err(ClientWriteError::ForwardToLeader(_))) => Err(ConsensusError::NoLeader),
        Ok(Err(_)) => Err(ConsensusError::LeaderChanged),
        Err(_) => Err(ConsensusError::Stopped),
    }
}
