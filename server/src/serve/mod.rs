//! The listeners: one port for gRPC and HTTP, optionally more for HTTP or metrics alone. They are drained on shutdown.

mod authority;
mod buffered_stream;
mod chunked_body;
mod connection;
mod connection_task;
mod limit;
mod listener;
mod peers;
mod poll_time;
mod threads;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use axum::Router;
use taffrail_api::{Api, Grpc, Metrics};
use taffrail_consensus::PeerService;
use taffrail_member::Member;
use taffrail_proto::codec::convert_large_messages_by;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::config::{Config, ListenEndpoint};
use crate::open_files::OpenFiles;
use crate::tls::{Tls, TlsListener};
pub(crate) use authority::AnyAuthority;
use connection::{Connections, PortService};
pub(crate) use connection::{connection_builder, is_grpc, wait_until_set};
pub use limit::ConnectionLimit;
pub use listener::{AcceptedConnection, Listener, PendingConnection, SocketOptions};
use peers::Peers;
pub use threads::{ClientRuntimes, ServerThreads};

/// How long requests may take to complete after the member was stopped.
const DRAIN_MAX: Duration = Duration::from_secs(2);
/// Probes and metrics have their own connection limit, independent of clients.
const METRICS_CONNECTIONS_MAX: usize = 64;

/// All listeners. They are opened before anything else starts, so that a port in use is reported first.
pub struct Listeners {
    client: Vec<Listener>,
    peer: Vec<Listener>,
    client_http: Vec<Listener>,
    metrics: Vec<Listener>,
    /// The limit for all clients together.
    client_limit: ConnectionLimit,
    threads: ListenerThreads,
}

/// The threads that serve requests.
#[derive(Clone)]
pub struct ListenerThreads {
    pub clients: ServerThreads,
    /// For metrics and probes on their own port, which must answer whatever else hangs.
    pub probes: ServerThreads,
}

/// The accept loops of all listeners for clients.
pub struct Serving {
    open: watch::Sender<bool>,
    stop: watch::Sender<bool>,
    loops: JoinSet<()>,
}

impl Listeners {
    /// Fails with the address that cannot be opened.
    pub fn open(config: &Config, tls: &Tls, files: OpenFiles, threads: &ListenerThreads) -> Result<Self> {
        let listen = &config.listen;
        let all = [&listen.client, &listen.peer, &listen.client_http, &listen.metrics];
        let options = SocketOptions::new(config.reuse_port, all.into_iter().flatten());
        let bind = |endpoints: &[ListenEndpoint],
                    tls: &Option<Arc<TlsListener>>,
                    limit: &ConnectionLimit|
         -> Result<Vec<Listener>> {
            let listener = |endpoint| Listener::open(endpoint, &options, tls.as_ref(), limit);
            endpoints.iter().map(listener).collect()
        };
        let client_limit = ConnectionLimit::new(
            files
                .client_connections_max()
                .min(config.memory.client_connections_max()),
        );
        let peer_limit = ConnectionLimit::new(files.peer_connections_max());
        let metrics_limit = ConnectionLimit::new(METRICS_CONNECTIONS_MAX);
        let peer = bind(&listen.peer, &tls.peer, &peer_limit)?;
        // Sockets are registered with the runtime that is entered when they are opened.
        let metrics = {
            let _entered = threads.probes.first().enter();
            bind(&listen.metrics, &tls.client, &metrics_limit)?
        };
        let _entered = threads.clients.first().enter();
        Ok(Listeners {
            client: bind(&listen.client, &tls.client, &client_limit)?,
            peer,
            client_http: bind(&listen.client_http, &tls.client, &client_limit)?,
            metrics,
            client_limit,
            threads: threads.clone(),
        })
    }

    /// Serves peers as soon as the node runs, because electing a leader needs them.
    pub fn serve_peers(&mut self, service: &PeerService, member: &Member, config: &Config) -> Peers {
        let pages = taffrail_api::peer_routes(member.clone(), config.api.storage_version.clone());
        Peers::serve(std::mem::take(&mut self.peer), service, &pages, &config.node)
    }

    /// Serves metrics and health at once. Clients wait in the kernel's queue until [`Serving::open`].
    pub fn serve(self, api: Api, config: &Config, metrics: &Arc<Metrics>) -> Serving {
        let Listeners {
            client,
            peer: _,
            client_http,
            metrics: metrics_listeners,
            client_limit,
            threads: ListenerThreads {
                clients: threads,
                probes,
            },
        } = self;
        metrics.client_connections_max.set(client_limit.max() as i64);
        convert_large_messages_by(poll_time::run_blocking);
        let (stop, stopped) = watch::channel(false);
        let mut serving = Serving {
            open: watch::Sender::new(false),
            stop,
            loops: JoinSet::new(),
        };
        let connections = Connections::new(config, api.clone(), Arc::clone(metrics), stopped);
        let routes = taffrail_api::client_routes(api.clone());
        let beside_grpc = if client_http.is_empty() {
            routes.clone()
        } else {
            Router::new()
        };
        let both = PortService::new(Some(Grpc::new(api.clone())), beside_grpc);
        let (clients, at_once) = (serving.open.subscribe(), watch::Sender::new(true).subscribe());
        serving.accept(client, &connections, &both, &clients, &threads);
        let http = PortService::new(None, routes);
        serving.accept(client_http, &connections, &http, &clients, &threads);
        let pages = PortService::new(None, taffrail_api::metrics_routes(api));
        serving.accept(metrics_listeners, &connections, &pages, &at_once, &probes);
        serving
    }
}

impl Serving {
    /// Starts to accept clients, once the member has a leader.
    pub fn open(&self) {
        self.open.send_replace(true);
    }

    fn accept(
        &mut self,
        listeners: Vec<Listener>,
        connections: &Connections,
        service: &PortService,
        open: &watch::Receiver<bool>,
        threads: &ServerThreads,
    ) {
        for listener in listeners {
            let ListenEndpoint { address, plain, secure } = &listener.endpoint;
            if *plain {
                tracing::info!(%address, "serving client traffic insecurely; this is strongly discouraged!");
            }
            if *secure {
                tracing::info!(%address, "serving client traffic securely");
            }
            let accepting = connections
                .clone()
                .accept(listener, service.clone(), open.clone(), threads.clone());
            self.loops.spawn_on(accepting, threads.first());
        }
    }

    /// Accepts no more connections and requests. Waits a limited time for requests in progress.
    pub async fn drain(mut self) {
        self.stop.send_replace(true);
        let finished = async { while self.loops.join_next().await.is_some() {} };
        if tokio::time::timeout(DRAIN_MAX, finished).await.is_err() {
            tracing::warn!("dropping requests that did not finish in time");
        }
    }
}
