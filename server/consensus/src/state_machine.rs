//! openraft's interface to the state: entries go to the apply thread, and snapshots are positions of the store.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::{Stream, StreamExt};
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::{OptionalSend, RaftSnapshotBuilder};

use crate::apply::{ApplyBatch, ApplyJob, ApplyQueue, BATCH_ENTRIES_MAX, gone};
use crate::log::{Log, entry_bytes};
use crate::membership;
use crate::metrics::NodeMetrics;
use crate::peer::PeerRegistry;
use crate::shared::{FatalCause, NodeState};
use crate::state::{AppliedState, StateReader};
use crate::storage::from_raft;
use crate::types::{LogId, RaftSnapshot, SnapshotData, SnapshotMeta, StoredMembership, TypeConfig, log_id};

pub(crate) struct StateMachine {
    pub shared: Arc<NodeState>,
    pub jobs: ApplyQueue,
    pub log: Log,
    pub registry: Arc<PeerRegistry>,
    pub builder: DurableSnapshotBuilder,
}

/// Numbers about raft snapshots that are logged.
pub(crate) struct Snapshots {
    pub member_id: u64,
    /// Number of entries applied between two snapshots.
    pub count_entries: u64,
    /// The last entry covered by the last snapshot.
    pub last_index: AtomicU64,
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = DurableSnapshotBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        let AppliedState {
            position, membership, ..
        } = self.builder.state.applied_state();
        Ok((
            log_id(position),
            membership::stored(membership).map_err(io::Error::other)?,
        ))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        if let Some(why) = self.builder.failure.get() {
            return Err(io::Error::other(why));
        }
        let (mut job, mut bytes) = (ApplyBatch::default(), 0);
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            let entry = from_raft(entry)?;
            bytes += entry_bytes(&entry);
            job.entries.push(entry);
            job.responders.push(responder);
            if job.entries.len() >= BATCH_ENTRIES_MAX || bytes >= self.registry.buffers.message_bytes {
                self.jobs.apply(std::mem::take(&mut job)).await?;
                bytes = 0;
            }
        }
        // This does not wait until the entries are applied, because later commits could then not share a store batch
        // with them. So openraft considers queued entries as applied; `NodeState` has the real applied index.
        match job.entries.len() {
            0 => Ok(()),
            // Without other members there are no heartbeats to send, so this thread may wait for the store.
            1 if self.shared.is_only_member() => self.jobs.apply_here(job).await,
            _ => self.jobs.apply(job).await,
        }
    }

    /// After a raft snapshot, the log before it can be purged. A member that is receiving the whole state at that time
    /// continues from the position of that state, so it would miss the entries in between and need the whole state
    /// again.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<DurableSnapshotBuilder> {
        let needs_log = self.registry.needs_log();
        if !force && needs_log && !self.log.is_large() {
            tracing::info!("skip compaction since there is an inflight snapshot");
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> DurableSnapshotBuilder {
        self.builder.clone()
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let SnapshotData::Received(state) = snapshot else {
            return Err(io::Error::other("only a snapshot from another member can be installed"));
        };
        tracing::info!(position = ?meta.last_log_id, "installing a raft snapshot");
        let (job, installed) = ApplyJob::install(state);
        self.jobs.send(job).await?;
        installed.await.unwrap_or_else(|_| Err(gone()))
    }

    /// The state itself is the snapshot: a view costs nothing until it is read.
    async fn get_current_snapshot(&mut self) -> io::Result<Option<RaftSnapshot>> {
        let applied_state = self.builder.state.applied_state();
        if applied_state.position.index == 0 {
            Ok(None)
        } else {
            snapshot(applied_state).map(Some)
        }
    }
}

/// Builds a raft snapshot: makes the state durable, so that the log before it can be purged.
#[derive(Clone)]
pub(crate) struct DurableSnapshotBuilder {
    pub state: Arc<dyn StateReader>,
    pub failure: FatalCause,
    pub metrics: Arc<NodeMetrics>,
    pub snapshots: Arc<Snapshots>,
}

impl RaftSnapshotBuilder<TypeConfig> for DurableSnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> io::Result<RaftSnapshot> {
        let Self {
            state,
            failure,
            metrics,
            snapshots,
        } = self;
        tracing::info!(
            local_member_id = format!("{:x}", snapshots.member_id),
            local_member_applied_index = state.applied_state().position.index,
            local_member_snapshot_index = snapshots.last_index.load(Ordering::Relaxed),
            local_member_snapshot_count = snapshots.count_entries,
            "triggering snapshot"
        );
        let applied_state = persist(state.clone(), metrics.clone()).await.inspect_err(|error| {
            failure.set(format!("the state could not be made durable: {error}"));
        })?;
        let snapshot_index = applied_state.position.index;
        snapshots.last_index.store(snapshot_index, Ordering::Relaxed);
        tracing::info!(snapshot_index, "saved snapshot to disk");
        snapshot(applied_state)
    }
}

/// Makes the state durable. Returns the state as it was before the fsync, so it is never ahead of what is durable.
pub(crate) async fn persist(state: Arc<dyn StateReader>, metrics: Arc<NodeMetrics>) -> io::Result<AppliedState> {
    let work = move || {
        let start = std::time::Instant::now();
        let applied_state = state.applied_state();
        let durable = state.persist().map_err(|error| io::Error::other(error.to_string()))?;
        metrics.snapshot_persisted(start.elapsed());
        if durable < applied_state.position {
            return Err(io::Error::other(format!(
                "durable up to {}, applied up to {}",
                durable.index, applied_state.position.index
            )));
        }
        Ok(applied_state)
    };
    tokio::task::spawn_blocking(work).await.map_err(io::Error::other)?
}

fn snapshot(applied_state: AppliedState) -> io::Result<RaftSnapshot> {
    let AppliedState {
        position,
        membership,
        source,
        ..
    } = applied_state;
    let last_membership = membership::stored(membership).map_err(io::Error::other)?;
    let meta = SnapshotMeta {
        last_log_id: log_id(position),
        last_membership,
    };
    let snapshot = SnapshotData::Here(source);
    Ok(RaftSnapshot { meta, snapshot })
}
