//! Read barriers. Many of them share one ReadIndex round.
//!
//! A round determines the index that everything acknowledged before it has reached: the leader confirms with a quorum
//! that it still leads, and any other member asks the leader. Then the round waits until this member has applied that
//! index.

use std::sync::Arc;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::ReadPolicy;
use taffrail_proto::taffrailpb::ReadIndexRequest;
use taffrail_store::Position;
use tokio::sync::{mpsc, oneshot, watch};

use crate::error::ConsensusError;
use crate::node::{Leadership, Raft};
use crate::peer::{ChannelKind, PeerRegistry, within};
use crate::shared::NodeState;
use crate::types::position;

/// Readers waiting for the next round.
pub const READERS_MAX: usize = 65_536;
/// Rounds in progress at the same time.
const ROUNDS_MAX: usize = 2;

pub enum ReadWaiter {
    /// A read on this member, which waits until it may start.
    Local(oneshot::Sender<Result<(), ConsensusError>>),
    /// Another member, which then waits for its own state, or a caller that needs only the quorum.
    Remote(oneshot::Sender<Result<u64, ConsensusError>>),
}

#[derive(Clone)]
pub struct ReadIndexRounds {
    pub raft: Raft,
    pub member_id: u64,
    pub leadership: watch::Receiver<Leadership>,
    pub registry: Arc<PeerRegistry>,
    pub shared: Arc<NodeState>,
}

impl ReadIndexRounds {
    /// A reader that arrives during a round joins the next one, because the current round may have determined its index
    /// too early.
    pub async fn serve(self, mut readers: mpsc::Receiver<ReadWaiter>) {
        let mut under_way = FuturesUnordered::new();
        let mut waiting = Vec::new();
        loop {
            tokio::select! {
                count = readers.recv_many(&mut waiting, READERS_MAX), if under_way.len() < ROUNDS_MAX => match count {
                    0 => break,
                    _ => under_way.push(self.round(std::mem::take(&mut waiting))),
                },
                Some(()) = under_way.next() => {}
            }
        }
    }

    async fn round(&self, readers: Vec<ReadWaiter>) {
        let leader = self.leadership.borrow().leader;
        let index = match leader {
            Some(id) if id == self.member_id => self.own_index().await,
            Some(id) => self.ask(id).await,
            None => Err(ConsensusError::NoLeader),
        };
        let mut locals = Vec::with_capacity(readers.len());
        for reader in readers {
            match reader {
                // A reader may have given up. A member that does not lead never passes the question on: two members
                // that consider each other the leader would ask in circles.
                ReadWaiter::Remote(sender) if leader != Some(self.member_id) => {
                    drop(sender.send(Err(ConsensusError::NoLeader)));
                }
                ReadWaiter::Remote(sender) => drop(sender.send(index.clone())),
                ReadWaiter::Local(sender) => locals.push(sender),
            }
        }
        if locals.is_empty() {
            return;
        }
        let passed = match index {
            Ok(index) => self.shared.wait_applied(index).await.ok_or(ConsensusError::Stopped),
            Err(error) => Err(error),
        };
        for sender in locals {
            let _ = sender.send(passed.clone());
        }
    }

    async fn own_index(&self) -> Result<u64, ConsensusError> {
        let round = self.registry.quorum.start_round();
        let linearizer = self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await;
        let linearizer = linearizer.map_err(|error| match error {
            RaftError::APIError(LinearizableReadError::ForwardToLeader(_)) => ConsensusError::NoLeader,
            RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)) => ConsensusError::LeaderChanged,
            RaftError::Fatal(_) => ConsensusError::Stopped,
        })?;
        // The index is at least that of the first entry in the leader's own term, so this is the term in which this
        // member leads.
        let Position { term, index } = position(linearizer.read_log_id().log_id());
        let stored = self.raft.server_metrics().borrow_watched().membership_config.clone();
        let voters = stored.membership().get_joint_config();
        let confirmed = self.registry.quorum.confirms(round, term, self.member_id, voters);
        match tokio::time::timeout(self.registry.timing.election, confirmed).await {
            Ok(()) => Ok(index),
            Err(_) => Err(ConsensusError::LeaderChanged),
        }
    }

    async fn ask(&self, leader: u64) -> Result<u64, ConsensusError> {
        let request = self.registry.request_to(leader, ReadIndexRequest {});
        let mut client = self.registry.client(leader, ChannelKind::Requests, &[]);
        let answer = within(self.registry.timing.election, client.read_index(request)).await;
        let reply = self
            .registry
            .verify_response(leader, answer)
            .map_err(|_| ConsensusError::NoLeader)?;
        Ok(reply.index)
    }
}
