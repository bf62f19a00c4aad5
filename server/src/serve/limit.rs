//! Limits the number of open connections.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use taffrail_member::LogRateLimit;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

/// At the limit, a connection that has sent no request for this long is closed to make room. Anyone can open such
/// connections, even on a port that requires client certificates.
const SILENCE_WHEN_FULL_MAX: Duration = Duration::from_secs(1);

/// Shared by all ports of one kind. At the limit, new connections wait in the kernel.
#[derive(Clone)]
pub struct ConnectionLimit {
    free: Arc<Semaphore>,
    connections_max: usize,
    reported: Arc<LogRateLimit>,
    new_connections: NewConnections,
}

/// Connections that have not completed their handshake or sent a request, oldest first.
type NewConnections = Arc<Mutex<BTreeMap<(Instant, u64), Arc<Notify>>>>;

/// A connection that has not sent a request yet.
pub struct NewConnection {
    key: (Instant, u64),
    must_close: Arc<Notify>,
    new_connections: NewConnections,
}

impl NewConnection {
    /// Resolves when the connection must close to make room.
    pub async fn must_close(&self) {
        self.must_close.notified().await;
    }
}

impl Drop for NewConnection {
    fn drop(&mut self) {
        lock(&self.new_connections).remove(&self.key);
    }
}

fn lock(new_connections: &NewConnections) -> MutexGuard<'_, BTreeMap<(Instant, u64), Arc<Notify>>> {
    new_connections.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ConnectionLimit {
    pub fn new(connections_max: usize) -> Self {
        let connections_max = connections_max.min(Semaphore::MAX_PERMITS);
        ConnectionLimit {
            free: Arc::new(Semaphore::new(connections_max)),
            connections_max,
            reported: Arc::default(),
            new_connections: Arc::default(),
        }
    }

    /// Waits for a permit, to be held while the connection is open. Can be cancelled.
    pub async fn acquire(&self) -> OwnedSemaphorePermit {
        if let Ok(permit) = Arc::clone(&self.free).try_acquire_owned() {
            return permit;
        }
        if self.reported.is_due() {
            tracing::warn!(
                connections_max = self.connections_max,
                "connection limit reached: new connections wait until others close; \
                 close idle clients, or raise the limits of open files and memory"
            );
        }
        let mut free = pin!(Arc::clone(&self.free).acquire_owned());
        loop {
            tokio::select! {
                permit = &mut free => return permit.expect("the semaphore is never closed"),
                () = tokio::time::sleep(SILENCE_WHEN_FULL_MAX / 4) => self.close_silent(),
            }
        }
    }

    /// Registers a new connection. Drop the result when the client has sent a request.
    pub fn new_connection(&self) -> NewConnection {
        let must_close = Arc::new(Notify::new());
        let mut new_connections = lock(&self.new_connections);
        let now = Instant::now();
        let number = new_connections
            .last_key_value()
            .map_or(0, |((_, last), _)| last.wrapping_add(1));
        new_connections.insert((now, number), Arc::clone(&must_close));
        drop(new_connections);
        NewConnection {
            key: (now, number),
            must_close,
            new_connections: Arc::clone(&self.new_connections),
        }
    }

    fn close_silent(&self) {
        let new_connections = lock(&self.new_connections);
        let silent = new_connections
            .iter()
            .take_while(|((since, _), _)| since.elapsed() >= SILENCE_WHEN_FULL_MAX);
        silent.for_each(|(_, must_close)| must_close.notify_one());
    }

    pub fn max(&self) -> usize {
        self.connections_max
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_that_closes_makes_room_for_the_next() {
        let limit = ConnectionLimit::new(2);
        let first = limit.acquire().await;
        let _second = limit.acquire().await;
        let now = std::time::Duration::ZERO;
        assert!(tokio::time::timeout(now, limit.acquire()).await.is_err());
        drop(first);
        drop(limit.acquire().await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_connection_is_closed_to_make_room_and_a_client_is_not() {
        let limit = ConnectionLimit::new(2);
        let client = limit.acquire().await;
        drop(limit.new_connection());
        let (silent, new_connection) = (limit.acquire().await, limit.new_connection());
        tokio::join!(
            async {
                new_connection.must_close().await;
                drop(silent);
            },
            async { drop(limit.acquire().await) }
        );
        drop(new_connection);
        let _last = limit.acquire().await;
        let next = tokio::time::timeout(10 * SILENCE_WHEN_FULL_MAX, limit.acquire()).await;
        assert!(next.is_err(), "there is no silent connection left");
        drop(client);
    }
}
