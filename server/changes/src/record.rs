//! Writes every change of a running cluster to files.
//!
//! Each file has the changes of half a second, so that little is lost with the cluster. Once a minute they are merged,
//! so that there are not too many.

use std::collections::BTreeSet;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::{StreamExt, stream};
use jiff::Timestamp;
use prost::Message;
use taffrail_client::{EtcdClient, RETRY_PAUSE};
use taffrail_proto::etcdserverpb::LeaseGrantRequest;
use taffrail_proto::taffrailpb::RecordedChanges;
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, sleep_until};
use tonic::Status;

use crate::file::{ChangeFile, write_record};
use crate::folder::{ChangeFolder, merge};
use crate::revisions::Revision;
use crate::watch::{ChangeWatch, Changes, WatchError};

/// Size of the changes that wait in memory. Then a file is written at once.
const PENDING_BYTES_MAX: usize = 8 << 20;
const MERGE_INTERVAL: Duration = Duration::from_secs(60);
/// How often the cluster is asked for its revision and its members.
const SURVEY_INTERVAL: Duration = Duration::from_secs(5);
const LEASE_REQUESTS_MAX: usize = 64;
const TTL_ATTEMPTS: usize = 10;
/// Of leases whose TTLs are recorded, and of those that wait for it. Beyond it, TTLs are recorded again or not at all.
const KNOWN_LEASES_MAX: usize = 100_000;

/// Two recorders would remove each other's files.
fn lock(dir: &Path) -> Result<File> {
    let folder = File::open(dir).with_context(|| format!("cannot open {}", dir.display()))?;
    match folder.try_lock() {
        Err(TryLockError::WouldBlock) => {
            bail!(
                "another process records to {}: stop it first, or use another --dir",
                dir.display()
            )
        }
        // Some file systems have no locks for folders.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(folder),
    }
}

pub struct Recording {
    /// It is created if it is missing.
    pub dir: PathBuf,
    /// Also watch all other members, at the URLs that they advertise.
    pub all_members: bool,
    /// How long changes wait until they are written to a file.
    pub interval: Duration,
    /// The last revision that is already stored elsewhere, or 0.
    pub after_revision: i64,
    /// The ID that the cluster must have.
    pub cluster_id: Option<u64>,
    /// Fail at a gap, and whenever the cluster may have been restored, because a restore by hand keeps its ID.
    pub ends_at_doubt: bool,
}

impl Recording {
    /// Records until `stop` is ready. Blocks its thread while it writes a file.
    pub async fn run(&self, cluster: Arc<EtcdClient>, stop: impl Future) -> Result<()> {
        std::fs::create_dir_all(&self.dir).with_context(|| format!("cannot create {}", self.dir.display()))?;
        let _lock = lock(&self.dir)?;
        let (mut recorder, mut watch) = self.open()?;
        let mut merges = interval(MERGE_INTERVAL);
        merges.set_missed_tick_behavior(MissedTickBehavior::Delay);
        merges.tick().await;
        let mut stop = pin!(stop);
        let mut surveys = pin!(stream::unfold(Duration::ZERO, async |pause| {
            sleep(pause).await;
            Some((self.survey(&cluster).await, SURVEY_INTERVAL))
        }));
        let mut surveyed_revision = 0;
        tracing::info!(dir = %self.dir.display(), next_revision = watch.next_revision(), "recording the changes of the cluster");
        loop {
            let due = recorder.pending_since.map(|since| since + self.interval);
            tokio::select! {
                Some(grant) = recorder.ttls.next() => recorder.learned.extend(grant),
                changes = watch.next(&cluster) => match changes {
                    Ok(changes) => recorder.add(changes, &cluster)?,
                    Err(error) => {
                        block_in_place(|| recorder.write())?;
                        if self.ends_at_doubt {
                            recorder.merging.join_all().await;
                            return Err(error.into());
                        }
                        watch.skip_to(revision_after_gap(error)?);
                    }
                },
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => block_in_place(|| recorder.write())?,
                _ = merges.tick(), if recorder.merging.is_empty() => recorder.start_merge(),
                Some(merged) = recorder.merging.join_next() => merged??,
                Some(survey) = surveys.next() => match survey {
                    Ok((revision, urls)) => {
                        watch.follow(&cluster, urls);
                        let received = watch.next_revision() - 1;
                        if received < std::mem::replace(&mut surveyed_revision, revision) {
                            tracing::warn!(revisions = revision - received, "the recording is behind: these changes would be lost with the cluster");
                        }
                    }
                    Err(status) => tracing::warn!(error = status.message(), "cannot tell whether the recording is complete"),
                },
                _ = &mut stop => {
                    recorder.write()?;
                    recorder.start_merge();
                    return recorder.merging.join_all().await.into_iter().collect();
                }
            }
        }
    }

