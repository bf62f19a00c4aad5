//! Clients of a member: the generated gRPC clients, for exact responses and errors, and the `etcd-client` crate.

use std::io;
use std::path::Path;
use std::sync::Arc;

use futures::channel::mpsc::{UnboundedReceiver, UnboundedSender, unbounded};
use hyper_util::rt::TokioIo;
use taffrail_proto::etcdserverpb::auth_client::AuthClient;
use taffrail_proto::etcdserverpb::cluster_client::ClusterClient;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::lease_client::LeaseClient;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_proto::etcdserverpb::watch_client::WatchClient;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use taffrail_proto::mvccpb::{Event, KeyValue};
use taffrail_proto::v3electionpb::election_client::ElectionClient;
use taffrail_proto::v3lockpb::lock_client::LockClient;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::metadata::{AsciiMetadataValue, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint, Uri};
use tonic::{Request, Status, Streaming};

use crate::{certificates, wait};

/// No limit: tests read whole snapshots.
const RECEIVE_BYTES_MAX: usize = 1 << 30;

/// Calls one member, as a user if it has a token, and reconnects when needed.
#[derive(Clone)]
pub struct Client {
    address: String,
    channel: Channel,
    token: Token,
}

/// Adds the token of a user to each call.
#[derive(Clone, Default)]
pub struct Token(Option<AsciiMetadataValue>);

pub type Service = InterceptedService<Channel, Token>;
type Requests = UnboundedReceiver<WatchRequest>;

impl Interceptor for Token {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(token) = &self.0 {
            request.metadata_mut().insert("token", token.clone());
        }
        Ok(request)
    }
}

impl Client {
    /// `address` is a host and a port. It is connected to with the first call.
    pub fn new(address: String) -> Self {
        let endpoint = Endpoint::from_shared(format!("http://{address}")).expect("the address is valid");
        Self::over(address, endpoint.connect_lazy())
    }

    pub fn secure(address: String, config: Arc<rustls::ClientConfig>) -> Self {
        let dialled = address.clone();
        Self::dialling(address, move || certificates::connect(dialled.clone(), config.clone()))
    }

    pub fn unix(path: &Path) -> Self {
        let (address, path) = (path.display().to_string(), path.to_path_buf());
        Self::dialling(address, move || tokio::net::UnixStream::connect(path.clone()))
    }

    pub fn over(address: String, channel: Channel) -> Self {
        Self {
            address,
            channel,
            token: Token::default(),
        }
    }

    fn dialling<F, IO>(address: String, dial: impl Fn() -> F + Send + 'static) -> Self
    where
        F: Future<Output = io::Result<IO>> + Send + 'static,
        IO: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let endpoint = Endpoint::from_static("http://member");
        Self::over(address, endpoint.connect_with_connector_lazy(connector(dial)))
    }

    /// Returns a client that shares the connection and sends `token` with each call.
    pub fn with_token(&self, token: &str) -> Self {
        let token = Token(Some(token.parse().expect("a token is plain text")));
        Self { token, ..self.clone() }
    }

