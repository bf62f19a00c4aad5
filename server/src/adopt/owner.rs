//! Lets one of several processes copy and switch: the one that holds a lease of the new cluster.

use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::cluster::Cluster;
use super::switch::{OWNER, Remote};

/// After this time, another process replaces one that has failed.
const TTL: Duration = Duration::from_secs(5);
const INTERVAL: Duration = Duration::from_millis(500);
const CALL_MAX: Duration = Duration::from_secs(2);

pub struct Ownership {
    /// The lease cannot expire earlier.
    until: watch::Receiver<Instant>,
    renewing: JoinHandle<()>,
}

impl Ownership {
    /// Waits until no other process is the owner.
    pub async fn acquire(new: &Cluster) -> Self {
        let mut is_logged = false;
        loop {
            let until = Instant::now() + TTL;
            match new.grant(OWNER, TTL.as_secs() as i64).await {
                Ok(true) => {
                    let (renewed, until) = watch::channel(until);
                    return Self {
                        until,
                        renewing: tokio::spawn(renew(new.clone(), renewed)),
                    };
                }
                Ok(false) if std::mem::replace(&mut is_logged, true) => {}
                Ok(false) => tracing::info!(
                    "another `taffrail adopt` copies the changes: confirm the switch there; this one replaces it if it fails"
                ),
                Err(error) => tracing::warn!(error = format!("{error:#}"), "will try again"),
            }
            // The owner may be dead, and leases of clients may be shorter than its own. It reports those that are gone.
            if let Ok(ids) = new.leases().await {
                let _ = new.renew(&ids).await;
            }
            sleep(INTERVAL).await;
        }
    }

    fn is_valid(&self) -> bool {
        Instant::now() < *self.until.borrow()
    }

    /// Runs `work` until another process may be the owner. After a pause of this one, it makes no further step.
    pub async fn during<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = std::pin::pin!(work);
        while self.is_valid() {
            let until = *self.until.borrow();
            let step = std::future::poll_fn(|cx| match self.is_valid() {
                true => work.as_mut().poll(cx).map(Some),
                false => None.into(),
            });
            tokio::select! {
                done = step => return done,
                () = sleep_until(until) => {}
            }
        }
        None
    }

    pub fn let_expire(&self) {
        self.renewing.abort();
    }

    /// Spares the next owner the wait. If this fails, the lease expires.
    pub async fn release(self, new: &Cluster) {
        self.let_expire();
        self.during(timeout(CALL_MAX, new.revoke(OWNER))).await;
    }
}

impl Drop for Ownership {
    fn drop(&mut self) {
        self.let_expire();
    }
}

async fn renew(new: Cluster, until: watch::Sender<Instant>) {
    loop {
        sleep(INTERVAL).await;
        let sent = Instant::now();
        let renewed = timeout(CALL_MAX, new.renew(&[OWNER])).await;
        // A late answer may be about the lease of the next owner.
        if Instant::now() >= *until.borrow() || matches!(renewed, Ok(Ok(0))) {
            until.send_replace(sent);
            return;
        }
        match renewed {
            Ok(Ok(_)) => drop(until.send_replace(sent + TTL)),
            Ok(Err(_)) => {}
            Err(_) => new.client.fail_over(&new.client.connection()),
        }
    }
}
