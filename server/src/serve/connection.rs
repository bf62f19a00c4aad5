//! Serves one accepted connection: HTTP/1 or HTTP/2, gRPC or plain HTTP.

use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::Router;
use axum::http::{Request, Response, Version, header};
use http_body_util::Either;
use hyper::body::Incoming;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use taffrail_api::{
    Allowlist, Api, ClientCertificate, ClientId, ConnectionBudget, Encrypted, Grpc, Metrics, ReceiveWindows,
};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_util::either::Either as Secured;
use tokio_util::io::{InspectReader, InspectWriter};
use tower::Service as _;

use super::authority::AnyAuthority;
use super::buffered_stream::BufferedStream;
use super::chunked_body::ChunkedBody;
use super::connection_task::{ConnectionTask, NewRequests};
use super::listener::{AcceptedConnection, ConnectionStream, Listener, PendingConnection, SILENCE_MAX};
use super::poll_time::PollTimer;
use super::threads::ServerThreads;
use crate::config::Config;

/// The services on a port, with the properties of a connection.
#[derive(Clone)]
pub(super) struct PortService {
    grpc: Option<Grpc>,
    routes: Router,
    /// The client certificate, once the handshake is done.
    certificate: Option<ClientCertificate>,
    encrypted: bool,
    /// The remote address.
    remote: Arc<str>,
    client: ClientId,
    budget: Option<ConnectionBudget>,
}

type Body = ChunkedBody<Either<tonic::body::Body, axum::body::Body>>;

/// The response of gRPC or HTTP. Only the less frequent HTTP response is boxed.
#[expect(clippy::large_enum_variant, reason = "a box would cost each call an allocation")]
pub(super) enum ResponseFuture {
    Grpc(taffrail_api::GrpcResponseFuture),
    Page(Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>> + Send>>),
}

impl Future for ResponseFuture {
    type Output = Result<Response<Body>, Infallible>;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match self.get_mut() {
            ResponseFuture::Grpc(answer) => {
                let answer = Pin::new(answer).poll(cx);
                answer.map_ok(|response| response.map(|body| ChunkedBody::new(Either::Left(body))))
            }
            ResponseFuture::Page(answer) => answer.as_mut().poll(cx),
        }
    }
}

impl PortService {
    pub fn new(grpc: Option<Grpc>, routes: Router) -> Self {
        PortService {
            grpc,
            routes,
            certificate: None,
            encrypted: false,
            remote: Arc::from(""),
            client: ClientId::default(),
            budget: None,
        }
    }

    fn of(&self, stream: &ConnectionStream, certificate: Option<ClientCertificate>, remote: Arc<str>) -> Self {
        PortService {
            certificate,
            encrypted: matches!(stream, Secured::Right(_)),
            client: ClientId::at(&remote),
            remote,
            ..self.clone()
        }
    }
}

impl hyper::service::Service<Request<Incoming>> for PortService {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn call(&self, mut request: Request<Incoming>) -> ResponseFuture {
        request.extensions_mut().insert(self.client.clone());
        if let Some(budget) = &self.budget {
            request.extensions_mut().insert(budget.clone());
        }
        if let Some(certificate) = &self.certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        if self.encrypted {
            request.extensions_mut().insert(Encrypted);
        }
        match &self.grpc {
            Some(grpc) if is_grpc(&request) => ResponseFuture::Grpc(grpc.call(request, &self.remote)),
            _ => {
                let answer = self.routes.clone().call(request);
                let answer = async move { Ok(answer.await?.map(|body| ChunkedBody::new(Either::Right(body)))) };
                ResponseFuture::Page(Box::pin(answer))
            }
        }
    }
}

/// gRPC always uses HTTP/2. Requests from a web page use HTTP/1.1 and must pass the access control for HTTP.
pub(crate) fn is_grpc<B>(request: &Request<B>) -> bool {
    let content = request.headers().get(header::CONTENT_TYPE);
    request.version() == Version::HTTP_2
        && content.is_some_and(|content| content.as_bytes().starts_with(b"application/grpc"))
}

/// Flow control window of a connection. h2 closes a connection whose small unread frames cost more than half of this,
/// and a client that renews thousands of leases at once sends a frame for each.
const WINDOW_BYTES: u32 = 16 << 20;
/// Flow control window of a stream. Few requests are smaller than 10 bytes, and even in frames of that size a full
/// window costs less than h2 allows on a connection. So a client that sends very many requests waits and is not
/// disconnected.
const STREAM_WINDOW_BYTES: u32 = 256 << 10;
/// Maximum number of streams that clients reset before they were accepted. A member that was blocked for longer than
/// its clients' timeouts finds many, and must not close their connections, including watches.
const RESET_STREAMS_MAX: usize = 4096;

/// Maximum size of a request's metadata. Long tokens and tracing need more than h2's default of 16 KiB. No window limits
/// how much of it clients send, so Go's 1 MiB would let one of them fill the memory.
const METADATA_BYTES_MAX: u32 = 64 << 10;

