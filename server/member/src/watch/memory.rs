//! Bounds the memory of all watch streams together.
//!
//! *Queued* events are counted once, however many streams share them. Above the limit, watchers fall behind and none
//! catches up. *Unsent* messages have been encoded for one client. Above the limit, streams leave their messages in the
//! queue. Each limit can be exceeded by one revision per thread, so that revisions of any size are delivered.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

use tokio::sync::Notify;

/// A connection may have this much unsent regardless of the limit, so that small events do not wait behind large ones.
const GUARANTEED_BYTES: usize = 32 << 10;

/// Unlimited until [`WatchMemory::limit_to`] is called.
pub struct WatchMemory {
    pub(super) queued: Arc<Meter>,
    unsent: Arc<Meter>,
}

impl Default for WatchMemory {
    fn default() -> Self {
        Self {
            queued: Meter::new(usize::MAX),
            unsent: Meter::new(usize::MAX),
        }
    }
}

impl WatchMemory {
    pub fn limit_to(&self, bytes_max: usize) {
        self.queued.bytes_max.store(bytes_max / 2, Relaxed);
        self.unsent.bytes_max.store(bytes_max / 2, Relaxed);
    }

    pub fn used_bytes(&self) -> usize {
        self.queued.bytes() + self.unsent.bytes()
    }

    pub fn is_exhausted(&self) -> bool {
        self.queued.is_full() || self.unsent.is_full()
    }

    /// Returns the account for a new connection.
    pub fn account(&self) -> Arc<WatchAccount> {
        Arc::new(WatchAccount {
            member: self.unsent.clone(),
            unsent_bytes: AtomicUsize::new(0),
            sent_bytes: AtomicUsize::new(0),
            drained: Notify::new(),
        })
    }

    /// Resolves once a limit is exceeded.
    pub async fn exhausted(&self) {
        let (queued, unsent) = (self.queued.filled.notified(), self.unsent.filled.notified());
        if !self.is_exhausted() {
            tokio::select! { biased; () = queued => {}, () = unsent => {} }
        }
    }
}

/// Bytes in use, and their limit.
pub(super) struct Meter {
    bytes: AtomicUsize,
    bytes_max: AtomicUsize,
    filled: Notify,
    freed: Notify,
}

impl Meter {
    fn new(bytes_max: usize) -> Arc<Self> {
        Arc::new(Self {
            bytes: AtomicUsize::new(0),
            bytes_max: AtomicUsize::new(bytes_max),
            filled: Notify::new(),
            freed: Notify::new(),
        })
    }

    fn bytes(&self) -> usize {
        self.bytes.load(SeqCst)
    }

    pub fn is_full(&self) -> bool {
        self.bytes() > self.bytes_max.load(Relaxed)
    }

    /// Resolves once there has been room. Others may have taken it again.
    pub async fn room(&self) {
        let freed = self.freed.notified();
        if self.is_full() {
            freed.await;
        }
    }

    /// Returns None if the limit is already exceeded.
    pub fn try_charge(self: &Arc<Self>, bytes: usize) -> Option<Arc<Charge>> {
        (!self.is_full()).then(|| {
            self.add(bytes);
            Arc::new(Charge {
                meter: self.clone(),
                bytes,
            })
        })
    }

    fn add(&self, bytes: usize) {
        let before = self.bytes.fetch_add(bytes, SeqCst);
        if (before..before + bytes).contains(&self.bytes_max.load(Relaxed)) {
            self.filled.notify_waiters();
        }
    }

    fn subtract(&self, bytes: usize) {
        let before = self.bytes.fetch_sub(bytes, SeqCst);
        if (before - bytes..before).contains(&self.bytes_max.load(Relaxed)) {
            self.freed.notify_waiters();
        }
    }
}

/// Counts events until the last queue has dropped them.
pub(super) struct Charge {
    meter: Arc<Meter>,
    bytes: usize,
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.meter.subtract(self.bytes);
    }
}

/// The unsent messages of one connection.
pub struct WatchAccount {
    member: Arc<Meter>,
    unsent_bytes: AtomicUsize,
    sent_bytes: AtomicUsize,
    drained: Notify,
}

impl WatchAccount {
    /// Counts encoded messages until the result is dropped.
    pub fn charge(self: &Arc<Self>, bytes: usize) -> Unsent {
        self.member.add(bytes);
        self.unsent_bytes.fetch_add(bytes, SeqCst);
        Unsent {
            account: self.clone(),
            bytes,
        }
    }

    /// Counts a message that is being encoded, for which its client is not responsible yet.
    pub fn reserve(&self, bytes: usize) -> impl Drop + use<> {
        self.member.add(bytes);
        Charge {
            meter: self.member.clone(),
            bytes,
        }
    }

    pub fn unsent_bytes(&self) -> usize {
        self.unsent_bytes.load(SeqCst)
    }

    /// Returns the progress since the last call.
    pub fn take_sent_bytes(&self) -> usize {
        self.sent_bytes.swap(0, Relaxed)
    }

    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.unsent_bytes() + bytes <= GUARANTEED_BYTES || !self.member.is_full()
    }

    /// Resolves when [`Self::has_room`] is worth asking again.
    pub(super) async fn room(&self, bytes: usize) {
        let drained = self.drained.notified();
        if !self.has_room(bytes) {
            tokio::select! { biased; () = drained => {}, () = self.member.room() => {} }
        }
    }
}

/// Messages that wait for their client.
pub struct Unsent {
    account: Arc<WatchAccount>,
    bytes: usize,
}

impl Unsent {
    /// Records that a part has been sent. Its memory is freed with the last part.
    pub fn advance(&self, bytes: usize) {
        self.account.sent_bytes.fetch_add(bytes, Relaxed);
    }
}

impl Drop for Unsent {
    fn drop(&mut self) {
        self.advance(self.bytes);
        let is_drained = self.account.unsent_bytes.fetch_sub(self.bytes, SeqCst) == self.bytes;
        self.account.member.subtract(self.bytes);
        if is_drained && self.account.member.is_full() {
            self.account.drained.notify_waiters();
        }
    }
}
