//! Limits concurrent requests under overload.
//!
//! Each request of the key-value service needs a slot before it runs. If all slots are taken, clients are served in
//! round-robin order, so that a client with one request does not wait behind one with ten thousand. Leases,
//! authentication, alarms, health checks and peer traffic need no slot.

mod budget;
mod decoding;
mod fair_share;
mod reservation;
mod turns;
mod txn_size;
mod usage;
mod watchers;
mod write_cost;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Extensions;
use taffrail_member::watch::WatchMemory;
use taffrail_member::{Caller, View};
use taffrail_proto::etcdserverpb::request_op::Request as Operation;
use taffrail_proto::etcdserverpb::{RangeRequest, TxnRequest};
use tonic::{Request, Status};

use crate::ClientCertificate;
use crate::status::{TOO_MANY_REQUESTS, WireError};
use decoding::Decoding;
use fair_share::FairShare;

pub use budget::{ConnectionBudget, ReceiveWindows};
pub(crate) use budget::{MemoryBudget, Transfer};
pub(crate) use fair_share::RequestSlot;
pub(crate) use reservation::{Reservation, UNCOUNTED_BYTES_MAX};
pub(crate) use usage::UsageStatistics;
pub(crate) use watchers::WatcherCounts;

/// Minimum cost of a request in bytes, because most of the work does not depend on its size.
const REQUEST_BYTES_MIN: usize = 16 << 10;

/// Ranges that read at most this many rows are as fast as single keys.
const SHORT_ROWS_MAX: usize = 64;

/// Limits on concurrent requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OverloadConfig {
    /// Maximum number of concurrent key-value requests. One larger than 16 KiB counts as several.
    pub requests_max: usize,
    /// Maximum number of concurrent ranges that may read many keys. Each of them keeps a core busy.
    pub long_reads_max: usize,
    /// Maximum time a request waits before it is rejected.
    pub wait_max: Duration,
    /// Maximum number of compares and operations that one transaction has memory for, with those of nested ones.
    /// The same holds for the objects of a request in JSON.
    pub txn_parts_max: usize,
    /// Memory for all requests and responses. The limits for watches and for one write are derived from it.
    pub budget_bytes: usize,
}

pub(crate) struct Overload {
    requests: FairShare,
    /// Short reads that need no quorum. They have their own slots, so that requests waiting for a quorum do not delay
    /// them.
    local_reads: FairShare,
    long_reads: FairShare,
    /// Estimates of what a write replaces. They have their own slots, so that lists do not delay writes.
    estimates: FairShare,
    pub decoding: Decoding,
    pub memory: Arc<MemoryBudget>,
    /// For requests whose transport has no budget per connection.
    shared_connection: ConnectionBudget,
}

impl Overload {
    /// A transaction without nested ones may always have `txn_ops_max` operations.
    pub fn new(config: &OverloadConfig, txn_ops_max: usize, watches: &Arc<WatchMemory>) -> Self {
        let memory = MemoryBudget::new(config, watches.clone());
        Overload {
            shared_connection: ConnectionBudget::new(&memory),
            memory,
            requests: FairShare::new(config.requests_max * REQUEST_BYTES_MIN, config.wait_max),
            local_reads: FairShare::new(config.requests_max, config.wait_max),
            long_reads: FairShare::new(config.long_reads_max, config.wait_max),
            estimates: FairShare::new(config.long_reads_max, config.wait_max).extending_waits(),
            decoding: Decoding::new(config, txn_ops_max),
        }
    }

    /// Returns the budget of the connection on which a request has arrived.
    pub fn budget_of(&self, request: &Extensions) -> ConnectionBudget {
        request.get().unwrap_or(&self.shared_connection).clone()
    }

    /// Waits for a slot for a request of this size. Hold it until the response is ready.
    pub async fn request(&self, sender: &Sender, bytes: usize) -> Result<RequestSlot, WireError> {
        let cost = bytes.max(REQUEST_BYTES_MIN);
        self.requests.acquire(sender, cost).await.ok_or(TOO_MANY_REQUESTS)
    }

    /// Waits for a slot for a range of few keys.
    pub async fn short_read(&self, sender: &Sender, serializable: bool) -> Result<RequestSlot, WireError> {
        if !serializable {
            return self.request(sender, REQUEST_BYTES_MIN).await;
        }
        self.local_reads.acquire(sender, 1).await.ok_or(TOO_MANY_REQUESTS)
    }

