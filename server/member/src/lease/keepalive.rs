//! Keepalive and time to live. The leader answers from its lease clock; other members forward the request to it.

use std::pin::pin;

use taffrail_consensus::ConsensusError;
use taffrail_store::{AuthError, Caller};
use tokio::time::timeout;

use super::clock::Renewal;
use crate::read::off_worker;
use crate::{LeaseError, LeaseTtl, Member, ReadError};

/// A keepalive waits for the leader's store, to see a revocation that another member has acknowledged. It waits only for
/// this part of an election timeout, or a large deletion or a disk that pauses would end leases of healthy clients.
const STORE_WAITS_PER_ELECTION: u32 = 5;

impl Member {
    /// Renews a lease and returns its TTL in seconds, or 0 if the lease does not exist.
    pub async fn keep_alive(&self, caller: &Caller, id: i64) -> Result<i64, LeaseError> {
        self.permit_user(caller).map_err(ReadError::from)?;
        let view = self.view();
        if !view.is_admin(caller) {
            // This checks every key attached to the lease.
            let caller = caller.clone();
            off_worker(move || view.permit_lease(&caller, id, true)).await?;
        }
        let kept = timeout(self.config().request_timeout, self.keep_alive_by_leader(id)).await;
        kept.unwrap_or(Err(ReadError::TimedOut.into()))
    }

    /// A keepalive can be retried safely: it only ever extends a lease.
    async fn keep_alive_by_leader(&self, id: i64) -> Result<i64, LeaseError> {
        loop {
            let leader = self.wait_for_leader().await.ok_or(STOPPED)?;
            if leader == self.id() {
                return self.keep_alive_here(id).await;
            }
            if let Some(ttl_s) = self.request_keep_alive(leader, id).await {
                return Ok(ttl_s);
            }
            self.pause_and_wait_for_leader().await;
        }
    }

    /// Confirms leadership before renewing, so that no other leader can revoke the lease in the meantime.
    pub(crate) async fn keep_alive_here(&self, id: i64) -> Result<i64, LeaseError> {
        let mut barrier = pin!(self.confirm_leadership());
        let passed = timeout(self.config().election_timeout / STORE_WAITS_PER_ELECTION, &mut barrier).await;
        let is_behind = passed.is_err();
        let term = match passed {
            Ok(term) => term,
            Err(_) => Box::pin(self.confirm_quorum()).await,
        };
        let term = term.map_err(|_| LeaseError::NotPrimary)?;
        if let Some(ttl_s) = self.0.listener.leases.renew_without_store(term, id) {
            self.metrics().leases_renewed.inc();
            return Ok(ttl_s);
        }
        if is_behind {
            barrier.await.map_err(|_| LeaseError::NotPrimary)?;
        }
        Box::pin(self.renew_stored(id)).await
    }

    /// Call this after a read barrier.
    async fn renew_stored(&self, id: i64) -> Result<i64, LeaseError> {
        loop {
            let changed = self.0.listener.leases.changed();
            tokio::pin!(changed);
            changed.as_mut().enable();
            let Some(lease) = self.view().lease(id).map_err(ReadError::from)? else {
                return Ok(0);
            };
            match self.0.listener.leases.renew(id, lease.ttl_s) {
                Renewal::Renewed => {
                    self.clear_checkpoint(id, lease.remaining_ttl_s).await?;
                    self.metrics().leases_renewed.inc();
                    return Ok(lease.ttl_s);
                }
                Renewal::Unknown if !self.is_leader() => return Err(LeaseError::NotPrimary),
                Renewal::Ending | Renewal::Replicating | Renewal::Unknown => self.wait_for(changed).await?,
            }
        }
    }

    async fn wait_for(&self, changed: impl Future<Output = ()>) -> Result<(), LeaseError> {
        let waited = timeout(self.config().request_timeout, changed).await;
        waited.map_err(|_| ReadError::TimedOut.into())
    }

    /// Returns the remaining TTL of a lease and, with `keys`, the keys attached to it.
    pub async fn time_to_live(&self, caller: &Caller, id: i64, keys: bool) -> Result<LeaseTtl, LeaseError> {
        self.permit_user(caller).map_err(ReadError::from)?;
        let before = self.view();
        if keys {
            let (view, caller) = (before.clone(), caller.clone());
            off_worker(move || view.permit_lease(&caller, id, false)).await?;
        }
        let left = timeout(self.config().request_timeout, self.time_to_live_by_leader(id, keys)).await;
        let auth_changed = before.auth().enabled() && self.view().auth().revision() != before.auth().revision();
        if keys && auth_changed {
            return Err(ReadError::Denied(AuthError::OldRevision).into());
        }
        left.unwrap_or(Err(ReadError::TimedOut.into()))
    }

    async fn time_to_live_by_leader(&self, id: i64, keys: bool) -> Result<LeaseTtl, LeaseError> {
        loop {
            let leader = self.wait_for_leader().await.ok_or(STOPPED)?;
            if leader == self.id() {
                return self.time_to_live_here(id, keys).await;
            }
            if let Some(left) = self.request_time_to_live(leader, id, keys).await {
                return Ok(left);
            }
            self.pause_and_wait_for_leader().await;
        }
    }

    pub(crate) async fn time_to_live_here(&self, id: i64, keys: bool) -> Result<LeaseTtl, LeaseError> {
        self.confirm_leadership().await.map_err(|_| LEADER_CHANGED)?;
        let view = self.view();
        let Some(lease) = view.lease(id).map_err(ReadError::from)? else {
            return Ok(LeaseTtl {
                remaining_s: -1,
                granted_s: 0,
                keys: Vec::new(),
            });
        };
        let keys = if keys {
            off_worker(move || view.lease_keys(id)).await?
        } else {
            Vec::new()
        };
        Ok(LeaseTtl {
            remaining_s: self.remaining_s(id, lease.ttl_s),
            granted_s: lease.ttl_s,
            keys,
        })
    }

    /// Returns whole seconds, rounded down as in etcd. A lease that the clock does not track yet has its full TTL left.
    fn remaining_s(&self, id: i64, ttl_s: i64) -> i64 {
        let now = tokio::time::Instant::now();
        match self.0.listener.leases.deadline(id) {
            Some(at) => at.saturating_duration_since(now).as_secs() as i64,
            None => ttl_s,
        }
    }
}

const STOPPED: LeaseError = LeaseError::Read(ReadError::Barrier(ConsensusError::Stopped));
const LEADER_CHANGED: LeaseError = LeaseError::Read(ReadError::Barrier(ConsensusError::LeaderChanged));
