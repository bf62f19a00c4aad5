//! The apply thread: applies committed entries to the store and answers their proposers.
//!
//! The store blocks, so it has a thread of its own. Jobs that wait together share a store batch, because fewer batches
//! cost less per entry.

use std::any::Any;
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use openraft::storage::ApplyResponder;
use taffrail_store::{Applied, Content, Entry, StoreFailure};
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::buffers::ByteLimit;
use crate::forward::PendingForwards;
use crate::log::{DurableIndex, entry_bytes};
use crate::membership;
use crate::metrics::NodeMetrics;
use crate::peer::PeerRegistry;
use crate::shared::{FatalCause, NodeState};
use crate::state::Apply;
use crate::types::TypeConfig;
use crate::worker::{WaitingJobs, Work, Worker, WorkerThread};

/// Maximum number of entries that are applied to the store in one batch.
pub const BATCH_ENTRIES_MAX: usize = 512;
/// Maximum size of these entries. A single larger entry is applied alone.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Work for the apply thread.
pub enum ApplyJob {
    Entries(ApplyBatch),
    /// Replaces the state with one that came from another member.
    Install {
        state: Box<dyn Any + Send>,
        done: oneshot::Sender<io::Result<()>>,
    },
}

/// Jobs waiting for the apply thread.
const JOBS_MAX: usize = 256;

/// The bounded queue of the apply thread.
pub struct ApplyQueue<W: Work<Job = ApplyJob> = ApplyThread> {
    worker: Worker<W>,
    room_bytes: ByteLimit,
}

impl<W: Work<Job = ApplyJob>> ApplyQueue<W> {
    pub fn new(work: W, bytes_max: usize) -> (Self, WorkerThread<W>) {
        let (worker, thread) = Worker::new(work, JOBS_MAX);
        let room_bytes = ByteLimit::new(bytes_max);
        (Self { worker, room_bytes }, thread)
    }

    /// Queues entries. Waits until there is room for them.
    pub async fn apply(&self, mut entries: ApplyBatch) -> io::Result<()> {
        let room = self.room_bytes.reserve(entries.bytes()).await;
        entries.room.push(room);
        self.send(ApplyJob::Entries(entries)).await
    }

    /// Applies entries on this thread if nothing else waits, and otherwise queues them.
    pub async fn apply_here(&self, mut entries: ApplyBatch) -> io::Result<()> {
        let Some(room) = self.room_bytes.try_reserve(entries.bytes()) else {
            return self.apply(entries).await;
        };
        entries.room.push(room);
        let applied = self.worker.work_or_send(ApplyJob::Entries(entries)).await;
        applied.map_err(|_| gone())
    }

    pub async fn send(&self, job: ApplyJob) -> io::Result<()> {
        self.worker.send(job).await.map_err(|_| gone())
    }
}

/// Entries to apply in one store batch.
#[derive(Default)]
pub struct ApplyBatch {
    pub entries: Vec<Entry>,
    /// For each entry, the responder of its local proposer, if there is one.
    pub responders: Vec<Option<ApplyResponder<TypeConfig>>>,
    /// Released when the entries are applied.
    room: Vec<OwnedSemaphorePermit>,
}

impl ApplyJob {
    pub fn install(state: Box<dyn Any + Send>) -> (Self, oneshot::Receiver<io::Result<()>>) {
        let (done, installed) = oneshot::channel();
        (ApplyJob::Install { state, done }, installed)
    }
}

impl ApplyBatch {
    fn bytes(&self) -> usize {
        self.entries.iter().map(entry_bytes).sum()
    }

    /// Adds the entries that wait, up to one batch. Returns a job of another kind that came in between.
    fn gather(&mut self, jobs: &mut WaitingJobs<'_, ApplyJob>) -> Option<ApplyJob> {
        let mut bytes = self.bytes();
        while self.entries.len() < BATCH_ENTRIES_MAX && bytes < BATCH_BYTES_MAX {
            match jobs.next()? {
                ApplyJob::Entries(next) => {
                    bytes += next.bytes();
                    self.entries.extend(next.entries);
                    self.responders.extend(next.responders);
                    self.room.extend(next.room);
                }
                other => return Some(other),
            }
        }
        None
    }
}

pub fn gone() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the apply thread has stopped")
}

pub struct ApplyThread {
    pub state: Box<dyn Apply>,
    pub shared: Arc<NodeState>,
    /// The state must not be ahead of the log: after a crash nobody could tell which entries the log has lost.
    pub logged: Arc<DurableIndex>,
    pub only_member: OnlyMember,
    /// The current membership in its stored form.
    pub membership: Option<Bytes>,
    pub waiters: Arc<PendingForwards>,
    pub entry_id: fn(&[u8]) -> Option<u64>,
    pub registry: Arc<PeerRegistry>,
    pub failure: FatalCause,
    pub metrics: Arc<NodeMetrics>,
}

impl Work for ApplyThread {
    type Job = ApplyJob;

    /// After a failure nothing is applied any more.
    fn work(&mut self, job: ApplyJob, waiting: &mut WaitingJobs<'_, ApplyJob>) {
        let mut next = Some(job);
        while let Some(job) = next.take() {
            match job {
                ApplyJob::Entries(mut batch) => {
                    next = batch.gather(waiting);
                    if self.failure.get().is_none() {
                        self.apply(batch);
                    }
                }
                ApplyJob::Install { state, done } => {
                    // The receiver may have been dropped.
                    let _ = done.send(self.install(state).map_err(|error| io::Error::other(error.to_string())));
                }
            }
        }
    }
}

