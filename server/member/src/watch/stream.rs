//! The watch stream of one client: its watchers and a bounded queue of messages.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use taffrail_proto::mvccpb::Event;
use taffrail_store::{Store, StoreFailure};
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::hub::{Hub, LiveWatchers};
use super::memory::{Charge, WatchAccount, WatchMemory};
use super::{INVALID_WATCH_ID, WATCHERS_PER_LOCK, WatchError, WatchItem, WatchSpec};
use super::{Watcher, WatcherPosition, event_bytes};
use crate::Member;
use crate::metrics::MemberMetrics;

/// Queued messages above which the stream stops reading the client's requests. Clients create thousands of watches at
/// once and read the responses later; HTTP/2 closes a connection on which many small messages stay unread.
const CONTROL_ITEMS_MAX: usize = 16_384;

/// The client's end of its watches. Dropping it cancels them all.
pub struct WatchStream {
    pub(super) store: Store,
    pub(super) hub: Arc<Hub>,
    pub(super) queue: Arc<WatchQueue>,
    progress_interval: Duration,
    account: Arc<WatchAccount>,
}

/// The result of looking at a stream's queue.
enum Taken {
    Item(WatchItem),
    /// There is no memory to encode the next message, which has this size.
    Blocked(usize),
    Nothing,
}

/// The queue between the apply thread and the client.
pub(super) struct WatchQueue {
    state: Mutex<WatchQueueState>,
    /// Notified when there may be a message to send.
    wake: Notify,
    /// Notified when a message was taken from the queue.
    room: Notify,
    bytes_max: usize,
}

pub(super) struct WatchQueueState {
    metrics: Arc<MemberMetrics>,
    items: VecDeque<(WatchItem, usize, Option<Arc<Charge>>)>,
    bytes: usize,
    pub watchers: BTreeMap<i64, WatcherEntry>,
    next_watch_id: i64,
    /// The next revision and the id of each watcher that is behind.
    behind: BTreeSet<(i64, i64)>,
    /// True while history is being read for watchers that are behind.
    pub reading: bool,
    /// Why history could not be read. It ends the stream.
    pub failure: Option<StoreFailure>,
}

/// A watcher and its position.
pub(super) struct WatcherEntry {
    pub watcher: Arc<Watcher>,
    pub position: WatcherPosition,
    /// Whether the watcher got events since the last progress notification.
    notified_since_tick: bool,
}

