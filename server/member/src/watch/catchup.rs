//! Catches up watchers that are behind, one batch of history per pass.
//!
//! Recent events are delivered from memory at once. Older history is read on a blocking thread while the stream
//! continues to send queued items, so a client that resumes many watches one after the other does not wait for these
//! reads. Streams that need about the same part of the history share one read: after a restart, thousands of them
//! continue at once, and most of what they read is for others.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use taffrail_proto::mvccpb::Event;
use taffrail_store::{EventsError, StoreFailure, View};

use super::hub::Hub;
use super::index::Index;
use super::stream::{WatchQueue, WatchStream};
use super::{WATCHERS_PER_LOCK, WatchItem};
use super::{Watcher, WatcherPosition, event_bytes};

/// Maximum number of watchers per pass. Those furthest behind come first.
const LAGGARDS_MAX: usize = 2_048;
/// Events read per pass.
const BATCH_EVENTS_MAX: usize = 1_000;
const BATCH_BYTES_MAX: usize = 256 << 10;
/// A read serves all waiting streams that continue at most this many revisions later than the first.
const SHARED_REVISIONS_MAX: i64 = 50_000;
/// Events delivered per pass, counted once per receiving watcher. The pass ends after the revision that reaches this
/// limit.
const SHARES_EVENTS_MAX: usize = 50_000;

/// A batch of history: all events up to but not including revision `next`.
struct HistoryBatch {
    events: Vec<Arc<Event>>,
    next: i64,
    /// The store's revision when the batch was read.
    revision: i64,
}

#[derive(Clone)]
struct Laggard {
    watcher: Arc<Watcher>,
    /// The next revision that the watcher needs.
    next: i64,
    share: Vec<Arc<Event>>,
}

/// A stream that waits for history.
pub(super) struct WaitingStream {
    reading: HistoryReader,
    /// Never empty.
    laggards: Vec<Laggard>,
    /// The first revision that one of them needs.
    from: i64,
}

/// One pass for some watchers, also of several streams.
struct CatchUpPass<'a> {
    hub: &'a Hub,
    laggards: Vec<Laggard>,
    index: Index,
    /// Positions in `laggards` by the watchers' serial numbers.
    positions: HashMap<u64, usize>,
}

impl WatchStream {
    /// Runs one pass, or starts it in the background. While a [`HistoryReader`] exists, no other pass is started.
    pub(super) fn catch_up(&self) {
        let view = self.store.view();
        let laggards = self.queue.laggards(view.compacted());
        let Some(from) = laggards.iter().map(|laggard| laggard.next).min() else {
            return;
        };
        if let Some(batch) = recent(&self.hub, from) {
            return CatchUpPass::new(&self.hub, laggards).deliver(batch);
        }
        let reading = HistoryReader::start(&self.queue);
        self.hub.waiting().push_back(WaitingStream {
            reading,
            laggards,
            from,
        });
        let (store, hub) = (self.store.clone(), Arc::clone(&self.hub));
        tokio::spawn(async move {
            let permit = Arc::clone(&hub.history_reads).acquire_owned().await;
            hub.memory.queued.room().await;
            // Another read may have served this stream, too.
            if !hub.waiting().is_empty() {
                tokio::task::spawn_blocking(move || {
                    let _turn = permit;
                    let streams = take_neighbours(&mut hub.waiting());
                    read(&hub, &store.view(), streams);
                });
            }
        });
    }
}

/// Takes the stream that waits longest, and others that need the same part of the history.
fn take_neighbours(waiting: &mut VecDeque<WaitingStream>) -> Vec<WaitingStream> {
    let Some(first) = waiting.front().map(|stream| stream.from) else {
        return Vec::new();
    };
    let (mut taken, mut watchers) = (Vec::new(), 0);
    for stream in std::mem::take(waiting) {
        let is_near = (first..=first.saturating_add(SHARED_REVISIONS_MAX)).contains(&stream.from);
        if is_near && watchers < LAGGARDS_MAX {
            watchers += stream.laggards.len();
            taken.push(stream);
        } else {
            waiting.push_back(stream);
        }
    }
    taken
}

/// Runs one pass for all streams together. If that fails, each is served alone, because not all may need what cannot be
/// read.
fn read(hub: &Hub, view: &View, streams: Vec<WaitingStream>) {
    // The others have disconnected while they waited for their turn.
    let streams = streams.into_iter().filter(|stream| stream.reading.is_awaited());
    let (mut readers, mut parts, mut from) = (Vec::new(), Vec::new(), i64::MAX);
    for stream in streams {
        from = from.min(stream.from);
        readers.push(stream.reading);
        parts.push(stream.laggards);
    }
    let shared = CatchUpPass::new(hub, parts.iter().flatten().cloned().collect()).read(view, from);
    if shared.is_ok() || readers.len() == 1 {
        let mut result = Some(shared);
        readers
            .into_iter()
            .for_each(|reader| reader.end(result.take().unwrap_or(Ok(()))));
        return;
    }
    for (reader, laggards) in readers.into_iter().zip(parts) {
        let from = laggards.iter().map(|laggard| laggard.next).min().unwrap_or(from);
        reader.end(CatchUpPass::new(hub, laggards).read(view, from));
    }
}

