//! An upstream watcher that is shared by the watchers of several clients.

use std::collections::BTreeMap;
use std::sync::Arc;

use taffrail_client::{Received, WatchCursor};
use taffrail_proto::etcdserverpb::{WatchRequest, WatchResponse};
use tokio::sync::mpsc;
use tokio::task::AbortHandle;

use super::client_watcher::{ClientWatcher, ClientWatcherId, StreamMessage, StreamQueue};
use super::target::progress;

pub struct SharedWatch {
    pub cursor: WatchCursor,
    pub watchers: BTreeMap<ClientWatcherId, ClientWatcher>,
    pub upstream: Option<mpsc::Sender<WatchRequest>>,
    pub task: Option<AbortHandle>,
}

/// A message for one client's stream.
pub struct Delivery {
    pub to: Arc<StreamQueue>,
    pub message: StreamMessage,
}

/// The consequences of a response.
pub struct ResponseOutcome {
    pub deliveries: Vec<Delivery>,
    pub over: bool,
}

impl SharedWatch {
    /// Processes a response of the member.
    pub fn handle_response(&mut self, response: &WatchResponse) -> ResponseOutcome {
        let has_history = self.cursor.next() > 0;
        let deliveries = match self.cursor.receive(response) {
            Received::Canceled => self.on_canceled(response),
            Received::Created { is_first } => self.on_created(response, is_first, has_history),
            Received::Progress => self.each(|watcher| watcher.progress(response)),
            Received::Events => self.each(|watcher| watcher.events(response).map(StreamMessage::Response)),
            Received::Nothing => Vec::new(),
        };
        for watcher in self.watchers.values_mut() {
            watcher.next = watcher.next.max(self.cursor.next());
        }
        ResponseOutcome {
            deliveries,
            over: response.canceled,
        }
    }

    /// Watchers that were already created get the end of the watch, not a failed creation.
    fn on_canceled(&mut self, response: &WatchResponse) -> Vec<Delivery> {
        self.all(&WatchResponse {
            created: response.created && !self.cursor.was_created(),
            ..response.clone()
        })
    }

    /// Clients are not notified when an upstream watcher is created again after its connection broke.
    fn on_created(&mut self, response: &WatchResponse, is_first: bool, has_history: bool) -> Vec<Delivery> {
        if has_history || self.watchers.values().any(|watcher| watcher.progress_requested) {
            // The response shows that all past events were sent, even if there were none.
            self.request_progress();
        }
        if is_first { self.all(response) } else { Vec::new() }
    }

    fn all(&mut self, response: &WatchResponse) -> Vec<Delivery> {
        self.each(|watcher| Some(StreamMessage::Response(watcher.answer(response))))
    }

    fn each(&mut self, message: impl Fn(&mut ClientWatcher) -> Option<StreamMessage>) -> Vec<Delivery> {
        let deliveries = self.watchers.values_mut().filter_map(|watcher| {
            Some(Delivery {
                message: message(watcher)?,
                to: watcher.stream_queue.clone(),
            })
        });
        deliveries.collect()
    }

    /// Returns whether watchers that have received everything below `next` can move to this shared watch without
    /// missing events.
    pub fn serves(&self, next: i64) -> bool {
        self.cursor.was_created() && self.cursor.next() <= next
    }

    pub fn add_watchers(&mut self, watchers: BTreeMap<ClientWatcherId, ClientWatcher>) {
        let pending_progress = watchers.values().any(|watcher| watcher.progress_requested);
        self.watchers.extend(watchers);
        if pending_progress {
            self.request_progress();
        }
    }

    /// Waits until the watch exists. A request that does not fit into the queue is dropped, because clients repeat it.
    pub fn request_progress(&self) {
        if let Some(upstream) = self.upstream.as_ref().filter(|_| self.cursor.is_open()) {
            let _ = upstream.try_send(progress());
        }
    }
}

impl Drop for SharedWatch {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::client_watcher::WatchOptions;
    use super::super::client_watcher::tests::{at, changes, watcher};
    use super::*;

