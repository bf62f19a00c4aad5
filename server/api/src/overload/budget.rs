//! The byte budget for requests and responses.
//!
//! It is divided into pools, so that small messages do not wait behind large ones, and so that requests cannot take the
//! memory that their responses need. One connection may use three quarters of each pool. While others wait, a connection
//! that holds memory without sending or receiving it is closed.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::time::Duration;

use taffrail_member::watch::{WatchAccount, WatchMemory};
use tokio::sync::Notify;

use super::fair_share::FairShare;
use super::{OverloadConfig, RequestSlot, Sender};
use crate::status::{TOO_MANY_REQUESTS, WireError};

/// While others wait, a connection must transfer this fraction of the memory that it holds in each interval.
const STALL_INTERVAL: Duration = Duration::from_secs(2);
const PROGRESS_DIVISOR: usize = 16;
/// Bounds the flow control window of a connection, however much memory there is.
const QUEUED_BYTES_MAX: usize = 512 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pool {
    /// Nobody waits for this one. If it is exhausted, a small message is treated as a large one.
    Small,
    /// What the transport has buffered of large requests that wait, and responses that exist before their turn. If it
    /// is exhausted, they are refused.
    Queued,
    Requests,
    Responses,
    /// Watch streams, watchers and the receive buffers of streams. Nobody waits for it, because they may never end. It is
    /// in addition to `budget_bytes`.
    Streams,
}

const POOLS: [Pool; 5] = [
    Pool::Small,
    Pool::Queued,
    Pool::Requests,
    Pool::Responses,
    Pool::Streams,
];

impl Pool {
    fn bytes(self, config: &OverloadConfig) -> usize {
        let share = config.budget_bytes / 32;
        match self {
            Pool::Small => 4 * share,
            Pool::Queued => (11 * share).min(QUEUED_BYTES_MAX),
            Pool::Requests => 6 * share,
            Pool::Responses => 11 * share,
            Pool::Streams => 16 * share,
        }
    }

    fn connection_bytes(self, config: &OverloadConfig) -> usize {
        self.bytes(config) / 4 * 3
    }
}

/// What the budget requires of HTTP/2 flow control.
#[derive(Debug, Clone, Copy)]
pub struct ReceiveWindows {
    /// The window of a stream, which is how much of a waiting request is buffered.
    pub stream_bytes: u32,
    /// How much of a connection's window waiting requests can fill. It must be larger, or they block all others.
    pub queued_bytes: u32,
}

impl ReceiveWindows {
    pub fn new(config: &OverloadConfig) -> Self {
        Self {
            stream_bytes: (config.budget_bytes / 2048).clamp(64 << 10, 256 << 10) as u32,
            queued_bytes: Pool::Queued.connection_bytes(config) as u32,
        }
    }
}

pub(crate) struct MemoryBudget {
    config: OverloadConfig,
    pools: [FairShare; POOLS.len()],
    watches: Arc<WatchMemory>,
    contended: Notify,
    refused: AtomicU64,
    closed_connections: AtomicU64,
}

impl MemoryBudget {
    pub(super) fn new(config: &OverloadConfig, watches: Arc<WatchMemory>) -> Arc<Self> {
        watches.limit_to(config.budget_bytes / 2);
        Arc::new(Self {
            config: *config,
            watches,
            pools: POOLS.map(|pool| FairShare::new(pool.bytes(config), config.wait_max).extending_waits()),
            contended: Notify::new(),
            refused: AtomicU64::new(0),
            closed_connections: AtomicU64::new(0),
        })
    }

    pub fn used_bytes(&self) -> usize {
        self.pools[..Pool::Streams as usize].iter().map(FairShare::used).sum()
    }

    pub fn waiting(&self) -> usize {
        self.pools.iter().map(FairShare::waiting).sum()
    }

    pub fn refused(&self) -> u64 {
        self.refused.load(Relaxed)
    }

