//! Tracks who leads, and does what a leader has to do on its own: it lets members vote that have caught up, finishes
//! membership changes, and transfers leadership.

use std::collections::{BTreeMap, BTreeSet};

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use openraft::ChangeMembers;
use openraft::async_runtime::{Instant as _, WatchReceiver};
use openraft::errors::Fatal;
use tokio::sync::watch;

use crate::error::{ChangeError, MoveLeaderError};
use crate::node::{Leadership, NodeInner, Raft};
use crate::peer::PeerRegistry;
use crate::removal::{Removal, RemovalReports, Verdict};
use crate::shared::{FatalCause, NodeState};
use crate::types::position;
use crate::{Node, membership};

/// A removed member continues for this long, so that it can answer open requests and pass on its entries.
const LEAVE_AFTER: Duration = Duration::from_secs(1);

pub struct RaftMonitor {
    pub raft: Raft,
    pub member_id: u64,
    pub shared: Arc<NodeState>,
    pub registry: Arc<PeerRegistry>,
    pub failure: FatalCause,
    pub leads: watch::Sender<Leadership>,
    pub latest_term: LatestTerm,
    pub was_member: bool,
    pub leading_since: Option<Instant>,
    pub removal_reports: RemovalReports,
}

impl RaftMonitor {
    /// Follows the metrics of raft until it ends, and records why it ended.
    pub async fn run(mut self) {
        let mut metrics = self.raft.server_metrics();
        let timing = self.registry.timing;
        loop {
            let seen = metrics.borrow_watched().clone();
            self.registry
                .update(&membership::members(seen.membership_config.membership()));
            self.detect_removal(
                seen.committed_membership_config
                    .membership()
                    .get_node(&self.member_id)
                    .is_some(),
            );
            let now = Leadership {
                leader: seen
                    .current_leader
                    .filter(|leader| self.is_alive(*leader, seen.vote.leader_id.term)),
                term: seen.vote.leader_id.term,
            };
            self.check_reported_removal(now.leader.is_some());
            self.shared
                .set_leading((now.leader == Some(self.member_id)).then_some(now.term));
            self.shared.saw_term(now.term);
            self.leads
                .send_if_modified(|before| std::mem::replace(before, now) != now);
            tokio::select! {
                changed = metrics.changed() => if changed.is_err() { break },
                () = timing.wait_for_tick(Duration::ZERO) => {}
            }
        }
        self.ended();
    }

    fn ended(self) {
        self.leads.send_modify(|before| before.leader = None);
        self.shared.stop();
        let end = self.raft.metrics().borrow_watched().running_state.clone();
        match end {
            Ok(()) | Err(Fatal::Stopped) => {}
            Err(error) => self.failure.set(format!("raft has stopped: {error}")),
        }
    }

    /// Returns whether the leader that raft reports is alive. raft continues to report a leader after a long silence.
    fn is_alive(&mut self, leader: u64, term: u64) -> bool {
        let timeout = self.registry.timing.election;
        if leader != self.member_id {
            self.leading_since = None;
            let heard = self.shared.silence(leader).is_some_and(|silence| silence < timeout);
            return self.latest_term.is_new(term, Instant::now(), timeout) || heard;
        }
        let metrics = self.raft.metrics();
        let seen = metrics.borrow_watched();
        if !seen.state.is_leader() {
            self.leading_since = None;
            return false;
        }
        let since = self.leading_since.get_or_insert_with(Instant::now).elapsed();
        let alone = seen
            .membership_config
            .membership()
            .voter_ids()
            .all(|id| id == self.member_id);
        alone || since < timeout || seen.last_quorum_acked.is_some_and(|at| at.elapsed() < timeout)
    }

    fn check_reported_removal(&mut self, has_leader: bool) {
        let reporter = self.registry.take_removal_reporter();
        let split_brain = &self.registry.metrics.split_brain;
        match self.removal_reports.judge(reporter, has_leader, Instant::now()) {
            Verdict::Continue => {
                split_brain.set(0);
            }
            Verdict::Leave { reporter } => {
                self.registry.removed.send_replace(Some(Removal::ReportedBy(reporter)));
            }
            Verdict::SplitBrain { reporter } => {
                if split_brain.set(1) == 0 {
                    tracing::error!(
                        remote_peer_id = format!("{reporter:016x}"),
                        "split brain: this member has a leader, but a peer reports that it was removed, probably by \
                         --force-new-cluster. Two clusters with the same ID accept writes. Save a snapshot of each, then \
                         stop the one that clients should not use"
                    );
                }
            }
        }
    }

    fn detect_removal(&mut self, is_member: bool) {
        if self.was_member && !is_member {
            let registry = self.registry.clone();
            tokio::spawn(async move {
                tokio::time::sleep(LEAVE_AFTER).await;
                registry.removed.send_replace(Some(Removal::Committed));
            });
        }
        self.was_member = is_member;
    }
}

/// The latest term, and since when this member has known it. Its leader may not have sent anything yet, or may never do
/// so, for example because it has removed this member.
pub struct LatestTerm {
    term: u64,
    since: Option<Instant>,
}

