//! HTTP endpoints besides gRPC: health, version, metrics, profiles, and the API in JSON.

mod access;
mod clean_path;
mod peer;
mod probes;

use std::io::Read;
use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use flate2::Compression;
use flate2::read::GzEncoder;
use serde_json::json;
use taffrail_member::Member;

use crate::gateway::{self, Gateway};
use crate::metrics::Process;
use crate::services::maintenance::storage_version;
use crate::{Api, metrics, profile};

pub use access::{Allowlist, HttpConfig};
pub use clean_path::redirect_to_clean_path;
pub use peer::peer_routes;

/// An earlier root path of the gateway, which etcd still accepts.
const EARLIER_ROOT: &str = "/v3beta/";

/// Returns the HTTP routes of the client port.
pub fn client_routes(api: Api) -> Router {
    let gateway = api.0.config.http.gateway.then(|| Arc::new(Gateway::new(api.clone())));
    let profiles = if api.0.config.http.profiles {
        profile::routes()
    } else {
        Router::new()
    };
    shared_routes()
        .merge(profiles)
        .route("/version", any(version))
        .route("/debug/vars", any(vars))
        .fallback(move |request| gateway_or_not_found(gateway.clone(), request))
        .layer(axum::middleware::from_fn(redirect_to_clean_path))
        .layer(axum::middleware::from_fn_with_state(api.clone(), access::control))
        .with_state(api)
}

/// Returns the routes of the metrics port, which has neither the version nor the API.
pub fn metrics_routes(api: Api) -> Router {
    shared_routes()
        .fallback(not_found)
        .layer(axum::middleware::from_fn(redirect_to_clean_path))
        .with_state(api)
}

fn shared_routes() -> Router<Api> {
    Router::new().route("/metrics", any(scrape)).merge(probes::routes())
}

/// Runs on a blocking thread, because it counts open files, reads disk usage and compresses the page.
async fn scrape(State(api): State<Api>, headers: HeaderMap) -> Response {
    match tokio::task::spawn_blocking(move || metrics_page(&api, &headers)).await {
        Ok(page) => page,
        Err(_) => plain(
            StatusCode::INTERNAL_SERVER_ERROR,
            "the metrics could not be read\n".to_owned(),
        ),
    }
}

fn metrics_page(api: &Api, headers: &HeaderMap) -> Response {
    let (content_type, text) = metrics::scrape(api, headers);
    let mut compressed = Vec::new();
    if accepts_gzip(headers)
        && GzEncoder::new(text.as_bytes(), Compression::fast())
            .read_to_end(&mut compressed)
            .is_ok()
    {
        let headers = [(header::CONTENT_TYPE, content_type), (header::CONTENT_ENCODING, "gzip")];
        return (headers, compressed).into_response();
    }
    ([(header::CONTENT_TYPE, content_type)], text).into_response()
}

fn accepts_gzip(headers: &HeaderMap) -> bool {
    let accepted = headers
        .get(header::ACCEPT_ENCODING)
        .and_then(|value| value.to_str().ok());
    let mut accepted = accepted.unwrap_or_default().split(',').map(str::trim);
    accepted.any(|encoding| encoding == "gzip" || encoding.starts_with("gzip;") && !encoding.ends_with("=0"))
}

async fn version(State(api): State<Api>) -> Response {
    version_page(api.member(), &api.0.config.storage_version)
}

fn version_page(member: &Member, own_storage_version: &str) -> Response {
    let cluster = member.view().cluster_version();
    let versions = serde_json::json!({
        "etcdserver": member.config().version,
        "etcdcluster": cluster.clone().unwrap_or_else(|| "not_decided".to_owned()),
        "storage": storage_version(cluster, own_storage_version),
    });
    ([(header::CONTENT_TYPE, "application/json")], versions.to_string()).into_response()
}

/// Serves the API in JSON if it is enabled.
async fn gateway_or_not_found(gateway: Option<Arc<Gateway>>, request: Request) -> Response {
    let path = request.uri().path().to_owned();
    let path = path.strip_prefix(gateway::ROOT).or(path.strip_prefix(EARLIER_ROOT));
    match (gateway, path) {
        (Some(gateway), Some(path)) => gateway.handle(path, request).await,
        _ => not_found().await,
    }
}

/// Builds a response like Go's http.Error.
pub(crate) fn plain(code: StatusCode, text: String) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/plain; charset=utf-8"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ];
    (code, headers, text).into_response()
}

async fn not_found() -> Response {
    plain(StatusCode::NOT_FOUND, "404 page not found\n".to_owned())
}

pub(super) async fn vars(State(api): State<Api>, method: Method) -> Response {
    if method != Method::GET {
        return probes::method_not_allowed();
    }
    let process = Process::read();
    let vars = json!({
        "cmdline": std::env::args().collect::<Vec<_>>(),
        "file_descriptor_limit": process.max_fds as u64,
        "process": {
            "resident_bytes": process.resident_bytes as u64,
            "virtual_bytes": process.virtual_bytes as u64,
            "threads": process.threads as u64,
            "open_fds": process.open_fds as u64,
        },
        "raft.status": raft_status(api.member()),
    });
    let text = serde_json::to_string_pretty(&vars).unwrap_or_default() + "\n";
    ([(header::CONTENT_TYPE, "application/json; charset=utf-8")], text).into_response()
}

/// Uses etcd's names. The vote of this member is missing, because only the raft log knows it.
fn raft_status(member: &Member) -> serde_json::Value {
    let progress = member.progress();
    let state = match (member.is_leader(), member.leader()) {
        (true, _) => "StateLeader",
        (false, Some(_)) => "StateFollower",
        (false, None) => "StateCandidate",
    };
    json!({
        "id": format!("{:x}", member.id()),
        "term": progress.term,
        "commit": progress.committed_index,
        "lead": format!("{:x}", member.leader().unwrap_or(0)),
        "raftState": state,
        "applied": progress.applied_index,
    })
}
