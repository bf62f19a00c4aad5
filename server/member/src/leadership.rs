//! The current leader, how long this member has known it, and what that means for requests.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use taffrail_consensus::{ConsensusError, Leadership, MoveLeaderError};
use tokio::sync::watch;
use tokio::time::Instant;

use crate::Member;
use crate::error::Timeout;

/// Pause before retrying a request that failed for lack of a leader.
const RETRY: Duration = Duration::from_millis(20);

/// Election timeouts without a leader after which streams that require a leader end (etcd interceptor.go,
/// maxNoLeaderCnt).
const LEADERLESS_ELECTIONS: u32 = 3;

/// When this member learned of the current or last leader.
#[derive(Default)]
pub(crate) struct LeaderHistory(Mutex<Option<Instant>>);

impl LeaderHistory {
    fn since(&self) -> Option<Instant> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn changed(&self) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
    }
}

/// Records changes of the leader for as long as the member runs.
pub(crate) fn follow(member: &Member) {
    let (member, mut leadership) = (member.clone(), member.leadership());
    tokio::spawn(async move {
        let mut last = None;
        loop {
            let leader = leadership.borrow_and_update().leader;
            if leader.is_some() && leader != last {
                member.0.leaders.changed();
                last = leader;
            }
            if leadership.changed().await.is_err() {
                return;
            }
        }
    });
}

impl Member {
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.0.node.leadership()
    }

    pub fn is_leader(&self) -> bool {
        self.leader() == Some(self.id())
    }

    pub fn leader(&self) -> Option<u64> {
        self.0.node.leadership().borrow().leader
    }

    /// Returns the current term if this member is the leader.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        let now = *self.0.node.leadership().borrow();
        (now.leader == Some(self.id())).then_some(now.term)
    }

    /// Confirms that this member was the leader after the call began and has applied everything acknowledged before. A
    /// barrier confirmed by another leader is not enough: this member must have led in one term the whole time.
    pub(crate) async fn confirm_leadership(&self) -> Result<u64, ConsensusError> {
        self.term_throughout(self.0.node.try_barrier()).await
    }

    /// Like [`Member::confirm_leadership`], but the store may be behind.
    pub(crate) async fn confirm_quorum(&self) -> Result<u64, ConsensusError> {
        self.term_throughout(self.0.node.confirm_quorum()).await
    }

    async fn term_throughout(
        &self,
        confirmation: impl Future<Output = Result<(), ConsensusError>>,
    ) -> Result<u64, ConsensusError> {
        let before = self.leading_term().ok_or(ConsensusError::NoLeader)?;
        confirmation.await?;
        match self.leading_term() {
            Some(after) if after == before => Ok(after),
            _ => Err(ConsensusError::LeaderChanged),
        }
    }

    /// Waits without a timeout until there is a leader. Returns None if this member has stopped.
    pub(crate) async fn wait_for_leader(&self) -> Option<u64> {
        let mut leadership = self.leadership();
        let led = leadership.wait_for(|leadership| leadership.leader.is_some()).await;
        led.ok().and_then(|leadership| leadership.leader)
    }

    /// Pauses first, because the member that is known as the leader may not have learned it yet, or may have lost the
    /// leadership.
    pub(crate) async fn pause_and_wait_for_leader(&self) {
        tokio::time::sleep(RETRY).await;
        self.wait_for_leader().await;
    }

    /// Resolves once there has been no leader for several election timeouts. Streams get more time than requests,
    /// because reopening them is expensive for clients.
    pub fn leaderless(&self) -> impl Future<Output = ()> + Send + 'static {
        let patience = LEADERLESS_ELECTIONS * self.config().election_timeout;
        let mut leadership = self.leadership();
        async move {
            while leadership.wait_for(|now| now.leader.is_none()).await.is_ok() {
                let led = leadership.wait_for(|now| now.leader.is_some());
                if tokio::time::timeout(patience, led).await.is_err() {
                    return;
                }
            }
            // The member has stopped, which ends streams anyway.
            std::future::pending().await
        }
    }

    /// Transfers leadership. Returns once `target` is the leader.
    pub async fn move_leader(&self, target: u64) -> Result<(), MoveLeaderError> {
        if !self.is_leader() {
            return Err(MoveLeaderError::NotLeader);
        }
        let may_lead = self.0.node.members().get(&target).is_some_and(|peer| !peer.learner);
        if !may_lead {
            return Err(MoveLeaderError::BadTransferee(target));
        }
        if target == self.id() {
            return Ok(());
        }
        tracing::info!(target = format!("{target:x}"), "leadership transfer starting");
        self.0.node.transfer_leadership(target).await
    }

    /// Returns the probable reason why a request that began at `started` timed out waiting for consensus.
    pub(crate) fn timeout_since(&self, started: Instant) -> Timeout {
        let active_peers = self.0.node.active_peers();
        TimeoutContext {
            waited: started.elapsed(),
            known_for: self.0.leaders.since().map(|since| since.elapsed()),
            election_timeout: self.config().election_timeout,
            leader: self.leader(),
            own: self.id(),
            members: self.0.node.members().len(),
            active_peers: &active_peers,
        }
        .explain()
    }
}