impl LatestTerm {
    /// The leader of the term at startup may no longer exist.
    pub fn at_startup(term: u64) -> Self {
        Self { term, since: None }
    }

    fn is_new(&mut self, term: u64, now: Instant, timeout: Duration) -> bool {
        if term > self.term {
            *self = Self { term, since: Some(now) };
        }
        self.since.is_some_and(|since| now.duration_since(since) < timeout)
    }
}

impl Node {
    /// Starts an election immediately where waiting for an election timeout is useless: a single member has no
    /// competitor, and the founding members of a cluster would only compete with each other.
    pub(crate) async fn elect_early(&self, founded: bool) {
        let voters = self.voters();
        if voters.len() == 1 && voters.contains(&self.inner.member_id) {
            campaign(&self.inner.raft).await;
        } else if founded && voters.first() == Some(&self.inner.member_id) {
            tokio::spawn(campaign_when_reachable(Arc::downgrade(&self.inner), voters.len() / 2));
        }
    }
}

async fn campaign(raft: &Raft) {
    if let Err(error) = raft.trigger().elect(false).await {
        tracing::warn!(%error, "could not start an election early, waiting for the election timeout");
    }
}

/// Starts an election once a quorum can be reached, unless another member leads by then.
async fn campaign_when_reachable(node: Weak<NodeInner>, others_needed: usize) {
    while let Some(inner) = node.upgrade() {
        let timing = inner.registry.timing;
        if inner.leadership.borrow().leader.is_some() {
            return;
        }
        if inner.registry.active_peers().len() >= others_needed {
            return campaign(&inner.raft).await;
        }
        drop(inner);
        tokio::time::sleep(timing.heartbeat / 2).await;
    }
}

/// A member that is to vote becomes a voter once it is this close to the end of the log.
const CLOSE_ENTRIES: u64 = 256;

/// Checks the members once per heartbeat, until the node is dropped.
pub async fn manage_members(inner: std::sync::Weak<NodeInner>) {
    loop {
        let Some(inner) = inner.upgrade() else { return };
        let node = Node { inner };
        let timing = node.inner.registry.timing;
        if node.leads() {
            node.finish_joint_change().await;
            node.promote_caught_up().await;
        }
        drop(node);
        timing.wait_for_tick(Duration::ZERO).await;
    }
}

impl Node {
    pub(crate) fn leads(&self) -> bool {
        self.inner.leadership.borrow().leader == Some(self.inner.member_id)
    }

    /// A change of voters has two steps. If the leader is lost between them, the next leader takes the second one.
    async fn finish_joint_change(&self) {
        if !self.is_in_joint_config() {
            return;
        }
        let Ok(_one_at_a_time) = self.inner.changing.try_lock() else {
            return;
        };
        match self.change(ChangeMembers::AddVoterIds([].into())).await {
            Ok(()) => tracing::info!("finished a change of the membership that another leader began"),
            Err(error) => tracing::debug!(%error, "could not finish a change of the membership yet"),
        }
    }

    /// Returns whether the first step is committed and the second one was not taken yet.
    fn is_in_joint_config(&self) -> bool {
        let metrics = self.inner.raft.server_metrics();
        let seen = metrics.borrow_watched();
        let (now, committed) = (&seen.membership_config, &seen.committed_membership_config);
        now.membership().get_joint_config().len() > 1 && now.log_id() == committed.log_id()
    }

    async fn promote_caught_up(&self) {
        let Some(id) = self.caught_up_member() else { return };
        let Ok(_one_at_a_time) = self.inner.changing.try_lock() else {
            return;
        };
        match self.change(ChangeMembers::AddVoterIds([id].into())).await {
            Ok(()) => tracing::info!(
                member_id = format!("{id:016x}"),
                "a member has caught up and is a voter now"
            ),
            Err(ChangeError::InProgress) => {}
            Err(error) => {
                tracing::warn!(member_id = format!("{id:016x}"), %error, "a member cannot become a voter yet")
            }
        }
    }

    fn caught_up_member(&self) -> Option<u64> {
        let (members, last_index) = (self.members(), self.last_index());
        let waits = |id: &u64| members.get(id).is_some_and(|peer| !peer.learner);
        let ready = self.followers()?.into_iter().find(|(id, follower)| {
            !follower.votes
                && waits(id)
                && follower.answers_within(self.inner.registry.timing.election)
                && follower.is_within(CLOSE_ENTRIES, last_index)
        });
        ready.map(|(id, _)| id)
    }
}

