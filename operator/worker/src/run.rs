//! Runs `taffrail-operator backup`: one request, one result, one exit code.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use super::mount_paths::MountPaths;
use super::progress::TransferProgress;
use super::request::{PERMANENT_FAILURE, REQUEST, TERMINATION_MESSAGE};
use super::{Outcome, Reason, Request, WorkFailure, changes, check, fetch, finish, prune, take};

/// Time after SIGTERM in which an unfinished upload can be aborted.
const GRACE: Duration = Duration::from_secs(20);

/// Becomes true when the process should stop.
pub type Stop = watch::Receiver<bool>;

/// Flags of `taffrail-operator backup`.
#[derive(Args, Clone, Debug, Default)]
pub struct BackupFlags {
    /// File with the request, instead of the environment variable.
    #[arg(long)]
    pub request: Option<PathBuf>,
    /// File for the result. Default: /dev/termination-log, if its directory exists.
    #[arg(long)]
    pub outcome: Option<PathBuf>,
}

/// Executes the request and returns the exit code: 0, 1, or [`PERMANENT_FAILURE`]. `log`: whether logging has started.
pub fn run(args: &BackupFlags, log: anyhow::Result<()>) -> i32 {
    let outcome = log
        .map_err(|error| WorkFailure::new(Reason::InvalidConfiguration, format!("cannot start logging: {error}")))
        .and_then(|()| read_request(args))
        .and_then(|request| handle(&request))
        .unwrap_or_else(|failure| failure.outcome());
    report(&outcome, args.outcome.as_deref());
    exit_code(&outcome)
}

fn read_request(args: &BackupFlags) -> Result<Request, WorkFailure> {
    let text = match &args.request {
        Some(path) => std::fs::read_to_string(path).map_err(|error| WorkFailure::disk(path, &error))?,
        None => {
            std::env::var(REQUEST).map_err(|_| invalid(&format!("there is no request: set {REQUEST} or --request")))?
        }
    };
    serde_json::from_str(&text).map_err(|error| invalid(&format!("the request is invalid: {error}")))
}

fn handle(request: &Request) -> Result<Outcome, WorkFailure> {
    let _ = rustls::crypto::ring::default_provider().install_default();
    let runtime =
        tokio::runtime::Runtime::new().map_err(|error| WorkFailure::new(Reason::Failed, error.to_string()))?;
    let work = AssertUnwindSafe(|| runtime.block_on(async { until_stopped(request, on_signal()?).await }));
    let crashed = "the program has crashed: check the target for typing errors, and report the log of this pod";
    let done = catch_unwind(work).unwrap_or_else(|_| Err(WorkFailure::new(Reason::Failed, crashed)));
    // Do not wait for threads that hang in a read.
    runtime.shutdown_background();
    done
}

async fn until_stopped(request: &Request, stop: Stop) -> Result<Outcome, WorkFailure> {
    let progress = Arc::<TransferProgress>::default();
    let grace = match request {
        Request::Take(_) | Request::StoreChanges(_) => GRACE,
        _ => Duration::ZERO,
    };
    let mount_paths = MountPaths::default();
    let work = work(request, &mount_paths, progress.clone(), stop.clone());
    tokio::select! {
        done = work => done,
        () = progress.log_progress(name_of(request)), if !matches!(request, Request::StoreChanges(_)) => Err(stopped()),
        () = async { stop_requested(stop).await; tokio::time::sleep(grace).await } => Err(stopped()),
    }
}

/// Executes a request. Does not depend on signals or the environment, so that tests can call it.
pub async fn work(
    request: &Request,
    mount_paths: &MountPaths,
    progress: Arc<TransferProgress>,
    stop: Stop,
) -> Result<Outcome, WorkFailure> {
    match request {
        Request::Take(request) => {
            let artifact = take::take(request, mount_paths, progress, stop).await?;
            Ok(Outcome::Taken { artifact })
        }
        Request::Lookup(request) => fetch::lookup(request, mount_paths, progress).await,
        Request::Fetch(request) => fetch::fetch(request, mount_paths, progress).await,
        Request::FetchSnapshot(request) => fetch::fetch_snapshot(request, mount_paths, progress).await,
        Request::CheckBackup(request) => fetch::check(request, mount_paths, progress).await,
        Request::Finish(request) => finish::finish(request).await.map(|()| Outcome::Finished),
        Request::Check(request) => check::check(request, mount_paths).await,
        Request::Prune(request) => prune::prune(request, mount_paths, progress).await,
        Request::StoreChanges(request) => changes::store(request, mount_paths, progress, stop).await,
    }
}