struct TimeoutContext<'a> {
    waited: Duration,
    /// How long the leader has been known.
    known_for: Option<Duration>,
    election_timeout: Duration,
    leader: Option<u64>,
    own: u64,
    members: usize,
    active_peers: &'a BTreeMap<u64, Duration>,
}

impl TimeoutContext<'_> {
    fn explain(&self) -> Timeout {
        let TimeoutContext { waited, leader, .. } = *self;
        let led_before = |known_for| waited > known_for && waited < known_for + 2 * self.election_timeout;
        if self.known_for.is_some_and(led_before) {
            return Timeout::LeaderFailed;
        }
        let reached = match leader {
            None => true,
            Some(leader) if leader == self.own => self.reached_quorum(),
            Some(leader) => self.active_peers.get(&leader).is_some_and(|touch| *touch > waited),
        };
        if reached {
            Timeout::Unexplained
        } else {
            Timeout::ConnectionLost
        }
    }

    fn reached_quorum(&self) -> bool {
        let others = self.active_peers.values().filter(|touch| **touch > self.waited).count();
        others + 1 > self.members / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn explain(leader: Option<u64>, known_for_s: u32, active_peers: &[(u64, u32)]) -> Timeout {
        let active_peers = active_peers.iter().map(|(id, s)| (*id, *s * SECOND)).collect();
        TimeoutContext {
            waited: 7 * SECOND,
            known_for: Some(known_for_s * SECOND),
            election_timeout: SECOND,
            leader,
            own: 1,
            members: 3,
            active_peers: &active_peers,
        }
        .explain()
    }

    #[test]
    fn a_timeout_after_a_change_of_leader_says_so() {
        assert_eq!(explain(Some(2), 6, &[(2, 60)]), Timeout::LeaderFailed);
        assert_eq!(explain(Some(2), 60, &[(2, 60)]), Timeout::Unexplained);
        assert_eq!(explain(Some(2), 4, &[(2, 60)]), Timeout::Unexplained);
    }

    #[test]
    fn an_unreachable_leader_means_a_lost_connection() {
        assert_eq!(explain(Some(2), 60, &[(3, 60)]), Timeout::ConnectionLost);
        assert_eq!(explain(Some(2), 60, &[(2, 3)]), Timeout::ConnectionLost);
        assert_eq!(explain(None, 60, &[]), Timeout::Unexplained);
    }

    #[test]
    fn a_leader_without_its_quorum_means_a_lost_connection() {
        assert_eq!(explain(Some(1), 60, &[]), Timeout::ConnectionLost);
        assert_eq!(explain(Some(1), 60, &[(2, 60)]), Timeout::Unexplained);
    }
}