    /// Returns the revision of the cluster, and further members to watch.
    async fn survey(&self, cluster: &EtcdClient) -> Result<(i64, Vec<String>), Status> {
        let urls = if self.all_members {
            cluster.voter_urls().await?
        } else {
            Vec::new()
        };
        Ok((cluster.revision().await?, urls))
    }

    /// Continues after what is already recorded.
    fn open(&self) -> Result<(Recorder<'_>, ChangeWatch)> {
        let recorded = ChangeFolder::open(&self.dir)?.last_revision()?;
        let recorded_cluster = recorded.as_ref().map(|(_, cluster_id)| *cluster_id);
        let watch = match recorded {
            Some((last, _)) if last.number >= self.after_revision => ChangeWatch::after(last),
            _ => ChangeWatch::from(self.after_revision + 1),
        };
        let watch = watch
            .expect_cluster(self.cluster_id.or(recorded_cluster))
            .require_proof(self.ends_at_doubt);
        Ok((Recorder::new(&self.dir), watch))
    }
}

/// Fails unless the recording can go on.
fn revision_after_gap(error: WatchError) -> Result<i64> {
    match error {
        WatchError::Compacted { next, compact_revision } => {
            report_gap(next, compact_revision);
            Ok(compact_revision + 1)
        }
        WatchError::Restored(revision) => bail!(
            "the cluster was restored from earlier data, and its revision {revision} is not the recorded one: record to \
             another folder, and take a new snapshot"
        ),
        WatchError::OtherCluster { .. } => bail!("{error}: use another folder"),
        WatchError::Canceled(_) | WatchError::Unproven => bail!(error),
    }
}

fn report_gap(next: i64, compact_revision: i64) {
    // A new recording begins with the oldest revision that the cluster still has.
    if next > 1 {
        tracing::warn!(
            from = next,
            to = compact_revision,
            "the cluster has compacted revisions before they were recorded: they cannot be restored, and later ones only \
             from a new snapshot"
        );
    }
}

struct Recorder<'a> {
    dir: &'a Path,
    cluster_id: u64,
    /// Changes that are not in a file yet.
    pending: Vec<RecordedChanges>,
    pending_bytes: usize,
    pending_revisions: Option<(i64, i64)>,
    pending_since: Option<Instant>,
    /// Files since the last merge.
    small: Vec<ChangeFile>,
    merging: JoinSet<Result<()>>,
    known_leases: BTreeSet<i64>,
    /// Reads the TTLs of new leases. Changes do not wait for them.
    ttls: LeaseTtls,
    /// Leases whose TTLs are not in a file yet.
    learned: Vec<LeaseGrantRequest>,
}

impl<'a> Recorder<'a> {
    fn new(dir: &'a Path) -> Self {
        Self {
            dir,
            cluster_id: 0,
            pending: Vec::new(),
            pending_bytes: 0,
            pending_revisions: None,
            pending_since: None,
            small: Vec::new(),
            merging: JoinSet::new(),
            known_leases: BTreeSet::new(),
            ttls: LeaseTtls::default(),
            learned: Vec::new(),
        }
    }

    fn add(&mut self, changes: Changes, cluster: &Arc<EtcdClient>) -> Result<()> {
        let Changes { cluster_id, revisions } = changes;
        self.cluster_id = cluster_id;
        let (Some(first), Some(last)) = (revisions.first(), revisions.last()) else {
            return Ok(());
        };
        let (first, last) = (first.number, last.number);
        self.read_new_leases(&revisions, cluster);
        let recorded = RecordedChanges {
            received_unix_ms: Timestamp::now().as_millisecond(),
            leases: Vec::new(),
            events: revisions.into_iter().flat_map(Revision::into_events).collect(),
        };
        self.pending_bytes += recorded.encoded_len();
        self.pending.push(recorded);
        self.pending_revisions = Some((self.pending_revisions.map_or(first, |(first, _)| first), last));
        self.pending_since.get_or_insert_with(Instant::now);
        if self.pending_bytes >= PENDING_BYTES_MAX {
            block_in_place(|| self.write())?;
        }
        Ok(())
    }