impl WatchQueue {
    pub fn new(bytes_max: usize, metrics: Arc<MemberMetrics>) -> Self {
        let state = WatchQueueState {
            metrics,
            items: VecDeque::new(),
            bytes: 0,
            watchers: BTreeMap::new(),
            next_watch_id: 0,
            behind: BTreeSet::new(),
            reading: false,
            failure: None,
        };
        WatchQueue {
            state: Mutex::new(state),
            wake: Notify::new(),
            room: Notify::new(),
            bytes_max,
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, WatchQueueState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Queues the events of one revision for a live watcher. Returns false if the watcher must be removed from the hub:
    /// the queue is full or there is no `charge` for the events, and the watcher falls behind at this revision.
    pub fn deliver(
        &self,
        watcher: &Watcher,
        revision: i64,
        events: Vec<Arc<Event>>,
        charge: Option<&Arc<Charge>>,
    ) -> bool {
        let mut state = self.lock();
        let full = state.bytes > self.bytes_max || charge.is_none();
        let Some(held) = state.watchers.get_mut(&watcher.watch_id) else {
            return false;
        };
        match held.position {
            WatcherPosition::LiveWatchers { from } if revision < from => return true,
            WatcherPosition::LiveWatchers { .. } if full => {
                state.fall_behind(watcher.watch_id, revision);
                self.wake.notify_one();
                return false;
            }
            WatcherPosition::LiveWatchers { .. } => held.notified_since_tick = true,
            _ => return false,
        }
        state.push_charged(watcher.events(revision, events), charge.cloned());
        drop(state);
        self.wake.notify_one();
        true
    }

    /// Called when a snapshot has skipped the revisions up to `revision`. Returns true if the watcher only starts at a
    /// later revision. Otherwise the watcher must be removed from the hub and reads the skipped revisions from `next`
    /// on.
    pub fn on_skipped(&self, watcher: &Watcher, next: i64, revision: i64) -> bool {
        let mut state = self.lock();
        let position = state.watchers.get(&watcher.watch_id).map(|held| held.position);
        match position {
            Some(WatcherPosition::LiveWatchers { from }) if from > revision => true,
            Some(WatcherPosition::LiveWatchers { from }) => {
                state.fall_behind(watcher.watch_id, from.max(next));
                self.wake.notify_one();
                false
            }
            _ => false,
        }
    }

    /// Removes some watchers of a stream that has ended. The number is limited, because applying waits for the hub's
    /// lock, and other clients for the thread. Returns true once all are removed.
    fn remove_watchers(&self, hub: &Hub) -> bool {
        let leaving = self.lock().remove_some(WATCHERS_PER_LOCK);
        let mut live = hub.lock();
        leaving.iter().for_each(|held| live.index.remove(&held.watcher));
        drop(live);
        hub.metrics.watchers.inc_by(-(leaving.len() as i64));
        if leaving.len() == WATCHERS_PER_LOCK {
            return false;
        }
        let mut state = self.lock();
        while state.pop().is_some() {}
        true
    }

    fn enqueue(&self, state: &mut WatchQueueState, item: WatchItem) {
        state.push(item);
        self.wake();
    }

    /// Wakes the stream to check for messages to send.
    pub fn wake(&self) {
        self.wake.notify_one();
    }
}

impl WatchQueueState {
    pub fn push(&mut self, item: WatchItem) {
        self.push_charged(item, None);
    }

    pub fn push_charged(&mut self, item: WatchItem, charge: Option<Arc<Charge>>) {
        let bytes = item_bytes(&item);
        self.metrics.events_pending.inc_by(events_in(&item));
        self.bytes += bytes;
        self.items.push_back((item, bytes, charge));
    }

    fn pop(&mut self) -> Option<WatchItem> {
        let (item, bytes, _charge) = self.items.pop_front()?;
        self.bytes -= bytes;
        self.metrics.events_pending.inc_by(-events_in(&item));
        Some(item)
    }

    pub fn fall_behind(&mut self, watch_id: i64, next: i64) {
        self.set_position(watch_id, WatcherPosition::Behind { next });
    }

    /// Changes the position of a watcher and updates the list of those behind.
    pub fn set_position(&mut self, watch_id: i64, position: WatcherPosition) {
        let Some(held) = self.watchers.get_mut(&watch_id) else {
            return;
        };
        if let WatcherPosition::Behind { next } = std::mem::replace(&mut held.position, position) {
            self.behind.remove(&(next, watch_id));
            self.metrics.watchers_behind.dec();
        }
        self.list_behind(watch_id, position);
    }

    fn list_behind(&mut self, watch_id: i64, position: WatcherPosition) {
        if let WatcherPosition::Behind { next } = position {
            self.behind.insert((next, watch_id));
            self.metrics.watchers_behind.inc();
        }
    }

    /// Returns the next revisions and the ids of the watchers furthest behind, lowest revision first.
    pub fn furthest_behind(&self, watchers_max: usize) -> Vec<(i64, i64)> {
        self.behind.iter().take(watchers_max).copied().collect()
    }

    /// Returns false also if the client has cancelled this watcher and its id was reused.
    pub fn is_behind(&self, watcher: &Watcher) -> bool {
        let held = self.watchers.get(&watcher.watch_id);
        held.is_some_and(|held| {
            held.watcher.serial == watcher.serial && matches!(held.position, WatcherPosition::Behind { .. })
        })
    }

    pub fn notified_since_tick(&mut self, watch_id: i64) {
        if let Some(held) = self.watchers.get_mut(&watch_id) {
            held.notified_since_tick = true;
        }
    }

    fn insert(&mut self, watcher: Arc<Watcher>, position: WatcherPosition) {
        self.list_behind(watcher.watch_id, position);
        self.watchers.insert(
            watcher.watch_id,
            WatcherEntry {
                watcher,
                position,
                notified_since_tick: false,
            },
        );
    }

    fn remove(&mut self, watch_id: i64) -> Option<WatcherEntry> {
        self.set_position(watch_id, WatcherPosition::Compacted);
        self.watchers.remove(&watch_id)
    }

    fn remove_some(&mut self, watchers_max: usize) -> Vec<WatcherEntry> {
        let watch_ids: Vec<_> = self.watchers.keys().take(watchers_max).copied().collect();
        watch_ids.into_iter().filter_map(|id| self.remove(id)).collect()
    }

    /// Returns the requested id or the next free one. Returns None if the requested id is taken.
    fn claim_id(&mut self, wanted: i64) -> Option<i64> {
        if wanted != 0 {
            return (!self.watchers.contains_key(&wanted)).then_some(wanted);
        }
        while self.watchers.contains_key(&self.next_watch_id) {
            self.next_watch_id += 1;
        }
        self.next_watch_id += 1;
        Some(self.next_watch_id - 1)
    }
}

fn events_in(item: &WatchItem) -> i64 {
    match item {
        WatchItem::Events { events, .. } => events.len() as i64,
        _ => 0,
    }
}

fn item_bytes(item: &WatchItem) -> usize {
    const ITEM_BYTES: usize = 64;
    match item {
        WatchItem::Events { events, .. } => ITEM_BYTES + events.iter().map(|e| event_bytes(e)).sum::<usize>(),
        _ => ITEM_BYTES,
    }
}

impl Member {
    pub fn watch_memory(&self) -> &Arc<WatchMemory> {
        &self.0.listener.hub.memory
    }

    pub fn watch_stream(&self) -> WatchStream {
        WatchStream::new(
            self.0.store.clone(),
            Arc::clone(&self.0.listener.hub),
            self.config().limits.watch_queue_bytes_max,
            self.config().watch_progress_interval,
        )
    }
}

impl WatchStream {
    pub(super) fn new(store: Store, hub: Arc<Hub>, queue_bytes_max: usize, progress_interval: Duration) -> Self {
        hub.metrics.watch_streams.inc();
        WatchStream {
            queue: Arc::new(WatchQueue::new(queue_bytes_max, Arc::clone(&hub.metrics))),
            account: hub.memory.account(),
            store,
            hub,
            progress_interval,
        }
    }

    /// Sets the account to which the caller charges the messages that it has taken and not sent yet.
    pub fn with_account(mut self, account: Arc<WatchAccount>) -> Self {
        self.account = account;
        self
    }

    /// Returns the memory size of the queued messages in bytes.
    pub fn queued_bytes(&self) -> usize {
        self.queue.lock().bytes
    }

    /// Waits until the client has read enough of the queued messages.
    pub async fn ready(&self) {
        loop {
            let room = self.queue.room.notified();
            if self.queue.lock().items.len() < CONTROL_ITEMS_MAX {
                return;
            }
            room.await;
        }
    }

    pub fn create(&self, spec: WatchSpec) {
        let mut live = self.hub.lock();
        let mut state = self.queue.lock();
        match self.admit(&live, &mut state, spec) {
            Ok((watcher, position)) => self.register(&mut live, &mut state, watcher, position),
            Err(reason) => self.queue.enqueue(
                &mut state,
                WatchItem::Refused {
                    revision: live.revision,
                    reason,
                },
            ),
        }
    }

    /// Rejects a request to create a watch, for a reason that the caller has found.
    pub fn refuse(&self, reason: &'static str) {
        let revision = self.hub.lock().revision;
        self.queue
            .enqueue(&mut self.queue.lock(), WatchItem::Refused { revision, reason });
    }

    fn admit(
        &self,
        live: &LiveWatchers,
        state: &mut WatchQueueState,
        spec: WatchSpec,
    ) -> Result<(Arc<Watcher>, WatcherPosition), &'static str> {
        if spec.range.is_empty() {
            return Err("mvcc: watcher range is empty");
        }
        let taken = "mvcc: duplicate watch ID provided on the WatchStream";
        let watch_id = state.claim_id(spec.watch_id).ok_or(taken)?;
        let position = match spec.start_revision {
            0 => WatcherPosition::LiveWatchers {
                from: live.revision + 1,
            },
            start if start > live.revision => WatcherPosition::LiveWatchers { from: start },
            start => WatcherPosition::Behind { next: start },
        };
        let stream = Arc::clone(&self.queue);
        Ok((
            Arc::new(Watcher {
                serial: self.hub.next_serial(),
                watch_id,
                spec,
                stream,
            }),
            position,
        ))
    }

    fn register(
        &self,
        live: &mut LiveWatchers,
        state: &mut WatchQueueState,
        watcher: Arc<Watcher>,
        position: WatcherPosition,
    ) {
        let created = WatchItem::Created {
            watch_id: watcher.watch_id,
            revision: live.revision,
        };
        self.queue.enqueue(state, created);
        state.insert(Arc::clone(&watcher), position);
        if matches!(position, WatcherPosition::LiveWatchers { .. }) {
            live.index.insert(watcher);
        }
        self.hub.metrics.watchers.inc();
    }

    /// An unknown id gets no response, as in etcd.
    pub fn cancel(&self, watch_id: i64) {
        let mut live = self.hub.lock();
        let mut state = self.queue.lock();
        let Some(held) = state.remove(watch_id) else { return };
        live.index.remove(&held.watcher);
        self.hub.metrics.watchers.dec();
        self.queue.enqueue(
            &mut state,
            WatchItem::Canceled {
                watch_id,
                revision: live.revision,
            },
        );
    }

    /// Sends the progress of the whole stream if all watchers are live and have reached their start revision. Otherwise
    /// sends nothing.
    pub fn request_progress(&self) {
        let live = self.hub.lock();
        let mut state = self.queue.lock();
        let revision = live.revision;
        let synced = |held: &WatcherEntry| matches!(held.position, WatcherPosition::LiveWatchers { from } if from <= revision + 1);
        let all_synced = state.behind.is_empty() && !state.watchers.is_empty() && state.watchers.values().all(synced);
        if all_synced {
            self.queue.enqueue(
                &mut state,
                WatchItem::Progress {
                    watch_id: INVALID_WATCH_ID,
                    revision,
                },
            );
        }
    }

    /// Sends the progress of each watcher that requested notifications and got no events since the last time.
    fn notify_progress(&self) {
        let live = self.hub.lock();
        let mut state = self.queue.lock();
        let revision = live.revision;
        let mut due = Vec::new();
        for (watch_id, held) in &mut state.watchers {
            let synced = matches!(held.position, WatcherPosition::LiveWatchers { from } if from <= revision + 1);
            if held.watcher.spec.progress_notify && synced && !held.notified_since_tick {
                due.push(*watch_id);
            }
            held.notified_since_tick = false;
        }
        for watch_id in due {
            self.queue
                .enqueue(&mut state, WatchItem::Progress { watch_id, revision });
        }
    }

    /// Returns the next message for the client. `tick` is the time of the next progress notification. Fails if the
    /// member shuts down, or if the history for one of the watchers cannot be read.
    pub async fn next(&self, tick: &mut Instant) -> Result<WatchItem, WatchError> {
        loop {
            let wake = self.queue.wake.notified();
            let (taken, needs_history) = self.take()?;
            let catches_up = needs_history && !self.hub.memory.queued.is_full();
            if catches_up {
                self.catch_up();
            }
            if let Taken::Item(item) = taken {
                self.queue.room.notify_waiters();
                return Ok(item);
            }
            if self.hub.is_closed() {
                return Err(WatchError::Stopped);
            }
            if let Taken::Blocked(bytes) = taken {
                // Boxed, so that idle streams stay small.
                Box::pin(self.wait_for_room(bytes)).await;
            } else if catches_up {
                // Catching up through the events in memory may take long, so let other tasks run.
                tokio::task::yield_now().await;
            } else if needs_history {
                let room = async {
                    tokio::select! { biased; () = wake => {}, () = self.hub.memory.queued.room() => {} }
                };
                Box::pin(self.wait_for_work(room, tick)).await;
            } else {
                self.wait_for_work(wake, tick).await;
            }
        }
    }

    /// Returns the next message, and whether the queue has room for more history.
    fn take(&self) -> Result<(Taken, bool), StoreFailure> {
        let mut state = self.queue.lock();
        if let Some(failure) = state.failure.take() {
            return Err(failure);
        }
        if let Some((_, bytes, _)) = state.items.front()
            && !self.account.has_room(*bytes)
        {
            return Ok((Taken::Blocked(*bytes), false));
        }
        let item = state.pop().map_or(Taken::Nothing, Taken::Item);
        let has_room = state.bytes <= self.queue.bytes_max / 2;
        Ok((item, has_room && !state.reading && !state.behind.is_empty()))
    }

    async fn wait_for_room(&self, bytes: usize) {
        tokio::select! { biased; () = self.account.room(bytes) => {}, () = self.hub.closed() => {} }
    }

    async fn wait_for_work(&self, wake: impl Future<Output = ()>, tick: &mut Instant) {
        tokio::select! {
            () = wake => {}
            () = self.hub.closed() => {}
            () = tokio::time::sleep_until(*tick) => {
                *tick = Instant::now() + self.progress_interval;
                self.notify_progress();
            }
        }
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        self.hub.metrics.watch_streams.dec();
        if self.queue.remove_watchers(&self.hub) {
            return;
        }
        let (hub, queue) = (Arc::clone(&self.hub), Arc::clone(&self.queue));
        let rest = async move {
            while !queue.remove_watchers(&hub) {
                tokio::task::yield_now().await;
            }
        };
        // Without a runtime the process is ending, and nothing has to be cleaned up.
        if let Ok(runtime) = Handle::try_current() {
            runtime.spawn(rest);
        }
    }
}

#[cfg(test)]
mod tests {
    use taffrail_store::{Applied, Position, Response};

