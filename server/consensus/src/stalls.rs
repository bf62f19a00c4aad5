//! Detects what hangs while raft continues: the disk of the log, the store, or a follower.
//!
//! The other members do not notice the first two, because heartbeats are still sent and answered.

use std::sync::Weak;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;

use crate::Node;
use crate::node::NodeInner;
use crate::types::position_or_none;

/// Number of election timeouts that a leader waits for its store to finish a batch. An entry that takes long does so on
/// every member, so another leader would not be faster. Only a store that hangs is worth an election.
const SLOW_APPLY_ELECTIONS_MAX: u32 = 10;

/// Checks once per heartbeat, until the node is dropped.
pub async fn watch_stalls(inner: Weak<NodeInner>) {
    // How long this member has led while its store was working on the same batch. Counted by checks and not by the
    // clock, because a process that was paused has not waited for its store.
    let mut hanging = Duration::ZERO;
    while let Some(inner) = inner.upgrade() {
        let node = Node { inner };
        let timing = node.inner.registry.timing;
        if node.leads() {
            let is_applying = node.inner.shared.applying_for() >= timing.election;
            hanging = if is_applying {
                hanging + timing.heartbeat
            } else {
                Duration::ZERO
            };
            node.send_laggards_a_snapshot();
            node.yield_leadership_if_stalled(hanging).await;
        } else {
            hanging = Duration::ZERO;
        }
        drop(node);
        timing.wait_for_tick(Duration::ZERO).await;
    }
}

impl Node {
    /// Followers would continue to follow a leader that cannot store anything, and all requests to it would hang.
    async fn yield_leadership_if_stalled(&self, applying: Duration) {
        let (timeout, writing) = (self.inner.registry.timing.election, self.stalled_for());
        let is_stalled = writing >= timeout || applying >= SLOW_APPLY_ELECTIONS_MAX * timeout;
        if !is_stalled {
            return;
        }
        tracing::warn!(
            ?writing,
            ?applying,
            "the disk of the log or the store hangs, transferring leadership"
        );
        self.yield_leadership().await;
        tokio::time::sleep(timeout).await;
    }

    /// Raft does not purge entries that are being sent to a follower. A follower that stores entries more slowly than
    /// they arrive keeps the log growing. Once the log is too large, the follower gets the whole state instead.
    fn send_laggards_a_snapshot(&self) {
        let raft = &self.inner.raft;
        let snapshot = position_or_none(raft.metrics().borrow_watched().snapshot.as_ref());
        let kept_from = snapshot.index.saturating_sub(raft.config().max_in_snapshot_log_to_keep);
        self.abandon_followers_before(kept_from);
    }

    /// Stops sending entries to followers that lack this one, if the log is too large to wait for them.
    pub(crate) fn abandon_followers_before(&self, kept_from: u64) {
        if !self.with_log(crate::log::Log::is_large).unwrap_or(false) {
            return;
        }
        for (id, follower) in self.followers().unwrap_or_default() {
            if follower.matched_index < kept_from {
                self.inner.registry.too_far_behind(id).notify_waiters();
            }
        }
    }

    /// Returns how long the current write to the log has taken so far.
    pub fn stalled_for(&self) -> Duration {
        self.with_log(crate::log::Log::stalled_for).unwrap_or_default()
    }

    /// Returns None once the node has stopped.
    pub(crate) fn with_log<T>(&self, ask: impl FnOnce(&crate::log::Log) -> T) -> Option<T> {
        let open = self
            .inner
            .open
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        open.as_ref().map(|open| ask(&open.log))
    }
}
