//! The deadlines of leases, kept by the leader. They are empty on a follower.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use taffrail_store::Lease;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::checkpoint::Checkpoints;

#[derive(Default)]
pub(crate) struct LeaseClock {
    deadlines: Mutex<Deadlines>,
    /// Notified when a deadline moves forward or a lease is removed.
    changed: Notify,
}

#[derive(Default)]
struct Deadlines {
    /// The term in which this member leads.
    term: Option<u64>,
    by_id: HashMap<i64, LeaseDeadline>,
    queue: BTreeSet<(Instant, i64)>,
    checkpoints: Checkpoints,
    /// Leases whose remaining time is being replicated.
    replicating: HashSet<i64>,
    /// Leases that may have a checkpoint in the store.
    checkpointed: HashSet<i64>,
    /// Leases that were revoked since the promotion. None once the existing leases are added.
    revoked_early: Option<HashSet<i64>>,
}

#[derive(Clone, Copy)]
struct LeaseDeadline {
    at: Instant,
    ttl_s: i64,
    /// The lease has expired and its revocation is in progress, so it can no longer be renewed.
    ending: bool,
}

/// Result of a keepalive.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Renewal {
    Renewed,
    /// The lease is expiring. Wait until it is revoked before answering.
    Ending,
    /// The remaining time is being replicated. A renewal must come after that, or the next leader would continue from
    /// the time before it.
    Replicating,
    Unknown,
}

impl LeaseClock {
    fn lock(&self) -> MutexGuard<'_, Deadlines> {
        self.deadlines.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets the checkpoint interval. None, the default, disables checkpoints.
    pub fn checkpoint_every(&self, interval: Option<Duration>) {
        self.lock().checkpoints = Checkpoints::new(interval);
    }

    /// Called when a grant was applied.
    pub fn granted(&self, id: i64, ttl_s: i64) {
        let mut deadlines = self.lock();
        if deadlines.term.is_some() {
            deadlines.set(id, Instant::now() + seconds(ttl_s), ttl_s);
            self.changed.notify_waiters();
        }
    }

    /// Starts tracking leases that are granted from now on. Existing leases are added by [`LeaseClock::extend`]; read
    /// them after this call, so that none is missed.
    pub fn promote(&self, term: u64) {
        let mut deadlines = self.lock();
        deadlines.term = Some(term);
        deadlines.revoked_early = Some(HashSet::new());
    }

    /// Adds existing leases with their remaining TTL, plus `grace` for keepalives that the previous leader
    /// acknowledged. Skips ids that were granted or revoked since the promotion, because `leases` may be older than
    /// that.
    pub fn extend(&self, leases: &[Lease], grace: Duration) {
        let mut deadlines = self.lock();
        let now = Instant::now();
        let revoked = deadlines.revoked_early.take().unwrap_or_default();
        for lease in leases {
            if deadlines.by_id.contains_key(&lease.id) || revoked.contains(&lease.id) {
                continue;
            }
            let ttl_s = if lease.remaining_ttl_s > 0 {
                deadlines.checkpointed.insert(lease.id);
                lease.remaining_ttl_s
            } else {
                lease.ttl_s
            };
            deadlines.set(lease.id, now + seconds(ttl_s) + grace, lease.ttl_s);
        }
        drop(deadlines);
        self.changed.notify_waiters();
    }

    pub fn demote(&self) {
        let mut deadlines = self.lock();
        let checkpoints = deadlines.checkpoints.cleared();
        *deadlines = Deadlines {
            checkpoints,
            ..Deadlines::default()
        };
        drop(deadlines);
        self.changed.notify_waiters();
    }

    /// Returns up to `leases_max` expired leases and marks them as ending.
    pub fn due(&self, leases_max: usize) -> Vec<i64> {
        let mut deadlines = self.lock();
        let now = Instant::now();
        let due: Vec<_> = deadlines
            .queue
            .iter()
            .take_while(|(at, _)| *at <= now)
            .take(leases_max)
            .copied()
            .collect();
        for entry in &due {
            deadlines.queue.remove(entry);
            if let Some(lease) = deadlines.by_id.get_mut(&entry.1) {
                lease.ending = true;
            }
        }
        due.into_iter().map(|(_, id)| id).collect()
    }

