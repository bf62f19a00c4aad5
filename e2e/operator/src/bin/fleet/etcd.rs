//! The part of etcd's API that the operator calls on idle and growing clusters.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv4Addr};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, Result};
use axum::Router;
use axum::routing::get;
use futures::Stream;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use hyper_util::service::TowerToHyperService;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use taffrail_proto::etcdserverpb::cluster_server::{Cluster, ClusterServer};
use taffrail_proto::etcdserverpb::maintenance_server::{Maintenance, MaintenanceServer};
use taffrail_proto::etcdserverpb::*;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::service::Routes;
use tonic::{Request, Response, Status, async_trait};
use tower::Service;

use crate::members::{FakeMembers, Key, View};

const CLIENT_PORT: u16 = 2379;
const METRICS_PORT: u16 = 2381;
const VERSION: &str = "3.7.4";
const VERSIONS: &str = r#"{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}"#;

type Answer<T> = std::result::Result<Response<T>, Status>;

/// Serves all members from one listener. The destination address of a connection selects the member.
pub async fn serve(fakes: Arc<FakeMembers>, client: Client) -> Result<()> {
    let fake = FakeMember(fakes.clone());
    let services = Routes::new(ClusterServer::new(fake.clone())).add_service(MaintenanceServer::new(fake));
    let router = services
        .into_axum_router()
        .route("/version", get(async || VERSIONS))
        .route("/status", get(async || crate::backups::recorder_status()))
        .route("/readyz", get(async || "ok"))
        .route("/metrics", get(async || ""));
    let certificates = Arc::new(ServerCertificates {
        client,
        known: Mutex::default(),
    });
    let metrics = TcpListener::bind((Ipv4Addr::UNSPECIFIED, METRICS_PORT)).await?;
    tokio::spawn(accept(metrics, router.clone(), fakes.clone(), None));
    let clients = TcpListener::bind((Ipv4Addr::UNSPECIFIED, CLIENT_PORT)).await?;
    accept(clients, router, fakes, Some(certificates)).await
}

async fn accept(
    listener: TcpListener,
    router: Router,
    fakes: Arc<FakeMembers>,
    certificates: Option<Arc<ServerCertificates>>,
) -> Result<()> {
    loop {
        let (stream, _) = listener.accept().await?;
        let (router, fakes, certificates) = (router.clone(), fakes.clone(), certificates.clone());
        // The operator reconnects if a connection fails.
        tokio::spawn(async move { drop(accept_connection(stream, router, &fakes, certificates.as_deref()).await) });
    }
}

async fn accept_connection(
    stream: TcpStream,
    router: Router,
    fakes: &FakeMembers,
    certificates: Option<&ServerCertificates>,
) -> Result<()> {
    let IpAddr::V4(address) = stream.local_addr()?.ip() else {
        return Ok(());
    };
    match certificates {
        Some(certificates) => {
            let identity = fakes.identity(address).context("no member has this address")?;
            let config = certificates.of(&identity.cluster).await?;
            serve_http(TlsAcceptor::from(config).accept(stream).await?, router, address).await
        }
        None => serve_http(stream, router, address).await,
    }
}

async fn serve_http(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: Router,
    own: Ipv4Addr,
) -> Result<()> {
    let service = tower::service_fn(move |mut request: axum::http::Request<hyper::body::Incoming>| {
        request.extensions_mut().insert(own);
        let mut router = router.clone();
        async move { router.call(request).await }
    });
    let connection = Builder::new(TokioExecutor::new());
    let served = connection.serve_connection(TokioIo::new(stream), TowerToHyperService::new(service));
    served.await.map_err(|error| anyhow::anyhow!(error))
}

/// Server certificates from the Secrets that pods would mount.
struct ServerCertificates {
    client: Client,
    known: Mutex<HashMap<Key, Arc<ServerConfig>>>,
}

impl ServerCertificates {
    async fn of(&self, cluster: &Key) -> Result<Arc<ServerConfig>> {
        let known = || self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(config) = known().get(cluster) {
            return Ok(config.clone());
        }
        let secrets: Api<Secret> = Api::namespaced(self.client.clone(), &cluster.0);
        let data = secrets
            .get(&format!("{}-server", cluster.1))
            .await?
            .data
            .unwrap_or_default();
        let file = |name: &str| {
            data.get(name)
                .map(|text| text.0.clone())
                .context("the Secret has no certificate")
        };
        let chain = CertificateDer::pem_slice_iter(&file("tls.crt")?).collect::<std::result::Result<Vec<_>, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(&file("tls.key")?)?;
        let mut config = ServerConfig::builder()
            .with_no_client_auth()
            .with_single_cert(chain, key)?;
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(known().entry(cluster.clone()).or_insert(Arc::new(config)).clone())
    }
}

