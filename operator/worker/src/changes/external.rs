//! Records an etcd that may be restored by hand at any time, which changes its data but not its cluster ID.
//!
//! Invariant: a folder of changes is written by one process, and only while that process can tell that the cluster
//! continues what it has recorded. Each start and each doubt begins a new folder, with a backup that the recorder takes
//! itself. So it needs nothing from Kubernetes, whose objects may be stored in this very etcd.

use std::convert::Infallible;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, select_ok};
use jiff::Timestamp;
use taffrail_etcd_client::{Endpoint, Etcd, EtcdSession, MemberClient, MemberFacts};
use tokio::sync::{SetOnce, watch};
use tokio::time::{Instant, sleep, timeout};

use super::status::{CALL_MAX, CHECK_INTERVAL, SharedStatus};
use super::upload::{Uploader, local_files};
use super::{POLL_INTERVAL, RETRY_PAUSE, keep_storing, last_revision, record};
use crate::catalog::Catalog;
use crate::mount_paths::MountPaths;
use crate::progress::TransferProgress;
use crate::request::{ExternalSource, MemberAddress, RecorderStatus, StoreChanges, Take};
use crate::run::{Stop, stop_requested};
use crate::store::BackupStore;
use crate::take::history::check_cluster_id;
use crate::take::member::revision_error;
use crate::{Reason, WorkFailure, take};

/// Limit of the backoff between snapshots, which keeps a struggling cluster from being asked for one after another.
const BACKOFF_MAX: Duration = Duration::from_secs(300);

/// A member that needs longer for its status is not asked for a snapshot.
const STATUS_MAX: Duration = Duration::from_secs(4);
/// Further attempts to store the last changes, which fit into the grace period of a pod.
const LAST_RETRIES: usize = 8;

pub struct ExternalRecorder<'a> {
    pub request: &'a StoreChanges,
    pub base: &'a Take,
    pub mount_paths: &'a MountPaths,
    pub progress: Arc<TransferProgress>,
    pub status: &'a SharedStatus,
    pub stop: Stop,
}

