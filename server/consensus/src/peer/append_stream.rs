//! Sends entries to one peer. Limits unanswered messages, and saves messages that contain only a commit index.
//!
//! After every commit, raft sends the new commit index to each follower in a message of its own. If more entries follow
//! immediately, they contain it, too. So such a message is delayed briefly, unless the follower is known to wait for
//! it.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{Stream, StreamExt};
use openraft::errors::RPCError;
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use prost::Message;
use taffrail_proto::taffrailpb as pb;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::Instant;
use tonic::{Status, Streaming};

use super::connection::failed;
use super::registry::{CommitUrgency, PeerRegistry};
use super::wire;
use crate::buffers::ByteLimit;
use crate::types::{LogId, TypeConfig};

/// Limit for unanswered messages to one peer.
const INFLIGHT_MESSAGES_MAX: usize = 64;
/// How long a commit index waits for entries that can carry it.
const LINGER: Duration = Duration::from_millis(1);

type AppendMessage = AppendEntriesRequest<TypeConfig>;

/// The messages of one stream, in order.
pub struct AppendSender<S> {
    pub input: S,
    pub first: Option<AppendMessage>,
    /// A delayed message that contains only a commit index.
    pub held: Option<AppendMessage>,
    /// The last entry covered by a message of this stream.
    pub sent_upto: Option<LogId>,
    pub in_flight: InFlight,
    pub urge_commit: Arc<CommitUrgency>,
    pub registry: Arc<PeerRegistry>,
    pub target: u64,
}

impl<S: Stream<Item = AppendMessage> + Unpin> AppendSender<S> {
    /// Sends until there are no more messages, or the receiver is dropped.
    pub async fn send_all(mut self, messages: mpsc::Sender<pb::AppendRequest>) {
        while let Some(message) = self.next().await {
            if messages.send(message).await.is_err() {
                return;
            }
        }
    }

    async fn next(&mut self) -> Option<pb::AppendRequest> {
        let request = self.choose().await?;
        self.sent_upto = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let message = wire::append(request)
            .inspect_err(|error| tracing::error!(%error, "an entry cannot be sent"))
            .ok()?;
        let bytes = message.encoded_len();
        self.in_flight
            .admit(bytes, || self.registry.quorum.current_round())
            .await;
        self.registry.metrics.peer_sent(self.target, bytes as u64);
        Some(message)
    }

    async fn choose(&mut self) -> Option<AppendMessage> {
        if let Some(first) = self.first.take() {
            return Some(first);
        }
        loop {
            let Some(held) = self.held.take() else {
                let next = self.input.next().await?;
                if !self.may_wait(&next) {
                    return Some(next);
                }
                self.held = Some(next);
                continue;
            };
            tokio::select! {
                biased;
                next = self.input.next() => {
                    let Some(next) = next else { return Some(held) };
                    // The next message contains everything that this one did.
                    self.in_flight.merge(held.prev_log_id);
                    if !self.may_wait(&next) {
                        return Some(next);
                    }
                    self.held = Some(next);
                }
                () = self.urge_commit.wait(LINGER) => return Some(held),
            }
        }
    }

    /// Returns whether the message contains only a commit index, for a follower that has all entries before it and is
    /// not known to wait.
    fn may_wait(&self, request: &AppendMessage) -> bool {
        request.entries.is_empty()
            && request.prev_log_id.is_some()
            && request.prev_log_id == self.sent_upto
            && !self.urge_commit.is_urgent()
    }
}

enum PendingReply {
    /// To a message that was sent. Releases its share of the limits when it arrives.
    Real {
        sent: Instant,
        /// The round in which it was sent, see [`Quorum`](super::quorum::Quorum).
        round: u64,
        _room: [OwnedSemaphorePermit; 2],
    },
    /// To a message that was never sent because the next one contains the same. It is returned with the reply to that
    /// next message. An earlier reply would not do: it was given before this message existed, so it does not prove that
    /// the follower still follows.
    Merged(Option<LogId>),
}