#[derive(Clone)]
struct FakeMember(Arc<FakeMembers>);

impl FakeMember {
    /// Never returns for a member that hangs.
    async fn view<T>(&self, request: &Request<T>) -> View {
        match self.0.view(address(request)) {
            Some(view) => view,
            None => std::future::pending().await,
        }
    }
}

fn address<T>(request: &Request<T>) -> Ipv4Addr {
    let own = request.extensions().get::<Ipv4Addr>();
    own.copied().unwrap_or(Ipv4Addr::LOCALHOST)
}

fn header(view: &View) -> Option<ResponseHeader> {
    Some(ResponseHeader {
        cluster_id: view.cluster_id,
        member_id: view.own.id,
        revision: 1,
        raft_term: 2,
    })
}

#[async_trait]
impl Cluster for FakeMember {
    async fn member_list(&self, request: Request<MemberListRequest>) -> Answer<MemberListResponse> {
        let view = self.view(&request).await;
        Ok(Response::new(MemberListResponse {
            header: header(&view),
            members: view.members,
        }))
    }

    async fn member_add(&self, request: Request<MemberAddRequest>) -> Answer<MemberAddResponse> {
        let own = address(&request);
        let urls = request.into_inner().peer_ur_ls;
        Ok(Response::new(MemberAddResponse {
            member: urls.first().and_then(|url| self.0.add(own, url)),
            ..MemberAddResponse::default()
        }))
    }

    async fn member_promote(&self, request: Request<MemberPromoteRequest>) -> Answer<MemberPromoteResponse> {
        self.0.promote(address(&request), request.get_ref().id);
        Ok(Response::new(Default::default()))
    }

    async fn member_remove(&self, request: Request<MemberRemoveRequest>) -> Answer<MemberRemoveResponse> {
        self.0.remove(address(&request), request.get_ref().id);
        Ok(Response::new(Default::default()))
    }

    async fn member_update(&self, _: Request<MemberUpdateRequest>) -> Answer<MemberUpdateResponse> {
        Err(Status::unimplemented("not supported by fake members"))
    }
}

#[async_trait]
impl Maintenance for FakeMember {
    async fn status(&self, request: Request<StatusRequest>) -> Answer<StatusResponse> {
        let view = self.view(&request).await;
        Ok(Response::new(StatusResponse {
            header: header(&view),
            version: VERSION.into(),
            db_size: 20 << 10,
            db_size_in_use: 20 << 10,
            leader: view.leader_id,
            raft_index: 9,
            raft_applied_index: 9,
            raft_term: 2,
            is_learner: view.own.is_learner,
            ..StatusResponse::default()
        }))
    }

    async fn alarm(&self, request: Request<AlarmRequest>) -> Answer<AlarmResponse> {
        let view = self.view(&request).await;
        Ok(Response::new(AlarmResponse {
            header: header(&view),
            alarms: Vec::new(),
        }))
    }

    async fn move_leader(&self, _: Request<MoveLeaderRequest>) -> Answer<MoveLeaderResponse> {
        Ok(Response::new(Default::default()))
    }

    async fn defragment(&self, _: Request<DefragmentRequest>) -> Answer<DefragmentResponse> {
        Err(Status::unimplemented("not supported by fake members"))
    }

    async fn hash(&self, _: Request<HashRequest>) -> Answer<HashResponse> {
        Err(Status::unimplemented("not supported by fake members"))
    }

    async fn hash_kv(&self, _: Request<HashKvRequest>) -> Answer<HashKvResponse> {
        Err(Status::unimplemented("not supported by fake members"))
    }

    type SnapshotStream = Pin<Box<dyn Stream<Item = std::result::Result<SnapshotResponse, Status>> + Send>>;

    async fn snapshot(&self, _: Request<SnapshotRequest>) -> Answer<Self::SnapshotStream> {
        Err(Status::unimplemented("not supported by fake members"))
    }

    async fn downgrade(&self, _: Request<DowngradeRequest>) -> Answer<DowngradeResponse> {
        Err(Status::unimplemented("not supported by fake members"))
    }
}