    pub fn is_ending(&self, id: i64) -> bool {
        self.lock().by_id.get(&id).is_some_and(|lease| lease.ending)
    }

    /// Schedules the revocation of an expired lease again after `pause`, because it got no response.
    pub fn retry(&self, id: i64, pause: Duration) {
        let mut deadlines = self.lock();
        let at = Instant::now() + pause;
        // Skip a lease that was granted again with the same id: it has its own deadline.
        if let Some(lease) = deadlines.by_id.get_mut(&id).filter(|lease| lease.ending) {
            lease.at = at;
            deadlines.queue.insert((at, id));
        }
    }

    /// Called when a revocation was applied.
    pub fn forget(&self, id: i64) {
        if let Some(revoked) = &mut self.lock().revoked_early {
            revoked.insert(id);
        }
        self.forget_if(id, |_| true);
    }

    /// Removes an expired lease that no longer exists in the store.
    pub fn forget_ended(&self, id: i64) {
        self.forget_if(id, |lease| lease.ending);
    }

    fn forget_if(&self, id: i64, condition: impl FnOnce(&LeaseDeadline) -> bool) {
        let mut deadlines = self.lock();
        if !deadlines.by_id.get(&id).is_some_and(condition) {
            return;
        }
        if let Some(lease) = deadlines.by_id.remove(&id) {
            deadlines.queue.remove(&(lease.at, id));
            deadlines.checkpoints.cancel(id);
            // A checkpoint on its way also applies to a lease that is granted with the same id before it.
            if !deadlines.replicating.contains(&id) {
                deadlines.checkpointed.remove(&id);
            }
        }
        drop(deadlines);
        self.changed.notify_waiters();
    }

    pub(super) fn renew(&self, id: i64, ttl_s: i64) -> Renewal {
        self.lock().renew(id, ttl_s)
    }

    /// Renews a lease and returns its TTL, unless that takes a look at the store. `term` was confirmed by a quorum.
    pub(super) fn renew_without_store(&self, term: u64, id: i64) -> Option<i64> {
        let mut deadlines = self.lock();
        let ttl_s = deadlines.by_id.get(&id)?.ttl_s;
        let knows_all = deadlines.term == Some(term) && !deadlines.checkpointed.contains(&id);
        (knows_all && deadlines.renew(id, ttl_s) == Renewal::Renewed).then_some(ttl_s)
    }

    /// Returns ids and remaining seconds of up to `leases_max` leases whose checkpoint is due. They cannot be renewed
    /// until [`LeaseClock::replicated`] is called.
    pub fn due_checkpoints(&self, leases_max: usize) -> Vec<(i64, i64)> {
        let mut deadlines = self.lock();
        let now = Instant::now();
        let due = deadlines.checkpoints.due(now, leases_max);
        let mut left = Vec::with_capacity(due.len());
        for id in due {
            let Some(&LeaseDeadline { at, ttl_s, .. }) = deadlines.by_id.get(&id) else {
                continue;
            };
            deadlines.checkpoints.schedule(id, now, at);
            let left_s = at.saturating_duration_since(now).as_secs_f64().ceil() as i64;
            if left_s > 0 && left_s < ttl_s {
                left.push((id, left_s));
            }
        }
        deadlines.replicating.extend(left.iter().map(|(id, _)| id));
        deadlines.checkpointed.extend(left.iter().map(|(id, _)| id));
        left
    }

    pub fn replicated(&self) {
        self.lock().replicating.clear();
        self.changed.notify_waiters();
    }

    /// Resolves when any lease changes; the caller then checks its own lease again.
    pub(super) fn changed(&self) -> tokio::sync::futures::Notified<'_> {
        self.changed.notified()
    }

    pub fn deadline(&self, id: i64) -> Option<Instant> {
        self.lock().by_id.get(&id).map(|lease| lease.at)
    }

    /// Waits until a lease expires or a checkpoint is due, or until that may have changed.
    pub async fn wait_for_next(&self) {
        // Created first, so that it notices a change that follows the look at the deadlines.
        let changed = self.changed.notified();
        let next = self.lock().next();
        let due = async {
            match next {
                Some(at) => tokio::time::sleep_until(at).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            () = due => {}
            () = changed => {}
        }
    }
}

