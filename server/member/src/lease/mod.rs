//! Leases: granted and revoked through the log, expired by the leader's clock.
//!
//! The store knows which leases exist and which keys are attached to them; only this crate knows when they expire.
//! Keepalives do not go through the log. A new leader restarts each lease from its full TTL or its last checkpoint, so
//! a lease may live longer than its TTL but never shorter.

mod checkpoint;
mod clock;
mod keepalive;

use std::time::Duration;

use bytes::Bytes;
use taffrail_proto::etcdserverpb::{LeaseGrantRequest, LeaseGrantResponse, LeaseRevokeRequest, LeaseRevokeResponse};
use taffrail_store::{ApplyError, Caller, Response};

use crate::maintenance::quota::LEASE_COST_BYTES;
use crate::read::off_worker;
use crate::write::expect_answer;
use crate::{LeaseError, LogRateLimit, Member, ReadError, WriteError};

pub(crate) use clock::LeaseClock;

/// Expired leases processed in one batch.
const REVOKES_PER_BATCH_MAX: usize = 500;
/// Maximum number of concurrent revocations.
const REVOKES_IN_FLIGHT_MAX: usize = 16;
/// Pause before a new leader retries confirming its leadership.
const RETRY: Duration = Duration::from_millis(20);
/// Pause before another attempt to revoke an expired lease.
const REVOKE_RETRY: Duration = Duration::from_millis(500);

/// The same for a lease whose keys are too large to delete now.
const POSTPONED_RETRY: Duration = Duration::from_secs(5);

static POSTPONED: LogRateLimit = LogRateLimit::new();

/// The remaining time of a lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseTtl {
    /// Seconds until it expires; -1 if the lease does not exist.
    pub remaining_s: i64,
    pub granted_s: i64,
    pub keys: Vec<Bytes>,
}

impl Member {
    /// Grants a lease. With id 0, the member chooses the id. A TTL below the minimum is raised to the minimum.
    pub async fn grant(&self, caller: &Caller, mut grant: LeaseGrantRequest) -> Result<LeaseGrantResponse, LeaseError> {
        if grant.ttl > taffrail_store::Lease::TTL_MAX_S {
            return Err(LeaseError::TtlTooLarge(grant.ttl));
        }
        self.permit_user(caller).map_err(ReadError::from)?;
        self.check_quota(LEASE_COST_BYTES).await?;
        grant.ttl = grant.ttl.max(self.config().lease_ttl_min_s);
        if grant.id == 0 {
            grant.id = self.0.ids.next_lease();
        }
        Ok(expect_answer!(self.propose(caller, grant).await?, LeaseGrant)?)
    }

    /// Revokes a lease and deletes its keys in one revision.
    pub async fn revoke(&self, caller: &Caller, revoke: LeaseRevokeRequest) -> Result<LeaseRevokeResponse, LeaseError> {
        self.permit_user(caller).map_err(ReadError::from)?;
        match self.propose(caller, revoke).await? {
            Response::LeaseRevoke { answer, .. } => Ok(answer),
            _ => Err(WriteError::Unexpected.into()),
        }
    }

    /// Returns all leases known to this member. On the leader, they are sorted by expiry.
    pub async fn leases(&self, caller: &Caller) -> Result<Vec<i64>, LeaseError> {
        self.permit_user(caller).map_err(ReadError::from)?;
        let (view, caller) = (self.view(), caller.clone());
        let leases = off_worker(move || {
            let leases = view.leases()?;
            for lease in &leases {
                view.permit_lease(&caller, lease.id, false)?;
            }
            Ok::<_, ReadError>(leases)
        });
        let leases = leases.await?;
        let clock = &self.0.listener.leases;
        let mut by_end: Vec<_> = leases
            .iter()
            .map(|lease| (clock.deadline(lease.id), lease.id))
            .collect();
        by_end.sort_unstable();
        Ok(by_end.into_iter().map(|(_, id)| id).collect())
    }
}

/// Runs the lease clock for as long as the member runs.
pub(crate) fn spawn_clock(member: &Member) {
    tokio::spawn(run_clock(member.clone()));
}

async fn run_clock(member: Member) {
    let mut leadership = member.leadership();
    loop {
        if let Some(term) = member.leading_term() {
            run_as_leader(&member, term).await;
        }
        if leadership.changed().await.is_err() {
            return;
        }
    }
}

/// Runs from the promotion until the leadership of this term is lost. The check includes the term, because another
/// leader may have renewed leases in between.
async fn run_as_leader(member: &Member, term: u64) {
    let clock = &member.0.listener.leases;
    // Everything granted earlier must be applied here before deadlines are tracked.
    while member.confirm_leadership().await.ok() != Some(term) {
        if member.leading_term() != Some(term) {
            return;
        }
        tokio::time::sleep(RETRY).await;
    }
    clock.promote(term);
    while let Err(error) = track_existing(member).await {
        tracing::error!(%error, "cannot read the leases, none expires until that succeeds");
        if member.leading_term() != Some(term) {
            return clock.demote();
        }
        tokio::time::sleep(REVOKE_RETRY).await;
    }
    let mut leadership = member.leadership();
    while member.leading_term() == Some(term) {
        revoke_due(member, term).await;
        member.checkpoint_due().await;
        tokio::select! {
            () = clock.wait_for_next() => {}
            _ = leadership.changed() => {}
        }
    }
    clock.demote();
}

async fn track_existing(member: &Member) -> Result<(), ReadError> {
    let view = member.view();
    let leases = off_worker(move || view.leases()).await?;
    member
        .0
        .listener
        .leases
        .extend(&leases, member.config().election_timeout);
    Ok(())
}

/// Confirms leadership first: after a pause of this process every lease looks expired, although another leader may have
/// renewed it.
async fn revoke_due(member: &Member, term: u64) {
    use futures::stream::{self, StreamExt};
    let clock = &member.0.listener.leases;
    let due = clock.due(REVOKES_PER_BATCH_MAX);
    if due.is_empty() {
        return;
    }
    let confirmed_term = member.confirm_leadership().await.ok();
    if confirmed_term != Some(term) {
        return due.into_iter().for_each(|id| clock.retry(id, REVOKE_RETRY));
    }
    stream::iter(due)
        .for_each_concurrent(REVOKES_IN_FLIGHT_MAX, |id| expire(member, term, id))
        .await;
}

async fn expire(member: &Member, term: u64, id: i64) {
    let revoke = LeaseRevokeRequest { id };
    let clock = &member.0.listener.leases;
    let _disk = match member.admit_expiry(id).await {
        Ok(reservation) => reservation,
        Err(reason) => {
            if POSTPONED.is_due() {
                tracing::error!(
                    lease = format!("{id:016x}"),
                    reason,
                    "cannot revoke an expired lease yet"
                );
            }
            return clock.retry(id, POSTPONED_RETRY);
        }
    };
    // Meanwhile another leader may have renewed the lease, or a client may have revoked it and granted its ID again.
    if member.leading_term() != Some(term) || !clock.is_ending(id) {
        return clock.retry(id, REVOKE_RETRY);
    }
    let revoked = member.propose_as_leader(&revoke).await;
    match revoked {
        Ok(Response::LeaseRevoke { .. }) => {
            member.metrics().leases_expired.inc();
        }
        // The lease was already revoked.
        Err(WriteError::Refused(ApplyError::LeaseNotFound(_))) => clock.forget_ended(id),
        _ => clock.retry(id, REVOKE_RETRY),
    }
}