    use super::*;
    use crate::KeyRange;
    use crate::fixture::{Fixture, put};

    fn open(fixture: &Fixture) -> WatchStream {
        let hub = Arc::clone(&fixture.listener.hub);
        WatchStream::new(fixture.store.clone(), hub, 256 << 10, Duration::from_secs(600))
    }

    fn spec(key: &'static str, start_revision: i64) -> WatchSpec {
        WatchSpec {
            range: KeyRange::new(key.into(), "".into()),
            start_revision,
            ..Default::default()
        }
    }

    async fn next(stream: &WatchStream) -> Result<WatchItem, WatchError> {
        let mut tick = Instant::now() + Duration::from_secs(600);
        let next = tokio::time::timeout(Duration::from_secs(60), stream.next(&mut tick));
        next.await.expect("an item in time")
    }

    /// Returns the revision of the next event.
    async fn event(stream: &WatchStream) -> i64 {
        match next(stream).await.expect("the stream is open") {
            WatchItem::Events { events, .. } => events[0].kv.as_ref().expect("kv").mod_revision,
            other => panic!("{other:?} instead of an event"),
        }
    }

    #[tokio::test]
    async fn a_snapshot_without_a_new_revision_does_not_affect_watchers() {
        let mut fixture = Fixture::new();
        let stream = open(&fixture);
        stream.create(spec("k", 0));
        assert!(matches!(next(&stream).await, Ok(WatchItem::Created { .. })));
        fixture.put("k", "2");
        assert_eq!(event(&stream).await, 2);
        fixture.listener.hub.skip_to(fixture.store.view().revision());
        // An idle stream waits and does not block the thread.
        let idle = tokio::time::timeout(Duration::from_millis(10), next(&stream));
        assert!(idle.await.is_err());
        assert_eq!(fixture.listener.metrics.watchers_behind.get(), 0);
        fixture.put("k", "3");
        assert_eq!(event(&stream).await, 3);
    }