/// The result of one received reply.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Answered {
    /// What the merged messages matched, oldest first.
    pub merged: Vec<Option<LogId>>,
    /// The round in which the message was sent.
    pub round: u64,
}

/// Messages without a reply. Replies come in the order of the messages.
#[derive(Clone)]
pub struct InFlight {
    room_bytes: ByteLimit,
    room_messages: Arc<Semaphore>,
    answers: Arc<Mutex<VecDeque<PendingReply>>>,
}

impl InFlight {
    pub fn new(bytes_max: usize) -> Self {
        Self {
            room_bytes: ByteLimit::new(bytes_max),
            room_messages: Arc::new(Semaphore::new(INFLIGHT_MESSAGES_MAX)),
            answers: Arc::default(),
        }
    }

    /// Waits for room. `round` is called once there is room.
    async fn admit(&self, bytes: usize, round: impl FnOnce() -> u64) {
        let permits = (
            self.room_bytes.reserve(bytes).await,
            self.room_messages.clone().acquire_owned().await,
        );
        // The semaphores are never closed.
        if let (bytes, Ok(message)) = permits {
            self.answers().push_back(PendingReply::Real {
                sent: Instant::now(),
                round: round(),
                _room: [bytes, message],
            });
        }
    }

    fn merge(&self, matched: Option<LogId>) {
        self.answers().push_back(PendingReply::Merged(matched));
    }

    /// Handles the reply to the oldest message that was sent.
    pub fn answered(&self) -> Answered {
        let mut answers = self.answers();
        let mut answered = Answered::default();
        while let Some(answer) = answers.pop_front() {
            match answer {
                PendingReply::Merged(matched) => answered.merged.push(matched),
                PendingReply::Real { round, .. } => {
                    answered.round = round;
                    break;
                }
            }
        }
        answered
    }

    /// Returns whether the oldest message that was sent has waited this long for its reply.
    pub fn is_overdue(&self, timeout: Duration) -> bool {
        let answers = self.answers();
        let mut sent = answers.iter().filter_map(|answer| match answer {
            PendingReply::Real { sent, .. } => Some(*sent),
            PendingReply::Merged(_) => None,
        });
        sent.next().is_some_and(|sent| sent.elapsed() >= timeout)
    }

    fn answers(&self) -> MutexGuard<'_, VecDeque<PendingReply>> {
        self.answers.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Number of election timeouts after which unanswered entries are given up. Raft does not purge entries that are being
/// sent to a follower. So a follower whose disk hangs, while its process still answers everything else, would fill the
/// disk of its leader. The limit is generous, because a large message may take many seconds on a slow connection and
/// must be sent again from the start if it is given up.
pub const SILENT_ELECTIONS_MAX: u32 = 30;

pub struct AppendReplies {
    messages: Streaming<pb::AppendReply>,
    /// Sends the entries. It reads from raft's queue for this follower, from which the next stream continues if this
    /// one fails. If it ran on for a moment, for example in the task of the connection, the next stream would miss the
    /// entries it took. So it is stored here and ends with this value.
    sending: BoxFuture<'static, ()>,
    all_sent: bool,
    in_flight: InFlight,
    /// Results of the last reply that raft has not taken yet.
    due: VecDeque<Option<LogId>>,
    too_far_behind: Arc<Notify>,
    registry: Arc<PeerRegistry>,
    target: u64,
    /// The term in which this member leads.
    term: u64,
    /// Index of the last entry that the follower has acknowledged on this stream.
    acknowledged: Option<u64>,
}

impl Drop for AppendReplies {
    fn drop(&mut self) {
        if let Some(index) = self.acknowledged {
            self.registry.acknowledged(self.target, self.term, index);
        }
    }
}

type RaftAppendResult = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

impl AppendReplies {
    pub fn new(
        messages: Streaming<pb::AppendReply>,
        sending: BoxFuture<'static, ()>,
        in_flight: InFlight,
        registry: Arc<PeerRegistry>,
        target: u64,
        term: u64,
    ) -> Self {
        Self {
            messages,
            sending,
            all_sent: false,
            in_flight,
            due: VecDeque::new(),
            too_far_behind: registry.too_far_behind(target),
            registry,
            target,
            term,
            acknowledged: None,
        }
    }

