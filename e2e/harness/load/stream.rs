//! A watch stream with a few watchers, which records every response.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::channel::mpsc::{UnboundedSender, unbounded};
use taffrail_proto::etcdserverpb::watch_client::WatchClient;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{WatchCreateRequest, WatchProgressRequest, WatchRequest, WatchResponse};
use taffrail_proto::mvccpb;
use taffrail_proto::mvccpb::event::EventType;
use tonic::Streaming;
use tonic::transport::Channel;

use super::call;
use super::shared::Shared;
use crate::history::{Event, Record, Span, Watch, WatchContent, WatchMessage};
use crate::requests;

const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The watch id of a response to a progress request.
const ALL_WATCHERS: i64 = -1;

/// What a client watches. When it moves to another member, `start` is behind everything it has received.
#[derive(Debug, Clone, Copy)]
pub struct WatchSpec {
    pub span: Span,
    /// 0 means from now on.
    pub start: i64,
    pub prev: bool,
}

struct ActiveWatch {
    id: u64,
    spec: WatchSpec,
    created: bool,
}

pub struct RecordedStream<'a> {
    shared: &'a Shared,
    requests: UnboundedSender<WatchRequest>,
    responses: Streaming<WatchResponse>,
    watches: Vec<ActiveWatch>,
}

impl<'a> RecordedStream<'a> {
    /// Opens a stream and creates all watchers at once.
    pub async fn open(shared: &'a Shared, channel: Channel, member: usize, specs: &[WatchSpec]) -> Result<Self> {
        let (requests, outgoing) = unbounded();
        let mut watches = Vec::new();
        for (index, &spec) in specs.iter().enumerate() {
            let WatchSpec { span, start, prev } = spec;
            let (id, requested) = (shared.recorder.id(), shared.recorder.clock.now());
            shared.recorder.write(&Record::Watch(Watch {
                id,
                member,
                requested,
                span,
                start,
                prev,
            }));
            send(&requests, RequestUnion::CreateRequest(create(&spec, index)))?;
            let created = false;
            watches.push(ActiveWatch { id, spec, created });
        }
        let mut client = WatchClient::new(channel).max_decoding_message_size(call::RECEIVE_BYTES_MAX);
        let opened = tokio::time::timeout(OPEN_TIMEOUT, client.watch(outgoing)).await;
        let responses = opened.context("the stream does not open")??.into_inner();
        Ok(Self {
            shared,
            requests,
            responses,
            watches,
        })
    }

    pub fn request_progress(&self) -> Result<()> {
        send(&self.requests, RequestUnion::ProgressRequest(WatchProgressRequest {}))
    }

    /// Returns what is left to watch, to continue on another stream.
    pub fn specs(&self) -> Vec<WatchSpec> {
        self.watches.iter().map(|watch| watch.spec).collect()
    }

    /// Returns the revision up to which all watchers have received everything.
    pub fn position(&self) -> i64 {
        let confirmed = self.watches.iter().all(|watch| watch.created);
        let lowest = self.watches.iter().map(|watch| watch.spec.start - 1).min();
        lowest.filter(|_| confirmed).unwrap_or(0)
    }

    pub fn describe(&self) -> String {
        let describe = |ActiveWatch { id, spec, .. }: &ActiveWatch| {
            format!("watch {id} of {} at revision {}", spec.span, spec.start - 1)
        };
        self.watches.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    /// Receives and records one response. Cancel safe.
    pub async fn receive(&mut self) -> Result<()> {
        let response = self.responses.message().await?.context("the stream ended")?;
        let at = self.shared.recorder.clock.now();
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        self.shared.figures.count_events(response.events.len());
        if response.watch_id == ALL_WATCHERS && !response.canceled {
            for watch in self.watches.iter_mut().filter(|watch| watch.created) {
                watch.record(self.shared, at, revision, WatchContent::Progress);
            }
            return Ok(());
        }
        if response.watch_id == ALL_WATCHERS {
            // For example while authentication is enabled for a moment.
            bail!("refused: {}", response.cancel_reason);
        }
        let index = usize::try_from(response.watch_id - 1).ok();
        let Some(watch) = index.and_then(|index| self.watches.get_mut(index)) else {
            let text = format!("a response for a watcher that does not exist: {response:?}");
            self.shared.recorder.violation(text);
            bail!("a response for a watcher that does not exist");
        };
        watch.record(self.shared, at, revision, content(&response));
        if response.canceled {
            watch.spec.start = watch.spec.start.max(response.compact_revision);
            bail!("cancelled: {}", response.cancel_reason);
        }
        Ok(())
    }
}

impl ActiveWatch {
    /// Records a message and moves the start behind the revisions that it covers.
    fn record(&mut self, shared: &Shared, at: u64, revision: i64, content: WatchContent) {
        let covered = match &content {
            WatchContent::Created => {
                self.created = true;
                if self.spec.start == 0 { revision } else { 0 }
            }
            WatchContent::Events(events) => events.last().map_or(0, |event| event.pair.modified),
            WatchContent::Progress => revision,
            WatchContent::Cancelled { .. } => 0,
        };
        self.spec.start = self.spec.start.max(covered + 1);
        shared.recorder.write(&Record::WatchMessage(WatchMessage {
            watch: self.id,
            at,
            revision,
            content,
        }));
    }
}

fn send(requests: &UnboundedSender<WatchRequest>, request: RequestUnion) -> Result<()> {
    let request_union = Some(request);
    let sent = requests.unbounded_send(WatchRequest { request_union });
    sent.context("the stream is closed")
}

fn create(spec: &WatchSpec, index: usize) -> WatchCreateRequest {
    let (key, end) = spec.span.wire();
    WatchCreateRequest {
        prev_kv: spec.prev,
        progress_notify: spec.prev,
        watch_id: index as i64 + 1,
        ..requests::watch_range(key, end, spec.start)
    }
}

fn content(response: &WatchResponse) -> WatchContent {
    if response.canceled {
        let compacted = response.compact_revision;
        WatchContent::Cancelled { compacted }
    } else if response.created {
        WatchContent::Created
    } else if response.events.is_empty() {
        WatchContent::Progress
    } else {
        WatchContent::Events(response.events.iter().map(event).collect())
    }
}

fn event(wire: &mvccpb::Event) -> Event {
    let kv = wire.kv.clone().unwrap_or_default();
    let put = wire.r#type() == EventType::Put;
    let pair = if put { call::pair(&kv) } else { call::tombstone(&kv) };
    let prev = wire.prev_kv.as_ref().map(call::pair);
    Event { put, pair, prev }
}
