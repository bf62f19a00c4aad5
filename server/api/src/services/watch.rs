//! etcdserverpb.Watch

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use futures::future::Fuse;
use futures::{FutureExt, Stream, StreamExt};
use prost::Message;
use taffrail_member::watch::{INVALID_WATCH_ID, WatchError, WatchItem, WatchSpec, WatchStream, WatcherGuard};
use taffrail_member::{Credentials, InvalidToken, KeyRange, LogRateLimit};
use taffrail_proto::EventFilter;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::watch_server::Watch;
use taffrail_proto::{etcdserverpb as pb, mvccpb};
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::Instant;
use tonic::body::Body;
use tonic::{Request, Response, Status, Streaming};

use super::GrpcResult;
use crate::caller::stream_credentials;
use crate::overload::{ClientId, ConnectionBudget, Reservation, client_of};
use crate::status::{
    self, AUTH_OLD_REVISION, COMPACTED, INVALID_AUTH_TOKEN, NO_STREAM_MEMORY, STOPPED, USER_EMPTY, WireError,
};
use crate::{Api, GRPC_OVERHEAD_BYTES, unsent};

/// The memory of an idle stream, and of a watcher besides its keys.
const STREAM_BYTES: usize = 12 << 10;
const WATCHER_BYTES: usize = 768;

#[tonic::async_trait]
impl Watch for Api {
    type WatchStream = WatchResponses;

    async fn watch(&self, request: Request<Streaming<pb::WatchRequest>>) -> GrpcResult<WatchResponses> {
        let account = self.0.overload.budget_of(request.extensions()).watches().clone();
        let body = WatchBody(Mutex::new(unsent::watch_body(self.start_watch(request), account)));
        let mut response = Response::new(futures::stream::empty().boxed());
        response.extensions_mut().insert(Arc::new(body));
        Ok(response)
    }
}

/// Travels past tonic's encoder in the extensions of a response.
pub(crate) struct WatchBody(Mutex<Body>);

impl WatchBody {
    pub fn install(mut response: axum::http::Response<Body>) -> axum::http::Response<Body> {
        if let Some(body) = response
            .extensions_mut()
            .remove::<Arc<Self>>()
            .and_then(Arc::into_inner)
        {
            *response.body_mut() = body.0.into_inner().expect("it is never locked");
        }
        response
    }
}

pub(super) type WatchResponses = Pin<Box<dyn Stream<Item = Result<pb::WatchResponse, Status>> + Send>>;

impl Api {
    /// Requests are read in a separate task. Responses are sent as fast as the client's flow control allows.
    pub(super) fn start_watch(
        &self,
        request: Request<impl Stream<Item = Result<pb::WatchRequest, Status>> + Send + Unpin + 'static>,
    ) -> WatchResponses {
        let budget = self.0.overload.budget_of(request.extensions());
        let mut reservation = Reservation::new(budget.clone());
        if let Err(refusal) = reservation.hold_for_stream(STREAM_BYTES) {
            return futures::stream::iter([Err(refusal.into())]).boxed();
        }
        let stream = Arc::new(self.member().watch_stream().with_account(budget.watches().clone()));
        let owner = StreamOwner {
            budget,
            client: client_of(&request),
            credentials: stream_credentials(&request),
        };
        let reading = read_requests(self.clone(), owner, Arc::clone(&stream), request.into_inner());
        let reader = tokio::spawn(reading);
        let responses = ResponseStream {
            tick: Instant::now() + self.member().config().watch_progress_interval,
            api: self.clone(),
            stream,
            reader: reader.abort_handle(),
            reader_result: reader.fuse(),
            _reservation: reservation,
            ready: VecDeque::new(),
        };
        Box::pin(futures::stream::unfold(responses, ResponseStream::next))
    }
}

/// The owner of a stream.
struct StreamOwner {
    budget: ConnectionBudget,
    client: ClientId,
    credentials: Credentials,
}

/// Limits how often requests without content are logged.
static EMPTY_REQUESTS: LogRateLimit = LogRateLimit::new();