    /// Returns one result for each message of raft, in their order.
    pub async fn next(mut self) -> Option<(RaftAppendResult, Self)> {
        if let Some(matched) = self.due.pop_front() {
            return Some((Ok(Ok(matched)), self));
        }
        let answer = self.answer().await?.and_then(|reply| {
            let Answered { merged, round } = self.in_flight.answered();
            let result = wire::read_append_result(reply)?;
            if let Err(StreamAppendError::Conflict(missing)) = &result
                && self.registry.has_acknowledged(self.target, self.term, missing.index())
            {
                return Err(self.registry.rolled_back(self.target));
            }
            Ok(result.map(|matched| {
                self.acknowledged = self.acknowledged.max(matched.map(|matched| matched.index()));
                self.registry.quorum.followed(self.target, self.term, round);
                self.due.extend(merged);
                self.due.push_back(matched);
                self.due.pop_front().flatten()
            }))
        });
        let result = answer.map_err(|status| {
            self.registry.metrics.peer_send_failed(self.target);
            failed(status)
        });
        Some((result, self))
    }

    /// Returns None once the peer has ended the stream.
    async fn answer(&mut self) -> Option<Result<pb::AppendReply, Status>> {
        let timeout = SILENT_ELECTIONS_MAX * self.registry.timing.election;
        loop {
            tokio::select! {
                biased;
                reply = self.messages.message() => return reply.transpose(),
                () = &mut self.sending, if !self.all_sent => self.all_sent = true,
                () = self.too_far_behind.notified() => {
                    return Some(Err(Status::aborted("the follower is too far behind for the log")));
                }
                () = tokio::time::sleep(timeout / 8) => if self.in_flight.is_overdue(timeout) {
                    return Some(Err(Status::deadline_exceeded("the follower does not store its entries")));
                },
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::log_id;
    use taffrail_store::Position;

    const INFLIGHT_BYTES_MAX: usize = 1000;

    #[tokio::test]
    async fn the_bytes_in_flight_are_limited() {
        let in_flight = InFlight::new(INFLIGHT_BYTES_MAX);
        in_flight.admit(INFLIGHT_BYTES_MAX * 2, || 0).await;
        let next = tokio::spawn({
            let in_flight = in_flight.clone();
            async move { in_flight.admit(1, || 0).await }
        });
        tokio::task::yield_now().await;
        assert!(!next.is_finished());
        in_flight.answered();
        next.await.unwrap();
    }

    #[tokio::test]
    async fn a_merged_message_is_answered_with_the_next_one() {
        let matched = log_id(Position { term: 1, index: 4 });
        let in_flight = InFlight::new(INFLIGHT_BYTES_MAX);
        in_flight.admit(1, || 5).await;
        in_flight.merge(matched);
        in_flight.admit(1, || 6).await;
        let answered = |merged, round| Answered { merged, round };
        assert_eq!(in_flight.answered(), answered(vec![], 5), "given before the merge");
        assert_eq!(in_flight.answered(), answered(vec![matched], 6));
    }

    #[tokio::test]
    async fn an_answer_frees_the_room_of_its_own_message() {
        let in_flight = InFlight::new(INFLIGHT_BYTES_MAX);
        in_flight.merge(None);
        in_flight.admit(INFLIGHT_BYTES_MAX, || 0).await;
        in_flight.answered();
        tokio::time::timeout(Duration::from_secs(10), in_flight.admit(1, || 0))
            .await
            .expect("there is room again");
    }
}