impl Deadlines {
    fn renew(&mut self, id: i64, ttl_s: i64) -> Renewal {
        match self.by_id.get(&id) {
            None => Renewal::Unknown,
            Some(lease) if lease.ending || lease.at <= Instant::now() => Renewal::Ending,
            Some(_) if self.replicating.contains(&id) => Renewal::Replicating,
            Some(_) => {
                self.set(id, Instant::now() + seconds(ttl_s), ttl_s);
                Renewal::Renewed
            }
        }
    }

    fn set(&mut self, id: i64, at: Instant, ttl_s: i64) {
        let lease = LeaseDeadline {
            at,
            ttl_s,
            ending: false,
        };
        if let Some(old) = self.by_id.insert(id, lease) {
            self.queue.remove(&(old.at, id));
        }
        self.queue.insert((at, id));
        self.checkpoints.schedule(id, Instant::now(), at);
    }

    fn next(&self) -> Option<Instant> {
        let expires = self.queue.first().map(|(at, _)| *at);
        expires.into_iter().chain(self.checkpoints.next()).min()
    }
}

fn seconds(ttl_s: i64) -> Duration {
    Duration::from_secs(ttl_s.max(0) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TERM: u64 = 4;

    fn lease(id: i64, ttl_s: i64) -> Lease {
        Lease {
            id,
            ttl_s,
            remaining_ttl_s: 0,
        }
    }

    fn leading(leases: &[Lease], grace: Duration) -> LeaseClock {
        let clock = LeaseClock::default();
        clock.promote(TERM);
        clock.extend(leases, grace);
        clock
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_is_not_renewed_while_its_remaining_time_is_replicated() {
        let clock = LeaseClock::default();
        clock.checkpoint_every(Some(Duration::from_secs(5)));
        clock.promote(TERM);
        clock.extend(&[lease(1, 60)], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(clock.due_checkpoints(9), [(1, 55)]);
        assert_eq!(clock.renew(1, 60), Renewal::Replicating);
        clock.replicated();
        assert_eq!(clock.renew(1, 60), Renewal::Renewed);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_expires_after_its_ttl_and_not_before() {
        let clock = leading(&[lease(1, 10)], Duration::ZERO);
        tokio::time::advance(Duration::from_millis(9_999)).await;
        assert!(clock.due(10).is_empty());
        tokio::time::advance(Duration::from_millis(1)).await;
        assert_eq!(clock.due(10), [1]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_clock_sleeps_until_something_is_due() {
        let clock = LeaseClock::default();
        clock.checkpoint_every(Some(Duration::from_secs(10)));
        clock.promote(TERM);
        let idle = tokio::time::timeout(Duration::from_secs(1_000), clock.wait_for_next()).await;
        assert!(idle.is_err(), "there is no lease");
        clock.extend(&[lease(1, 15)], Duration::ZERO);
        let start = Instant::now();
        clock.wait_for_next().await;
        assert_eq!(start.elapsed().as_secs(), 10);
        assert_eq!(clock.due_checkpoints(10), [(1, 5)]);
        clock.wait_for_next().await;
        assert_eq!(start.elapsed().as_secs(), 15);
        assert_eq!(clock.due(10), [1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_renewal_restarts_the_ttl() {
        let clock = leading(&[lease(1, 10)], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(9)).await;
        assert_eq!(clock.renew(1, 10), Renewal::Renewed);
        tokio::time::advance(Duration::from_secs(9)).await;
        assert!(clock.due(10).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_living_lease_of_this_term_is_renewed_without_the_store() {
        let clock = leading(&[lease(1, 10), lease(2, 10)], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(9)).await;
        assert_eq!(clock.renew_without_store(TERM, 1), Some(10));
        assert_eq!(clock.renew_without_store(TERM + 2, 2), None);
        assert_eq!(clock.renew_without_store(TERM, 3), None);
        tokio::time::advance(Duration::from_secs(9)).await;
        assert_eq!(clock.renew_without_store(TERM, 2), None);
        assert_eq!(clock.due(10), [2]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_may_have_a_checkpoint_is_not_renewed_without_the_store() {
        let clock = LeaseClock::default();
        clock.checkpoint_every(Some(Duration::from_secs(5)));
        clock.promote(TERM);
        let inherited = Lease {
            remaining_ttl_s: 3,
            ..lease(1, 60)
        };
        clock.extend(&[inherited, lease(2, 60)], Duration::ZERO);
        assert_eq!(clock.renew_without_store(TERM, 1), None);
        tokio::time::advance(Duration::from_secs(5)).await;
        assert_eq!(clock.due_checkpoints(9), [(2, 55)]);
        clock.forget(2);
        clock.granted(2, 60);
        clock.replicated();
        assert_eq!(clock.renew_without_store(TERM, 2), None);
        clock.forget(2);
        clock.granted(2, 7);
        assert_eq!(clock.renew_without_store(TERM, 2), Some(7));
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_that_is_revoked_while_a_new_leader_reads_the_leases_stays_revoked() {
        let clock = LeaseClock::default();
        clock.promote(TERM);
        clock.forget(1);
        clock.extend(&[lease(1, 10)], Duration::ZERO);
        assert_eq!(clock.renew_without_store(TERM, 1), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_expired_lease_cannot_be_renewed() {
        let clock = leading(&[lease(1, 10)], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(clock.renew(1, 10), Renewal::Ending);
        clock.due(10);
        assert_eq!(clock.renew(1, 10), Renewal::Ending);
        clock.forget(1);
        assert_eq!(clock.renew(1, 10), Renewal::Unknown);
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_leader_adds_its_grace() {
        let clock = leading(&[lease(1, 10)], Duration::from_secs(1));
        tokio::time::advance(Duration::from_secs(10)).await;
        assert!(clock.due(10).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn the_remaining_ttl_of_a_long_lease_is_checkpointed_at_every_interval() {
        let clock = LeaseClock::default();
        clock.checkpoint_every(Some(Duration::from_secs(10)));
        clock.promote(TERM);
        clock.extend(&[lease(1, 25), lease(2, 10)], Duration::ZERO);
        assert!(clock.due_checkpoints(10).is_empty());
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(clock.due_checkpoints(10), [(1, 15)]);
        assert!(clock.due_checkpoints(10).is_empty());
        tokio::time::advance(Duration::from_secs(10)).await;
        assert_eq!(clock.due_checkpoints(10), [(1, 5)]);
        tokio::time::advance(Duration::from_secs(10)).await;
        assert!(
            clock.due_checkpoints(10).is_empty(),
            "no longer than an interval was left"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_leader_continues_from_the_checkpoint() {
        let checkpointed = Lease {
            remaining_ttl_s: 3,
            ..lease(1, 10)
        };
        let clock = leading(&[checkpointed], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(3)).await;
        assert_eq!(clock.due(10), [1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_tracks_no_deadlines() {
        let clock = LeaseClock::default();
        clock.granted(1, 1);
        tokio::time::advance(Duration::from_secs(2)).await;
        assert!(clock.due(10).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_lease_granted_again_while_it_expires_has_its_full_ttl() {
        let clock = leading(&[], Duration::ZERO);
        clock.granted(1, 1);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.due(10), [1]);
        // While the revocation is in progress, a client revokes the lease and grants the id again.
        clock.forget(1);
        clock.granted(1, 10);
        clock.forget_ended(1);
        clock.retry(1, Duration::from_secs(1));
        clock.extend(&[lease(1, 2)], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(9)).await;
        assert!(clock.due(10).is_empty());
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.due(10), [1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_revoked_lease_is_not_revoked_again_by_a_scheduled_retry() {
        let clock = leading(&[], Duration::ZERO);
        clock.granted(1, 1);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.due(10), [1]);
        clock.retry(1, Duration::from_secs(1));
        clock.forget(1);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(clock.due(10).is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_revocation_without_response_is_retried() {
        let clock = leading(&[lease(1, 1)], Duration::ZERO);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.due(10), [1]);
        clock.retry(1, Duration::from_secs(1));
        assert!(clock.due(10).is_empty());
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.due(10), [1]);
    }
}
