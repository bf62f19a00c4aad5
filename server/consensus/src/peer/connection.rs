//! openraft's network interface for one peer.

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError, StreamAppendResult,
    TransferLeaderError, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use taffrail_proto::taffrailpb as pb;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status, Streaming};

use super::append_stream::{AppendReplies, AppendSender, InFlight};
use super::channel::{ChannelKind, PeerChannel};
use super::registry::PeerRegistry;
use super::{Peer, wire};
use crate::snapshot;
use crate::types::{RaftSnapshot, SnapshotData, TypeConfig, Vote};

/// Creates connections to peers.
pub struct PeerNetwork(pub Arc<PeerRegistry>);

pub struct PeerConnection {
    registry: Arc<PeerRegistry>,
    target: u64,
    kind: ChannelKind,
    client: PeerChannel,
    heartbeats: Option<HeartbeatStream>,
}

/// A stream for messages that are answered one by one.
struct HeartbeatStream {
    outgoing: mpsc::Sender<pb::AppendRequest>,
    replies: Streaming<pb::AppendReply>,
}

impl PeerNetwork {
    fn connection(&self, target: u64, peer: &Peer, kind: ChannelKind) -> PeerConnection {
        let registry = self.0.clone();
        let client = registry.client(target, kind, &peer.peer_urls);
        PeerConnection {
            registry,
            target,
            kind,
            client,
            heartbeats: None,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for PeerNetwork {
    type Network = PeerConnection;

    async fn new_client(&mut self, target: u64, peer: &Peer) -> PeerConnection {
        self.connection(target, peer, ChannelKind::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: u64, peer: &Peer) -> PeerConnection {
        self.connection(target, peer, ChannelKind::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, peer: &Peer) -> PeerConnection {
        self.connection(target, peer, ChannelKind::Snapshot)
    }
}

type Results<'a> = BoxStream<'a, Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>>;

impl RaftNetworkV2<TypeConfig> for PeerConnection {
    type SnapshotData = SnapshotData;

    /// Sends a heartbeat. Entries are sent by `stream_append`.
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let (term, round) = (request.vote.leader_id().term, self.registry.quorum.current_round());
        let request = wire::append(request).map_err(|error| unreachable(&error))?;
        let reply = within(option.hard_ttl(), self.beat(request)).await.map_err(failed)?;
        let result = wire::read_append_result(reply).map_err(failed)?;
        match &result {
            Ok(_) => self.registry.quorum.followed(self.target, term, round),
            // A heartbeat names the last entry that the follower has acknowledged, so a conflict means that the
            // follower lost it.
            Err(StreamAppendError::Conflict(_)) => return Err(failed(self.registry.rolled_back(self.target))),
            Err(StreamAppendError::HigherVote(_)) => {}
        }
        Ok(result.into())
    }

    fn stream_append<'s, S>(
        &'s mut self,
        input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<Results<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        if self.kind == ChannelKind::Heartbeat {
            return stream_append_sequential(self, input, option);
        }
        Box::pin(self.stream_entries(input))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.vote_request(&request, false, option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.vote_request(&request, true, option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: RaftSnapshot,
        cancel: impl Future<Output = ReplicationClosed> + Send + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let parts = snapshot::parts(&vote, snapshot).map_err(|error| StreamingError::from(unreachable(&error)))?;
        let (registry, to) = (self.registry.clone(), self.target);
        let parts = parts.inspect(move |_| registry.snapshot_progressed(to));
        let request = self.registry.request_to(self.target, parts);
        let started = Instant::now();
        self.registry.metrics.snapshot_send_started(self.target);
        let mut on_its_way = self.registry.begin_snapshot_transfer(self.target);
        let answer = tokio::select! {
            answer = self.client.install_snapshot(request) => answer,
            closed = cancel => {
                self.registry.metrics.snapshot_send_finished(self.target, false, started.elapsed());
                return Err(closed.into());
            }
        };
        let reply = self
            .registry
            .verify_response(self.target, answer)
            .inspect_err(|status| {
                let peer_id = format!("{:016x}", self.target);
                if status.code() == Code::Unavailable {
                    // The peer is down. That it became inactive was already logged.
                    tracing::debug!(peer_id, %status, "could not send a raft snapshot");
                } else {
                    tracing::warn!(peer_id, %status, "could not send a raft snapshot");
                }
            });
        self.registry
            .metrics
            .snapshot_send_finished(self.target, reply.is_ok(), started.elapsed());
        on_its_way.arrived = reply.is_ok();
        if reply.is_ok() {
            let to = format!("{:016x}", self.target);
            tracing::info!(to, took = ?started.elapsed(), "sent database snapshot");
        }
        let vote = wire::read_vote(reply.map_err(failed)?.vote).map_err(failed)?;
        Ok(SnapshotResponse::new(vote))
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let vote = *request.from_leader();
        let request = self.registry.request_to(self.target, wire::transfer(&request));
        let mut client = self.on(ChannelKind::Heartbeat);
        let answer = within(option.hard_ttl(), client.transfer_leadership(request)).await;
        let reply = self.registry.verify_response(self.target, answer).map_err(failed)?;
        Ok(if reply.refusal.is_empty() {
            Ok(())
        } else {
            Err(TransferLeaderError::VoteChanged {
                expected: vote,
                actual: vote,
            })
        })
    }

    fn backoff(&self) -> Option<Backoff> {
        let first = self.registry.timing.heartbeat / 2;
        let most = self.registry.timing.election / 2;
        let pauses = std::iter::successors(Some(first), move |pause| Some((*pause * 2).min(most)));
        Some(Backoff::new(pauses))
    }
}

impl PeerConnection {
    /// Sends one message and waits for its reply on a stream that stays open. A call of its own would cost several
    /// times as much, and every linearizable read waits for one. If the caller gives up halfway, the stream is closed.
    async fn beat(&mut self, request: pb::AppendRequest) -> Result<pb::AppendReply, Status> {
        let mut heartbeats = match self.heartbeats.take() {
            Some(heartbeats) => heartbeats,
            None => self.open_heartbeats().await?,
        };
        let broken = || Status::unavailable("the stream of heartbeats broke");
        heartbeats.outgoing.send(request).await.map_err(|_| broken())?;
        let reply = heartbeats.replies.message().await?.ok_or_else(broken)?;
        self.heartbeats = Some(heartbeats);
        Ok(reply)
    }

    async fn open_heartbeats(&mut self) -> Result<HeartbeatStream, Status> {
        let (outgoing, requests) = mpsc::channel(1);
        let request = self.registry.request_to(self.target, ReceiverStream::new(requests));
        let answer = self.client.heartbeat(request).await;
        let replies = self.registry.verify_response(self.target, answer)?;
        Ok(HeartbeatStream { outgoing, replies })
    }

    fn on(&self, kind: ChannelKind) -> PeerChannel {
        self.registry.client(self.target, kind, &[])
    }

    async fn vote_request(
        &mut self,
        request: &VoteRequest<TypeConfig>,
        pre_vote: bool,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let request = self
            .registry
            .request_to(self.target, wire::vote_request(request, pre_vote));
        let mut client = self.on(ChannelKind::Heartbeat);
        let answer = within(option.hard_ttl(), client.vote(request)).await;
        let reply = self.registry.verify_response(self.target, answer).map_err(failed)?;
        wire::read_vote_reply(reply).map_err(failed)
    }

    async fn stream_entries<S>(&mut self, input: S) -> Result<Results<'_>, RPCError<TypeConfig>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + Unpin + 'static,
    {
        let (registry, target) = (self.registry.clone(), self.target);
        let mut input = input.fuse();
        // raft waits here after a failure: the peer is not called before there is something to send.
        let Some(first) = input.next().await else {
            return Ok(Box::pin(futures::stream::empty()));
        };
        let in_flight = InFlight::new(registry.buffers.window_bytes());
        let term = first.vote.leader_id().term;
        let outgoing = AppendSender {
            input,
            first: Some(first),
            held: None,
            sent_upto: None,
            in_flight: in_flight.clone(),
            urge_commit: registry.commit_urgency(target),
            registry: registry.clone(),
            target,
        };
        let (messages, body) = mpsc::channel(1);
        let sending = Box::pin(outgoing.send_all(messages));
        let answer = self
            .client
            .append(registry.request_to(target, ReceiverStream::new(body)))
            .await;
        let replies = registry.verify_response(target, answer).map_err(failed)?;
        let replies = AppendReplies::new(replies, sending, in_flight, registry, target, term);
        let results = futures::stream::unfold(replies, AppendReplies::next);
        Ok(Box::pin(results))
    }
}

/// Returns the answer, or an error if there is none in time.
pub async fn within<T>(timeout: Duration, call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    match tokio::time::timeout(timeout, call).await {
        Ok(answer) => answer,
        Err(_) => Err(Status::deadline_exceeded("no answer in time")),
    }
}

fn unreachable(error: &(impl std::error::Error + 'static)) -> RPCError<TypeConfig> {
    RPCError::Unreachable(Unreachable::new(error))
}

/// Makes raft pause before it retries a peer that cannot be reached or refuses.
pub fn failed(status: Status) -> RPCError<TypeConfig> {
    match status.code() {
        Code::Unavailable | Code::FailedPrecondition | Code::Unauthenticated | Code::Unknown => unreachable(&status),
        _ => RPCError::Network(NetworkError::new(&status)),
    }
}
