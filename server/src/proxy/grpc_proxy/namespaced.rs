//! Handles calls that contain keys if clients have a namespace.

use std::sync::Arc;

use axum::http::{Request, Response};
use taffrail_client::EtcdClient;
use taffrail_proto::etcdserverpb as pb;
use tonic::Status;
use tonic::body::Body;

use super::namespace::Namespace;
use super::relay::{forward_unary, relay};

/// Translates the keys in calls of KV and in LeaseTimeToLive, and forwards other calls unchanged. As in etcd, Lock,
/// Election and Maintenance therefore see all keys.
pub async fn answer(namespace: Arc<Namespace>, remote: Arc<EtcdClient>, request: Request<Body>) -> Response<Body> {
    let path = request.uri().path().to_owned();
    let Some((service, method)) = path.trim_start_matches('/').split_once('/') else {
        return relay(remote, request).await;
    };
    match (service, method) {
        ("etcdserverpb.KV", _) => kv(namespace, remote, request, method).await,
        ("etcdserverpb.Lease", "LeaseTimeToLive") => {
            let map_response =
                move |answer: &mut pb::LeaseTimeToLiveResponse| namespace.map_time_to_live_response(answer);
            forward_unary(remote, request, |_: &mut pb::LeaseTimeToLiveRequest| {}, map_response).await
        }
        _ => relay(remote, request).await,
    }
}

/// Unknown methods are rejected, because they could access keys outside the namespace.
async fn kv(
    namespace: Arc<Namespace>,
    remote: Arc<EtcdClient>,
    request: Request<Body>,
    method: &str,
) -> Response<Body> {
    let map_response = namespace.clone();
    match method {
        "Range" => {
            let map_request = move |question: &mut _| namespace.range(question);
            forward_unary(remote, request, map_request, move |answer: &mut _| {
                map_response.map_range_response(answer)
            })
            .await
        }
        "Put" => {
            let map_request = move |question: &mut _| namespace.put(question);
            forward_unary(remote, request, map_request, move |answer: &mut _| {
                map_response.map_put_response(answer)
            })
            .await
        }
        "DeleteRange" => {
            let map_request = move |question: &mut _| namespace.delete(question);
            forward_unary(remote, request, map_request, move |answer: &mut _| {
                map_response.map_delete_response(answer)
            })
            .await
        }
        "Txn" => {
            let map_request = move |question: &mut _| namespace.txn(question);
            forward_unary(remote, request, map_request, move |answer: &mut _| {
                map_response.map_txn_response(answer)
            })
            .await
        }
        "Compact" => relay(remote, request).await,
        other => Status::unimplemented(format!("unknown method {other} for service etcdserverpb.KV")).into_http(),
    }
}