    pub fn closed_connections(&self) -> u64 {
        self.closed_connections.load(Relaxed)
    }
}

/// One connection's share of the budget. Put it into the extensions of each of its requests.
#[derive(Clone)]
pub struct ConnectionBudget(Arc<Connection>);

struct Connection {
    member: Arc<MemoryBudget>,
    pools: [FairShare; POOLS.len()],
    watches: Arc<WatchAccount>,
    /// How many messages, or pieces of them, wait for the client.
    transfers: AtomicUsize,
    /// How often there were none left.
    drained: AtomicUsize,
    transferred_bytes: AtomicUsize,
}

/// Bytes of one pool, released when this is dropped.
pub(super) struct Grant {
    pub pool: Pool,
    of_connection: RequestSlot,
    of_member: RequestSlot,
}

impl ConnectionBudget {
    pub(crate) fn new(member: &Arc<MemoryBudget>) -> Self {
        let config = &member.config;
        Self(Arc::new(Connection {
            member: member.clone(),
            watches: member.watches.account(),
            pools: POOLS.map(|pool| FairShare::new(pool.connection_bytes(config), config.wait_max).extending_waits()),
            transfers: AtomicUsize::new(0),
            drained: AtomicUsize::new(0),
            transferred_bytes: AtomicUsize::new(0),
        }))
    }

    pub(crate) fn watches(&self) -> &Arc<WatchAccount> {
        &self.0.watches
    }

    pub(super) fn capacity(&self, pool: Pool) -> usize {
        self.0.pools[pool as usize].capacity()
    }

    pub(super) fn try_acquire(&self, pool: Pool, bytes: usize) -> Option<Grant> {
        Some(Grant {
            pool,
            of_connection: self.0.pools[pool as usize].try_acquire(bytes)?,
            of_member: self.0.member.pools[pool as usize].try_acquire(bytes)?,
        })
    }

    /// A message that exceeds the connection's share takes all of it.
    pub(super) async fn acquire(&self, pool: Pool, sender: &Sender, bytes: usize) -> Result<Grant, WireError> {
        let (member, bytes) = (&self.0.member, bytes.min(self.capacity(pool)));
        let of_connection = self.0.pools[pool as usize]
            .acquire(sender, bytes)
            .await
            .ok_or_else(|| self.refuse())?;
        let of_member = match member.pools[pool as usize].try_acquire(bytes) {
            Some(slot) => slot,
            None => {
                member.contended.notify_waiters();
                member.pools[pool as usize]
                    .acquire(sender, bytes)
                    .await
                    .ok_or_else(|| self.refuse())?
            }
        };
        Ok(Grant {
            pool,
            of_connection,
            of_member,
        })
    }

    /// Accounts for what the transport buffers of a request of this length while it waits.
    pub(super) fn enqueue(&self, length: usize) -> Result<Grant, WireError> {
        let window = ReceiveWindows::new(&self.0.member.config).stream_bytes as usize;
        self.hold_while_waiting(length.min(window))
    }

    pub(super) fn hold_while_waiting(&self, bytes: usize) -> Result<Grant, WireError> {
        self.try_acquire(Pool::Queued, bytes.min(self.capacity(Pool::Queued)))
            .ok_or_else(|| self.refuse())
    }

    fn refuse(&self) -> WireError {
        self.0.member.refused.fetch_add(1, Relaxed);
        TOO_MANY_REQUESTS
    }

    /// Records that memory is held until the client sends or receives something.
    pub(crate) fn transfer(&self) -> Transfer {
        self.0.transfers.fetch_add(1, Relaxed);
        Transfer(self.clone())
    }

    /// Resolves if the client holds memory that others wait for, and transfers too little. Close its connection then.
    pub async fn stalled(self) {
        tokio::select! { biased; () = self.stalled_in_calls() => {}, () = self.stalled_in_watches() => {} }
        self.0.member.closed_connections.fetch_add(1, Relaxed);
    }

