//! The entry point of every gRPC call: finds the service by path and records metrics.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Instant;

use axum::http::{HeaderMap, Request, Response};
use futures::TryFutureExt;
use http_body::Body as HttpBody;
use http_body_util::{BodyStream, Either, Full};
use hyper::body::Incoming;
use taffrail_member::Member;
use taffrail_member::watch::WatchAccount;
use taffrail_proto::etcdserverpb::auth_server::AuthServer;
use taffrail_proto::etcdserverpb::cluster_server::ClusterServer;
use taffrail_proto::etcdserverpb::kv_server::KvServer;
use taffrail_proto::etcdserverpb::lease_server::LeaseServer;
use taffrail_proto::etcdserverpb::maintenance_server::MaintenanceServer;
use taffrail_proto::etcdserverpb::watch_server::WatchServer;
use taffrail_proto::health::health_server::HealthServer;
use taffrail_proto::v3electionpb::election_server::ElectionServer;
use taffrail_proto::v3lockpb::lock_server::LockServer;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::Service;

use crate::caller::{EndWithoutLeader, requires_leader};
use crate::decompress::{decompress, is_compressed};
use crate::incoming::{self, CallBody};
use crate::methods::{Kind, Method};
use crate::metrics::grpc::{Call, GrpcMetrics};
use crate::overload::{Reservation, Sender, run_to_completion};
use crate::services::WatchBody;
use crate::status::{INVALID_CLIENT_API_VERSION, WireError};
use crate::trace::Span;
use crate::unsent::{OBSERVE, WATCH, charged_body};
use crate::{Api, GRPC_OVERHEAD_BYTES, frame, outgoing};

/// Metadata key with the client's API version, which is counted (etcd rpctypes/metadatafields.go).
const CLIENT_API_VERSION: &str = "client-api-version";

const PUT: &str = "/etcdserverpb.KV/Put";
const TXN: &str = "/etcdserverpb.KV/Txn";

/// Serves all gRPC paths of the client port.
#[derive(Clone)]
pub struct Grpc(Arc<Services>);

struct Services {
    api: Api,
    metrics: Arc<GrpcMetrics>,
    kv: KvServer<Api>,
    watch: WatchServer<Api>,
    lease: LeaseServer<Api>,
    cluster: ClusterServer<Api>,
    maintenance: MaintenanceServer<Api>,
    auth: AuthServer<Api>,
    lock: LockServer<Api>,
    election: ElectionServer<Api>,
    health: HealthServer<Api>,
}

/// From the network, or from the JSON gateway. One type for both, because tonic's code for all services is compiled for
/// each type of bodies.
type RequestBody = Either<CallBody, Body>;

type ServiceFuture = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>;

/// A call in progress. As a named type it needs no further allocation per request.
pub struct GrpcResponseFuture {
    /// A unary call whose first data has not arrived. Without it, there is `work`.
    unread: Option<(Grpc, Request<Incoming>)>,
    work: Option<ServiceFuture>,
    /// The JSON gateway encodes large responses itself.
    is_translated: bool,
    /// Records the metrics of the call when it ends.
    call: Option<(Method, Call)>,
    /// For the slow request log and tracing; None for streams.
    unary: Option<UnaryCall>,
    /// The member, if the stream must end when there is no leader.
    needs_leader: Option<Member>,
    /// Set for streams of events.
    watches: Option<Arc<WatchAccount>>,
}

/// A unary call in progress.
struct UnaryCall {
    api: Api,
    started: Instant,
    remote: Arc<str>,
    span: Option<Box<Span>>,
}

impl UnaryCall {
    fn ended(self, method: Method, headers: &HeaderMap) {
        self.api.0.slow.call_ended(method, self.started, &self.remote);
        if let Some(span) = self.span {
            span.end(code_of(headers).unwrap_or(Code::Ok));
        }
    }
}

impl Future for GrpcResponseFuture {
    type Output = Result<Response<Body>, Infallible>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        if let Some((_, request)) = &mut self.unread {
            let first = incoming::data_of(std::task::ready!(Pin::new(request.body_mut()).poll_frame(cx)));
            self.work = self.unread.take().map(|(grpc, request)| match first {
                Ok(first) => grpc.receive(request, first.unwrap_or_default()),
                Err(status) => failed(status),
            });
        }
        let work = self.work.as_mut().expect("a call is either unread or running");
        let mut response = std::task::ready!(work.as_mut().poll(cx))?;
        if !self.is_translated {
            response = outgoing::into_grpc(response);
        }
        fix_oversize_status(response.headers_mut());
        if let Some(member) = self.needs_leader.take() {
            response = response.map(|body| Body::new(EndWithoutLeader::new(body, member.leaderless())));
        }
        if let (Some(unary), Some((method, _))) = (self.unary.take(), &self.call) {
            unary.ended(*method, response.headers());
        }
        if let Some((method, call)) = self.call.take() {
            response = record_end(response, method, call);
        }
        // A response that consists of a status must keep its empty body.
        Poll::Ready(Ok(
            match self.watches.take().filter(|_| !response.body().is_end_stream()) {
                Some(account) => response.map(|body| charged_body(BodyStream::new(body), account)),
                None => response,
            },
        ))
    }
}

