//! Sizes raft's queues and buffers to the memory limit of the member.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Every limit is a multiple of the size of a message. Together they come to about 64 messages on the leader of three
/// members, and fewer on a follower. An entry that exceeds a limit passes alone.
#[derive(Debug, Clone, Copy)]
pub struct BufferSizes {
    /// Limit for the entries in one message to a peer, and in one read of the log.
    pub message_bytes: usize,
}

impl BufferSizes {
    /// Returns sizes that add up to about this much memory.
    pub fn within(bytes: u64) -> Self {
        let message_bytes = (bytes / 64).clamp(128 << 10, 4 << 20) as usize;
        Self { message_bytes }
    }

    /// Returns the limit for unanswered entries to one peer, which is also the HTTP/2 window of a peer's stream.
    pub fn window_bytes(self) -> usize {
        4 * self.message_bytes
    }

    /// Returns the limit for proposals that a leader has passed to raft and not applied yet. It applies once to its
    /// own and once to forwarded ones.
    pub(crate) fn proposals_bytes(self) -> usize {
        6 * self.message_bytes
    }

    /// Returns the limit for proposals that wait to be sent to the leader.
    pub(crate) fn forward_queue_bytes(self) -> usize {
        2 * self.message_bytes
    }

    /// Returns the limit for entries that wait for the apply thread or are being applied. If the store lags, the log
    /// has evicted them from its cache, so they take additional memory.
    pub(crate) fn apply_queue_bytes(self) -> usize {
        8 * self.message_bytes
    }

    pub(crate) fn log_batch_bytes(self) -> usize {
        2 * self.message_bytes
    }

    pub(crate) fn log_cache_bytes(self) -> usize {
        (8 * self.message_bytes).min(8 << 20)
    }
}

impl Default for BufferSizes {
    fn default() -> Self {
        Self::within(u64::MAX)
    }
}

/// A number of bytes that is handed out in order of arrival. Clones share it.
#[derive(Clone)]
pub(crate) struct ByteLimit {
    free: Arc<Semaphore>,
    bytes_max: usize,
}

impl ByteLimit {
    pub fn new(bytes_max: usize) -> Self {
        let free = Arc::new(Semaphore::new(bytes_max));
        Self { free, bytes_max }
    }

    /// Waits until the bytes are free. A request for more than the limit takes all of it.
    pub async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        if let Some(permit) = self.try_reserve(bytes) {
            return permit;
        }
        // Boxed, so that the futures of the many callers that do not wait stay small.
        let waiting = Box::pin(self.free.clone().acquire_many_owned(self.permits(bytes)));
        waiting.await.expect("the semaphore is never closed")
    }

    pub fn try_reserve(&self, bytes: usize) -> Option<OwnedSemaphorePermit> {
        self.free.clone().try_acquire_many_owned(self.permits(bytes)).ok()
    }

    fn permits(&self, bytes: usize) -> u32 {
        bytes.min(self.bytes_max) as u32
    }
}

/// Awaits an outcome and holds the permit until then, even if the caller gives up, because raft keeps a proposal that
/// nobody waits for.
pub(crate) async fn hold_until<F: Future + Unpin + Send + 'static>(
    permit: OwnedSemaphorePermit,
    outcome: F,
) -> F::Output {
    let mut held = Held(None);
    let (_, outcome) = held.0.insert((permit, outcome));
    let output = outcome.await;
    held.0.take();
    output
}

struct Held<F: Future + Send + 'static>(Option<(OwnedSemaphorePermit, F)>);

impl<F: Future + Send + 'static> Drop for Held<F> {
    fn drop(&mut self) {
        if let Some((permit, outcome)) = self.0.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            runtime.spawn(async move {
                outcome.await;
                drop(permit);
            });
        }
    }
}
