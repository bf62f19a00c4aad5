//! Connects to the current endpoint, or to the next one that is reachable.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::transport::{Channel, Endpoint, Uri};

/// HTTP/2 flow control window of a stream.
const WINDOW_BYTES: u32 = 4 << 20;

/// A two-way stream of bytes.
pub trait Connection: AsyncRead + AsyncWrite + Send + Unpin + 'static {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin + 'static> Connection for T {}

/// Opens a connection to a URL, with TLS if the URL asks for it.
pub type Dial = Arc<dyn Fn(&str) -> BoxFuture<'static, io::Result<Box<dyn Connection>>> + Send + Sync>;

/// HTTP/2 pings that detect a dead connection.
#[derive(Debug, Clone)]
pub struct KeepalivePings {
    pub interval: Duration,
    pub timeout: Duration,
    pub while_idle: bool,
}

impl KeepalivePings {
    /// Notices within ten seconds that a member hangs.
    pub const QUICK: Self = Self {
        interval: Duration::from_secs(5),
        timeout: Duration::from_secs(5),
        while_idle: true,
    };
}

/// A connection that is opened on first use.
pub struct EndpointConnection {
    /// Index of the endpoint that is tried first.
    pub first: usize,
    pub channel: Channel,
}

#[derive(Clone)]
pub struct Connector {
    /// At least one.
    pub urls: Vec<String>,
    pub dial: Dial,
    pub dial_max: Duration,
    pub pings: Option<KeepalivePings>,
}

impl Connector {
    pub(crate) fn connection(connector: &Arc<Connector>, first: usize) -> EndpointConnection {
        let dialled = Arc::clone(connector);
        let connect = tower::service_fn(move |_: Uri| {
            let connector = Arc::clone(&dialled);
            async move { connector.dial_any(first).await.map(TokioIo::new) }
        });
        // The connector chooses the endpoint, but a request still needs a host name.
        let mut endpoint = Endpoint::from_static("http://etcd")
            // A proxy drops any number of watches while they receive. That must not end the calls of all other clients.
            .http2_max_local_error_reset_streams(None)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(2 * WINDOW_BYTES);
        if let Some(pings) = &connector.pings {
            endpoint = endpoint
                .http2_keep_alive_interval(pings.interval)
                .keep_alive_timeout(pings.timeout)
                .keep_alive_while_idle(pings.while_idle);
        }
        let channel = endpoint.connect_with_connector_lazy(connect);
        EndpointConnection { first, channel }
    }

    async fn dial_any(&self, first: usize) -> io::Result<Box<dyn Connection>> {
        let mut last = io::Error::other("no endpoint is known");
        let (before, from) = self.urls.split_at(first);
        for url in from.iter().chain(before) {
            match self.dial(url).await {
                Ok(wire) => return Ok(wire),
                Err(error) => last = io::Error::new(error.kind(), format!("{url}: {error}")),
            }
        }
        Err(last)
    }

    pub(crate) async fn dial(&self, url: &str) -> io::Result<Box<dyn Connection>> {
        let timed_out = |_| Err(io::Error::new(io::ErrorKind::TimedOut, "connection timed out"));
        let dialled = tokio::time::timeout(self.dial_max, (self.dial)(url)).await;
        dialled.unwrap_or_else(timed_out)
    }
}
