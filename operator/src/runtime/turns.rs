//! Limits how many objects of a kind are reconciled at the same time, in the order in which they became due.
//!
//! The limit of kube's controller takes them in the order of a hash table. If there is more work than time, some objects
//! then never get their turn.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

#[derive(Clone)]
pub struct Turns {
    free: Arc<Semaphore>,
    stop: watch::Receiver<bool>,
}

impl Turns {
    /// 0 is no limit.
    pub fn new(concurrency: u16, stop: watch::Receiver<bool>) -> Self {
        let permits = match concurrency {
            0 => Semaphore::MAX_PERMITS,
            limit => limit.into(),
        };
        let free = Arc::new(Semaphore::new(permits));
        Self { free, stop }
    }

    /// Returns None once the operator stops, so that it waits only for reconciles that have begun.
    pub async fn wait(mut self) -> Option<OwnedSemaphorePermit> {
        tokio::select! {
            biased;
            _ = self.stop.wait_for(|stopped| *stopped) => None,
            turn = self.free.acquire_owned() => turn.ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::poll;

    use super::*;

    #[tokio::test]
    async fn who_has_waited_longest_is_next_and_nobody_after_a_stop() {
        let (stop, stopped) = watch::channel(false);
        let turns = Turns::new(1, stopped);
        let running = turns.clone().wait().await;
        let [mut waiting, mut again] = [turns.clone(), turns].map(|turns| Box::pin(turns.wait()));
        assert!(poll!(&mut waiting).is_pending());
        drop(running);
        assert!(poll!(&mut again).is_pending());
        assert!(waiting.await.is_some());
        stop.send_replace(true);
        assert!(again.await.is_none());
    }
}