    #[tokio::test]
    async fn a_watcher_that_needs_only_future_revisions_becomes_live() {
        let mut fixture = Fixture::new();
        let stream = open(&fixture);
        stream.create(spec("k", 0));
        assert!(matches!(next(&stream).await, Ok(WatchItem::Created { .. })));
        stream.queue.lock().fall_behind(0, 2);
        let idle = tokio::time::timeout(Duration::from_millis(10), next(&stream));
        assert!(idle.await.is_err());
        assert_eq!(fixture.listener.metrics.watchers_behind.get(), 0);
        fixture.put("k", "2");
        assert_eq!(event(&stream).await, 2);
    }

    /// Clients resume their watches one after the other, each after the response for the previous one.
    #[tokio::test]
    async fn a_watch_is_created_while_history_is_read_for_others() {
        let mut fixture = Fixture::new();
        for batch in 0..40 {
            let puts: Vec<_> = (0..1_000).map(|key| put(format!("{batch}/{key}"), "v")).collect();
            fixture.apply(&puts);
        }
        let mut fixture = fixture.reopen();
        let one = open(&fixture);
        let started = std::time::Instant::now();
        one.create(spec("k", 2));
        assert!(matches!(next(&one).await, Ok(WatchItem::Created { .. })));
        fixture.put("k", "v");
        let newest = event(&one).await;
        let catching_up = started.elapsed();

        let many = open(&fixture);
        let started = std::time::Instant::now();
        for _ in 0..300 {
            many.create(spec("k", 2));
            assert!(matches!(next(&many).await, Ok(WatchItem::Created { .. })));
        }
        let created = started.elapsed();
        assert!(
            created < 30 * catching_up,
            "{created:?}, and {catching_up:?} for all there is to read"
        );
        for _ in 0..300 {
            assert_eq!(event(&many).await, newest);
        }
    }

