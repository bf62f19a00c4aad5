//! The service that this member offers to its peers.

use std::sync::{Arc, OnceLock, Weak};

use futures::stream::BoxStream;
use futures::{Stream, StreamExt, TryStreamExt};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{StreamAppendError, StreamAppendResult};
use taffrail_proto::taffrailpb as pb;
use taffrail_proto::taffrailpb::peer_server::PeerServer;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::channel::MESSAGE_BYTES_MAX;
use super::registry::PeerRegistry;
use super::{reverse, wire};
use crate::buffers::ByteLimit;
use crate::leader_failure::LeaderStream;
use crate::node::{NodeInner, PeerRequestHandler, Raft};
use crate::read_index::ReadWaiter;
use crate::shared::NodeState;
use crate::state::StateReader;
use crate::types::{TypeConfig, saved_vote};
use crate::{forward, membership, snapshot};

type GrpcResult<T> = Result<Response<T>, Status>;

/// The service of the peer port. Pass it to the server that accepts connections there.
pub type PeerService = PeerServer<PeerRpc>;

#[derive(Clone)]
pub struct PeerRpc(Arc<PeerInner>);

pub(crate) struct PeerInner {
    pub raft: Raft,
    pub registry: Arc<PeerRegistry>,
    pub state: Arc<dyn StateReader>,
    pub shared: Arc<NodeState>,
    pub proposals: ByteLimit,
    pub readers: mpsc::Sender<ReadWaiter>,
    pub handler: Arc<OnceLock<Arc<dyn PeerRequestHandler>>>,
    pub node: Weak<NodeInner>,
}

