//! HTTP pages of the peer port. Patroni's SRV discovery and start scripts read them.

use std::time::UNIX_EPOCH;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde_json::{Value, json};
use taffrail_member::{Member, MemberInfo};

use super::{not_found, probes, redirect_to_clean_path, version_page};
use crate::timestamp;

/// A joining stock etcd reads the cluster ID from `/members` with Go's default user agent. It logs this text and exits,
/// instead of waiting for peers that use another protocol.
const STOCK_ETCD_REFUSAL: &str = "stock etcd cannot join a Taffrail cluster: the peer protocols differ";

/// Returns the HTTP routes of the peer port.
pub fn peer_routes(member: Member, storage_version: String) -> Router {
    let version = move |State(member): State<Member>| std::future::ready(version_page(&member, &storage_version));
    Router::new()
        .route("/members", get(members))
        .route("/version", get(version))
        .route("/raft/probing", get(probing))
        .route("/raft/stream/{*stream}", get(stock_etcd_stream))
        .method_not_allowed_fallback(async || probes::method_not_allowed())
        .fallback(not_found)
        .layer(axum::middleware::from_fn(redirect_to_clean_path))
        .with_state(member)
}

async fn members(State(member): State<Member>, headers: HeaderMap) -> Response {
    let agent = headers.get(header::USER_AGENT);
    let cluster_id = if agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Go-http-client/")) {
        STOCK_ETCD_REFUSAL.to_owned()
    } else {
        format!("{:x}", member.cluster_id())
    };
    let list: Value = member.members().iter().map(describe).collect();
    let headers = [("content-type", "application/json"), ("x-etcd-cluster-id", &cluster_id)];
    (headers, format!("{list}\n")).into_response()
}

/// Empty fields are omitted, as in etcd.
fn describe(member: &MemberInfo) -> Value {
    let mut fields = json!({"id": member.id, "peerURLs": member.peer_ur_ls});
    if member.is_learner {
        fields["isLearner"] = json!(true);
    }
    if !member.name.is_empty() {
        fields["name"] = json!(member.name);
    }
    if !member.client_ur_ls.is_empty() {
        fields["clientURLs"] = json!(member.client_ur_ls);
    }
    fields
}

async fn probing() -> String {
    format!(
        "{}\n",
        json!({"OK": true, "Now": timestamp(UNIX_EPOCH.elapsed().unwrap_or_default().as_micros())})
    )
}

/// Tells a stock etcd that a forced takeover has removed it, so that it exits instead of forming a second cluster.
async fn stock_etcd_stream(State(member): State<Member>, headers: HeaderMap) -> Response {
    let id_in = |name: &str| u64::from_str_radix(headers.get(name)?.to_str().ok()?, 16).ok();
    let is_removed = id_in("x-server-from").is_some_and(|id| member.was_removed(id));
    if !is_removed || id_in("x-etcd-cluster-id") != Some(member.cluster_id()) {
        return not_found().await;
    }
    let version = [("x-server-version", member.config().version.clone())];
    (StatusCode::GONE, version, "removed member\n").into_response()
}
