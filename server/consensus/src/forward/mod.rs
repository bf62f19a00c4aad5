//! Forwards proposals from a member that does not lead to the leader.
//!
//! The leader replies only to proposals that it did not append. An appended one comes back as a log entry, and the
//! proposer gets its answer when this member applies the entry. A proposal names the term it is meant for, and a leader
//! of another term does not append it. So once an entry of a later term is applied here, a proposal without an answer
//! was never appended. It is then retried with the same ID in the later term, and late replies of the earlier leader do
//! not affect it.

pub mod leader;
mod waiters;

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use taffrail_proto::taffrailpb as pb;
use taffrail_store::ApplyResult;
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::buffers::ByteLimit;
use crate::peer::{ChannelKind, PeerRegistry, within};

pub use waiters::{ForwardError, PendingForwards};

/// Proposals waiting for the stream.
const QUEUE_PROPOSALS_MAX: usize = 65_536;
/// Proposals in one message.
const MESSAGE_PROPOSALS_MAX: usize = 512;
/// Messages that may wait for the network.
const MESSAGES_AHEAD_MAX: usize = 4;

/// Streams to the current leader and to earlier ones.
pub struct Forwarder {
    registry: Arc<PeerRegistry>,
    pub waiters: Arc<PendingForwards>,
    queues: Mutex<HashMap<u64, ProposalQueue>>,
}

/// Each leader has a limit of its own, so that one that hangs does not block proposals to its successor.
type ProposalQueue = (mpsc::Sender<pb::Proposal>, ByteLimit);

/// A proposal that counts against the limit of its queue until it is sent or dropped.
struct QueuedContent {
    content: Bytes,
    _permit: OwnedSemaphorePermit,
}

impl AsRef<[u8]> for QueuedContent {
    fn as_ref(&self) -> &[u8] {
        &self.content
    }
}

impl Forwarder {
    pub fn new(registry: Arc<PeerRegistry>, waiters: Arc<PendingForwards>) -> Self {
        Self {
            registry,
            waiters,
            queues: Mutex::default(),
        }
    }

    /// Sends a proposal to the leader of this term, and waits until it is applied here.
    pub async fn forward(&self, leader: u64, term: u64, id: u64, content: Bytes) -> Result<ApplyResult, ForwardError> {
        let mut waiting = self.waiters.wait(id, term);
        let (queue, limit) = self.queue(leader);
        let content = tokio::select! {
            biased;
            permit = limit.reserve(content.len()) => Bytes::from_owner(QueuedContent { content, _permit: permit }),
            _ = &mut waiting.answer => return Err(ForwardError::NotAppended),
        };
        let proposal = pb::Proposal { id, term, content };
        if queue.send(proposal).await.is_err() {
            return Err(ForwardError::NotAppended);
        }
        // The sender is dropped without an answer only if the node stops.
        (&mut waiting.answer).await.unwrap_or(Err(ForwardError::Unknown))
    }

    fn queue(&self, leader: u64) -> ProposalQueue {
        let mut queues = self.queues.lock().unwrap_or_else(PoisonError::into_inner);
        let start = || {
            let (queue, proposals) = mpsc::channel(QUEUE_PROPOSALS_MAX);
            let sending = send(self.registry.clone(), self.waiters.clone(), leader, proposals);
            self.registry.runtime.spawn(sending);
            (queue, ByteLimit::new(self.registry.buffers.forward_queue_bytes()))
        };
        queues.entry(leader).or_insert_with(start).clone()
    }
}

/// Keeps a stream to one member open for as long as there is something to send.
async fn send(
    registry: Arc<PeerRegistry>,
    waiters: Arc<PendingForwards>,
    leader: u64,
    mut proposals: mpsc::Receiver<pb::Proposal>,
) {
    while let Some(batch) = gather(&mut proposals).await {
        match open(&registry, leader).await {
            Ok(stream) => {
                let broke = stream.carry(&waiters, batch, &mut proposals).await;
                tracing::debug!(
                    peer_id = format!("{leader:016x}"),
                    ?broke,
                    "a stream of forwarded proposals ended"
                );
            }
            Err(status) => {
                tracing::debug!(peer_id = format!("{leader:016x}"), %status, "could not open a stream for proposals");
                not_sent(&waiters, batch, &mut proposals);
            }
        }
    }
}

struct ProposalStream {
    outgoing: mpsc::Sender<pb::ForwardRequest>,
    replies: Streaming<pb::ForwardReply>,
}

/// Nothing is sent before the other side has accepted the call. So if this fails, nothing was appended.
async fn open(registry: &Arc<PeerRegistry>, leader: u64) -> Result<ProposalStream, Status> {
    let (outgoing, messages) = mpsc::channel(MESSAGES_AHEAD_MAX);
    let request = registry.request_to(leader, ReceiverStream::new(messages));
    let answer = within(
        registry.timing.election,
        registry.client(leader, ChannelKind::Requests, &[]).forward(request),
    )
    .await;
    let replies = registry.verify_response(leader, answer)?;
    Ok(ProposalStream { outgoing, replies })
}

impl ProposalStream {
    /// Sends until the stream breaks. A proposal that was sent and not refused may have been appended, so it continues
    /// to wait for its entry.
    async fn carry(
        mut self,
        waiters: &PendingForwards,
        first: pb::ForwardRequest,
        proposals: &mut mpsc::Receiver<pb::Proposal>,
    ) -> Result<(), Status> {
        self.send(waiters, first).await?;
        loop {
            tokio::select! {
                reply = self.replies.message() => refused(waiters, reply?.ok_or_else(broken)?),
                batch = gather(proposals) => match batch {
                    Some(batch) => self.send(waiters, batch).await?,
                    None => return Ok(()),
                },
            }
        }
    }

    /// If the channel returns the batch, it was never sent.
    async fn send(&self, waiters: &PendingForwards, batch: pb::ForwardRequest) -> Result<(), Status> {
        self.outgoing.send(batch).await.map_err(|unsent| {
            not_appended(waiters, unsent.0.proposals);
            broken()
        })
    }
}

fn broken() -> Status {
    Status::unavailable("broken")
}

fn not_sent(waiters: &PendingForwards, batch: pb::ForwardRequest, proposals: &mut mpsc::Receiver<pb::Proposal>) {
    not_appended(waiters, batch.proposals);
    while let Ok(proposal) = proposals.try_recv() {
        not_appended(waiters, [proposal]);
    }
}

fn not_appended(waiters: &PendingForwards, proposals: impl IntoIterator<Item = pb::Proposal>) {
    for proposal in proposals {
        waiters.reject_attempt(proposal.id, proposal.term, ForwardError::NotAppended);
    }
}

fn refused(waiters: &PendingForwards, reply: pb::ForwardReply) {
    for id in reply.refused {
        waiters.reject_attempt(id, reply.term, ForwardError::NotAppended);
    }
    for id in reply.unknown {
        waiters.reject_attempt(id, reply.term, ForwardError::Unknown);
    }
}

/// Combines all waiting proposals into one message. Loses nothing if it is cancelled.
async fn gather(proposals: &mut mpsc::Receiver<pb::Proposal>) -> Option<pb::ForwardRequest> {
    let mut batch = Vec::new();
    let count = proposals.recv_many(&mut batch, MESSAGE_PROPOSALS_MAX).await;
    (count > 0).then_some(pb::ForwardRequest { proposals: batch })
}
