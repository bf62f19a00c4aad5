//! The HTTP endpoints: metrics of a member, metrics of the proxy, and health.

use std::io;
use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use taffrail_client::EtcdClient;
use taffrail_member::metrics;
use taffrail_proto::etcdserverpb::RangeRequest;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use tonic::Code;

use super::watch::ProxyWatchHub;

metrics! {
    /// Metrics of the proxy (etcd proxy/grpcproxy/metrics.go). There is no cache, so its metrics are always zero.
    pub struct ProxyMetrics {
        /// Current watchers without an upstream watcher of their own
        watchers_coalescing: Gauge => "etcd_grpc_proxy_watchers_coalescing_total",
        /// Watch responses that were shared, counted once per additional watcher
        events_coalescing: Counter => "etcd_grpc_proxy_events_coalescing",
        /// Ranges in the cache
        cache_keys: Gauge => "etcd_grpc_proxy_cache_keys_total",
        /// Ranges answered from the cache
        cache_hits: Gauge => "etcd_grpc_proxy_cache_hits_total",
        /// Ranges not answered from the cache
        cache_misses: Gauge => "etcd_grpc_proxy_cache_misses_total",
        /// Number of calls received
        requests: Counter => "taffrail_grpc_proxy_requests",
    }
}

/// The data behind the HTTP endpoints.
pub struct HttpState {
    pub remote: Arc<EtcdClient>,
    pub counts: Arc<ProxyMetrics>,
    pub hub: Arc<ProxyWatchHub>,
}

const METRICS: &str = "text/plain; version=0.0.4";

pub fn routes(pages: HttpState) -> Router {
    Router::new()
        .route("/metrics", get(metrics))
        .route("/health", get(health))
        .route("/proxy/metrics", get(proxy_metrics))
        .route("/proxy/health", get(health))
        .layer(axum::middleware::from_fn(taffrail_api::redirect_to_clean_path))
        .with_state(Arc::new(pages))
}

async fn proxy_metrics(State(pages): State<Arc<HttpState>>, headers: HeaderMap) -> Response {
    pages.counts.watchers_coalescing.set(pages.hub.coalesced() as i64);
    let mut registry = Registry::default();
    pages.counts.register(&mut registry);
    let (content_type, page) = taffrail_api::metrics::encode(&registry, &headers);
    ([(header::CONTENT_TYPE, content_type)], page).into_response()
}

/// The proxy is healthy if a member responds, even if it denies the request.
async fn health(State(pages): State<Arc<HttpState>>) -> Response {
    let call = |authenticated| async move {
        let request = RangeRequest::new("a", "");
        KvClient::new(authenticated).range(request).await
    };
    let (status, health, reason) = match pages.remote.request(call).await {
        Err(status) if !is_refusal(&status) => (
            StatusCode::SERVICE_UNAVAILABLE,
            "false",
            format!("GET ERROR:{}", status.message()),
        ),
        _ => (StatusCode::OK, "true", String::new()),
    };
    (
        status,
        serde_json::json!({ "health": health, "reason": reason }).to_string(),
    )
        .into_response()
}

fn is_refusal(status: &tonic::Status) -> bool {
    matches!(status.code(), Code::PermissionDenied | Code::Unauthenticated)
        || status.message() == "etcdserver: user name is empty"
}

async fn metrics(State(pages): State<Arc<HttpState>>) -> Response {
    match fetch(&pages.remote).await {
        Ok(page) => ([(header::CONTENT_TYPE, METRICS)], page).into_response(),
        Err(error) => {
            tracing::warn!(%error, "cannot get the metrics of a member");
            (StatusCode::INTERNAL_SERVER_ERROR, "Internal server error\n").into_response()
        }
    }
}

/// Fetches the metrics of the current member. Members serve HTTP/2 over TLS and HTTP/1 in plain text.
async fn fetch(remote: &EtcdClient) -> io::Result<Bytes> {
    let url = remote.url();
    let io = TokioIo::new(remote.dial(&url).await?);
    let request = Request::get(format!("{url}/metrics")).header(header::HOST, "etcd");
    let request = request.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
    let answer = if url.starts_with("https") || url.starts_with("unixs") {
        let (mut sender, connection) = hyper::client::conn::http2::handshake(TokioExecutor::new(), io)
            .await
            .map_err(io::Error::other)?;
        tokio::spawn(connection);
        sender.send_request(request).await
    } else {
        let (mut sender, connection) = hyper::client::conn::http1::handshake(io)
            .await
            .map_err(io::Error::other)?;
        tokio::spawn(connection);
        sender.send_request(request).await
    };
    let body = Body::new(answer.map_err(io::Error::other)?.into_body());
    Ok(body.collect().await.map_err(io::Error::other)?.to_bytes())
}
