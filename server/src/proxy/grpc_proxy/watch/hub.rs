//! Manages all shared watches by their targets.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use taffrail_client::{EtcdClient, WatchCursor};
use taffrail_proto::etcdserverpb::{WatchRequest, WatchResponse};
use tokio::sync::mpsc;
use tonic::Status;

use super::client_watcher::{ClientWatcher, StreamMessage};
use super::shared_watch::{Delivery, ResponseOutcome, SharedWatch};
use super::target::WatchTarget;
use super::upstream;
use crate::proxy::grpc_proxy::pages::ProxyMetrics;

pub struct ProxyWatchHub {
    pub remote: Arc<EtcdClient>,
    counts: Arc<ProxyMetrics>,
    state: Mutex<ProxyWatchHubState>,
}

#[derive(Default)]
struct ProxyWatchHubState {
    last_id: u64,
    /// Shared watches by id.
    shared_watches: HashMap<WatchTarget, BTreeMap<u64, SharedWatch>>,
}

impl ProxyWatchHubState {
    fn shared_watch(&mut self, target: &WatchTarget, id: u64) -> Option<&mut SharedWatch> {
        self.shared_watches.get_mut(target)?.get_mut(&id)
    }

    fn take(&mut self, target: &WatchTarget, id: u64) -> Option<SharedWatch> {
        let shared_watches = self.shared_watches.get_mut(target)?;
        let shared_watch = shared_watches.remove(&id)?;
        if shared_watches.is_empty() {
            self.shared_watches.remove(target);
        }
        Some(shared_watch)
    }
}

impl ProxyWatchHub {
    pub fn new(remote: Arc<EtcdClient>, counts: Arc<ProxyMetrics>) -> Arc<Self> {
        Arc::new(ProxyWatchHub {
            remote,
            counts,
            state: Mutex::default(),
        })
    }

    /// Ignores poisoning: each change is one call, so a panic elsewhere leaves no inconsistent state.
    fn state(&self) -> MutexGuard<'_, ProxyWatchHubState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a shared watch for one watcher, which is notified of the result.
    pub fn add(self: &Arc<Self>, target: WatchTarget, start: i64, watcher: ClientWatcher) {
        let mut state = self.state();
        state.last_id += 1;
        let id = state.last_id;
        let task = tokio::spawn(upstream::run(self.clone(), target.clone(), id));
        let shared_watch = SharedWatch {
            cursor: WatchCursor::new(start),
            watchers: [(watcher.id(), watcher)].into(),
            upstream: None,
            task: Some(task.abort_handle()),
        };
        state.shared_watches.entry(target).or_default().insert(id, shared_watch);
    }

    /// Removes a watcher. Without watchers, the shared watch and its upstream watcher end.
    pub fn remove(&self, target: &WatchTarget, stream_id: u64, watch_id: i64) {
        let mut state = self.state();
        let Some(shared_watches) = state.shared_watches.get_mut(target) else {
            return;
        };
        let mut left = shared_watches.iter_mut().filter_map(|(id, shared_watch)| {
            shared_watch
                .watchers
                .remove(&(stream_id, watch_id))
                .map(|_| (*id, shared_watch.watchers.is_empty()))
        });
        if let Some((id, true)) = left.next() {
            shared_watches.remove(&id);
        }
        if shared_watches.is_empty() {
            state.shared_watches.remove(target);
        }
    }

    pub fn request_progress(&self, target: &WatchTarget, stream_id: u64, watch_id: i64) {
        let mut state = self.state();
        for shared_watch in state
            .shared_watches
            .get_mut(target)
            .into_iter()
            .flat_map(BTreeMap::values_mut)
        {
            if let Some(watcher) = shared_watch.watchers.get_mut(&(stream_id, watch_id)) {
                watcher.progress_requested = true;
                return shared_watch.request_progress();
            }
        }
    }

    /// Stores the request queue of a new upstream connection. Returns the revision to start from, or None if there are
    /// no watchers left.
    pub fn open(&self, target: &WatchTarget, id: u64, upstream: mpsc::Sender<WatchRequest>) -> Option<i64> {
        let mut state = self.state();
        let shared_watch = state.shared_watch(target, id)?;
        shared_watch.upstream = Some(upstream);
        Some(shared_watch.cursor.reconnect())
    }

    /// Processes a response of a member. Returns the messages for the clients.
    pub fn handle_response(&self, target: &WatchTarget, id: u64, response: &WatchResponse) -> Option<ResponseOutcome> {
        let mut state = self.state();
        let shared_watch = state.shared_watch(target, id)?;
        let outcome = shared_watch.handle_response(response);
        let shared = (shared_watch.watchers.len() as u64).saturating_sub(1);
        self.counts.events_coalescing.inc_by(shared);
        if outcome.over {
            detach_task(state.take(target, id));
        }
        Some(outcome)
    }

    /// Moves the watchers of a shared watch to another one that is not ahead of it. All of its messages must have been
    /// delivered before.
    pub fn merge(&self, target: &WatchTarget, id: u64) -> bool {
        let mut state = self.state();
        let Some(next) = state
            .shared_watch(target, id)
            .filter(|shared_watch| shared_watch.cursor.was_created())
            .map(|shared_watch| shared_watch.cursor.next())
        else {
            return false;
        };
        let mut shared_watches = state.shared_watches.get(target).into_iter().flatten();
        let Some((&other, _)) = shared_watches.find(|(other, shared_watch)| **other != id && shared_watch.serves(next))
        else {
            return false;
        };
        let mut merged = state.take(target, id).expect("it was found under the same lock");
        let watchers = std::mem::take(&mut merged.watchers);
        detach_task(Some(merged));
        let other = state
            .shared_watch(target, other)
            .expect("it was found under the same lock");
        other.add_watchers(watchers);
        true
    }

    /// Ends a shared watch and the streams of its watchers.
    pub fn fail(&self, target: &WatchTarget, id: u64, status: &Status) -> Vec<Delivery> {
        let Some(mut shared_watch) = self.state().take(target, id) else {
            return Vec::new();
        };
        let watchers = std::mem::take(&mut shared_watch.watchers);
        detach_task(Some(shared_watch));
        let deliveries = watchers.into_values().map(|watcher| Delivery {
            to: watcher.stream_queue,
            message: StreamMessage::Failed(status.clone()),
        });
        deliveries.collect()
    }

    /// Returns the number of watchers without an upstream watcher of their own.
    pub fn coalesced(&self) -> u64 {
        let state = self.state();
        let shared_watches = state.shared_watches.values().flat_map(BTreeMap::values);
        shared_watches
            .map(|shared_watch| (shared_watch.watchers.len() as u64).saturating_sub(1))
            .sum()
    }
}

/// Prevents that dropping the shared watch aborts its task, which still has work to do.
fn detach_task(shared_watch: Option<SharedWatch>) {
    if let Some(mut shared_watch) = shared_watch {
        shared_watch.task = None;
    }
}