    fn read_new_leases(&mut self, revisions: &[Revision], cluster: &Arc<EtcdClient>) {
        // A deletion may be the end of a lease, whose ID can be granted again with another TTL.
        if self.known_leases.len() > KNOWN_LEASES_MAX || revisions.iter().any(Revision::only_deletes) {
            self.known_leases.clear();
        }
        let ids = revisions.iter().flat_map(Revision::leases);
        let new: Vec<i64> = ids.filter(|id| self.known_leases.insert(*id)).collect();
        self.ttls.read(new, cluster);
    }

    fn write(&mut self) -> Result<()> {
        let Some(revisions) = self.pending_revisions.take() else {
            return Ok(());
        };
        self.pending_since = None;
        self.pending_bytes = 0;
        let mut pending = std::mem::take(&mut self.pending);
        if let Some(last) = pending.last_mut() {
            last.leases = std::mem::take(&mut self.learned);
        }
        let since = Timestamp::from_millisecond(pending.first().map_or(0, |first| first.received_unix_ms))?;
        let file = ChangeFile::write(self.dir, self.cluster_id, revisions, since, |out| {
            Ok(pending.iter().try_for_each(|changes| write_record(out, changes))?)
        })?;
        self.small.push(file);
        Ok(())
    }

    /// New changes do not wait for it.
    fn start_merge(&mut self) {
        let mut files = std::mem::take(&mut self.small);
        // `prune` may have deleted some.
        files.retain(|file| file.path.exists());
        // A gap must remain visible.
        let mut groups: Vec<_> = files.chunk_by(|one, next| one.last + 1 == next.first).collect();
        // A single file is merged with the next one.
        self.small
            .extend(groups.pop_if(|last| last.len() == 1).into_iter().flatten().cloned());
        for files in groups.into_iter().filter(|files| files.len() > 1) {
            let (dir, files) = (self.dir.to_owned(), files.to_vec());
            self.merging.spawn_blocking(move || merge(&dir, &files));
        }
    }
}

/// Reads the TTLs of leases, some at a time.
#[derive(Default)]
struct LeaseTtls {
    waiting: BTreeSet<i64>,
    reading: JoinSet<Option<LeaseGrantRequest>>,
    cluster: Option<Arc<EtcdClient>>,
}

impl LeaseTtls {
    fn read(&mut self, ids: Vec<i64>, cluster: &Arc<EtcdClient>) {
        self.waiting
            .extend(ids.into_iter().take(KNOWN_LEASES_MAX - self.waiting.len()));
        self.cluster.get_or_insert_with(|| Arc::clone(cluster));
        self.start();
    }

    fn start(&mut self) {
        let Some(cluster) = &self.cluster else { return };
        while self.reading.len() < LEASE_REQUESTS_MAX
            && let Some(id) = self.waiting.pop_first()
        {
            let cluster = Arc::clone(cluster);
            self.reading.spawn(async move {
                let ttl = granted_ttl_s(&cluster, id).await?;
                Some(LeaseGrantRequest { id, ttl })
            });
        }
    }

    /// Returns the next result: a lease, or None if it was revoked. Without a lease to wait for, it returns None at once.
    async fn next(&mut self) -> Option<Option<LeaseGrantRequest>> {
        let read = self.reading.join_next().await?;
        self.start();
        Some(read.ok().flatten())
    }
}

/// Returns None if the lease does not exist any more, or the cluster does not tell.
async fn granted_ttl_s(cluster: &EtcdClient, id: i64) -> Option<i64> {
    for _ in 0..TTL_ATTEMPTS {
        match cluster.granted_ttl_s(id).await {
            Ok(ttl_s) => return ttl_s,
            Err(status) => tracing::warn!(
                lease = format!("{id:x}"),
                error = status.message(),
                "cannot read the TTL of a lease"
            ),
        }
        sleep(RETRY_PAUSE).await;
    }
    None
}
