//! The threads that serve clients: one per processor, each with a runtime of its own.
//!
//! A runtime with several threads wakes another one for nearly every event on a socket, in case there is more to do.
//! That costs more than a small request. Here a connection stays on the thread that has the fewest when it opens.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::available_parallelism;
use std::time::Duration;

use futures::FutureExt;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinSet;

/// A timer that is due earlier than all others wakes its runtime when it is set. The timeout of a request would always
/// be the earliest, if there were not another one at least this often.
const TIMER_PERIOD: Duration = Duration::from_secs(2);

pub struct ClientRuntimes(Vec<Runtime>);

/// At least one runtime, and how many connections each of them serves.
#[derive(Clone)]
pub struct ServerThreads(Arc<[Arc<ServerThread>]>);

struct ServerThread {
    runtime: Handle,
    connections: AtomicUsize,
}

impl ClientRuntimes {
    pub fn start() -> io::Result<Self> {
        let threads = available_parallelism().map_or(1, usize::from);
        Self::with("clients", threads)
    }

    /// A thread that neither a client nor a disk can block.
    pub fn for_probes() -> io::Result<Self> {
        Self::with("probes", 1)
    }

    fn with(name: &str, threads: usize) -> io::Result<Self> {
        let start = |_| {
            // One thread, but not a single-threaded runtime: while a request blocks its thread, another one takes over.
            let mut builder = Builder::new_multi_thread();
            let runtime = builder.worker_threads(1).thread_name(name).enable_all().build()?;
            runtime.spawn(async {
                loop {
                    tokio::time::sleep(TIMER_PERIOD).await;
                }
            });
            Ok(runtime)
        };
        (0..threads).map(start).collect::<io::Result<_>>().map(ClientRuntimes)
    }

    pub fn threads(&self) -> ServerThreads {
        ServerThreads::new(self.0.iter().map(Runtime::handle))
    }

    /// Does not wait for blocking reads that may still be running.
    pub fn shut_down(self) {
        self.0.into_iter().for_each(Runtime::shutdown_background);
    }
}

impl ServerThreads {
    fn new<'a>(runtimes: impl Iterator<Item = &'a Handle>) -> Self {
        let thread = |runtime: &Handle| ServerThread {
            runtime: runtime.clone(),
            connections: AtomicUsize::new(0),
        };
        ServerThreads(runtimes.map(thread).map(Arc::new).collect())
    }

    /// Returns the runtime for the listeners.
    pub fn first(&self) -> &Handle {
        &self.0[0].runtime
    }

    /// Runs a connection on the thread that has the fewest.
    pub fn spawn(&self, open: &mut JoinSet<()>, connection: impl Future<Output = ()> + Send + 'static) {
        let thread = self.0.iter().fold(
            &self.0[0],
            |least, thread| {
                if thread.count() < least.count() { thread } else { least }
            },
        );
        let counted = CountedConnection::new(thread);
        open.spawn_on(connection.map(|()| drop(counted)), &thread.runtime);
    }
}

impl ServerThread {
    fn count(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

/// Counts a connection of a thread until it is dropped.
struct CountedConnection(Arc<ServerThread>);

impl CountedConnection {
    fn new(thread: &Arc<ServerThread>) -> Self {
        thread.connections.fetch_add(1, Ordering::Relaxed);
        CountedConnection(Arc::clone(thread))
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.0.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_are_spread_evenly() {
        let threads = ServerThreads::new([&Handle::current(), &Handle::current()].into_iter());
        let counts = || threads.0.iter().map(|thread| thread.count());
        let mut open = JoinSet::new();
        for _ in 0..4 {
            threads.spawn(&mut open, std::future::pending());
        }
        assert_eq!(counts().collect::<Vec<_>>(), [2, 2]);
        open.shutdown().await;
        assert_eq!(counts().sum::<usize>(), 0);
    }
}