fn failed(status: Status) -> ServiceFuture {
    Box::pin(std::future::ready(Ok(status.into_http())))
}

fn refused(status: Status) -> GrpcResponseFuture {
    GrpcResponseFuture {
        unread: None,
        work: Some(failed(status)),
        is_translated: false,
        call: None,
        unary: None,
        needs_leader: None,
        watches: None,
    }
}

impl Grpc {
    pub fn new(api: Api) -> Self {
        let bytes_max = api.request_bytes_max() + GRPC_OVERHEAD_BYTES;
        Grpc(Arc::new(Services {
            metrics: Arc::clone(&api.0.grpc_metrics),
            kv: KvServer::new(api.clone()).max_decoding_message_size(bytes_max),
            watch: WatchServer::new(api.clone()).max_decoding_message_size(bytes_max),
            lease: LeaseServer::new(api.clone()).max_decoding_message_size(bytes_max),
            cluster: ClusterServer::new(api.clone()).max_decoding_message_size(bytes_max),
            maintenance: MaintenanceServer::new(api.clone()).max_decoding_message_size(bytes_max),
            auth: AuthServer::new(api.clone()).max_decoding_message_size(bytes_max),
            lock: LockServer::new(api.clone()).max_decoding_message_size(bytes_max),
            election: ElectionServer::new(api.clone()).max_decoding_message_size(bytes_max),
            health: HealthServer::new(api.clone()),
            api,
        }))
    }

    /// Continues a unary call after its first data.
    fn receive(self, request: Request<Incoming>, first: bytes::Bytes) -> ServiceFuture {
        if incoming::is_uncounted(&first) && !is_compressed(request.headers()) {
            return self.0.dispatch(request.map(|rest| {
                Either::Left(CallBody {
                    message: Some(first),
                    rest,
                })
            }));
        }
        Box::pin(async move {
            Ok(self
                .0
                .receive_reserved(request, first)
                .await
                .unwrap_or_else(Status::into_http))
        })
    }
}

impl Services {
    async fn receive_reserved(
        &self,
        request: Request<Incoming>,
        first: bytes::Bytes,
    ) -> Result<Response<Body>, Status> {
        let bytes_max = self.api.request_bytes_max() + GRPC_OVERHEAD_BYTES;
        let (mut head, body) = request.into_parts();
        let (budget, sender) = (
            self.api.0.overload.budget_of(&head.extensions),
            Sender::of(&head.extensions),
        );
        let (mut message, mut reservation) = incoming::receive(first, body, bytes_max, &budget, &sender).await?;
        if is_compressed(&head.headers) {
            let body;
            (head, body) = decompress(Request::from_parts(head, Body::new(Full::new(message))), bytes_max).into_parts();
            message = frame::first(body, bytes_max).await?;
            reservation.fit_request(message.len());
        }
        let is_large_write = reservation.is_large() && matches!(head.uri.path(), PUT | TXN);
        let reservation = (!may_wait_forever(head.uri.path())).then_some(reservation);
        let work = self.dispatch(Request::from_parts(head, Either::Right(Body::new(Full::new(message)))));
        let Ok(response) = if is_large_write {
            LargeWrite {
                work: Some(work),
                reservation,
            }
            .run()
            .await
        } else {
            work.await
        };
        Ok(response)
    }

    fn dispatch(&self, request: Request<RequestBody>) -> ServiceFuture {
        let service = request.uri().path().split('/').nth(1).unwrap_or_default();
        match service {
            _ if request.uri().path() == TXN => Box::pin(admit_txn(self.api.clone(), self.kv.clone(), request)),
            "etcdserverpb.KV" => self.kv.clone().call(request),
            "etcdserverpb.Watch" => Box::pin(self.watch.clone().call(request).map_ok(WatchBody::install)),
            "etcdserverpb.Lease" => self.lease.clone().call(request),
            "etcdserverpb.Cluster" => self.cluster.clone().call(request),
            "etcdserverpb.Maintenance" => self.maintenance.clone().call(request),
            "etcdserverpb.Auth" => self.auth.clone().call(request),
            "v3lockpb.Lock" => self.lock.clone().call(request),
            "v3electionpb.Election" => self.election.clone().call(request),
            "grpc.health.v1.Health" => self.health.clone().call(request),
            // Unknown services were rejected earlier.
            _ => Box::pin(std::future::ready(Ok(Status::unimplemented("").into_http()))),
        }
    }
}

