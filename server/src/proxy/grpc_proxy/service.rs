//! Routes requests to the parts of the proxy.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::http::{Request, Response};
use futures::future::BoxFuture;
use http_body_util::{BodyExt, Either, Full, Limited};
use hyper::body::Incoming;
use taffrail_client::EtcdClient;
use taffrail_proto::etcdserverpb::watch_server::WatchServer;
use tokio::sync::{Notify, RwLock, watch};
use tokio::time::Instant;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::ServiceExt;

use super::cluster::{self, Advertised};
use super::namespace::Namespace;
use super::pages::{self, HttpState, ProxyMetrics};
use super::watch::{ProxyWatchHub, WatchProxy};
use super::{namespaced, relay};
use crate::serve::is_grpc;

const WATCH: &str = "/etcdserverpb.Watch/Watch";
const MEMBER_LIST: &str = "/etcdserverpb.Cluster/MemberList";
/// Calls that end only with the client, or that wait for other clients.
const LONG_CALLS: [&str; 5] = [
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/etcdserverpb.Maintenance/Snapshot",
    "/v3electionpb.Election/Campaign",
    "/v3electionpb.Election/Observe",
    "/v3lockpb.Lock/Lock",
];
/// Services whose other calls have one message, and which a fenced cluster may refuse.
const FENCED_SERVICES: [&str; 2] = ["/etcdserverpb.KV/", "/etcdserverpb.Lease/"];

#[derive(Clone)]
pub struct ProxyService {
    pub remote: Arc<EtcdClient>,
    pub watch: WatchServer<WatchProxy>,
    pub namespace: Arc<Namespace>,
    pub advertised: Arc<Advertised>,
    pub counts: Arc<ProxyMetrics>,
    pub pages: Router,
    /// Whether this port serves gRPC.
    pub grpc: bool,
    /// Each call shares it until it is answered, except for watches and long calls.
    pub gate: Arc<RwLock<()>>,
    /// Ends the calls that share the gate.
    pub hurry: Arc<Notify>,
    pub route: watch::Sender<Route>,
}

/// What is known about whether calls go to the right cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Route {
    Unknown,
    /// It was the right one at this time, and is for calls that arrive so much later.
    Confirmed {
        at: Instant,
        holds: Duration,
    },
    Final,
}

impl ProxyService {
    pub fn new(remote: Arc<EtcdClient>, namespace: &str, advertised: Advertised) -> Self {
        let counts = Arc::new(ProxyMetrics::default());
        let hub = ProxyWatchHub::new(remote.clone(), counts.clone());
        let namespace = Arc::new(Namespace::new(namespace));
        let pages = pages::routes(HttpState {
            remote: remote.clone(),
            counts: counts.clone(),
            hub: hub.clone(),
        });
        ProxyService {
            remote,
            watch: WatchServer::new(WatchProxy::new(hub, namespace.clone())),
            namespace,
            advertised: Arc::new(advertised),
            counts,
            pages,
            grpc: true,
            gate: Arc::default(),
            hurry: Arc::default(),
            route: watch::Sender::new(Route::Final),
        }
    }

    /// Returns a copy that serves only the HTTP endpoints.
    pub fn without_grpc(&self) -> Self {
        ProxyService {
            grpc: false,
            ..self.clone()
        }
    }

    async fn answer(self, request: Request<Body>) -> Response<Body> {
        self.counts.requests.inc();
        let arrived = Instant::now();
        self.wait_for_route(|at, holds| at + holds >= arrived).await;
        let path = request.uri().path();
        if path == WATCH {
            let Ok(answer) = self.watch.oneshot(request).await;
            return answer;
        }
        if LONG_CALLS.contains(&path) {
            return relay::relay_until_moved(self.remote, request).await;
        }
        let may_move = *self.route.borrow() != Route::Final;
        let answer = match may_move && FENCED_SERVICES.iter().any(|service| path.starts_with(service)) {
            true => self.relay_past_fence(request).await,
            false => self.through_gate(self.clone().relay(request)).await,
        };
        answer.unwrap_or_else(Status::into_http)
    }

    async fn wait_for_route(&self, suffices: impl Fn(Instant, Duration) -> bool) {
        let is_known = |route: &Route| match *route {
            Route::Unknown => false,
            Route::Confirmed { at, holds } => suffices(at, holds),
            Route::Final => true,
        };
        // This has a sender, so it cannot fail.
        let _ = self.route.subscribe().wait_for(is_known).await;
    }

    async fn through_gate<T>(&self, call: impl Future<Output = T>) -> Result<T, Status> {
        let _open = self.gate.read().await;
        tokio::select! {
            answer = call => Ok(answer),
            () = self.hurry.notified() => Err(Status::unavailable("the call took too long while the cluster was moving")),
        }
    }

    /// Another process may fence the cluster at any time. A call that was refused for this had no effect, and is sent
    /// again once it is known where it belongs.
    async fn relay_past_fence(&self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let message = self
            .through_gate(Limited::new(body, relay::REQUEST_BYTES_MAX).collect())
            .await?;
        let message = message.map_err(Status::from_error)?.to_bytes();
        let send = || {
            let request = Request::from_parts(head.clone(), Body::new(Full::new(message.clone())));
            self.through_gate(self.clone().relay(request))
        };
        let answer = send().await?;
        if relay::early_code(&answer) != Some(Code::DataLoss) {
            return Ok(answer);
        }
        let refused = Instant::now();
        self.wait_for_route(|at, _| at >= refused).await;
        send().await
    }

    async fn relay(self, request: Request<Body>) -> Response<Body> {
        match request.uri().path() {
            MEMBER_LIST if !self.advertised.url.is_empty() => {
                cluster::list(self.advertised, self.remote, request).await
            }
            _ if self.namespace.is_empty() => relay::relay(self.remote, request).await,
            _ => namespaced::answer(self.namespace, self.remote, request).await,
        }
    }
}

impl hyper::service::Service<Request<Incoming>> for ProxyService {
    type Response = Response<Either<Body, axum::body::Body>>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Self::Response, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        let this = self.clone();
        Box::pin(async move {
            if this.grpc && is_grpc(&request) {
                let request = taffrail_api::decompress(request.map(Body::new), relay::REQUEST_BYTES_MAX);
                return Ok(this.answer(request).await.map(Either::Left));
            }
            Ok(this.pages.oneshot(request).await?.map(Either::Right))
        })
    }
}
