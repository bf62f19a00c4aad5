//! Delivers every applied revision to the live watchers of its keys.

use std::cell::LazyCell;
use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use taffrail_proto::mvccpb::Event;
use taffrail_store::Applied;
use tokio::sync::{Semaphore, watch};

use super::Watcher;
use super::catchup::WaitingStream;
use super::index::Index;
use super::memory::WatchMemory;
use super::recent::{RecentRevisions, RevisionEvents};
use crate::metrics::MemberMetrics;

/// Size of the events kept in memory for watchers that are slightly behind.
const RECENT_BYTES_MAX: usize = 16 << 20;

pub(crate) struct Hub {
    live: Mutex<LiveWatchers>,
    /// Held while waiting for `live`, to make the lock fair. A thread that takes the lock again and again, for example
    /// to remove thousands of watchers, queues here behind the apply thread; the mutex alone would let it overtake.
    next: Mutex<()>,
    serial: AtomicU64,
    closed: watch::Sender<bool>,
    /// Limits concurrent reads of history. After a failover thousands of streams need one, and without a limit their
    /// threads would starve all other requests.
    pub(super) history_reads: Arc<Semaphore>,
    /// Streams whose watchers need history.
    waiting: Mutex<VecDeque<WaitingStream>>,
    pub(super) memory: Arc<WatchMemory>,
    pub(super) metrics: Arc<MemberMetrics>,
}

/// Everything that must change atomically with the revision.
pub(super) struct LiveWatchers {
    /// The newest revision that was delivered.
    pub revision: i64,
    pub index: Index,
    pub recent: RecentRevisions,
}

impl Hub {
    pub fn new(revision: i64, metrics: Arc<MemberMetrics>) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let recent = RecentRevisions::new(revision, RECENT_BYTES_MAX);
        let live = LiveWatchers {
            revision,
            index: Index::default(),
            recent,
        };
        Hub {
            live: Mutex::new(live),
            next: Mutex::new(()),
            serial: AtomicU64::new(0),
            closed: watch::Sender::new(false),
            // Each read holds at least one whole revision before it is charged.
            history_reads: Arc::new(Semaphore::new(cores.min(4))),
            waiting: Mutex::default(),
            memory: Arc::default(),
            metrics,
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, LiveWatchers> {
        let _next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        self.live.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn waiting(&self) -> MutexGuard<'_, VecDeque<WaitingStream>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn next_serial(&self) -> u64 {
        self.serial.fetch_add(1, Ordering::Relaxed)
    }

    /// Called on the apply thread for each batch, before its writers get their responses. Takes the events.
    pub fn publish(&self, batch: &mut [Applied]) {
        let mut live = self.lock();
        for applied in batch {
            live.revision = live.revision.max(applied.revision);
            let events = std::mem::take(&mut applied.events);
            if let Some(revision) = events.first().and_then(revision_of) {
                live.dispatch(Arc::new(RevisionEvents::new(revision, events)), &self.memory);
            }
        }
    }

    /// Called on the apply thread when the compaction floor has risen.
    pub fn compact(&self, floor: i64) {
        self.lock().recent.compact(floor);
    }

    /// Frees the events in memory. Watchers that still need them read history.
    pub fn release_recent(&self) {
        let mut live = self.lock();
        let empty = RecentRevisions::new(live.revision, RECENT_BYTES_MAX);
        let released = std::mem::replace(&mut live.recent, empty);
        // The lock first, because the apply thread may wait for it.
        drop((live, released));
    }

    /// Called when a snapshot has replaced the state. All watchers read the skipped revisions from history.
    pub fn skip_to(&self, revision: i64) {
        let mut live = self.lock();
        if revision <= live.revision {
            // The snapshot changed no keys, so no watcher has missed anything.
            return;
        }
        let next = live.revision + 1;
        for watcher in live.index.all() {
            if !watcher.stream.on_skipped(&watcher, next, revision) {
                live.index.remove(&watcher);
            }
        }
        live.revision = revision;
        live.recent = RecentRevisions::new(revision, RECENT_BYTES_MAX);
    }

    /// Ends every stream.
    pub fn close(&self) {
        self.closed.send_replace(true);
    }

    pub(super) fn is_closed(&self) -> bool {
        *self.closed.borrow()
    }

    /// Resolves once all streams must end.
    pub async fn closed(&self) {
        // An error means that the hub was dropped, which also closes the streams.
        let _ = self.closed.subscribe().wait_for(|closed| *closed).await;
    }
}

impl LiveWatchers {
    fn dispatch(&mut self, change: Arc<RevisionEvents>, memory: &WatchMemory) {
        let charge = LazyCell::new(|| memory.queued.try_charge(change.bytes));
        for (watcher, events) in self.wanted(&change) {
            if !watcher
                .stream
                .deliver(&watcher, change.revision, events, charge.as_ref())
            {
                self.index.remove(&watcher);
            }
        }
        drop(charge);
        self.recent.push(change);
    }

    /// Returns the events for each interested watcher. Most revisions have one event, which needs no grouping.
    fn wanted(&self, change: &RevisionEvents) -> Vec<(Arc<Watcher>, Vec<Arc<Event>>)> {
        let mut wanted: Vec<(Arc<Watcher>, Vec<Arc<Event>>)> = Vec::new();
        let mut positions: HashMap<u64, usize> = HashMap::new();
        let single = change.events.len() == 1;
        for event in &change.events {
            let Some(kv) = &event.kv else { continue };
            self.index.for_each(&kv.key, |watcher| {
                if !watcher.wants(event) {
                    return;
                }
                if single {
                    return wanted.push((Arc::clone(watcher), vec![Arc::clone(event)]));
                }
                let position = *positions.entry(watcher.serial).or_insert_with(|| {
                    wanted.push((Arc::clone(watcher), Vec::new()));
                    wanted.len() - 1
                });
                wanted[position].1.push(Arc::clone(event));
            });
        }
        wanted
    }
}

fn revision_of(event: &Event) -> Option<i64> {
    event.kv.as_ref().map(|kv| kv.mod_revision)
}

#[cfg(test)]
mod tests {
    use crate::fixture::Fixture;

    #[test]
    fn released_events_are_read_from_history_and_later_ones_from_memory() {
        let mut fixture = Fixture::new();
        let hub = fixture.listener.hub.clone();
        let in_memory = |from| hub.lock().recent.since(from, usize::MAX).map(|changes| changes.len());
        fixture.put("a", "revision 2");
        assert_eq!(in_memory(2), Some(1));
        hub.release_recent();
        fixture.put("a", "revision 3");
        assert_eq!((in_memory(2), in_memory(3)), (None, Some(1)));
    }
}