/// Continues if its call is cancelled, so that the reservation is held for as long as raft has the proposal.
struct LargeWrite {
    work: Option<ServiceFuture>,
    reservation: Option<Reservation>,
}

impl LargeWrite {
    async fn run(mut self) -> Result<Response<Body>, Infallible> {
        let response = self.work.as_mut().expect("it runs once").await;
        self.work = None;
        response
    }
}

impl Drop for LargeWrite {
    fn drop(&mut self) {
        if let Some(work) = self.work.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            let reservation = self.reservation.take();
            runtime.spawn(work.map_ok(move |_| drop(reservation)));
        }
    }
}

/// Such a call must not hold a reservation while it waits.
pub(crate) fn may_wait_forever(path: &str) -> bool {
    matches!(path, "/v3lockpb.Lock/Lock" | "/v3electionpb.Election/Campaign")
}

/// Runs a transaction once there is memory to decode it.
async fn admit_txn(
    api: Api,
    mut kv: KvServer<Api>,
    request: Request<RequestBody>,
) -> Result<Response<Body>, Infallible> {
    let (head, body) = request.into_parts();
    let bytes_max = api.request_bytes_max() + GRPC_OVERHEAD_BYTES;
    let message = match frame::first(body, bytes_max).await {
        Ok(message) => message,
        Err(error) => return Ok(Status::from_error(error).into_http()),
    };
    // tonic refuses an incomplete message without decoding it.
    let encoded = frame::head(&message).and_then(|(length, rest)| rest.get(..length));
    let sender = Sender::of(&head.extensions);
    let slot = match api.0.overload.decoding.txn(&sender, encoded.unwrap_or_default()).await {
        Ok(slot) => slot,
        Err(refusal) => return Ok(Status::from(refusal).into_http()),
    };
    let body: RequestBody = Either::Right(Body::new(Full::new(message)));
    let call = kv.call(Request::from_parts(head, body));
    let Some(slot) = slot else { return call.await };
    let answer = run_to_completion(slot, call).await;
    answer.unwrap_or_else(|lost| Ok(lost.into_http()))
}

/// The same texts as Go's gRPC server.
fn unknown_method(path: &str) -> Status {
    let path = path.strip_prefix('/').unwrap_or(path);
    Status::unimplemented(match path.rsplit_once('/') {
        Some((service, method)) if Method::is_service(service) => {
            format!("unknown method {method} for service {service}")
        }
        Some((service, _)) => format!("unknown service {service}"),
        None => format!("malformed method name: {path:?}"),
    })
}

impl Grpc {
    /// Starts a call of a connection from `remote`.
    pub fn call(&self, request: Request<Incoming>, remote: &Arc<str>) -> GrpcResponseFuture {
        let mut call = self.0.start(&request, remote);
        if call.unary.is_some() {
            call.unread = Some((self.clone(), request));
        } else if call.work.is_none() {
            let bytes_max = self.0.api.request_bytes_max() + GRPC_OVERHEAD_BYTES;
            let budget = self.0.api.0.overload.budget_of(request.extensions());
            call.watches = matches!(request.uri().path(), WATCH | OBSERVE).then(|| budget.watches().clone());
            let counted = |body| incoming::counted_stream(body, bytes_max, budget.clone());
            let mut request = request.map(Body::new).map(counted);
            if is_compressed(request.headers()) {
                request = decompress(request, bytes_max).map(counted);
            }
            call.work = Some(self.0.dispatch(request.map(Either::Right)));
        }
        call
    }

    /// Starts a call that the JSON gateway has translated.
    pub(crate) fn call_translated(&self, request: Request<Body>, remote: &Arc<str>) -> GrpcResponseFuture {
        let mut call = self.0.start(&request, remote);
        call.is_translated = true;
        call.work
            .get_or_insert_with(|| self.0.dispatch(request.map(Either::Right)));
        call
    }
}