impl WatchQueue {
    /// Returns the watchers that are furthest behind. Watchers whose next revision is compacted are cancelled on the
    /// way.
    fn laggards(&self, compact_revision: i64) -> Vec<Laggard> {
        let mut state = self.lock();
        let mut laggards = Vec::new();
        for (next, watch_id) in state.furthest_behind(LAGGARDS_MAX) {
            if next < compact_revision {
                state.set_position(watch_id, WatcherPosition::Compacted);
                state.push(WatchItem::Compacted {
                    watch_id,
                    compact_revision,
                });
            } else if let Some(held) = state.watchers.get(&watch_id) {
                laggards.push(Laggard {
                    watcher: Arc::clone(&held.watcher),
                    next,
                    share: Vec::new(),
                });
            }
        }
        laggards
    }
}

impl<'a> CatchUpPass<'a> {
    fn new(hub: &'a Hub, laggards: Vec<Laggard>) -> Self {
        let mut index = Index::default();
        let mut positions = HashMap::with_capacity(laggards.len());
        for (position, laggard) in laggards.iter().enumerate() {
            index.insert(Arc::clone(&laggard.watcher));
            positions.insert(laggard.watcher.serial, position);
        }
        CatchUpPass {
            hub,
            laggards,
            index,
            positions,
        }
    }

    fn read(self, view: &View, from: i64) -> Result<(), StoreFailure> {
        let wanted = |key: &[u8]| self.index.watches(key);
        let batch = match view.events(from, BATCH_EVENTS_MAX, BATCH_BYTES_MAX, &wanted) {
            Ok(batch) => batch,
            // The next pass uses a newer view and notifies the affected watchers.
            Err(EventsError::Compacted(_)) => return Ok(()),
            Err(EventsError::Failure(failure)) => return Err(failure),
        };
        self.deliver(HistoryBatch {
            events: batch.events.into_iter().map(Arc::new).collect(),
            next: batch.next_revision,
            revision: view.revision(),
        });
        Ok(())
    }

    fn deliver(mut self, mut batch: HistoryBatch) {
        let bytes = batch.events.iter().map(|event| event_bytes(event)).sum();
        // Without memory the watchers stay where they are, and their streams try again.
        let Some(charge) = self.hub.memory.queued.try_charge(bytes) else {
            return;
        };
        self.share(&mut batch);
        for laggards in self.laggards.chunks_mut(WATCHERS_PER_LOCK) {
            // Hold the hub's lock, so that no revision is lost between history and live events.
            let mut live = self.hub.lock();
            for Laggard { watcher, next, share } in laggards {
                let mut state = watcher.stream.lock();
                if !state.is_behind(watcher) {
                    continue;
                }
                if !share.is_empty() {
                    state.push_charged(
                        watcher.events(batch.revision, std::mem::take(share)),
                        Some(charge.clone()),
                    );
                    state.notified_since_tick(watcher.watch_id);
                }
                let next = batch.next.max(*next);
                if next > live.revision {
                    state.set_position(watcher.watch_id, WatcherPosition::LiveWatchers { from: next });
                    live.index.insert(Arc::clone(watcher));
                } else {
                    state.set_position(watcher.watch_id, WatcherPosition::Behind { next });
                }
            }
        }
    }

    /// Assigns the events to the watchers and shortens the batch if it exceeds the limit.
    fn share(&mut self, batch: &mut HistoryBatch) {
        let (mut shared, mut last) = (0, 0);
        for event in &batch.events {
            let Some(kv) = &event.kv else { continue };
            if shared >= SHARES_EVENTS_MAX && kv.mod_revision != last {
                batch.next = kv.mod_revision;
                return;
            }
            last = kv.mod_revision;
            self.index.for_each(&kv.key, |watcher| {
                let laggard = &mut self.laggards[self.positions[&watcher.serial]];
                let is_new = laggard.next <= kv.mod_revision;
                if is_new && watcher.wants(event) {
                    laggard.share.push(Arc::clone(event));
                    shared += 1;
                }
            });
        }
    }
}

/// A read of history in progress for a stream.
struct HistoryReader {
    queue: Arc<WatchQueue>,
    /// Why the read failed. Until [`HistoryReader::end`] is called it holds the error for a panic or a runtime that
    /// shuts down.
    failure: Option<StoreFailure>,
}

impl HistoryReader {
    fn start(queue: &Arc<WatchQueue>) -> Self {
        queue.lock().reading = true;
        let lost = std::io::Error::other("reading history was aborted");
        HistoryReader {
            queue: Arc::clone(queue),
            failure: Some(lost.into()),
        }
    }

    /// Returns false if the client has disconnected.
    fn is_awaited(&self) -> bool {
        !self.queue.lock().watchers.is_empty()
    }

    fn end(mut self, result: Result<(), StoreFailure>) {
        self.failure = result.err();
    }
}

impl Drop for HistoryReader {
    fn drop(&mut self) {
        let mut state = self.queue.lock();
        state.reading = false;
        state.failure = self.failure.take();
        drop(state);
        self.queue.wake();
    }
}

/// Returns the events that are still in memory, or None if some of the requested ones are not.
fn recent(hub: &Hub, from: i64) -> Option<HistoryBatch> {
    let (changes, revision) = {
        let live = hub.lock();
        (live.recent.since(from, BATCH_BYTES_MAX)?, live.revision)
    };
    Some(HistoryBatch {
        next: changes.last().map_or(revision, |change| change.revision) + 1,
        events: changes.iter().flat_map(|change| &change.events).cloned().collect(),
        revision,
    })
}