    /// Waits for a slot for a read of many keys. Take it last, when nothing else has to be waited for.
    pub async fn long_read(&self, sender: &Sender) -> Result<RequestSlot, WireError> {
        self.long_reads.acquire(sender, 1).await.ok_or(TOO_MANY_REQUESTS)
    }

    pub fn waiting(&self) -> usize {
        self.shares().map(FairShare::waiting).iter().sum::<usize>() + self.memory.waiting()
    }

    pub fn refused(&self) -> u64 {
        self.shares().map(FairShare::refused).iter().sum::<u64>() + self.memory.refused()
    }

    fn shares(&self) -> [&FairShare; 5] {
        [
            &self.estimates,
            &self.requests,
            &self.local_reads,
            &self.long_reads,
            &self.decoding.parts,
        ]
    }
}

/// Runs work that cannot be cancelled, so it holds its slot even if its client disconnects. Otherwise a client that
/// retries could start any amount of it.
pub(crate) async fn run_to_completion<T: Send + 'static>(
    slot: RequestSlot,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Status> {
    let running = tokio::spawn(async move {
        let answer = work.await;
        drop(slot);
        answer
    });
    running.await.map_err(|lost| Status::internal(lost.to_string()))
}

/// Returns whether a range may read many keys in the given state.
pub(crate) fn is_long(range: &RangeRequest, state: impl FnOnce() -> View) -> bool {
    // Single keys are the most common requests and need no view of the state.
    !range.range_end.is_empty() && !state().reads_at_most(range, SHORT_ROWS_MAX)
}

/// Returns whether a read-only transaction may read many keys. Other transactions run on the apply thread.
pub(crate) fn is_long_txn(txn: &TxnRequest, state: impl Fn() -> View) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure).map(|op| &op.request);
    let is_range = |op: &Option<Operation>| matches!(op, Some(Operation::RequestRange(_)));
    let is_long = |op: &Option<Operation>| matches!(op, Some(Operation::RequestRange(range)) if is_long(range, &state));
    ops.clone().all(is_range) && ops.any(is_long)
}

/// Who waits for a slot. Names take turns, so that nobody gains by sending from many addresses, or loses by sharing
/// one behind a proxy.
#[derive(Debug, Clone, Default)]
pub(crate) struct Sender {
    pub client: ClientId,
    /// The user, or else the common name of the certificate.
    name: Option<Arc<str>>,
}

impl Sender {
    /// Returns what the connection of a request says about its sender.
    pub fn of(request: &Extensions) -> Self {
        let name = request
            .get::<ClientCertificate>()
            .map(|certificate| &certificate.common_name);
        Sender {
            client: request.get::<ClientId>().cloned().unwrap_or_default(),
            name: name.filter(|name| !name.is_empty()).cloned(),
        }
    }

    pub fn logged_in_as(mut self, caller: &Caller) -> Self {
        if !caller.user.is_empty() {
            self.name = Some(Arc::from(&*caller.user));
        }
        self
    }
}

/// Returns the client of a request. Requests that did not come over a connection count as one client.
pub(crate) fn client_of<T>(request: &Request<T>) -> ClientId {
    request.extensions().get::<ClientId>().cloned().unwrap_or_default()
}

/// One client: all connections from the same address. On the loopback interface, which many programs share, each
/// connection is a client of its own.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ClientId(Arc<str>);

impl ClientId {
    /// Returns the client for a connection from `remote`, an address with a port.
    pub fn at(remote: &Arc<str>) -> Self {
        match remote.parse::<SocketAddr>() {
            Ok(address) if !address.ip().to_canonical().is_loopback() => {
                ClientId(address.ip().to_canonical().to_string().into())
            }
            _ => ClientId(Arc::clone(remote)),
        }
    }

    pub fn name(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_of_one_address_are_one_client_except_on_loopback() {
        let at = |remote: &str| ClientId::at(&Arc::from(remote));
        assert_eq!(at("10.0.0.1:4000"), at("10.0.0.1:4001"));
        assert_eq!(at("[::ffff:10.0.0.1]:4000"), at("10.0.0.1:4001"));
        assert_ne!(at("10.0.0.1:4000"), at("10.0.0.2:4000"));
        assert_ne!(at("127.0.0.1:4000"), at("127.0.0.1:4001"));
        assert_eq!(at("@").name(), "@");
    }
}
