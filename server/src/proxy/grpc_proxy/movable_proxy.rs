//! A port for clients that can be moved to another cluster while they use it.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use axum::Router;
use hyper_util::rt::TokioExecutor;
use hyper_util::server::conn::auto::Builder;
use taffrail_client::EtcdClient;
use tokio::sync::{OwnedRwLockWriteGuard, watch};
use tokio::time::{Instant, timeout};

use super::cluster::Advertised;
use super::config;
use super::service::{ProxyService, Route};
use super::start::{accept, drain};
use crate::open_files::OpenFiles;
use crate::serve::{ConnectionLimit, Listener, SocketOptions, connection_builder};
use crate::tls::TlsListener;

const PING_INTERVAL: Duration = Duration::from_secs(30);
const PING_TIMEOUT: Duration = Duration::from_secs(20);

pub struct MovableProxy {
    service: ProxyService,
    builder: Builder<TokioExecutor>,
    limit: ConnectionLimit,
    stop: watch::Sender<bool>,
}

impl MovableProxy {
    /// Serves clients at this address. Their calls wait until it is known where they belong.
    pub fn open(address: &str, tls: Option<TlsListener>, remote: Arc<EtcdClient>) -> Result<Self> {
        // Without a URL of its own, the members of the cluster are reported.
        let advertised = Advertised {
            url: String::new(),
            prefix: String::new(),
        };
        let proxy = Self {
            service: ProxyService::new(remote, "", advertised),
            builder: connection_builder(TokioExecutor::new(), u32::MAX, Some(PING_INTERVAL), PING_TIMEOUT),
            limit: ConnectionLimit::new(OpenFiles::raise_limit().relayed_connections_max()),
            stop: watch::Sender::new(false),
        };
        proxy.service.route.send_replace(Route::Unknown);
        proxy.listen(address, tls, proxy.service.clone())?;
        tracing::info!(address, "serving clients");
        Ok(proxy)
    }

    /// Serves the HTTP endpoints of the proxy and these in plain text.
    pub fn open_pages(&self, address: &str, pages: Router) -> Result<()> {
        let mut service = self.service.without_grpc();
        service.pages = service.pages.merge(pages);
        self.listen(address, None, service)
    }

    fn listen(&self, address: &str, tls: Option<TlsListener>, service: ProxyService) -> Result<()> {
        let endpoint = config::endpoint(address, tls.is_some())?;
        let listener = Listener::open(
            &endpoint,
            &SocketOptions::default(),
            tls.map(Arc::new).as_ref(),
            &self.limit,
        )?;
        tokio::spawn(accept(listener, service, self.builder.clone(), self.stop.subscribe()));
        Ok(())
    }

    /// Waits until all calls are answered, and ends those that take longer than `patience`. New ones wait until the
    /// returned value is dropped.
    pub async fn hold(&self, patience: Duration) -> OwnedRwLockWriteGuard<()> {
        let mut held = pin!(self.service.gate.clone().write_owned());
        loop {
            if let Ok(held) = timeout(patience, &mut held).await {
                return held;
            }
            self.service.hurry.notify_waiters();
        }
    }

    /// Lets those calls pass that arrive until `holds` after `at`.
    pub fn confirm(&self, at: Instant, holds: Duration) {
        self.service
            .route
            .send_modify(|route| *route = Route::Confirmed { at, holds }.max(*route));
    }

    /// Lets all calls pass, to the cluster that they have used so far.
    pub fn stay(&self) {
        self.service.route.send_replace(Route::Final);
    }

    /// Lets all calls pass, to this cluster. Only the first move counts.
    pub fn move_to(&self, cluster: &EtcdClient) {
        if *self.service.route.borrow() != Route::Final {
            self.service.remote.move_to(cluster);
            self.stay();
        }
    }

    pub fn end_streams(&self) {
        self.service.remote.move_to(&self.service.remote);
    }

    /// Lets the clients connect elsewhere.
    pub async fn close(self) {
        drain(self.stop).await;
    }
}
