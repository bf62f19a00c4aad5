//! Checks that leases last as long as was acknowledged.

use std::collections::HashMap;

use super::known::KnownRevisions;
use super::replay::Replayed;
use super::report::{Guarantee, Report};
use crate::history::show::Seconds;
use crate::history::{Body, History, Operation, Request, Step};

/// A second on the clock of the leader, which may run faster than that of the clients.
const TTL_SECOND_MICROS_MIN: u64 = 998_000;

#[derive(Default)]
pub struct Leases<'a> {
    /// The latest expiry of each lease, with the grant or keepalive that it follows from.
    expiries: HashMap<i64, (u64, &'a Operation)>,
    /// The time of the first request to revoke each lease.
    revoked: HashMap<i64, u64>,
}

impl<'a> Leases<'a> {
    pub fn gather(history: &'a History) -> Self {
        let mut leases = Self::default();
        history.operations.iter().for_each(|operation| leases.add(operation));
        leases
    }

    fn add(&mut self, operation: &'a Operation) {
        match operation.request {
            Request::Grant { lease, .. } | Request::KeepAlive { lease } => self.extend(lease, operation),
            Request::Revoke { lease } if operation.refusal().is_none() => {
                let first = self.revoked.entry(lease).or_insert(u64::MAX);
                *first = operation.invoked.min(*first);
            }
            _ => {}
        }
    }

    fn extend(&mut self, lease: i64, operation: &'a Operation) {
        let Some(Body::Lease { ttl: ttl @ 1.. }) = operation.answer().map(|answer| &answer.body) else {
            return;
        };
        let expiry = operation.invoked + *ttl as u64 * TTL_SECOND_MICROS_MIN;
        let latest = self.expiries.entry(lease).or_insert((expiry, operation));
        if expiry > latest.0 {
            *latest = (expiry, operation);
        }
    }

    /// Returns whether the lease may have ended by this time: it had expired, or somebody had revoked it.
    pub fn may_end_by(&self, lease: i64, time: u64) -> bool {
        self.alive_at(lease, time).is_none()
    }

    /// Returns the expiry and its cause if the lease must have been alive at this time.
    fn alive_at(&self, lease: i64, time: u64) -> Option<(u64, &'a Operation)> {
        let revoked = self.revoked.get(&lease).is_some_and(|&invoked| invoked <= time);
        let latest = self.expiries.get(&lease).copied();
        latest.filter(|&(expiry, _)| !revoked && time < expiry)
    }
}

pub fn check(
    leases: &Leases<'_>,
    history: &History,
    known: &KnownRevisions<'_>,
    replayed: &Replayed,
    report: &mut Report,
) {
    for &(lease, revision) in &replayed.ended_leases {
        let seen = known.first_seen(revision).unwrap_or(u64::MAX);
        if let Some((expiry, cause)) = leases.alive_at(lease, seen) {
            let (seen, expiry) = (Seconds(seen), Seconds(expiry));
            let text = format!("lease {lease} ended at revision {revision}, seen at {seen}, before {expiry}: {cause}");
            report.add(Guarantee::LeasesLastTheirTtl, text);
        }
    }
    for operation in &history.operations {
        let Some(lease) = not_found(operation) else { continue };
        if let Some((expiry, cause)) = leases.alive_at(lease, operation.returned) {
            let expiry = Seconds(expiry);
            let text = format!("{operation} did not find lease {lease}, which lasts until {expiry}: {cause}");
            report.add(Guarantee::LeasesLastTheirTtl, text);
        }
    }
}

/// Returns the lease that the member did not find.
fn not_found(operation: &Operation) -> Option<i64> {
    if let Request::KeepAlive { lease } = operation.request {
        let body = operation.answer().map(|answer| &answer.body);
        return matches!(body, Some(Body::Lease { ttl: ..=0 })).then_some(lease);
    }
    let reason = operation.refusal()?;
    if !reason.contains("requested lease not found") {
        return None;
    }
    match &operation.request {
        Request::Revoke { lease } => Some(*lease),
        Request::Put(put) => Some(put.lease),
        // The workload uses at most one lease in a transaction.
        Request::Txn(txn) => txn.steps().find_map(|step| match step {
            Step::Put(put) => Some(put.lease).filter(|&lease| lease != 0),
            Step::Delete(_) | Step::Range(_) => None,
        }),
        _ => None,
    }
}