impl Services {
    /// The returned call has `work` only if it is refused.
    fn start<B>(&self, request: &Request<B>, remote: &Arc<str>) -> GrpcResponseFuture {
        let Some(method) = Method::find(request.uri().path()) else {
            return refused(unknown_method(request.uri().path()));
        };
        let started = Instant::now();
        let call = self.metrics.start(method, started);
        if let Err(refusal) = self.admit(method, request.headers()) {
            call.finish(refusal.code);
            return refused(refusal.into());
        }
        let needs_leader = method.kind() != Kind::Unary && requires_leader(request.headers());
        let unary = (method.kind() == Kind::Unary).then(|| self.unary(method, request.headers(), started, remote));
        GrpcResponseFuture {
            unread: None,
            work: None,
            is_translated: false,
            call: Some((method, call)),
            unary,
            needs_leader: needs_leader.then(|| self.api.member().clone()),
            watches: None,
        }
    }

    fn unary(&self, method: Method, headers: &HeaderMap, started: Instant, remote: &Arc<str>) -> UnaryCall {
        let tracer = self.api.0.tracer.as_ref();
        UnaryCall {
            api: self.api.clone(),
            started,
            remote: Arc::clone(remote),
            span: tracer.and_then(|tracer| tracer.begin(method, headers, remote)),
        }
    }

    /// Runs the checks in the same order as etcd.
    fn admit(&self, method: Method, headers: &HeaderMap) -> Result<(), WireError> {
        self.api.check_learner_method(method)?;
        self.count_client(method, headers)?;
        self.api.require_leader(headers)
    }

    fn count_client(&self, method: Method, headers: &HeaderMap) -> Result<(), WireError> {
        let version = headers.get(CLIENT_API_VERSION).map(|value| value.as_bytes());
        let version = match version.map(std::str::from_utf8) {
            None => "unknown",
            Some(Ok(version)) => version,
            Some(Err(_)) => return Err(INVALID_CLIENT_API_VERSION),
        };
        self.metrics.count_client(method.kind(), version);
        Ok(())
    }
}

/// Records the end of a call: of a unary one now, of a stream when its body ends.
fn record_end(response: Response<Body>, method: Method, call: Call) -> Response<Body> {
    match code_of(response.headers()) {
        Some(code) => {
            call.finish(code);
            response
        }
        None if method.kind() == Kind::Unary => {
            call.sent(1);
            call.finish(Code::Ok);
            response
        }
        None => response.map(|body| Body::new(CountedBody { body, call: Some(call) })),
    }
}

fn code_of(headers: &HeaderMap) -> Option<Code> {
    headers
        .get("grpc-status")
        .map(|value| Code::from_bytes(value.as_bytes()))
}

/// tonic reports an oversized message as OutOfRange, etcd's transport as ResourceExhausted.
fn fix_oversize_status(headers: &mut HeaderMap) {
    let oversized = code_of(headers) == Some(Code::OutOfRange)
        && headers
            .get("grpc-message")
            .is_some_and(|text| text.as_bytes().starts_with(b"Error"));
    if oversized {
        headers.insert("grpc-status", axum::http::HeaderValue::from_static("8"));
        let text = "grpc: received message larger than max";
        headers.insert("grpc-message", axum::http::HeaderValue::from_static(text));
    }
}

/// The body of a streaming response. It records the end of the call.
struct CountedBody {
    body: Body,
    call: Option<Call>,
}

impl HttpBody for CountedBody {
    type Data = bytes::Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<http_body::Frame<Self::Data>, Self::Error>>> {
        let frame = std::task::ready!(Pin::new(&mut self.body).poll_frame(cx));
        if let Some(Ok(frame)) = &frame {
            self.record_frame(frame);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }
}

impl CountedBody {
    fn record_frame(&mut self, frame: &http_body::Frame<bytes::Bytes>) {
        if let (Some(data), Some(call)) = (frame.data_ref(), &self.call) {
            call.sent(frame::count(data));
        }
        if let Some(code) = frame.trailers_ref().and_then(code_of)
            && let Some(call) = self.call.take()
        {
            call.finish(code);
        }
    }
}

impl Drop for CountedBody {
    fn drop(&mut self) {
        if let Some(call) = self.call.take() {
            call.finish(Code::Cancelled);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_method_has_etcds_error_text() {
        for (path, text) in [
            (
                "/etcdserverpb.KV/Nope",
                "unknown method Nope for service etcdserverpb.KV",
            ),
            ("/a.b/c/D", "unknown service a.b/c"),
            ("/nothing", "malformed method name: \"nothing\""),
        ] {
            let status = unknown_method(path);
            assert_eq!((status.code(), status.message()), (Code::Unimplemented, text));
        }
    }
}
