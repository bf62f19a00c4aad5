//! `taffrail adopt`: lets a new cluster take over a running one, while clients go on.
//!
//! Input: two clusters, of which the new one was created from a snapshot of the old one. Output: the new one has the same
//! keys, revisions and leases, and the clients of this command's port use it. Invariants: the old cluster is only
//! changed for the moment of the switch, when an alarm makes all its members refuse writes. Clients use one cluster or
//! the other, never both. A switch that was interrupted anywhere is undone by the next owner, unless the new cluster has
//! recorded that it is complete.

mod adoption;
mod args;
mod cluster;
mod compare;
mod confirmation;
mod copy;
mod leases;
mod owner;
mod port;
mod progress;
mod switch;

use std::convert::Infallible;
use std::future::pending;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Error, Result, bail, ensure};
use tokio::sync::Mutex;
use tokio::time::sleep;

use adoption::Adoption;
use cluster::Cluster;
use confirmation::Confirmation;
use owner::Ownership;
use progress::{Phase, SharedProgress};
use switch::{Switch, Verdict};

use crate::boot::stop_signal;
use crate::proxy::{self, MovableProxy};
use crate::telemetry;

pub use args::AdoptArgs;

/// Each attempt compares all data, which is a load for the old cluster.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(30);
/// How often the new cluster is asked whether another process has switched.
const VERDICT_INTERVAL: Duration = Duration::from_millis(100);
const PAUSE_WHILE_UNKNOWN: Duration = Duration::from_secs(1);

type Clusters = Switch<Cluster>;

/// Runs until the clients use the new cluster. With a port for clients, until a signal.
pub fn run(args: &AdoptArgs) -> ExitCode {
    telemetry::start_plain_log(false);
    telemetry::exit_code(proxy::block_on(adopt(args)))
}

async fn adopt(args: &AdoptArgs) -> Result<()> {
    let cluster = |client, name| Cluster { client, name };
    let clusters = Clusters::new(
        cluster(args.old_cluster()?, "old"),
        cluster(args.new_cluster()?, "new"),
        &args.name(),
    );
    if args.abandon {
        return abandon(&clusters).await;
    }
    let proxy = match &args.listen_addr {
        Some(address) => Some(MovableProxy::open(address, args.listener_tls()?, args.old_cluster()?)?),
        None => None,
    };
    let run = Run {
        args,
        clusters,
        proxy: proxy.as_ref(),
        progress: SharedProgress::default(),
        switching: Mutex::default(),
    };
    if let (Some(proxy), Some(address)) = (&proxy, &args.status_addr) {
        proxy.open_pages(address, run.progress.page())?;
    }
    let serve = async {
        run.take_over().await?;
        if proxy.is_none() {
            return anyhow::Ok(());
        }
        tracing::info!("still serving clients; stop this command once they connect to the cluster itself");
        pending().await
    };
    tokio::select! {
        ended = serve => ended?,
        signal = run.between_switches(stop_signal()) => {
            let (signal, phase) = (signal?, run.progress.lock().phase);
            tracing::info!(signal, ?phase, "stopping");
        }
    }
    if let Some(proxy) = proxy {
        proxy.close().await;
    }
    Ok(())
}

async fn abandon(clusters: &Clusters) -> Result<()> {
    let decided = async {
        clusters.verdict_of_any_version().await?;
        clusters.conclude(Verdict::Abandoned).await
    };
    let verdict = decided.await.context(
        "both clusters must answer. If the new one is lost, stop every `taffrail adopt`, and run `etcdctl alarm disarm` \
         on the old one",
    )?;
    ensure!(
        verdict == Verdict::Abandoned,
        "the switch is complete, and only the new cluster has the later writes: to go back, adopt that one in turn"
    );
    clusters.settle().await?;
    tracing::info!("abandoned the adoption: let the clients connect to the old cluster, and delete the new one");
    Ok(())
}

/// What one run of this command needs.
struct Run<'a> {
    args: &'a AdoptArgs,
    clusters: Clusters,
    proxy: Option<&'a MovableProxy>,
    progress: SharedProgress,
    /// Locked during an attempt to switch, which ends soon and must not leave its fence behind.
    switching: Mutex<()>,
}