pub(crate) fn service(inner: PeerInner) -> PeerService {
    PeerServer::new(PeerRpc(Arc::new(inner)))
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

#[tonic::async_trait]
impl pb::peer_server::Peer for PeerRpc {
    type AppendStream = BoxStream<'static, Result<pb::AppendReply, Status>>;

    async fn append(&self, request: Request<Streaming<pb::AppendRequest>>) -> GrpcResult<Self::AppendStream> {
        let PeerInner {
            raft, registry, shared, ..
        } = &*self.0;
        let from = registry.admit(&request, false)?;
        let (metrics, shared) = (registry.metrics.clone(), shared.clone());
        let requests = readable(request.into_inner()).inspect(move |request: &pb::AppendRequest| {
            metrics.peer_received(from, prost::Message::encoded_len(request) as u64);
        });
        let metrics = registry.metrics.clone();
        let requests = requests.map(wire::read_append).take_while(move |read| {
            if let Err(error) = read {
                metrics.peer_receive_failed(from);
                tracing::error!(%error, "a peer sent entries that cannot be read");
            }
            std::future::ready(read.is_ok())
        });
        let requests = requests.filter_map(|read| std::future::ready(read.ok()));
        let results = raft
            .stream_append(requests)
            .map_err(|error| Status::unavailable(error.to_string()));
        let stream = LeaderStream::new(self.0.node.clone(), from);
        let replies = results.map_ok(move |result| answer_append(&shared, stream.leader(), result));
        Ok(registry.response(replies.boxed()))
    }

    type HeartbeatStream = BoxStream<'static, Result<pb::AppendReply, Status>>;

    async fn heartbeat(&self, request: Request<Streaming<pb::AppendRequest>>) -> GrpcResult<Self::HeartbeatStream> {
        let from = self.0.registry.admit(&request, false)?;
        let inner = self.0.clone();
        let replies = readable(request.into_inner()).then(move |request| {
            let inner = inner.clone();
            async move { inner.beat(from, request).await }
        });
        Ok(self.0.registry.response(replies.boxed()))
    }

    async fn vote(&self, request: Request<pb::VoteRequest>) -> GrpcResult<pb::VoteReply> {
        let PeerInner { raft, registry, .. } = &*self.0;
        registry.admit(&request, false)?;
        let request = request.into_inner();
        let pre_vote = request.pre_vote;
        let vote_request = wire::read_vote_request(request)?;
        let reply = if pre_vote {
            raft.pre_vote(vote_request).await
        } else {
            raft.vote(vote_request).await
        };
        Ok(registry.response(wire::vote_reply(&reply.map_err(stopped)?)))
    }

    async fn transfer_leadership(&self, request: Request<pb::TransferRequest>) -> GrpcResult<pb::TransferReply> {
        let PeerInner { raft, registry, .. } = &*self.0;
        registry.admit(&request, false)?;
        let request = wire::read_transfer(request.into_inner())?;
        let taken = raft.handle_transfer_leader(request).await.map_err(stopped)?;
        let refusal = taken.err().map_or_else(String::new, |error| error.to_string());
        Ok(registry.response(pb::TransferReply { refusal }))
    }

    async fn install_snapshot(&self, request: Request<Streaming<pb::SnapshotPart>>) -> GrpcResult<pb::SnapshotReply> {
        let PeerInner {
            raft, registry, state, ..
        } = &*self.0;
        let from = registry.admit(&request, false)?;
        let started = std::time::Instant::now();
        registry.metrics.snapshot_receive_started(from);
        let received = snapshot::receive(state.clone(), &mut request.into_inner(), &registry.metrics).await;
        registry
            .metrics
            .snapshot_receive_finished(from, received.is_ok(), started.elapsed());
        let (vote, snapshot) = received.inspect_err(|error| {
            registry.metrics.peer_receive_failed(from);
            tracing::warn!(%error, "could not receive a raft snapshot");
        })?;
        let reply = raft.install_full_snapshot(vote, snapshot).await.map_err(stopped)?;
        let vote = Some(saved_vote(&reply.vote));
        Ok(registry.response(pb::SnapshotReply { vote }))
    }

    type ForwardStream = ReceiverStream<Result<pb::ForwardReply, Status>>;

    async fn forward(&self, request: Request<Streaming<pb::ForwardRequest>>) -> GrpcResult<Self::ForwardStream> {
        let PeerInner { raft, registry, .. } = &*self.0;
        let from = registry.admit(&request, true)?;
        let (caller, requests) = (registry.clone(), request.into_inner());
        let requests = readable(requests).inspect(move |_| caller.urge_commit(from));
        let replies = forward::leader::serve(raft.clone(), self.0.proposals.clone(), requests.boxed());
        Ok(registry.response(replies))
    }

    async fn read_index(&self, request: Request<pb::ReadIndexRequest>) -> GrpcResult<pb::ReadIndexReply> {
        let PeerInner { registry, readers, .. } = &*self.0;
        let from = registry.admit(&request, true)?;
        let (sender, index) = oneshot::channel();
        let gone = || Status::unavailable("the node has stopped");
        readers.send(ReadWaiter::Remote(sender)).await.map_err(|_| gone())?;
        let index = index.await.map_err(|_| gone())?;
        let index = index.map_err(|error| Status::unavailable(error.to_string()))?;
        registry.urge_commit(from);
        Ok(registry.response(pb::ReadIndexReply { index }))
    }

    async fn call(&self, request: Request<pb::CallRequest>) -> GrpcResult<pb::CallReply> {
        use pb::call_reply::Result as CallResult;
        let PeerInner { registry, handler, .. } = &*self.0;
        let from = registry.admit(&request, true)?;
        let handler = handler.get().ok_or_else(|| Status::unavailable("not ready yet"))?;
        let result = match handler.handle(from, request.into_inner().request).await {
            Ok(response) => CallResult::Response(response),
            Err(error) => CallResult::Error(error),
        };
        Ok(registry.response(pb::CallReply { result: Some(result) }))
    }

    async fn ping(&self, request: Request<pb::PingRequest>) -> GrpcResult<pb::PingReply> {
        let registry = &self.0.registry;
        let from = registry.admit(&request, false)?;
        let cannot_reach_you = registry.cannot_reach(from);
        Ok(registry.response(pb::PingReply { cannot_reach_you }))
    }

    type ReverseStream = ReceiverStream<Result<pb::Piece, Status>>;

    async fn reverse(&self, request: Request<Streaming<pb::Piece>>) -> GrpcResult<Self::ReverseStream> {
        let registry = &self.0.registry;
        let from = registry.admit(&request, true)?;
        let (wire, pieces) = reverse::accept(request.into_inner());
        registry.reverse_connection(from).make(wire);
        Ok(registry.response(pieces))
    }

    async fn describe(&self, _: Request<pb::DescribeRequest>) -> GrpcResult<pb::DescribeReply> {
        let PeerInner {
            raft, registry, state, ..
        } = &*self.0;
        let stored = raft.server_metrics().borrow_watched().membership_config.clone();
        let members = membership::members(stored.membership());
        let known = members.into_iter().map(|(id, peer)| pb::KnownMember {
            id,
            peer_urls: peer.peer_urls,
            learner: peer.learner,
            started: state.incarnation(id) != 0,
        });
        let members = known.collect();
        let cluster_id = registry.identity.cluster_id;
        Ok(registry.response(pb::DescribeReply { cluster_id, members }))
    }
}

impl PeerInner {
    async fn beat(&self, from: u64, request: pb::AppendRequest) -> Result<pb::AppendReply, Status> {
        let request = wire::read_append(request)?;
        let previous = request.prev_log_id;
        let reply = self.raft.append_entries(request).await.map_err(stopped)?;
        let result = reply.into_stream_result(previous, previous);
        Ok(answer_append(&self.shared, from, result))
    }
}

/// The sender leads, unless the reply contains a higher vote.
fn answer_append(shared: &NodeState, from: u64, result: StreamAppendResult<TypeConfig>) -> pb::AppendReply {
    if !matches!(result, Err(StreamAppendError::HigherVote(_))) {
        shared.heard(from);
    }
    wire::append_result(result)
}

/// Ends when the connection breaks.
fn readable<T: Send + 'static>(requests: Streaming<T>) -> impl Stream<Item = T> + Send {
    requests
        .take_while(|request| std::future::ready(request.is_ok()))
        .filter_map(|request| async { request.ok() })
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}
