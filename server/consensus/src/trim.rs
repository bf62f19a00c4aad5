//! Purges the raft log by its size on disk. Raft itself purges only by the number of entries.

use std::sync::Weak;
use std::time::Duration;

use openraft::async_runtime::WatchReceiver;

use crate::Node;
use crate::log::Log;
use crate::node::NodeInner;
use crate::types::position_or_none;

/// Checks once per heartbeat, until the node is dropped.
pub async fn limit_log_size(inner: Weak<NodeInner>) {
    while let Some(inner) = inner.upgrade() {
        let timing = inner.registry.timing;
        Node { inner }.trim_log().await;
        timing.wait_for_tick(Duration::ZERO).await;
    }
}

impl Node {
    /// While the disk is short of space, the log keeps no segments for members that are away.
    pub fn set_disk_short(&self, is_short: bool) {
        self.with_log(|log| log.set_disk_short(is_short));
    }

    async fn trim_log(&self) {
        let Some(wanted) = self.excess_up_to(self.progress().applied_index) else {
            return;
        };
        let covered = self.snapshot_up_to(wanted).await;
        // A follower may have returned in the meantime.
        let Some(up_to) = self.excess_up_to(covered) else {
            return;
        };
        // openraft counts entries from zero. This fails only if the node has stopped, which is noticed elsewhere.
        let _ = self.inner.raft.trigger().purge_log(up_to - 1).await;
        self.abandon_followers_before(up_to);
    }

    /// Returns the index up to which the log should be purged. Followers that are in contact or receive a snapshot
    /// keep their entries until the log is too large for that.
    fn excess_up_to(&self, index_max: u64) -> Option<u64> {
        let excess = self.with_log(|log| log.excess_up_to(index_max))??;
        if self.with_log(Log::is_large)? {
            return Some(excess);
        }
        if self.inner.registry.needs_log() {
            return None;
        }
        let timeout = self.inner.registry.timing.election;
        let followers = self.followers().unwrap_or_default();
        let active = followers.values().filter(|follower| follower.answers_within(timeout));
        let index_max = active.map(|follower| follower.matched_index).fold(excess, u64::min);
        self.with_log(|log| log.excess_up_to(index_max))?
    }

    /// Takes a raft snapshot unless the last one covers this index. Waits for it at most one heartbeat, and returns
    /// the last index that is covered by then.
    async fn snapshot_up_to(&self, index: u64) -> u64 {
        let raft = &self.inner.raft;
        let mut metrics = raft.metrics();
        let covered_index = || position_or_none(raft.metrics().borrow_watched().snapshot.as_ref()).index;
        if covered_index() < index && raft.trigger().snapshot().await.is_ok() {
            let covered = async { while covered_index() < index && metrics.changed().await.is_ok() {} };
            let _ = tokio::time::timeout(self.inner.registry.timing.heartbeat, covered).await;
        }
        covered_index()
    }
}
