//! An ordinary client that puts a key a hundred times a second, and keeps a lease alive.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustls::ClientConfig;
use tokio::sync::oneshot;

use crate::users::ROOT;
use crate::{Client, Member, requests};

const PAUSE: Duration = Duration::from_millis(10);
const LEASE_TTL_S: i64 = 3;
/// A third of the TTL, as in etcd's client.
const RENEWAL_PAUSE: Duration = Duration::from_secs(1);

/// How the client fared.
#[derive(Debug, Clone, Copy)]
pub struct Experience {
    pub longest_put: Duration,
    pub failed_puts: usize,
    pub lost_lease: bool,
}

/// Has a thread and a connection of its own, so that only the member can delay it.
pub struct OrdinaryClient {
    stopped: Arc<AtomicBool>,
    thread: JoinHandle<Experience>,
}

impl OrdinaryClient {
    /// Returns once the client is ready for its first put, so that it cannot miss a short attack. With `tls`, each put uses
    /// a new connection, because an attack on a TLS port delays connections.
    pub async fn start(member: &Member, logs_in: bool, tls: Option<Arc<ClientConfig>>) -> Self {
        let stopped = Arc::new(AtomicBool::new(false));
        let (address, stop) = (member.address(), Arc::clone(&stopped));
        let (ready, is_ready) = oneshot::channel();
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            let runtime = runtime.expect("a runtime can be built");
            runtime.block_on(work_until(&stop, address, logs_in, tls, ready))
        });
        is_ready.await.expect("the client gets its lease");
        Self { stopped, thread }
    }

    pub fn stop(self) -> Experience {
        self.stopped.store(true, Relaxed);
        self.thread.join().expect("every keepalive is answered")
    }
}

async fn work_until(
    stopped: &AtomicBool,
    address: String,
    logs_in: bool,
    tls: Option<Arc<ClientConfig>>,
    ready: oneshot::Sender<()>,
) -> Experience {
    let connect = || match &tls {
        Some(config) => Client::secure(address.clone(), Arc::clone(config)),
        None => Client::new(address.clone()),
    };
    let mut client = connect();
    if logs_in {
        client = client.log_in(ROOT).await;
    }
    let lease = client.grant(requests::grant(LEASE_TTL_S, 0)).await.id;
    let holder = client.clone();
    ready.send(()).expect("the attack waits");
    let puts = async {
        let (mut longest, mut failed) = (Duration::ZERO, 0);
        while !stopped.load(Relaxed) {
            let started = Instant::now();
            if tls.is_some() {
                client = connect();
            }
            failed += usize::from(client.kv().put(requests::put("bystander", "1")).await.is_err());
            longest = longest.max(started.elapsed());
            tokio::time::sleep(PAUSE).await;
        }
        (longest, failed)
    };
    let renewals = async {
        while !stopped.load(Relaxed) {
            tokio::time::sleep(RENEWAL_PAUSE).await;
            if holder.keep_alive(lease).await.ttl <= 0 {
                return true;
            }
        }
        false
    };
    let ((longest_put, failed_puts), lost_lease) = tokio::join!(puts, renewals);
    Experience {
        longest_put,
        failed_puts,
        lost_lease,
    }
}