/// Returns the settings of HTTP/1 and HTTP/2 for connections of clients.
pub(crate) fn connection_builder<E>(
    executor: E,
    streams_max: u32,
    ping_interval: Option<Duration>,
    ping_timeout: Duration,
) -> Builder<E> {
    let mut builder = Builder::new(executor);
    builder.http1().timer(TokioTimer::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_connection_window_size(WINDOW_BYTES)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .max_header_list_size(METADATA_BYTES_MAX)
        .max_pending_accept_reset_streams(RESET_STREAMS_MAX)
        .max_concurrent_streams(streams_max)
        .keep_alive_interval(ping_interval)
        .keep_alive_timeout(ping_timeout);
    builder
}

/// The settings for serving connections.
#[derive(Clone)]
pub(super) struct Connections {
    api: Api,
    windows: ReceiveWindows,
    streams_max: u32,
    ping_interval: Option<Duration>,
    ping_timeout: Duration,
    /// Whether requests without TLS may be for any host.
    any_authority: bool,
    timer: PollTimer,
    metrics: Arc<Metrics>,
    stopped: watch::Receiver<bool>,
}

impl Connections {
    pub fn new(config: &Config, api: Api, metrics: Arc<Metrics>, stopped: watch::Receiver<bool>) -> Self {
        Connections {
            api,
            windows: ReceiveWindows::new(&config.api.overload),
            streams_max: config
                .connection_streams_max
                .min(config.memory.connection_streams_max()),
            ping_interval: config.ping_interval,
            ping_timeout: config.ping_timeout,
            any_authority: config.api.http.hosts == Allowlist::Everyone,
            timer: PollTimer::new(Arc::clone(&metrics)),
            metrics,
            stopped,
        }
    }

    /// Accepts connections after `opened` and until `stopped` is set, then waits until they have closed.
    pub async fn accept(
        mut self,
        listener: Listener,
        service: PortService,
        mut opened: watch::Receiver<bool>,
        threads: ServerThreads,
    ) {
        let mut open = JoinSet::new();
        tokio::select! {
            () = wait_until_set(&mut opened) => {}
            () = wait_until_set(&mut self.stopped) => return,
        }
        loop {
            tokio::select! {
                () = wait_until_set(&mut self.stopped) => break,
                pending = listener.accept() => {
                    threads.spawn(&mut open, self.clone().serve_pending(pending, service.clone()));
                }
                Some(_) = open.join_next() => {}
            }
        }
        drop(listener);
        while open.join_next().await.is_some() {}
    }

    async fn serve_pending(mut self, pending: PendingConnection, service: PortService) {
        let remote = pending.remote();
        // Boxed, so that its memory is freed when it is done.
        let handshake = Box::pin(async { pending.move_to_this_runtime().ok()?.handshake().await });
        let accepted = tokio::select! {
            accepted = handshake => accepted,
            () = wait_until_set(&mut self.stopped) => None,
        };
        let Some(AcceptedConnection {
            stream,
            certificate,
            permit,
        }) = accepted
        else {
            return;
        };
        let service = service.of(&stream, certificate, remote);
        self.timer
            .clone()
            .time(Box::pin(self.serve_connection(stream, service)))
            .await;
        drop(permit);
    }

    async fn serve_connection(mut self, stream: ConnectionStream, mut service: PortService) {
        let remote = service.remote.clone();
        // In a task of its own, so that it is not polled for each request.
        let mut stalled = JoinSet::new();
        stalled.spawn(service.budget.insert(self.api.connection_budget()).clone().stalled());
        let _open = OpenConnection::new(&self.metrics);
        let (received, sent) = (Arc::clone(&self.metrics), Arc::clone(&self.metrics));
        let count_received = move |bytes: &[u8]| _ = received.client_received_bytes.inc_by(bytes.len() as u64);
        let count_sent = move |bytes: &[u8]| _ = sent.client_sent_bytes.inc_by(bytes.len() as u64);
        let stream = InspectWriter::new(InspectReader::new(stream, count_received), count_sent);
        let stream = match self.any_authority || service.encrypted {
            true => AnyAuthority::new(stream),
            false => AnyAuthority::strict(stream),
        };
        let stream = BufferedStream::new(stream);
        let io = TokioIo::new(stream.clone());
        let requests = NewRequests::new(self.timer.clone());
        let mut builder = connection_builder(
            requests.clone(),
            self.streams_max,
            self.ping_interval,
            self.ping_timeout,
        );
        builder.http1().header_read_timeout(SILENCE_MAX);
        builder
            .http2()
            .initial_stream_window_size(self.windows.stream_bytes)
            .initial_connection_window_size(WINDOW_BYTES + self.windows.queued_bytes);
        let connection = pin!(builder.serve_connection_with_upgrades(io, service));
        let mut task = ConnectionTask::new(connection, stream, requests);
        let ended = tokio::select! {
            biased;
            ended = &mut task => ended,
            Some(Ok(())) = stalled.join_next() => {
                return tracing::warn!(
                    %remote,
                    "closed a connection that held memory for which other requests were waiting: its client sends or \
                     reads too slowly. Check that client and its network, or give this member more memory"
                );
            }
            () = wait_until_set(&mut self.stopped) => {
                task.connection.as_mut().graceful_shutdown();
                task.await
            }
        };
        if let Err(error) = ended {
            tracing::debug!(error, "connection closed with an error");
        }
    }
}

/// Counts a client connection until it is dropped.
struct OpenConnection(Arc<Metrics>);

impl OpenConnection {
    fn new(metrics: &Arc<Metrics>) -> Self {
        metrics.client_connections.inc();
        OpenConnection(Arc::clone(metrics))
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.0.client_connections.dec();
    }
}

/// Resolves once the value is true or the sender was dropped.
pub(crate) async fn wait_until_set(signal: &mut watch::Receiver<bool>) {
    // An error means that the sender was dropped.
    let _ = signal.wait_for(|signal| *signal).await;
}