    async fn stalled_in_watches(&self) {
        let (memory, account) = (&self.0.member.watches, &self.0.watches);
        loop {
            memory.exhausted().await;
            account.take_sent_bytes();
            let unsent_bytes = account.unsent_bytes();
            tokio::time::sleep(STALL_INTERVAL).await;
            if account.take_sent_bytes() < unsent_bytes / PROGRESS_DIVISOR && memory.is_exhausted() {
                return;
            }
        }
    }

    async fn stalled_in_calls(&self) {
        let Connection {
            member,
            pools,
            transfers,
            drained,
            transferred_bytes,
            ..
        } = &*self.0;
        loop {
            let contended = member.contended.notified();
            if member.waiting() == 0 {
                contended.await;
            }
            let drained_before = drained.load(Relaxed);
            let was_transferring = transfers.load(Relaxed) > 0;
            let held_bytes: usize = [Pool::Small, Pool::Requests, Pool::Responses]
                .iter()
                .map(|pool| pools[*pool as usize].used())
                .sum();
            transferred_bytes.store(0, Relaxed);
            tokio::time::sleep(STALL_INTERVAL).await;
            let waited_for_client = was_transferring && drained.load(Relaxed) == drained_before;
            if waited_for_client
                && transferred_bytes.load(Relaxed) < held_bytes / PROGRESS_DIVISOR
                && member.waiting() > 0
            {
                return;
            }
        }
    }
}

impl Grant {
    pub fn bytes(&self) -> usize {
        self.of_member.cost()
    }

    pub fn absorb(&mut self, other: Grant) {
        self.of_connection.absorb(other.of_connection);
        self.of_member.absorb(other.of_member);
    }

    pub fn shrink_to(&mut self, bytes: usize) {
        self.of_member.shrink_to(bytes);
        self.of_connection.shrink_to(bytes);
    }
}

/// Exists while the member waits for a client.
pub(crate) struct Transfer(ConnectionBudget);

impl Transfer {
    pub fn advance(&self, bytes: usize) {
        self.0.0.transferred_bytes.fetch_add(bytes, Relaxed);
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        if self.0.0.transfers.fetch_sub(1, Relaxed) == 1 {
            self.0.0.drained.fetch_add(1, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether a connection that holds its whole share is closed.
    async fn is_closed(waits_for_client: bool, bytes_per_second: usize, other_needs_bytes: usize) -> bool {
        let member = MemoryBudget::new(
            &OverloadConfig {
                requests_max: 1,
                long_reads_max: 1,
                wait_max: Duration::from_secs(5),
                txn_parts_max: 1,
                budget_bytes: 32 << 20,
            },
            Arc::default(),
        );
        let (holder, other, sender) = (
            ConnectionBudget::new(&member),
            ConnectionBudget::new(&member),
            Sender::default(),
        );
        let _held = holder
            .acquire(Pool::Responses, &sender, usize::MAX)
            .await
            .expect("it is free");
        let transfer = waits_for_client.then(|| holder.transfer());
        let stalled = tokio::spawn(holder.stalled());
        tokio::spawn(async move { other.acquire(Pool::Responses, &sender, other_needs_bytes).await.is_ok() });
        for _ in 0..20 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            transfer.iter().for_each(|transfer| transfer.advance(bytes_per_second));
        }
        assert_eq!(member.waiting(), 0, "a request that timed out has left the queue");
        stalled.is_finished()
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_slow_client_that_blocks_another_is_closed() {
        assert!(is_closed(true, 0, 5 << 20).await);
        assert!(is_closed(true, 1 << 10, 5 << 20).await);
        assert!(!is_closed(true, 1 << 20, 5 << 20).await, "it reads");
        assert!(
            !is_closed(false, 0, 5 << 20).await,
            "the member is slow, not the client"
        );
        assert!(!is_closed(true, 0, 1 << 20).await, "nobody waits");
    }
}