    pub fn address(&self) -> String {
        self.address.clone()
    }
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }
    fn service(&self) -> Service {
        InterceptedService::new(self.channel(), self.token.clone())
    }
    pub fn kv(&self) -> KvClient<Service> {
        KvClient::new(self.service()).max_decoding_message_size(RECEIVE_BYTES_MAX)
    }
    pub fn lease(&self) -> LeaseClient<Service> {
        LeaseClient::new(self.service()).max_decoding_message_size(RECEIVE_BYTES_MAX)
    }
    pub fn maintenance(&self) -> MaintenanceClient<Service> {
        MaintenanceClient::new(self.service()).max_decoding_message_size(RECEIVE_BYTES_MAX)
    }
    pub fn cluster(&self) -> ClusterClient<Service> {
        ClusterClient::new(self.service())
    }
    pub fn auth(&self) -> AuthClient<Service> {
        AuthClient::new(self.service())
    }
    pub fn lock(&self) -> LockClient<Service> {
        LockClient::new(self.service())
    }
    pub fn election(&self) -> ElectionClient<Service> {
        ElectionClient::new(self.service())
    }

    /// Opens a watch stream without watchers.
    pub async fn watch(&self) -> WatchStream {
        self.open_watch(Request::new)
    }
    /// Opens a watch stream that ends when the member has no leader.
    pub async fn watch_with_leader(&self) -> WatchStream {
        self.open_watch(require_leader)
    }
    fn open_watch(&self, request: fn(Requests) -> Request<Requests>) -> WatchStream {
        let (requests, outgoing) = unbounded();
        let outgoing = request(outgoing);
        let mut client = WatchClient::new(self.service()).max_decoding_message_size(RECEIVE_BYTES_MAX);
        // etcd sends no headers before its first response, so the stream opens in the background.
        let opening = tokio::spawn(async move { client.watch(outgoing).await.map(tonic::Response::into_inner) });
        WatchStream {
            requests,
            opening: Some(opening),
            responses: None,
        }
    }
}

/// Turns a function that connects into a connector for [`Endpoint`].
pub fn connector<F, IO>(
    dial: impl Fn() -> F + Send + 'static,
) -> impl tower::Service<Uri, Response = TokioIo<IO>, Error = io::Error, Future: Send> + Send + 'static
where
    F: Future<Output = io::Result<IO>> + Send + 'static,
    IO: 'static,
{
    tower::service_fn(move |_: Uri| {
        let stream = dial();
        async move { stream.await.map(TokioIo::new) }
    })
}

/// A request that a member without a leader refuses at once.
pub fn require_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert("hasleader", MetadataValue::from_static("true"));
    request
}

pub struct WatchStream {
    requests: UnboundedSender<WatchRequest>,
    opening: Option<tokio::task::JoinHandle<Result<Streaming<WatchResponse>, Status>>>,
    responses: Option<Streaming<WatchResponse>>,
}

impl WatchStream {
    pub fn send(&self, request: RequestUnion) {
        let request_union = Some(request);
        let sent = self.requests.unbounded_send(WatchRequest { request_union });
        sent.expect("the stream is open");
    }

    /// Adds a watcher and returns its confirmation.
    pub async fn create(&mut self, request: WatchCreateRequest) -> WatchResponse {
        self.send(RequestUnion::CreateRequest(request));
        let created = self.next().await;
        assert!(created.created, "the first response confirms the watcher: {created:?}");
        created
    }

    pub async fn next(&mut self) -> WatchResponse {
        let response = wait::timeout("a watch response", self.try_next()).await;
        response.expect("the stream continues")
    }

    /// Returns the next response, or the error that ended the stream.
    pub async fn try_next(&mut self) -> Result<WatchResponse, Status> {
        if let Some(opening) = self.opening.take() {
            self.responses = Some(opening.await.expect("opening does not panic")?);
        }
        let responses = self.responses.as_mut();
        let responses = responses.ok_or_else(|| Status::aborted("the stream never opened"))?;
        let response = responses.message().await?;
        response.ok_or_else(|| Status::aborted("the stream ended"))
    }

    /// Returns the events of as many responses as it takes to get `count`.
    pub async fn events(&mut self, count: usize) -> Vec<Event> {
        let mut events = Vec::new();
        while events.len() < count {
            events.extend(self.next().await.events);
        }
        events
    }

    /// Like [`Self::events`], but returns only the new version of each key.
    pub async fn changes(&mut self, count: usize) -> Vec<KeyValue> {
        let events = self.events(count).await.into_iter();
        events.map(|event| event.kv.expect("an event has a key")).collect()
    }
    pub async fn revisions(&mut self, count: usize) -> Vec<i64> {
        self.changes(count).await.iter().map(|kv| kv.mod_revision).collect()
    }
}