/// Runs until the client disconnects. The end of its requests does not end its watches. Fails if there is no memory
/// for a request.
async fn read_requests(
    api: Api,
    owner: StreamOwner,
    stream: Arc<WatchStream>,
    mut requests: impl Stream<Item = Result<pb::WatchRequest, Status>> + Unpin,
) -> Result<(), WireError> {
    loop {
        let request = match requests.next().await {
            Some(Ok(request)) => request,
            Some(Err(status)) if status.message() == NO_STREAM_MEMORY.text => return Err(NO_STREAM_MEMORY),
            _ => return Ok(()),
        };
        api.0.grpc_metrics.received("/etcdserverpb.Watch/Watch");
        stream.ready().await;
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => api.open_watch(&owner, &stream, create).await,
            Some(RequestUnion::CancelRequest(cancel)) => stream.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => stream.request_progress(),
            None if EMPTY_REQUESTS.is_due() => tracing::info!("ignored a watch request without content"),
            None => {}
        }
    }
}

impl Api {
    async fn open_watch(&self, owner: &StreamOwner, stream: &WatchStream, mut create: pb::WatchCreateRequest) {
        // An empty key means the smallest key.
        if create.key.is_empty() {
            create.key = Bytes::from_static(b"\0");
        }
        let mut reservation = Reservation::new(owner.budget.clone());
        if let Err(refusal) = reservation.hold_for_stream(WATCHER_BYTES + create.key.len() + create.range_end.len()) {
            return stream.refuse(refusal.text);
        }
        let guard = |key| Arc::new((self.0.watchers.acquire(&owner.client, key), reservation));
        if create.start_revision < 0 {
            return stream.refuse(COMPACTED.text);
        }
        match self.permit_watch(&owner.credentials, &create).await {
            Err(refusal) => stream.refuse(refusal_reason(refusal)),
            Ok(()) => open(stream, guard(&create.key), create),
        }
    }

    /// Checks the permission for each watch. All errors but missing or invalid credentials are reported as a denied
    /// permission.
    async fn permit_watch(&self, credentials: &Credentials, create: &pb::WatchCreateRequest) -> Result<(), WireError> {
        let caller = self.member().identify_caller(credentials).await;
        let caller = caller.map_err(|InvalidToken| INVALID_AUTH_TOKEN)?;
        let permitted = self.member().permit_watch(&caller, &create.key, &create.range_end);
        permitted.map_err(|error| status::auth(&error))
    }
}

/// etcd reports these reasons as the text of a whole status, unlike others.
fn refusal_reason(refusal: WireError) -> &'static str {
    match refusal {
        INVALID_AUTH_TOKEN => "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
        AUTH_OLD_REVISION => "rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old",
        USER_EMPTY => "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
        _ => "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    }
}

fn open(stream: &WatchStream, counted: Arc<dyn Send + Sync>, create: pb::WatchCreateRequest) {
    stream.create(WatchSpec {
        filter: EventFilter::of(&create),
        // Copied, because slices would keep the receive buffer in memory.
        range: KeyRange::new(
            Bytes::copy_from_slice(&create.key),
            Bytes::copy_from_slice(&create.range_end),
        ),
        start_revision: create.start_revision,
        watch_id: create.watch_id,
        progress_notify: create.progress_notify,
        prev_kv: create.prev_kv,
        fragment: create.fragment,
        guard: WatcherGuard::new(counted),
    });
}

/// Reports unreadable history with the same error as a range, so that clients read everything again.
fn ended(error: WatchError) -> Status {
    match error {
        WatchError::Stopped => STOPPED.into(),
        WatchError::Failure(failure) => {
            tracing::error!(%failure, "closing a watch stream, because history cannot be read");
            status::read(failure.into())
        }
    }
}

/// The response side of a watch stream.
struct ResponseStream {
    api: Api,
    stream: Arc<WatchStream>,
    reader: AbortHandle,
    reader_result: Fuse<JoinHandle<Result<(), WireError>>>,
    _reservation: Reservation,
    /// When progress notifications are next due.
    tick: Instant,
    /// Remaining fragments of the last message.
    ready: VecDeque<pb::WatchResponse>,
}

impl ResponseStream {
    async fn next(mut self) -> Option<(Result<pb::WatchResponse, Status>, Self)> {
        if let Some(response) = self.ready.pop_front() {
            return Some((Ok(response), self));
        }
        let item = tokio::select! {
            biased;
            item = self.stream.next(&mut self.tick) => item.map_err(ended),
            Ok(Err(refusal)) = &mut self.reader_result => Err(refusal.into()),
        };
        let response = item.map(|item| self.response(item));
        Some((response, self))
    }

