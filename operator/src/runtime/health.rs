//! Serves health checks and metrics on two ports, so that access to them can be restricted separately.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use tokio::net::TcpListener;

use crate::state::metrics::Metrics;

/// Readiness: the CRDs are installed and, on the leader, all objects have been listed. Operators that wait for the
/// Lease are ready as well.
#[derive(Clone, Default)]
pub struct Readiness(Arc<ReadinessState>);

#[derive(Default)]
struct ReadinessState {
    kinds: AtomicBool,
    unsynced: AtomicUsize,
}

impl Readiness {
    pub fn crds_installed(&self) {
        self.0.kinds.store(true, Ordering::Release);
    }

    /// Sets how many stores are being filled.
    pub fn expect_stores(&self, stores: usize) {
        self.0.unsynced.store(stores, Ordering::Release);
    }

    /// Reports that one store is complete.
    pub fn store_synced(&self) {
        self.0.unsynced.fetch_sub(1, Ordering::AcqRel);
    }

    /// Returns whether all stores are complete.
    pub fn is_synced(&self) -> bool {
        self.0.unsynced.load(Ordering::Acquire) == 0
    }

    fn response(&self) -> (StatusCode, &'static str) {
        if !self.0.kinds.load(Ordering::Acquire) {
            return (
                StatusCode::SERVICE_UNAVAILABLE,
                "the CRDs of etcd.taffrail.dev are not installed, or RBAC does not let the operator list them\n",
            );
        }
        match self.is_synced() {
            true => (StatusCode::OK, "ok\n"),
            false => (
                StatusCode::SERVICE_UNAVAILABLE,
                "the initial list of objects is not complete yet\n",
            ),
        }
    }
}

pub fn health(readiness: Readiness) -> Router {
    Router::new()
        .route("/healthz", get(async || "ok\n"))
        .route(
            "/readyz",
            get(async |State(readiness): State<Readiness>| readiness.response()),
        )
        .with_state(readiness)
}

pub fn metrics(metrics: Metrics) -> Router {
    Router::new().route("/metrics", get(scrape)).with_state(metrics)
}

async fn scrape(State(metrics): State<Metrics>, headers: HeaderMap) -> impl IntoResponse {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let (content_type, text) = metrics.scrape(accept.unwrap_or_default());
    ([(header::CONTENT_TYPE, content_type)], text)
}

/// Starts a server that runs until the process ends.
pub async fn serve(address: SocketAddr, router: Router) -> std::io::Result<()> {
    let listener = listen(address).await?;
    tokio::spawn(async move { axum::serve(listener, router).await });
    Ok(())
}

/// `[::]` accepts IPv4 as well. A machine without IPv6 only has `0.0.0.0`.
async fn listen(address: SocketAddr) -> std::io::Result<TcpListener> {
    match TcpListener::bind(address).await {
        Err(error) if address.is_ipv6() && address.ip().is_unspecified() => {
            let plain = SocketAddr::from((Ipv4Addr::UNSPECIFIED, address.port()));
            TcpListener::bind(plain).await.map_err(|_| error)
        }
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_requires_crds_and_caches_but_not_leadership() {
        let readiness = Readiness::default();
        let ready = || readiness.response().0 == StatusCode::OK;
        assert!(!ready());
        readiness.crds_installed();
        assert!(ready(), "an operator that waits for the Lease is ready");
        readiness.expect_stores(2);
        readiness.store_synced();
        assert!(!ready());
        readiness.store_synced();
        assert!(ready());
    }
}