    #[tokio::test]
    async fn unreadable_history_ends_only_the_stream_that_needs_it() {
        let mut fixture = Fixture::new();
        let puts: Vec<_> = (0..1_000).map(|_| put("k", "v")).collect();
        fixture.apply(&puts);
        let fixture = fixture.reopen();
        let (resumed, live) = (open(&fixture), open(&fixture));
        resumed.create(spec("k", 2));
        live.create(spec("k", 0));
        fixture.damage();
        assert!(matches!(next(&resumed).await, Ok(WatchItem::Created { .. })));
        assert!(matches!(next(&resumed).await, Err(WatchError::Failure(_))));
        assert!(matches!(next(&live).await, Ok(WatchItem::Created { .. })));
        let kv = taffrail_proto::mvccpb::KeyValue {
            key: "k".into(),
            mod_revision: 1_002,
            ..Default::default()
        };
        fixture.listener.hub.publish(&mut [Applied {
            position: Position::default(),
            revision: 1_002,
            answer: Ok(Response::Nothing),
            events: vec![Event {
                kv: Some(kv),
                ..Default::default()
            }],
        }]);
        assert_eq!(event(&live).await, 1_002);
    }

    /// With a hundred thousand watchers, quadratic work would take minutes.
    #[tokio::test]
    async fn very_many_equal_watchers_are_removed_quickly() {
        let mut fixture = Fixture::new();
        let stream = open(&fixture);
        for _ in 0..100_000 {
            stream.create(spec("k", 0));
        }
        let started = std::time::Instant::now();
        drop(stream);
        while fixture.listener.metrics.watchers.get() > 0 {
            let took = started.elapsed();
            assert!(took < Duration::from_secs(10), "{took:?}");
            tokio::task::yield_now().await;
        }
        fixture.put("k", "2");
        assert!(fixture.listener.hub.lock().index.all().is_empty());
    }
}