    fn response(&mut self, item: WatchItem) -> pb::WatchResponse {
        let headed = |watch_id, revision| pb::WatchResponse {
            header: Some(self.api.header(revision)),
            watch_id,
            ..Default::default()
        };
        match item {
            WatchItem::Created { watch_id, revision } => pb::WatchResponse {
                created: true,
                ..headed(watch_id, revision)
            },
            WatchItem::Refused { revision, reason } => pb::WatchResponse {
                created: true,
                canceled: true,
                cancel_reason: reason.to_owned(),
                ..headed(INVALID_WATCH_ID, revision)
            },
            WatchItem::Canceled { watch_id, revision } => pb::WatchResponse {
                canceled: true,
                ..headed(watch_id, revision)
            },
            WatchItem::Compacted {
                watch_id,
                compact_revision,
            } => pb::WatchResponse {
                canceled: true,
                compact_revision,
                ..headed(watch_id, 0)
            },
            WatchItem::Progress { watch_id, revision } => headed(watch_id, revision),
            WatchItem::Events {
                watch_id,
                revision,
                events,
                prev_kv,
                fragment,
            } => {
                let events = events.iter().map(|event| to_wire(event, prev_kv)).collect();
                let whole = pb::WatchResponse {
                    events,
                    ..headed(watch_id, revision)
                };
                if fragment { self.fragments(whole) } else { whole }
            }
        }
    }

    /// Splits a response that is too large for one message. Returns the first part and queues the others.
    fn fragments(&mut self, whole: pb::WatchResponse) -> pb::WatchResponse {
        let bytes_max = self.api.request_bytes_max() + GRPC_OVERHEAD_BYTES;
        if whole.encoded_len() < bytes_max || whole.events.len() < 2 {
            return whole;
        }
        self.ready.extend(split(whole, bytes_max));
        self.ready.pop_front().unwrap_or_default()
    }
}

impl Drop for ResponseStream {
    fn drop(&mut self) {
        self.reader.abort();
    }
}

fn to_wire(event: &mvccpb::Event, prev_kv: bool) -> mvccpb::Event {
    let prev_kv = if prev_kv { event.prev_kv.clone() } else { None };
    mvccpb::Event {
        r#type: event.r#type,
        kv: event.kv.clone(),
        prev_kv,
    }
}

/// Splits into parts below `bytes_max`, with at least one event each. All but the last are marked as fragments.
fn split(whole: pb::WatchResponse, bytes_max: usize) -> Vec<pb::WatchResponse> {
    let pb::WatchResponse { events, .. } = whole.clone();
    let frame = pb::WatchResponse {
        events: Vec::new(),
        fragment: true,
        ..whole
    };
    let mut parts = vec![frame.clone()];
    let mut bytes = frame.encoded_len();
    for event in events {
        let event_bytes = event.encoded_len() + 8;
        let part = parts.len() - 1;
        if bytes + event_bytes >= bytes_max && !parts[part].events.is_empty() {
            parts.push(frame.clone());
            bytes = frame.encoded_len();
        }
        bytes += event_bytes;
        let part = parts.len() - 1;
        parts[part].events.push(event);
    }
    if let Some(last) = parts.last_mut() {
        last.fragment = false;
    }
    parts
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(value_bytes: usize) -> mvccpb::Event {
        let kv = mvccpb::KeyValue {
            key: "k".into(),
            value: vec![0; value_bytes].into(),
            ..Default::default()
        };
        mvccpb::Event {
            kv: Some(kv),
            ..Default::default()
        }
    }

    fn sizes(parts: &[pb::WatchResponse]) -> Vec<(usize, bool)> {
        parts.iter().map(|part| (part.events.len(), part.fragment)).collect()
    }

    #[test]
    fn fragments_hold_every_event_once_and_only_the_last_is_unmarked() {
        let whole = pb::WatchResponse {
            events: (0..5).map(|_| event(100)).collect(),
            ..Default::default()
        };
        assert_eq!(sizes(&split(whole, 260)), [(2, true), (2, true), (1, false)]);
    }

    #[test]
    fn an_event_larger_than_the_limit_is_not_split() {
        let whole = pb::WatchResponse {
            events: vec![event(1000), event(1)],
            ..Default::default()
        };
        assert_eq!(sizes(&split(whole, 100)), [(1, true), (1, false)]);
    }
}