fn name_of(request: &Request) -> &'static str {
    match request {
        Request::Take(_) => "take",
        Request::Fetch(_) | Request::FetchSnapshot(_) => "fetch",
        Request::Lookup(_) => "lookup",
        Request::Finish(_) => "finish",
        Request::Check(_) | Request::CheckBackup(_) => "check",
        Request::Prune(_) => "prune",
        Request::StoreChanges(_) => "store-changes",
    }
}

/// Returns when the process should stop.
pub async fn stop_requested(mut stop: Stop) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        // The sender is gone, so no signal will come.
        std::future::pending::<()>().await;
    }
}

fn on_signal() -> Result<Stop, WorkFailure> {
    let (send, receive) = watch::channel(false);
    let failure = |error: std::io::Error| WorkFailure::new(Reason::Failed, format!("cannot handle signals: {error}"));
    let mut term = signal(SignalKind::terminate()).map_err(failure)?;
    let mut int = signal(SignalKind::interrupt()).map_err(failure)?;
    tokio::spawn(async move {
        tokio::select! { _ = term.recv() => {}, _ = int.recv() => {} }
        tracing::info!("received a signal, stopping");
        send.send_replace(true);
        send.closed().await;
    });
    Ok(receive)
}

/// Writes the result to standard output and to the termination message.
fn report(outcome: &Outcome, at: Option<&Path>) {
    match outcome {
        Outcome::Failed {
            reason,
            message,
            permanent,
        } => tracing::error!(reason, message, permanent, "failed"),
        done => tracing::info!(outcome = ?done, "done"),
    }
    let line = serde_json::to_string(outcome).unwrap_or_else(|error| format!("{{\"error\":\"{error}\"}}"));
    println!("{line}");
    let at = at.unwrap_or(Path::new(TERMINATION_MESSAGE));
    if at
        .parent()
        .is_some_and(|parent| parent.as_os_str().is_empty() || parent.is_dir())
        && let Err(error) = std::fs::write(at, format!("{line}\n"))
    {
        tracing::warn!(%error, at = %at.display(), "cannot write the termination message");
    }
}

fn exit_code(outcome: &Outcome) -> i32 {
    match outcome {
        Outcome::Failed { permanent: true, .. } => PERMANENT_FAILURE,
        Outcome::Failed { permanent: false, .. } => 1,
        _ => 0,
    }
}

fn stopped() -> WorkFailure {
    WorkFailure::new(Reason::PodStopped, "the pod was stopped before it had finished")
}

fn invalid(message: &str) -> WorkFailure {
    WorkFailure::new(Reason::InvalidConfiguration, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_request_is_a_permanent_failure() {
        let folder = tempfile::tempdir().unwrap();
        let (request, outcome) = (folder.path().join("request"), folder.path().join("outcome"));
        std::fs::write(&request, r#"{"do":"dance"}"#).unwrap();
        let args = BackupFlags {
            request: Some(request),
            outcome: Some(outcome.clone()),
        };
        let failed = read_request(&args).unwrap_err().outcome();
        report(&failed, args.outcome.as_deref());
        assert_eq!(exit_code(&failed), PERMANENT_FAILURE);
        let text = std::fs::read_to_string(outcome).unwrap();
        assert_eq!(
            (text.lines().count(), serde_json::from_str::<Outcome>(&text).unwrap()),
            (1, failed)
        );
    }

    #[tokio::test]
    async fn dropped_stop_sender_is_not_a_stop_signal() {
        let (send, stop) = watch::channel(false);
        drop(send);
        assert!(
            tokio::time::timeout(Duration::from_millis(20), stop_requested(stop))
                .await
                .is_err()
        );
    }
}
