//! Delivers events from the apply thread to watching clients.
//!
//! A watcher is *live* (the [`Hub`] delivers each revision as it is applied) or *behind* (its stream reads history for
//! it). Each stream has a bounded queue. If the events of a live watcher do not fit, the watcher falls behind and gets
//! nothing more until its client reads. So a stalled client costs only the memory of its queue, loses no events, and
//! slows down nobody else, unless all streams together exhaust the [`WatchMemory`]. Watchers catch up while the client
//! reads.
//!
//! Lock order: the hub's lock first, then a stream's.

mod catchup;
mod hub;
mod index;
mod memory;
mod recent;
mod stream;

use std::fmt;
use std::sync::Arc;

use taffrail_proto::EventFilter;
use taffrail_proto::mvccpb::Event;
use taffrail_store::StoreFailure;

use crate::KeyRange;
use stream::WatchQueue;

pub(crate) use hub::Hub;
pub use memory::{Unsent, WatchAccount, WatchMemory};
pub use stream::WatchStream;

/// A client's request to create a watch.
#[derive(Debug, Clone, Default)]
pub struct WatchSpec {
    pub range: KeyRange,
    /// First revision to send; 0 means the next one.
    pub start_revision: i64,
    /// The id chosen by the client; 0 lets the stream choose one.
    pub watch_id: i64,
    pub progress_notify: bool,
    pub filter: EventFilter,
    pub prev_kv: bool,
    pub fragment: bool,
    pub guard: WatcherGuard,
}

/// Holds a value that is dropped when the watcher ends.
#[derive(Clone, Default)]
pub struct WatcherGuard(Option<Arc<dyn Send + Sync>>);

impl WatcherGuard {
    pub fn new(held: Arc<dyn Send + Sync>) -> Self {
        WatcherGuard(Some(held))
    }
}

impl fmt::Debug for WatcherGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Guard").field(&self.0.is_some()).finish()
    }
}

/// A message of a watch stream to its client.
#[derive(Debug, Clone)]
pub enum WatchItem {
    Created {
        watch_id: i64,
        revision: i64,
    },
    /// The watch was not created. The stream continues.
    Refused {
        revision: i64,
        reason: &'static str,
    },
    /// Confirms the cancellation that the client requested.
    Canceled {
        watch_id: i64,
        revision: i64,
    },
    /// The events that this watcher needs next are compacted. Its id stays reserved until the client cancels the watch.
    Compacted {
        watch_id: i64,
        compact_revision: i64,
    },
    /// Whole revisions in order. `revision` is the store's revision when the events were read.
    Events {
        watch_id: i64,
        revision: i64,
        events: Vec<Arc<Event>>,
        prev_kv: bool,
        fragment: bool,
    },
    /// All events up to `revision` have been sent. Id -1 refers to all watchers of the stream.
    Progress {
        watch_id: i64,
        revision: i64,
    },
}

/// Why a stream has ended.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    /// The member is shutting down.
    #[error("stopped")]
    Stopped,
    /// The history for one of the stream's watchers cannot be read. Other streams continue.
    #[error(transparent)]
    Failure(#[from] StoreFailure),
}

/// Watchers that are added or removed while holding the hub's lock once, because applying waits for it.
const WATCHERS_PER_LOCK: usize = 256;

/// The id for messages about the whole stream, or about a watch that was not created.
pub const INVALID_WATCH_ID: i64 = -1;

/// The immutable part of a watcher. Its position is kept by the stream.
struct Watcher {
    /// Unique within the process.
    pub serial: u64,
    pub watch_id: i64,
    pub spec: WatchSpec,
    pub stream: Arc<WatchQueue>,
}

/// The position of a watcher in the sequence of revisions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum WatcherPosition {
    /// Gets every revision from `from` on as it is applied.
    LiveWatchers { from: i64 },
    /// Has received everything below `next` and must read history from there.
    Behind { next: i64 },
    /// The next revision is compacted. Waits until the client cancels the watch.
    Compacted,
}

impl Watcher {
    /// Returns whether the client's filters accept this event. The key is already known to be in range.
    pub fn wants(&self, event: &Event) -> bool {
        self.spec.filter.accepts(event)
    }

    pub fn events(&self, revision: i64, events: Vec<Arc<Event>>) -> WatchItem {
        WatchItem::Events {
            watch_id: self.watch_id,
            revision,
            events,
            prev_kv: self.spec.prev_kv,
            fragment: self.spec.fragment,
        }
    }
}

/// Returns the approximate memory size of an event.
pub(super) fn event_bytes(event: &Event) -> usize {
    const OVERHEAD_BYTES: usize = 160;
    let kv_bytes = |kv: &taffrail_proto::mvccpb::KeyValue| kv.key.len() + kv.value.len();
    OVERHEAD_BYTES + event.kv.as_ref().map_or(0, kv_bytes) + event.prev_kv.as_ref().map_or(0, kv_bytes)
}
