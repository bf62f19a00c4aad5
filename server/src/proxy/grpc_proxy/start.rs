//! Starts the proxy.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use tokio::sync::watch;
use tokio::time::timeout;

use super::args::Start;
use super::cluster::Advertised;
use super::service::ProxyService;
use super::{config, register};
use crate::boot::stop_signal;
use crate::open_files::OpenFiles;
use crate::serve::{
    AcceptedConnection, AnyAuthority, ConnectionLimit, Listener, PendingConnection, SocketOptions, connection_builder,
    wait_until_set,
};
use crate::telemetry;

/// How long open calls may take when the proxy stops. Watches do not end by themselves.
const DRAIN_MAX: Duration = Duration::from_secs(2);

pub async fn serve(start: &Start) -> Result<()> {
    for name in start.without_meaning.given() {
        tracing::warn!("--{name} has no effect and is ignored");
    }
    let tls = config::listener(start)?.map(Arc::new);
    let limit = ConnectionLimit::new(OpenFiles::raise_limit().relayed_connections_max());
    let endpoint = config::endpoint(&start.proxy.listen_addr, tls.is_some())?;
    let metrics = Some(&start.metrics_addr).filter(|address| !address.is_empty());
    let metrics = metrics.map(|address| config::metrics_place(address)).transpose()?;
    let options = SocketOptions::new(false, metrics.iter().chain([&endpoint]));
    let listener = Listener::open(&endpoint, &options, tls.as_ref(), &limit)?;
    let address = &start.proxy.listen_addr;
    tracing::info!(address, "listening for gRPC proxy client requests");
    let remote = config::upstream(start).await?.client()?;
    tracing::info!(endpoints = format!("{:?}", remote.urls()), "proxying");
    let advertised = Advertised {
        url: start.advertise_client_url.clone(),
        prefix: start.resolver_prefix.clone(),
    };
    let service = ProxyService::new(remote.clone(), &start.namespace, advertised);
    let pings = Some(start.grpc_keepalive_interval).filter(|pause| !pause.is_zero());
    let builder = connection_builder(
        TokioExecutor::new(),
        start.max_concurrent_streams,
        pings,
        start.grpc_keepalive_timeout,
    );
    let stop = watch::Sender::new(false);
    if let Some(endpoint) = metrics {
        let metrics = Listener::open(&endpoint, &options, tls.as_ref(), &limit)?;
        tracing::info!(address = start.metrics_addr, "gRPC proxy listening for metrics");
        let pages = service.without_grpc();
        tokio::spawn(accept(metrics, pages, builder.clone(), stop.subscribe()));
    }
    if !start.resolver_prefix.is_empty() {
        let (advertised, ttl_s) = (service.advertised.clone(), start.resolver_ttl);
        tokio::spawn(register::keep_registered(remote, advertised, ttl_s));
    }
    tracing::info!(address, "started gRPC proxy");
    telemetry::notify_systemd();
    tokio::spawn(accept(listener, service, builder, stop.subscribe()));
    tracing::info!(signal = stop_signal().await?, "received signal, shutting down");
    drain(stop).await;
    Ok(())
}

/// Accepts connections until `stopped` is true.
pub async fn accept(
    listener: Listener,
    service: ProxyService,
    builder: Builder<TokioExecutor>,
    mut stopped: watch::Receiver<bool>,
) {
    loop {
        let pending = tokio::select! {
            pending = listener.accept() => pending,
            () = wait_until_set(&mut stopped) => return,
        };
        tokio::spawn(serve_connection(
            pending,
            service.clone(),
            builder.clone(),
            stopped.clone(),
        ));
    }
}

async fn serve_connection(
    pending: PendingConnection,
    service: ProxyService,
    builder: Builder<TokioExecutor>,
    mut stopped: watch::Receiver<bool>,
) {
    let Some(AcceptedConnection { stream, permit, .. }) = pending.handshake().await else {
        return;
    };
    let mut connection = pin!(builder.serve_connection(TokioIo::new(AnyAuthority::new(stream)), service));
    let ended = tokio::select! {
        ended = connection.as_mut() => ended,
        () = wait_until_set(&mut stopped) => {
            connection.as_mut().graceful_shutdown();
            connection.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(error, "connection closed with an error");
    }
    drop(permit);
}

/// Tells all clients to connect elsewhere, and waits for open calls.
pub async fn drain(stop: watch::Sender<bool>) {
    stop.send_replace(true);
    let _ = timeout(DRAIN_MAX, stop.closed()).await;
}
