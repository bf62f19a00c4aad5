//! Serves the other members and a few HTTP pages on the peer port. Client requests are not served here.

use axum::Router;
use http_body_util::Either;
use hyper::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use taffrail_consensus::{NodeSettings, PeerService};
use tokio::task::JoinSet;
use tower::Service;

use super::is_grpc;
use super::listener::{AcceptedConnection, Listener, PendingConnection};

/// Accepts peers until it is dropped, which also closes all connections.
pub struct Peers {
    _loops: JoinSet<()>,
}

impl Peers {
    /// A connection whose other end does not answer for an election timeout is closed.
    pub fn serve(listeners: Vec<Listener>, service: &PeerService, pages: &Router, settings: &NodeSettings) -> Self {
        let mut loops = JoinSet::new();
        for listener in listeners {
            tracing::info!(address = %listener.endpoint.address, "serving peer traffic");
            loops.spawn(accept(listener, service.clone(), pages.clone(), settings.clone()));
        }
        Peers { _loops: loops }
    }
}

async fn accept(listener: Listener, service: PeerService, pages: Router, settings: NodeSettings) {
    let mut open = JoinSet::new();
    loop {
        tokio::select! {
            pending = listener.accept() => drop(open.spawn(serve_connection(pending, service.clone(), pages.clone(), settings.clone()))),
            Some(_) = open.join_next() => {}
        }
    }
}

async fn serve_connection(pending: PendingConnection, service: PeerService, pages: Router, settings: NodeSettings) {
    let Some(AcceptedConnection { stream, permit, .. }) = pending.handshake().await else {
        return;
    };
    let route = service_fn(move |request: Request<Incoming>| {
        let (mut service, mut pages) = (service.clone(), pages.clone());
        async move {
            if is_grpc(&request) {
                service.call(request).await.map(|response| response.map(Either::Left))
            } else {
                pages.call(request).await.map(|response| response.map(Either::Right))
            }
        }
    });
    let window_bytes = settings.buffers.window_bytes() as u32;
    let mut builder = Builder::new(TokioExecutor::new());
    builder.http1().timer(TokioTimer::new());
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(window_bytes)
        .initial_connection_window_size(2 * window_bytes)
        // The other end sends pings more often, because it must notice soon that a connection is broken. Here this only
        // frees the connection.
        .keep_alive_interval(settings.election_timeout)
        .keep_alive_timeout(settings.election_timeout);
    let ended = builder.serve_connection(TokioIo::new(stream), route).await;
    if let Err(error) = ended {
        tracing::debug!(error, "connection of a peer closed with an error");
    }
    drop(permit);
}