impl ApplyThread {
    fn apply(&mut self, batch: ApplyBatch) {
        let ApplyBatch {
            mut entries,
            responders,
            room: _room,
        } = batch;
        let Some(last) = entries.last().map(|entry| entry.position) else {
            return;
        };
        // The other members may have committed entries that are still being written to disk here.
        if !self.logged.wait(last.index) {
            return self.fail("the log was closed before it contained all committed entries");
        }
        let start = Instant::now();
        self.record_removed_members(&mut entries);
        self.shared.set_applying(true);
        let applied = self.state.apply(&entries);
        self.shared.set_applying(false);
        let applied = match applied {
            Ok(applied) => applied,
            Err(error) => return self.fail(&format!("entries up to {} could not be applied: {error}", last.index)),
        };
        self.shared.set_only_member(self.only_member.after(&entries));
        if entries
            .iter()
            .any(|entry| matches!(entry.content, Content::Membership(_)))
        {
            self.shared.set_change(false);
        }
        self.shared.applied(last);
        self.metrics.backend_commit.observe(start.elapsed().as_secs_f64());
        self.answer(&entries, applied, responders);
    }

    fn fail(&self, why: &str) {
        self.failure.set(format!("{why}; the state may be partly written"));
    }

    fn answer(&self, entries: &[Entry], applied: Vec<Applied>, responders: Vec<Option<ApplyResponder<TypeConfig>>>) {
        debug_assert_eq!(applied.len(), entries.len(), "one answer for each entry");
        for ((applied, responder), entry) in applied.into_iter().zip(responders).zip(entries) {
            match responder {
                Some(responder) => responder.send(applied.answer),
                None if self.waiters.has_any() => self.answer_forwarded(entry, applied),
                None => {}
            }
        }
        // Entries with a local proposer also show that earlier leaders can append nothing more.
        if let Some(last) = entries.last().filter(|_| self.waiters.has_any()) {
            self.waiters.on_term_applied(last.position.term);
        }
    }

    fn answer_forwarded(&self, entry: &Entry, applied: Applied) {
        self.waiters.on_term_applied(entry.position.term);
        if let Content::Request(request) = &entry.content
            && let Some(id) = (self.entry_id)(request)
        {
            self.waiters.answer_proposal(id, Ok(applied.answer));
        }
    }

    /// Adds the IDs of removed members to a stored membership, because such an ID can never be used again.
    fn record_removed_members(&mut self, entries: &mut [Entry]) {
        for entry in entries {
            let Content::Membership(bytes) = &mut entry.content else {
                continue;
            };
            match membership::with_removed(bytes, self.membership.as_ref()) {
                Ok(with_removed) => *bytes = with_removed,
                Err(error) => tracing::error!(error, "could not read a membership"),
            }
            self.membership = Some(bytes.clone());
            self.registry.add_removed(removed(bytes));
        }
    }

    fn install(&mut self, state: Box<dyn Any + Send>) -> Result<(), StoreFailure> {
        let start = Instant::now();
        self.metrics.installing.set(1);
        let installed = self.state.install(state);
        self.metrics.installing.set(0);
        let applied_state =
            installed.inspect_err(|error| self.fail(&format!("a raft snapshot could not be installed: {error}")))?;
        self.membership = applied_state.membership.map(|(_, bytes)| bytes);
        self.only_member.is_only = false;
        self.shared.set_only_member(None);
        self.waiters.on_state_installed();
        if let Some(bytes) = &self.membership {
            self.registry.add_removed(removed(bytes));
        }
        self.shared.applied(applied_state.position);
        self.metrics.snapshot_persisted(start.elapsed());
        tracing::info!(position = ?applied_state.position, took = ?start.elapsed(), "applied snapshot");
        Ok(())
    }
}

/// Returns the IDs of removed members in a stored membership.
fn removed(membership: &[u8]) -> BTreeSet<u64> {
    membership::removed(membership).unwrap_or_default()
}

/// Whether this member is the only one in the cluster.
///
/// Then every answer that a client ever got was applied here first, so a read barrier needs no round trip. The member
/// must also lead in the term of the last entry. This ensures that everything acknowledged in an earlier term or run is
/// applied, and it excludes a leader that has just removed itself but continues for a moment.
pub struct OnlyMember {
    pub member_id: u64,
    pub is_only: bool,
}

impl OnlyMember {
    /// Returns the term in which this member must lead to be the only one. None if there are other members.
    pub fn after(&mut self, entries: &[Entry]) -> Option<u64> {
        for entry in entries {
            if let Content::Membership(bytes) = &entry.content {
                self.is_only = is_only_member(self.member_id, bytes);
            }
        }
        entries.last().map(|entry| entry.position.term).filter(|_| self.is_only)
    }
}

pub fn is_only_member(member_id: u64, membership: &[u8]) -> bool {
    membership::decode(membership).is_ok_and(|membership| {
        let nodes: Vec<u64> = membership.nodes().map(|(id, _)| *id).collect();
        let voters: Vec<u64> = membership.voter_ids().collect();
        nodes == [member_id] && voters == [member_id]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use taffrail_store::Position;

    #[tokio::test]
    async fn the_bytes_of_waiting_entries_are_limited() {
        let job = || {
            let content = Content::Request(Bytes::from(vec![0; 501]));
            ApplyBatch {
                entries: vec![Entry {
                    position: Position::default(),
                    content,
                }],
                ..ApplyBatch::default()
            }
        };
        struct Idle;
        impl Work for Idle {
            type Job = ApplyJob;
            fn work(&mut self, _: ApplyJob, _: &mut WaitingJobs<'_, ApplyJob>) {}
        }
        let (jobs, thread) = ApplyQueue::new(Idle, 1000);
        jobs.apply(job()).await.unwrap();
        let mut second = std::pin::pin!(jobs.apply(job()));
        assert!(second.as_mut().now_or_never().is_none());
        tokio::spawn(thread.run_as_task());
        second.await.unwrap();
    }
}
