//! One client's watch stream with its watchers.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchRequest, WatchResponse};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::client_watcher::{ClientWatcher, StreamMessage, StreamQueue, WatchOptions};
use super::hub::ProxyWatchHub;
use super::target::{CallerMetadata, WatchTarget};
use crate::proxy::grpc_proxy::namespace::Namespace;

type Outbox = mpsc::Sender<Result<WatchResponse, Status>>;

pub struct ClientStream {
    pub hub: Arc<ProxyWatchHub>,
    pub namespace: Arc<Namespace>,
    pub caller: CallerMetadata,
    pub stream_queue: Arc<StreamQueue>,
    pub watchers: HashMap<i64, WatchTarget>,
    pub next_id: i64,
    /// A progress request that not all watchers have answered yet.
    pub pending_progress: Option<PendingProgress>,
}

pub struct PendingProgress {
    missing: HashSet<i64>,
    least: Option<ResponseHeader>,
}

impl ClientStream {
    /// Runs until the client disconnects or the stream fails.
    pub async fn run(
        mut self,
        mut requests: Streaming<WatchRequest>,
        mut messages: mpsc::Receiver<StreamMessage>,
        outbox: Outbox,
    ) {
        loop {
            let response = tokio::select! {
                () = outbox.closed() => return,
                () = self.stream_queue.too_slow.notified() => {
                    tracing::warn!("closing a watch stream because its client does not read");
                    Some(Err(Status::unavailable("etcdserver: the client does not read its watch stream fast enough")))
                }
                request = requests.message() => match request {
                    Ok(Some(request)) => self.handle_request(request).map(Ok),
                    Ok(None) | Err(_) => return,
                },
                message = messages.recv() => self.handle_message(message.expect("this task holds a sender")).transpose(),
            };
            let Some(response) = response else { continue };
            let ends = response.is_err();
            if outbox.send(response).await.is_err() || ends {
                return;
            }
        }
    }

    fn handle_request(&mut self, request: WatchRequest) -> Option<WatchResponse> {
        match request.request_union? {
            RequestUnion::CreateRequest(create) => self.create(create),
            RequestUnion::CancelRequest(cancel) => self.cancel(cancel.watch_id),
            RequestUnion::ProgressRequest(_) => self.request_progress(),
        }
    }

    fn create(&mut self, mut create: WatchCreateRequest) -> Option<WatchResponse> {
        if create.start_revision < 0 {
            return Some(refused("etcdserver: mvcc: required revision has been compacted"));
        }
        if self.watchers.contains_key(&create.watch_id) && create.watch_id != 0 {
            return Some(refused("mvcc: duplicate watch ID provided on the WatchStream"));
        }
        let watch_id = self.id(create.watch_id);
        self.namespace.add_prefix(&mut create.key, &mut create.range_end);
        let target = WatchTarget {
            key: create.key.clone(),
            range_end: create.range_end.clone(),
            caller: self.caller.clone(),
        };
        let watcher = ClientWatcher {
            stream_queue: self.stream_queue.clone(),
            watch_id,
            options: WatchOptions::of(&create),
            next: create.start_revision,
            progress_requested: self.pending_progress.is_some(),
        };
        // The client takes the answer for all of its watchers, and so for this one, whose history is not sent yet.
        if let Some(pending_progress) = &mut self.pending_progress {
            pending_progress.missing.insert(watch_id);
        }
        self.watchers.insert(watch_id, target.clone());
        self.hub.add(target, create.start_revision, watcher);
        None
    }

    /// Returns the requested id or the next free one.
    fn id(&mut self, requested: i64) -> i64 {
        if requested != 0 {
            return requested;
        }
        while self.watchers.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        self.next_id - 1
    }

    fn cancel(&mut self, watch_id: i64) -> Option<WatchResponse> {
        let target = self.watchers.remove(&watch_id)?;
        self.hub.remove(&target, self.stream_queue.stream_id, watch_id);
        Some(WatchResponse {
            header: Some(ResponseHeader::default()),
            watch_id,
            canceled: true,
            ..WatchResponse::default()
        })
    }

    fn request_progress(&mut self) -> Option<WatchResponse> {
        self.pending_progress = (!self.watchers.is_empty()).then(|| PendingProgress {
            missing: self.watchers.keys().copied().collect(),
            least: None,
        });
        for (watch_id, target) in &self.watchers {
            self.hub
                .request_progress(target, self.stream_queue.stream_id, *watch_id);
        }
        None
    }

    fn handle_message(&mut self, message: StreamMessage) -> Result<Option<WatchResponse>, Status> {
        match message {
            StreamMessage::Failed(status) => Err(status),
            StreamMessage::Progressed(watch_id, header) => Ok(self.progressed(watch_id, Some(header))),
            // A response that was queued before the watcher was cancelled.
            StreamMessage::Response(response) if !self.watchers.contains_key(&response.watch_id) => Ok(None),
            StreamMessage::Response(response) => Ok(Some(self.response(response))),
        }
    }

    fn response(&mut self, mut response: WatchResponse) -> WatchResponse {
        response
            .events
            .iter_mut()
            .for_each(|event| self.namespace.remove_event_prefix(event));
        if response.canceled {
            self.watchers.remove(&response.watch_id);
        }
        // A watcher that was never created has no id.
        if response.canceled && response.created {
            response.watch_id = -1;
        }
        response
    }

    /// Returns the response once all watchers have answered. It has the lowest of their revisions.
    fn progressed(&mut self, watch_id: i64, header: Option<ResponseHeader>) -> Option<WatchResponse> {
        let pending_progress = self.pending_progress.as_mut()?;
        pending_progress.missing.remove(&watch_id);
        pending_progress.missing.retain(|id| self.watchers.contains_key(id));
        pending_progress.least = pending_progress
            .least
            .into_iter()
            .chain(header)
            .min_by_key(|header| header.revision);
        if !pending_progress.missing.is_empty() {
            return None;
        }
        let header = self.pending_progress.take()?.least;
        Some(WatchResponse {
            header,
            watch_id: -1,
            ..WatchResponse::default()
        })
    }
}

impl Drop for ClientStream {
    fn drop(&mut self) {
        for (watch_id, target) in &self.watchers {
            self.hub.remove(target, self.stream_queue.stream_id, *watch_id);
        }
    }
}

fn refused(reason: &str) -> WatchResponse {
    WatchResponse {
        header: Some(ResponseHeader::default()),
        watch_id: -1,
        created: true,
        canceled: true,
        cancel_reason: reason.to_owned(),
        ..WatchResponse::default()
    }
}
