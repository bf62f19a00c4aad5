//! Evidence of whether a member still works, gathered before it is restarted or removed.
//!
//! A member may work although it does not answer the operator. So the kubelet and the other members count as witnesses,
//! and only the time counts in which the member had a pod and this operator was watching.

use jiff::Timestamp;

use super::observe::{Observed, ObservedMember};
use crate::kube::pods;

/// Seconds that a running container gets to answer before a restart is tried.
const SILENT_SECONDS: i64 = 60;
/// Restarts without becoming healthy after which a member is not expected to recover by itself.
const CRASHES_MIN: i32 = 5;
/// A learner that runs without restarts may still be copying data, so its time limit is multiplied by this.
const LEARNER_PATIENCE: i64 = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// It answers the operator and knows a leader.
    pub answers: bool,
    /// The kubelet reports it as ready, which takes a linearizable read and so a quorum.
    pub is_ready: bool,
    /// Another member is connected to it.
    pub has_peers: bool,
    /// Its container is running, whether or not it works.
    pub runs: bool,
    /// How long it has had a pod without being healthy.
    pub failing_seconds: i64,
    /// Restarts since it was last healthy.
    pub restarts: i32,
    /// Its container crashed and waits for the next start.
    pub crashed: bool,
}

impl Evidence {
    pub fn of(observed: &Observed, member: &ObservedMember) -> Self {
        let pod = member.pod.as_ref();
        Self {
            answers: member.facts.as_ref().is_ok_and(|facts| facts.leader_id != 0),
            is_ready: member.is_ready(),
            has_peers: member.data_loss.is_none()
                && member.id().is_some_and(|id| observed.connected_peers.contains(&id)),
            runs: pod.is_some_and(pods::container_runs),
            failing_seconds: failing_seconds(observed, member),
            restarts: restarts(member),
            crashed: pod.is_some_and(pods::has_crashed),
        }
    }

    /// Returns whether the member works for anybody, even if the operator cannot reach it.
    pub fn is_in_use(self) -> bool {
        self.answers || self.is_ready || self.has_peers
    }

    /// Returns whether a restart with the current configuration does no harm.
    pub fn can_be_restarted(self) -> bool {
        !self.is_in_use() && (!self.runs || self.failing_seconds >= SILENT_SECONDS)
    }

    /// Returns whether the member keeps crashing.
    pub fn keeps_crashing(self) -> bool {
        self.crashed && self.restarts >= CRASHES_MIN
    }

    /// Returns whether the time limit for the member to recover has passed. `patience_seconds`: 0 means never.
    pub fn has_failed_for(self, patience_seconds: i64, is_learner: bool) -> bool {
        let copies = is_learner && self.runs && self.restarts == 0;
        let patience_seconds = patience_seconds * if copies { LEARNER_PATIENCE } else { 1 };
        patience_seconds > 0 && !self.is_in_use() && self.failing_seconds >= patience_seconds
    }
}

impl ObservedMember {
    /// Returns the recorded beginning of its failure, unless its pod has another configuration now. That may be the
    /// remedy, so it gets the whole time to start.
    pub fn failing_since(&self) -> Option<&str> {
        let status = self.record.status.as_ref()?;
        match (&self.pod, &status.failing_pod_hash) {
            (Some(pod), Some(hash)) if pods::hash_of(pod) != hash => None,
            _ => status.failing_since.as_deref(),
        }
    }
}

/// Returns how long the member has been failing. The time before this operator started does not count, because nothing
/// could have repaired the member then.
fn failing_seconds(observed: &Observed, member: &ObservedMember) -> i64 {
    let since = member.failing_since().and_then(|since| since.parse::<Timestamp>().ok());
    // A learner that had to wait for a node gets the whole time to start.
    let scheduled = member
        .pod
        .as_ref()
        .filter(|_| member.was_learner())
        .and_then(pods::scheduled_at);
    since.map_or(0, |since| {
        let since = since.max(scheduled.unwrap_or(since));
        (observed.now.as_second() - since.max(observed.watched_since).as_second()).max(0)
    })
}

/// Returns the restarts since the member was last healthy. A new pod starts from zero.
fn restarts(member: &ObservedMember) -> i32 {
    let now = member.pod.as_ref().map_or(0, pods::restarts);
    let status = member.record.status.as_ref();
    let healthy = status.map_or(0, |status| status.restarts_when_healthy);
    if now >= healthy { now - healthy } else { now }
}