impl Node {
    /// Transfers leadership and returns once `to` leads. Only the leader can do this.
    pub async fn transfer_leadership(&self, to: u64) -> Result<(), MoveLeaderError> {
        let mut leadership = self.leadership();
        let before = *leadership.borrow_and_update();
        if before.leader != Some(self.inner.member_id) {
            return Err(MoveLeaderError::NotLeader);
        }
        if to == self.inner.member_id {
            return Ok(());
        }
        if !self.voters().contains(&to) {
            return Err(MoveLeaderError::BadTransferee(to));
        }
        self.caught_up(to).await;
        let trigger = self.inner.raft.trigger();
        trigger
            .transfer_leader(to)
            .await
            .map_err(|_| MoveLeaderError::Stopped)?;
        let timeout = 2 * self.inner.registry.timing.election;
        let arrived = leadership.wait_for(|now| now.term > before.term && now.leader.is_some());
        match tokio::time::timeout(timeout, arrived).await {
            Ok(Ok(now)) if now.leader == Some(to) => Ok(()),
            Ok(Ok(_)) | Err(_) => Err(MoveLeaderError::TimedOut),
            Ok(Err(_)) => Err(MoveLeaderError::Stopped),
        }
    }

    /// Waits briefly until a follower has nearly all entries of this leader, so that it can win immediately.
    async fn caught_up(&self, id: u64) {
        let close = async {
            while !self.is_close(id) {
                tokio::time::sleep(self.inner.registry.timing.heartbeat / 10).await;
            }
        };
        // If the follower does not catch up in time, leadership is transferred anyway.
        let _ = tokio::time::timeout(self.inner.registry.timing.election, close).await;
    }

    fn is_close(&self, id: u64) -> bool {
        /// Entries that are usually in flight under load.
        const CLOSE_ENTRIES: u64 = 512;
        let follower = self.followers().and_then(|followers| followers.get(&id).copied());
        follower.is_none_or(|follower| follower.is_within(CLOSE_ENTRIES, self.last_index()))
    }

    /// Transfers leadership to the voter with the most entries, if this member leads and there is one.
    pub async fn yield_leadership(&self) {
        let Some(followers) = self.followers() else { return };
        let may_lead =
            |follower: &Follower| follower.votes && follower.answers_within(self.inner.registry.timing.election);
        let best = followers.iter().filter(|(_, follower)| may_lead(follower));
        let Some((to, _)) = best.max_by_key(|(_, follower)| follower.matched_index) else {
            return;
        };
        match self.transfer_leadership(*to).await {
            Ok(()) => tracing::info!(transferee_id = format!("{to:016x}"), "leadership transfer succeeded"),
            Err(error) => tracing::warn!(%error, "leadership transfer failed"),
        }
    }
}

/// The progress of another member, as known to its leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Follower {
    /// The last entry that is known to be durable there, 0 if there is none.
    pub matched_index: u64,
    /// Time since its last answer. None if it has not answered in this term.
    pub silent_for: Option<Duration>,
    /// Whether it counts for the quorum.
    pub votes: bool,
}

impl Follower {
    /// Returns whether it answered within this time.
    pub(crate) fn answers_within(&self, timeout: Duration) -> bool {
        self.silent_for.is_some_and(|silence| silence < timeout)
    }

    /// Returns whether it lacks at most this many entries of a log that ends at `last_index`.
    pub(crate) fn is_within(&self, entries: u64, last_index: u64) -> bool {
        self.matched_index + entries >= last_index
    }
}

impl Node {
    /// Returns the voters, which form the quorum.
    pub(crate) fn voters(&self) -> BTreeSet<u64> {
        self.inner.raft.voter_ids().collect()
    }

    /// Returns the progress of the other members. None if this member does not lead.
    pub fn followers(&self) -> Option<BTreeMap<u64, Follower>> {
        let metrics = self.inner.raft.metrics();
        let seen = metrics.borrow_watched();
        let (replication, heartbeat) = (seen.replication.as_ref()?, seen.heartbeat.as_ref()?);
        let voters: BTreeSet<u64> = seen.membership_config.membership().voter_ids().collect();
        let others = replication.iter().filter(|(id, _)| **id != seen.id);
        let follower = |(id, matched): (&u64, &Option<_>)| {
            let answered = heartbeat.get(id).and_then(Option::as_ref);
            let follower = Follower {
                matched_index: matched.as_ref().map_or(0, |id| position(id).index),
                silent_for: answered.map(|at| at.elapsed()),
                votes: voters.contains(id),
            };
            (*id, follower)
        };
        Some(others.map(follower).collect())
    }

    /// Returns the last index of this member's log.
    pub fn last_index(&self) -> u64 {
        let metrics = self.inner.raft.metrics();
        let last = metrics.borrow_watched().last_log_index;
        last.map_or(0, |index| index + 1)
    }

    /// Returns for how long each other member has been connected without interruption. Members that are not connected
    /// are missing.
    pub fn active_peers(&self) -> BTreeMap<u64, Duration> {
        self.inner.registry.active_peers()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_is_new_for_one_election_timeout() {
        let (start, timeout) = (Instant::now(), Duration::from_secs(1));
        let mut latest_term = LatestTerm::at_startup(3);
        assert!(!latest_term.is_new(3, start, timeout));
        assert!(latest_term.is_new(4, start, timeout));
        assert!(latest_term.is_new(4, start + timeout / 2, timeout));
        assert!(!latest_term.is_new(4, start + timeout, timeout));
        assert!(latest_term.is_new(5, start + timeout, timeout));
    }
}