    fn shared_watch(start: i64) -> SharedWatch {
        SharedWatch {
            cursor: WatchCursor::new(start),
            watchers: listening(7, 0),
            upstream: None,
            task: None,
        }
    }

    fn listening(watch_id: i64, next: i64) -> BTreeMap<ClientWatcherId, ClientWatcher> {
        let watcher = ClientWatcher {
            watch_id,
            ..watcher(next, WatchOptions::default()).0
        };
        [(watcher.id(), watcher)].into()
    }

    fn created(revision: i64) -> WatchResponse {
        WatchResponse {
            created: true,
            ..at(revision)
        }
    }

    #[test]
    fn a_shared_watch_without_start_revision_begins_after_the_current_one() {
        let mut shared_watch = shared_watch(0);
        assert_eq!(shared_watch.handle_response(&created(10)).deliveries.len(), 1);
        assert!(shared_watch.serves(11) && !shared_watch.serves(10));
        assert!(shared_watch.handle_response(&created(12)).deliveries.is_empty());
    }

    #[test]
    fn history_is_delivered_before_the_position_advances() {
        let mut shared_watch = shared_watch(5);
        assert!(!shared_watch.serves(100));
        shared_watch.handle_response(&created(10));
        assert!(shared_watch.serves(5));
        assert_eq!(
            shared_watch
                .handle_response(&changes(&[(0, 6), (0, 8)]))
                .deliveries
                .len(),
            1
        );
        assert_eq!(
            (shared_watch.cursor.next(), shared_watch.watchers[&(1, 7)].next),
            (9, 9)
        );
        shared_watch.handle_response(&WatchResponse { watch_id: -1, ..at(10) });
        assert_eq!(shared_watch.cursor.next(), 11);
    }

    /// etcd answers a request for progress at once, also while it keeps events back because `created` was not sent yet.
    #[test]
    fn progress_before_the_watch_exists_hides_no_events() {
        let mut shared_watch = shared_watch(11);
        let progress = WatchResponse { watch_id: -1, ..at(11) };
        for _ in 0..2 {
            assert!(shared_watch.handle_response(&progress).deliveries.is_empty());
            shared_watch.handle_response(&created(10));
            let next = shared_watch.cursor.next();
            let event = changes(&[(0, next)]);
            assert_eq!(
                shared_watch.handle_response(&event).deliveries.len(),
                1,
                "revision {next}"
            );
            // The connection breaks, and another one is opened.
            shared_watch.cursor.reconnect();
        }
    }

    #[test]
    fn the_end_is_delivered_to_all_watchers() {
        let mut shared_watch = shared_watch(5);
        shared_watch.handle_response(&created(10));
        shared_watch.add_watchers(listening(8, 11));
        let canceled = WatchResponse {
            canceled: true,
            compact_revision: 9,
            ..at(10)
        };
        let ResponseOutcome { deliveries, over } = shared_watch.handle_response(&canceled);
        assert!(over && deliveries.len() == 2);
    }

    #[test]
    fn a_watcher_that_cannot_be_recreated_is_cancelled() {
        let mut shared_watch = shared_watch(5);
        shared_watch.handle_response(&created(10));
        let refused = WatchResponse {
            canceled: true,
            ..created(12)
        };
        let deliveries = shared_watch.handle_response(&refused).deliveries;
        assert!(
            matches!(&deliveries[0].message, StreamMessage::Response(end) if end.canceled && !end.created && end.watch_id == 7)
        );
    }

    #[test]
    fn a_moved_watcher_gets_no_event_twice() {
        let mut shared_watch = shared_watch(5);
        shared_watch.handle_response(&created(10));
        shared_watch.add_watchers(listening(8, 8));
        assert_eq!(shared_watch.handle_response(&changes(&[(0, 6)])).deliveries.len(), 1);
        assert_eq!(shared_watch.handle_response(&changes(&[(0, 8)])).deliveries.len(), 2);
    }
}
