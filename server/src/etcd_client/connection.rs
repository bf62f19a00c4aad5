//! Connects to the current endpoint, or to the next one that is reachable.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use taffrail_consensus::{ByteStream, Dialer};
use tonic::transport::{Channel, Endpoint, Uri};

use super::KeepalivePings;
use crate::tls::PeerDialer;

/// HTTP/2 flow control window of a stream.
const WINDOW_BYTES: u32 = 4 << 20;

/// A connection that is opened on first use.
pub struct EndpointConnection {
    /// Index of the endpoint that is tried first.
    pub first: usize,
    pub channel: Channel,
}

#[derive(Clone)]
pub(super) struct Connector {
    pub urls: Vec<String>,
    pub dialer: Arc<PeerDialer>,
    pub dial_max: Duration,
    pub pings: Option<KeepalivePings>,
}

impl Connector {
    pub fn connection(connector: &Arc<Connector>, first: usize) -> EndpointConnection {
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

    async fn dial_any(&self, first: usize) -> io::Result<Box<dyn ByteStream>> {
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

    pub async fn dial(&self, url: &str) -> io::Result<Box<dyn ByteStream>> {
        let timed_out = |_| Err(io::Error::new(io::ErrorKind::TimedOut, "connection timed out"));
        let dialled = tokio::time::timeout(self.dial_max, self.dialer.dial(url)).await;
        dialled.unwrap_or_else(timed_out)
    }
}