impl Run<'_> {
    async fn between_switches<T>(&self, event: impl Future<Output = T>) -> T {
        let happened = event.await;
        drop(self.switching.lock().await);
        happened
    }

    /// Returns the error only if there are no clients to serve.
    fn report(&self, error: &Error, consequence: &str) -> Result<()> {
        let error = format!("{error:#}");
        self.progress.lock().error = Some(error.clone());
        tracing::error!(error, "{consequence}");
        ensure!(self.proxy.is_some(), error);
        Ok(())
    }

    /// Returns once it is decided where the clients belong, and they are there.
    async fn take_over(&self) -> Result<()> {
        let verdict = match self.first_verdict().await? {
            Some(verdict) => verdict,
            None => tokio::select! {
                verdict = self.between_switches(self.follow_verdict()) => verdict,
                failed = self.compete() => match failed? {},
                never = self.serve_old() => match never {},
            },
        };
        self.lead_clients(verdict);
        match self.conclude(verdict).await {
            Err(error) => self.report(&error, "the clients stay where they are"),
            Ok(()) => Ok(()),
        }
    }

    async fn first_verdict(&self) -> Result<Option<Verdict>> {
        let read = async || {
            self.clusters.new.wait_until_ready().await?;
            if self.proxy.is_some() && self.clusters.new.auth().await?.0 {
                self.args.check_certificates_name_nobody()?;
            }
            self.clusters.verdict_of_any_version().await
        };
        loop {
            match read().await {
                Ok(verdict) => {
                    self.progress.lock().error = None;
                    return Ok(verdict);
                }
                Err(error) => self.report(&error, "it is unknown where the clients belong, so they wait")?,
            }
            sleep(PAUSE_WHILE_UNKNOWN).await;
        }
    }

    async fn follow_verdict(&self) -> Verdict {
        loop {
            // Owners and those that wait to become one report a new cluster that does not answer.
            if let Ok(Some(verdict)) = self.clusters.verdict().await {
                self.lead_clients(verdict);
                return verdict;
            }
            sleep(VERDICT_INTERVAL).await;
        }
    }

    fn lead_clients(&self, verdict: Verdict) {
        match (self.proxy, verdict) {
            (None, _) => {}
            (Some(proxy), Verdict::Abandoned) => proxy.stay(),
            (Some(proxy), Verdict::Switched { .. }) => proxy.move_to(&self.clusters.new.client),
        }
    }

    async fn serve_old(&self) -> Infallible {
        match self.proxy {
            Some(proxy) => port::admit_while_unfenced(proxy, &self.clusters, self.args.max_pause).await,
            None => pending().await,
        }
    }

    /// Copies and switches whenever this process is the owner.
    async fn compete(&self) -> Result<Infallible> {
        let mut confirmation = self.args.confirmation();
        loop {
            let ownership = Ownership::acquire(&self.clusters.new).await;
            let ended = self.own(&ownership, &mut confirmation).await;
            ownership.release(&self.clusters.new).await;
            // Whatever has failed, it does not matter if somebody has switched meanwhile.
            if matches!(ended, Some(Ok(()))) || matches!(self.clusters.verdict().await, Ok(Some(_))) {
                return pending().await;
            }
            let Some(Err(error)) = ended else {
                tracing::warn!("the new cluster has not answered in time, so another `taffrail adopt` may copy now");
                continue;
            };
            self.report(&error, "the old cluster goes on")?;
            tracing::info!(
                pause_s = PAUSE_AFTER_FAILURE.as_secs(),
                "still serving clients, will try again"
            );
            sleep(PAUSE_AFTER_FAILURE).await;
        }
    }

    /// Returns after the switch, or None if the ownership is lost.
    async fn own(&self, ownership: &Ownership, confirmation: &mut Confirmation) -> Option<Result<()>> {
        let begin = async {
            self.clusters.settle().await?;
            ensure!(
                self.clusters.verdict().await?.is_none(),
                "another process has ended the adoption"
            );
            Adoption::begin(&self.clusters, ownership, self.progress.clone()).await
        };
        let mut adoption = match ownership.during(begin).await? {
            Ok(adoption) => adoption,
            Err(error) => return Some(Err(error)),
        };
        loop {
            let prepared = adoption.prepare(confirmation, self.proxy, self.args.max_pause);
            if let Err(error) = ownership.during(prepared).await? {
                return Some(Err(error));
            }
            let _switching = self.switching.lock().await;
            match adoption.switch(self.proxy, self.args.max_pause).await {
                Ok(false) => {}
                ended => return Some(ended.map(drop)),
            }
        }
    }

    async fn conclude(&self, verdict: Verdict) -> Result<()> {
        if verdict == Verdict::Abandoned {
            self.clusters.settle().await?;
            bail!("the adoption was abandoned: use the old cluster, or create the new one again from a new snapshot");
        }
        {
            let mut progress = self.progress.lock();
            (progress.phase, progress.error) = (Phase::Switched, None);
        }
        while let Err(error) = self.clusters.write_receipt(verdict).await {
            tracing::warn!(error = format!("{error:#}"), "will try again");
            sleep(PAUSE_WHILE_UNKNOWN).await;
        }
        // The old cluster may be gone by now.
        ensure!(
            !self.clusters.has_old_changed(verdict).await.unwrap_or(false),
            "the old cluster has accepted writes after the switch, because its alarm was disarmed. It refuses them \
             again. They are not in the new cluster: copy what you need before you delete the old one"
        );
        tracing::info!("the new cluster has taken over; the old one can be deleted once no client connects to it");
        Ok(())
    }
}