impl ExternalRecorder<'_> {
    /// Records one history after the other until the process should stop.
    pub async fn run(&self) -> Result<(), WorkFailure> {
        let (client, mut backoff) = (MemberClient::new(CALL_MAX), Duration::ZERO);
        loop {
            let revision = tokio::select! {
                revision = self.wait_until_ready(&client, backoff) => revision,
                () = stop_requested(self.stop.clone()) => break,
            };
            let began = Instant::now();
            let Err(failure) = self.record_history(&client, revision).await else {
                break;
            };
            self.report("the history has ended, and a new one begins with a backup", &failure);
            backoff = if began.elapsed() > BACKOFF_MAX {
                Duration::ZERO
            } else {
                (backoff * 2).clamp(RETRY_PAUSE, BACKOFF_MAX)
            };
        }
        for _ in 0..LAST_RETRIES {
            let Err(failure) = self.store_ended_histories().await else {
                return Ok(());
            };
            self.report("cannot store the last changes", &failure);
            sleep(RETRY_PAUSE).await;
        }
        self.store_ended_histories().await
    }

    fn report(&self, what: &str, failure: &WorkFailure) {
        tracing::warn!(%failure, "{what}");
        self.status
            .set_recording_error(Some(format!("{what}: {}", failure.message)));
    }

    /// Returns the cluster's revision once it answers and earlier histories are stored.
    async fn wait_until_ready(&self, client: &MemberClient, backoff: Duration) -> i64 {
        let not_before = Instant::now() + backoff;
        loop {
            let attempt = async {
                self.store_ended_histories().await?;
                tokio::time::sleep_until(not_before).await;
                self.answering_members(client).await?;
                self.revision(client).await
            };
            match attempt.await {
                Ok(revision) => return revision,
                Err(failure) => self.report("cannot begin to record", &failure),
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Reads the credentials each time, because they are renewed.
    fn session(&self) -> Result<EtcdSession, WorkFailure> {
        let endpoints: Vec<Endpoint> = self.base.members.iter().map(MemberAddress::endpoint).collect();
        Ok(EtcdSession::new(
            &self.mount_paths.member_credentials(&self.request.cluster.url)?,
            &endpoints,
        ))
    }

    /// Asks all members at once, so that one that hangs delays nothing.
    async fn revision(&self, client: &MemberClient) -> Result<i64, WorkFailure> {
        let session = &self.session()?;
        let answers = session
            .endpoints
            .iter()
            .map(|member| Box::pin(async move { client.newest_revision(&session.at(member)).await }));
        select_ok(answers)
            .await
            .map(|(revision, _)| revision)
            .map_err(|error| revision_error(&error))
    }

    /// Returns them with the leader last. Fails unless they form the expected cluster.
    async fn answering_members(&self, client: &MemberClient) -> Result<Vec<MemberAddress>, WorkFailure> {
        let session = &self.session()?;
        let answers = self.base.members.iter().map(|member| async move {
            Some((
                member.clone(),
                timeout(STATUS_MAX, client.facts(&session.at(&member.endpoint())))
                    .await
                    .ok()?
                    .ok()?,
            ))
        });
        let mut answers: Vec<(MemberAddress, MemberFacts)> = join_all(answers).await.into_iter().flatten().collect();
        for (member, facts) in &answers {
            check_cluster_id(&member.url, facts, &self.request.cluster_id)?;
            if answers.iter().any(|(_, other)| facts.disagrees_with(other)) {
                return Err(WorkFailure::new(
                    Reason::NoQuorum,
                    "the endpoints follow different leaders: see the status of the ExternalEtcd",
                ));
            }
        }
        answers.sort_by_key(|(_, facts)| facts.member_id == facts.leader_id);
        Ok(answers.into_iter().map(|(member, _)| member).collect())
    }

    fn open_store(&self) -> Result<BackupStore, WorkFailure> {
        // With shared progress, uploads of changes would hide a stalled transfer.
        BackupStore::open(
            &self.request.target,
            self.mount_paths,
            Arc::default(),
            self.request.stall_seconds,
        )
    }

    /// Returns the request for the history that began at this time.
    fn history(&self, began: &str) -> StoreChanges {
        StoreChanges {
            key: format!("{}-{began}", self.request.key),
            folder: format!("{}/{began}", self.request.folder),
            ..self.request.clone()
        }
    }

    /// Local files may be the only copy of the last changes before the cluster was lost.
    async fn store_ended_histories(&self) -> Result<(), WorkFailure> {
        let root = Path::new(&self.request.folder);
        for entry in fs::read_dir(root)
            .map_err(|error| WorkFailure::disk(root, &error))?
            .flatten()
        {
            let began = entry.file_name().to_string_lossy().into_owned();
            if began.parse::<Timestamp>().is_ok() {
                let (store, history) = (self.open_store()?, self.history(&began));
                Uploader::open(&store, &history, self.mount_paths)
                    .await?
                    .store_new_files()
                    .await?;
                fs::remove_dir_all(entry.path()).map_err(|error| WorkFailure::disk(root, &error))?;
            }
        }
        Ok(())
    }

    /// Returns why the history has ended, unless the process should stop.
    async fn record_history(&self, client: &MemberClient, revision: i64) -> Result<(), WorkFailure> {
        let history = self.history(&Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ").to_string());
        fs::create_dir(&history.folder).map_err(|error| WorkFailure::disk(Path::new(&history.folder), &error))?;
        let mut fresh = RecorderStatus {
            folder: history.key.clone(),
            interval_seconds: history.write_interval().as_secs(),
            ..RecorderStatus::default()
        };
        fresh.changes.complete_until = self.status.lock().changes.complete_until.clone();
        *self.status.lock() = fresh;
        let ((end, ended), has_base) = (watch::channel(false), SetOnce::new());
        let recording = async {
            // The current revision is recorded as well, so that there is one to compare after an interruption.
            let result = record::record_after(revision - 1, &history, self.mount_paths, ended.clone()).await;
            end.send_replace(true);
            result
        };
        let storing = async {
            let result = tokio::select! {
                never = keep_storing(&history, self.mount_paths, self.progress.clone(), self.status) => match never {},
                Err(failure) = self.keep_confirming(client, &history, revision, &has_base) => Err(failure),
                () = stop_requested(self.stop.clone()) => Ok(()),
                () = stop_requested(ended.clone()) => Ok(()),
            };
            self.status.lock().folder.clear();
            end.send_replace(true);
            result
        };
        let base = async {
            tokio::select! {
                () = self.take_base(&history, &has_base, ended.clone()) => {}
                // It gets time to abort its upload.
                () = async { stop_requested(ended.clone()).await; sleep(RETRY_PAUSE).await } => {}
            }
        };
        let (recorded, stored, ()) = tokio::join!(recording, storing, base);
        recorded.and(stored)
    }

    /// Compares the cluster's revision with the stored one. Fails if it has gone back.
    async fn keep_confirming(
        &self,
        client: &MemberClient,
        history: &StoreChanges,
        first: i64,
        has_base: &SetOnce<()>,
    ) -> Result<Infallible, WorkFailure> {
        let mut known = first;
        loop {
            known = known.max(last_revision(&local_files(history)?));
            let now = Timestamp::now();
            match self.revision(client).await {
                Ok(revision) if revision < known => {
                    let message =
                        format!("the cluster was restored: its revision went back from {known} to {revision}");
                    return Err(WorkFailure::new(Reason::Failed, message));
                }
                Ok(revision) => {
                    known = revision;
                    if self.is_stored_soon(revision, first).await {
                        self.status.lock().confirmations += 1;
                        // Changes without a backup protect nothing.
                        if has_base.initialized() {
                            self.status.lock().changes.complete_until = Some(now.to_string());
                            self.status.set_recording_error(None);
                        }
                    }
                }
                Err(failure) => self.report("cannot compare the stored changes with the cluster", &failure),
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// It gives up, because a cluster that is restored in the meantime may not reach this revision again.
    async fn is_stored_soon(&self, revision: i64, first: i64) -> bool {
        let stored = async {
            while self.status.lock().changes.revision.max(first) < revision {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(self.request.write_interval() + CALL_MAX, stored).await.is_ok()
    }

    async fn take_base(&self, history: &StoreChanges, has_base: &SetOnce<()>, ended: Stop) {
        let mut backoff = RETRY_PAUSE;
        while let Err(failure) = self.try_base(history, ended.clone()).await {
            self.report("the recorded changes have no backup yet", &failure);
            backoff = (backoff * 2).min(BACKOFF_MAX);
            sleep(backoff).await;
        }
        let _ = has_base.set(());
        let listed_at = Timestamp::now();
        match async { Catalog::read(&self.open_store()?, &self.base.key).await }.await {
            Ok(catalog) => self.status.lock().recoverable = Some(catalog.recoverable(listed_at)),
            Err(failure) => tracing::warn!(%failure, "cannot list the recoverable ranges"),
        }
    }

    async fn try_base(&self, history: &StoreChanges, ended: Stop) -> Result<(), WorkFailure> {
        while self.status.lock().confirmations == 0 {
            sleep(POLL_INTERVAL).await;
        }
        let now = Timestamp::now();
        let name = format!("{}-{:08x}", now.strftime("%Y%m%dT%H%M%SZ"), now.subsec_nanosecond());
        let mut request = Take {
            key: format!("{}/{name}", self.base.key),
            changes: Some(self.request.key.clone()),
            members: self.answering_members(&MemberClient::new(CALL_MAX)).await?,
            external: Some(ExternalSource {
                cluster_id: self.request.cluster_id.clone(),
                recorder: Some(format!("http://127.0.0.1:{}", self.request.status_port)),
            }),
            ..self.base.clone()
        };
        (request.origin.backup, request.origin.backup_uid) = (name.clone(), name);
        let backup = take::into(self.open_store()?, &request, self.mount_paths, ended).await?;
        if backup.changes.as_ref() != Some(&history.key) {
            return Err(WorkFailure::new(
                Reason::Failed,
                "the recording was behind or interrupted during the snapshot",
            ));
        }
        tracing::info!(
            key = backup.key,
            history = history.key,
            "stored the first backup of the history"
        );
        Ok(())
    }
}
