//! One client's watcher: selects the events of a shared watch that the client requested.

use std::sync::Arc;

use taffrail_proto::EventFilter;
use taffrail_proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use taffrail_proto::mvccpb::Event;
use tokio::sync::{Notify, mpsc};
use tonic::Status;

/// Maximum number of responses queued for one client.
pub const QUEUE_RESPONSES_MAX: usize = 1024;

/// A message to a client's stream.
#[derive(Debug)]
pub enum StreamMessage {
    Response(WatchResponse),
    /// The response to a progress request: everything up to the header's revision has been delivered.
    Progressed(i64, ResponseHeader),
    /// The stream must end with this error.
    Failed(Status),
}

/// The queue of a client's stream.
pub struct StreamQueue {
    pub stream_id: u64,
    pub queue: mpsc::Sender<StreamMessage>,
    /// Notified when the queue was full for too long.
    pub too_slow: Notify,
}

/// The options of a watch request.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct WatchOptions {
    pub prev_kv: bool,
    pub progress: bool,
    pub filter: EventFilter,
}

/// Ids of the stream and the watch.
pub type ClientWatcherId = (u64, i64);

pub struct ClientWatcher {
    pub stream_queue: Arc<StreamQueue>,
    pub watch_id: i64,
    pub options: WatchOptions,
    /// Events below this revision were delivered or are not wanted.
    pub next: i64,
    /// Whether the client has requested the progress.
    pub progress_requested: bool,
}

impl WatchOptions {
    pub fn of(request: &WatchCreateRequest) -> Self {
        WatchOptions {
            prev_kv: request.prev_kv,
            progress: request.progress_notify,
            filter: EventFilter::of(request),
        }
    }
}

impl ClientWatcher {
    /// Returns the unique id of this watcher.
    pub fn id(&self) -> ClientWatcherId {
        (self.stream_queue.stream_id, self.watch_id)
    }

    /// Returns the new events that the client requested, or None if there are none.
    pub fn events(&self, response: &WatchResponse) -> Option<WatchResponse> {
        let revision = |event: &Event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        let wanted = response
            .events
            .iter()
            .filter(|event| revision(event) >= self.next && self.options.filter.accepts(event));
        let events: Vec<Event> = wanted.cloned().map(|event| self.stripped(event)).collect();
        (!events.is_empty()).then(|| WatchResponse {
            events,
            ..self.answer(response)
        })
    }

    fn stripped(&self, mut event: Event) -> Event {
        if !self.options.prev_kv {
            event.prev_kv = None;
        }
        event
    }

    /// Returns a message about the progress: a response if the client requested it, or a notification if the client
    /// wants them and it is not outdated.
    pub fn progress(&mut self, response: &WatchResponse) -> Option<StreamMessage> {
        let header = response.header.filter(|header| header.revision + 1 >= self.next)?;
        if response.watch_id < 0 && std::mem::take(&mut self.progress_requested) {
            return Some(StreamMessage::Progressed(self.watch_id, header));
        }
        let is_news = self.options.progress && response.watch_id >= 0;
        is_news.then(|| StreamMessage::Response(self.answer(response)))
    }

    /// Returns the response for this watcher, without events.
    pub fn answer(&self, response: &WatchResponse) -> WatchResponse {
        WatchResponse {
            header: response.header,
            watch_id: self.watch_id,
            created: response.created,
            canceled: response.canceled,
            compact_revision: response.compact_revision,
            cancel_reason: response.cancel_reason.clone(),
            ..WatchResponse::default()
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use taffrail_proto::mvccpb::KeyValue;

    use super::*;

    pub fn watcher(next: i64, options: WatchOptions) -> (ClientWatcher, mpsc::Receiver<StreamMessage>) {
        let (queue, received) = mpsc::channel(8);
        let stream_queue = StreamQueue {
            stream_id: 1,
            queue,
            too_slow: Notify::new(),
        };
        let watcher = ClientWatcher {
            stream_queue: Arc::new(stream_queue),
            watch_id: 7,
            options,
            next,
            progress_requested: false,
        };
        (watcher, received)
    }

    pub fn changes(kinds: &[(i32, i64)]) -> WatchResponse {
        let event = |(kind, revision): &(i32, i64)| {
            let kv = KeyValue {
                mod_revision: *revision,
                ..KeyValue::default()
            };
            Event {
                r#type: *kind,
                kv: Some(kv.clone()),
                prev_kv: Some(kv),
            }
        };
        WatchResponse {
            events: kinds.iter().map(event).collect(),
            ..at(kinds.last().map_or(0, |last| last.1))
        }
    }

    pub fn at(revision: i64) -> WatchResponse {
        let header = ResponseHeader {
            revision,
            ..ResponseHeader::default()
        };
        WatchResponse {
            header: Some(header),
            ..WatchResponse::default()
        }
    }

    fn revisions(response: Option<WatchResponse>) -> Vec<i64> {
        let events = response.map_or(Vec::new(), |response| response.events);
        events
            .iter()
            .map(|event| event.kv.as_ref().map_or(0, |kv| kv.mod_revision))
            .collect()
    }

    #[test]
    fn only_new_and_requested_events_are_delivered() {
        let all = changes(&[(0, 5), (1, 6), (0, 6)]);
        let no_puts = WatchOptions {
            filter: EventFilter {
                no_put: true,
                no_delete: false,
            },
            ..WatchOptions::default()
        };
        assert_eq!(revisions(watcher(0, WatchOptions::default()).0.events(&all)), [5, 6, 6]);
        assert_eq!(revisions(watcher(6, WatchOptions::default()).0.events(&all)), [6, 6]);
        assert_eq!(revisions(watcher(0, no_puts).0.events(&all)), [6]);
        assert_eq!(watcher(7, WatchOptions::default()).0.events(&all), None);
    }

    #[test]
    fn previous_values_are_sent_only_if_requested() {
        let deliveries = |prev_kv| {
            let options = WatchOptions {
                prev_kv,
                ..WatchOptions::default()
            };
            watcher(0, options)
                .0
                .events(&changes(&[(0, 5)]))
                .expect("events")
                .events[0]
                .prev_kv
                .is_some()
        };
        assert!(deliveries(true) && !deliveries(false));
    }

    #[test]
    fn progress_never_goes_back() {
        let options = WatchOptions {
            progress: true,
            ..WatchOptions::default()
        };
        assert!(watcher(9, options).0.progress(&at(8)).is_some());
        assert!(watcher(9, options).0.progress(&at(7)).is_none());
        assert!(watcher(9, WatchOptions::default()).0.progress(&at(9)).is_none());
        let (mut watcher, _heard) = watcher(9, WatchOptions::default());
        watcher.progress_requested = true;
        assert!(watcher.progress(&WatchResponse { watch_id: -1, ..at(7) }).is_none());
        assert!(watcher.progress(&at(9)).is_none(), "a notification is no answer");
        let answer = WatchResponse { watch_id: -1, ..at(9) };
        assert!(matches!(
            watcher.progress(&answer),
            Some(StreamMessage::Progressed(7, _))
        ));
        assert!(watcher.progress(&answer).is_none());
    }
}
