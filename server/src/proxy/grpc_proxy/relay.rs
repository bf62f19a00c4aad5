//! Forwards calls: as bytes, for any service and method and with streams in both directions, or as messages that are
//! changed.

use std::future::ready;
use std::sync::Arc;

use axum::http::uri::PathAndQuery;
use axum::http::{HeaderMap, Request, Response};
use futures::{FutureExt, StreamExt, stream};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use prost::Message;
use taffrail_client::EtcdClient;
use taffrail_proto::codec::FittingCodec;
use tonic::body::Body;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};
use tower::ServiceExt;

/// Forwards a call to the current member. It is not retried, because only the client knows whether that is safe.
pub async fn relay(remote: Arc<EtcdClient>, request: Request<Body>) -> Response<Body> {
    let connection = remote.connection();
    let answer = match connection.channel.clone().oneshot(request).await {
        Ok(answer) => answer,
        Err(error) => Status::from_error(Box::new(error)).into_http(),
    };
    if early_code(&answer) == Some(Code::Unavailable) {
        remote.fail_over(&connection);
    }
    answer
}

/// Forwards a call that may last for long. It fails when the proxy moves to another cluster, so that the client calls
/// again.
pub async fn relay_until_moved(remote: Arc<EtcdClient>, request: Request<Body>) -> Response<Body> {
    let moved = remote.moved().shared();
    let answer = tokio::select! {
        answer = relay(remote, request) => answer,
        () = moved.clone() => return Status::unavailable("the cluster has moved").into_http(),
    };
    let unavailable = (Code::Unavailable as i32).into();
    let trailers = HeaderMap::from_iter([(Status::GRPC_STATUS, unavailable)]);
    answer.map(|body| {
        // Nothing after the first trailers is sent.
        let end = stream::once(ready(Ok(Frame::trailers(trailers))));
        Body::new(StreamBody::new(BodyStream::new(body).take_until(moved).chain(end)))
    })
}

/// Returns the code of a call that ended before the first message. Such a response has its status in the headers.
pub fn early_code(answer: &Response<Body>) -> Option<Code> {
    let status = answer.headers().get(Status::GRPC_STATUS);
    status.map(|status| Code::from_bytes(status.as_bytes()))
}

/// Maximum size of a request. The members have lower limits of their own.
pub const REQUEST_BYTES_MAX: usize = 16 << 20;
/// Metadata keys that are forwarded to a member.
const FORWARDED: [&str; 3] = ["token", "authorization", "hasleader"];

/// Handles a unary call.
pub async fn unary<Q, A, F>(request: Request<Body>, answer: impl Fn(tonic::Request<Q>) -> F) -> Response<Body>
where
    Q: Message + Default + Send + 'static,
    A: Message + Send + 'static,
    F: Future<Output = Result<tonic::Response<A>, Status>> + Send,
{
    let codec = FittingCodec::<A, Q>::default();
    let mut grpc = tonic::server::Grpc::new(codec).max_decoding_message_size(REQUEST_BYTES_MAX);
    grpc.unary(tower::service_fn(answer), request).await
}

/// Forwards a call to a member. `map_request` changes the request, `map_response` the response.
pub async fn forward_unary<Q, A>(
    remote: Arc<EtcdClient>,
    request: Request<Body>,
    map_request: impl Fn(&mut Q) + Clone + Send,
    map_response: impl Fn(&mut A) + Clone + Send,
) -> Response<Body>
where
    Q: Message + Default + Send + Sync + 'static,
    A: Message + Default + Send + Sync + 'static,
{
    let path = request.uri().path_and_query().cloned();
    let path = path.unwrap_or_else(|| PathAndQuery::from_static("/"));
    let send = |mut original: tonic::Request<Q>| {
        let (remote, path, map_request, map_response) =
            (remote.clone(), path.clone(), map_request.clone(), map_response.clone());
        async move {
            map_request(original.get_mut());
            let mut answer = send::<Q, A>(&remote, path, original).await?;
            map_response(answer.get_mut());
            Ok(answer)
        }
    };
    unary(request, send).await
}

async fn send<Q, A>(
    remote: &EtcdClient,
    path: PathAndQuery,
    original: tonic::Request<Q>,
) -> Result<tonic::Response<A>, Status>
where
    Q: Message + Send + Sync + 'static,
    A: Message + Default + Send + Sync + 'static,
{
    let connection = remote.connection();
    let mut grpc = tonic::client::Grpc::new(connection.channel.clone()).max_decoding_message_size(usize::MAX);
    let ready = grpc.ready().await;
    ready.map_err(|error| Status::unavailable(error.to_string()))?;
    let mut forwarded = tonic::Request::new(());
    *forwarded.metadata_mut() = forwarded_metadata(original.metadata());
    let forwarded = forwarded.map(|()| original.into_inner());
    let answer = grpc.unary(forwarded, path, FittingCodec::<Q, A>::default()).await;
    answer.inspect_err(|status| {
        if status.code() == Code::Unavailable {
            remote.fail_over(&connection);
        }
    })
}

/// Returns the metadata that must be forwarded: credentials and the required leader.
pub fn forwarded_metadata(metadata: &MetadataMap) -> MetadataMap {
    let mut kept = MetadataMap::new();
    for name in FORWARDED {
        if let Some(value) = metadata.get(name) {
            kept.insert(name, value.clone());
        }
    }
    kept
}
