//! Sends calls to an endpoint that is available.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use taffrail_proto::etcdserverpb::cluster_client::ClusterClient;
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::lease_client::LeaseClient;
use taffrail_proto::etcdserverpb::{LeaseTimeToLiveRequest, MemberListRequest, RangeRequest};
use tokio::sync::watch;
use tonic::{Code, Response, Status};

use crate::connection::{Connection, Connector, EndpointConnection};
use crate::credentials::{AuthenticatedChannel, ClientUser, Tokens};

pub struct EtcdClient {
    connector: ArcSwap<Connector>,
    connection: ArcSwap<EndpointConnection>,
    tokens: Tokens,
    request_max: Duration,
    /// Notified when this client moves to another cluster.
    moves: watch::Sender<()>,
}

impl EtcdClient {
    /// Does not connect yet.
    pub fn new(connector: Connector, user: Option<ClientUser>, request_max: Duration) -> Self {
        let connector = Arc::new(connector);
        EtcdClient {
            connection: ArcSwap::from_pointee(Connector::connection(&connector, 0)),
            connector: ArcSwap::new(connector),
            tokens: Tokens::of(user),
            request_max,
            moves: watch::Sender::default(),
        }
    }

    /// Returns a client with the same settings for one member.
    pub fn only(&self, url: &str) -> Self {
        let connector = Connector {
            urls: vec![url.to_owned()],
            ..Connector::clone(&self.connector.load())
        };
        Self::new(connector, self.tokens.user.clone(), self.request_max)
    }

    pub fn connection(&self) -> Arc<EndpointConnection> {
        self.connection.load_full()
    }

    /// Returns the URL of the current endpoint.
    pub fn url(&self) -> String {
        let urls = self.urls();
        urls[self.connection().first % urls.len()].clone()
    }

    pub fn urls(&self) -> Vec<String> {
        self.connector.load().urls.clone()
    }

    /// Sends all further calls to the cluster of another client.
    pub fn move_to(&self, other: &EtcdClient) {
        let connector = other.connector.load_full();
        self.connector.store(connector.clone());
        self.connection.store(Arc::new(Connector::connection(&connector, 0)));
        self.moves.send_replace(());
    }

    /// Resolves when this client moves to another cluster after this call. Streams that were opened before must end then.
    pub fn moved(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut moves = self.moves.subscribe();
        async move {
            if moves.changed().await.is_err() {
                // The client does not exist any more.
                std::future::pending().await
            }
        }
    }

    /// Opens a separate connection to one of the URLs.
    pub async fn dial(&self, url: &str) -> io::Result<Box<dyn Connection>> {
        self.connector.load_full().dial(url).await
    }

    /// Switches to the next endpoint, unless another caller has already done so.
    pub fn fail_over(&self, from: &Arc<EndpointConnection>) {
        let connector = self.connector.load_full();
        let next = (from.first + 1) % connector.urls.len();
        let connection = Arc::new(Connector::connection(&connector, next));
        self.connection.compare_and_swap(from, connection);
    }

    /// Sends a request, trying each endpoint until one is available. More than one may receive it.
    pub async fn request<A, F>(&self, call: impl Fn(AuthenticatedChannel) -> F) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let mut last = Status::unavailable("no endpoint responds");
        for _ in self.urls() {
            let connection = self.connection();
            match self.request_on(&connection, &call).await {
                Err(status) if status.code() == Code::Unavailable => last = status,
                answer => return answer,
            }
            self.fail_over(&connection);
        }
        Err(last)
    }

    async fn request_on<A, F>(
        &self,
        connection: &EndpointConnection,
        call: &impl Fn(AuthenticatedChannel) -> F,
    ) -> Result<A, Status>
    where
        F: Future<Output = Result<Response<A>, Status>>,
    {
        let authenticated = self
            .with_timeout(self.tokens.authenticate(connection.channel.clone()))
            .await?;
        match self.with_timeout(call(authenticated)).await {
            Err(status) if Tokens::is_expired(&status) => {
                self.tokens.clear().await;
                let authenticated = self
                    .with_timeout(self.tokens.authenticate(connection.channel.clone()))
                    .await?;
                self.with_timeout(call(authenticated)).await
            }
            answer => answer,
        }
        .map(Response::into_inner)
    }

    /// Returns the current revision, confirmed by a quorum.
    pub async fn revision(&self) -> Result<i64, Status> {
        let call = |channel| async move {
            KvClient::new(channel)
                .range(RangeRequest {
                    count_only: true,
                    ..RangeRequest::new("\0", "")
                })
                .await
        };
        let header = self.request(call).await?.header;
        Ok(header
            .ok_or_else(|| Status::internal("the response has no header"))?
            .revision)
    }

    /// Returns a URL for each voter, with the scheme of the current endpoint.
    pub async fn voter_urls(&self) -> Result<Vec<String>, Status> {
        let call = |channel| async move {
            ClusterClient::new(channel)
                .member_list(MemberListRequest::default())
                .await
        };
        let voters = self
            .request(call)
            .await?
            .members
            .into_iter()
            .filter(|member| !member.is_learner);
        let own = self.url();
        let has_scheme = |url: &String| url.split(':').next() == own.split(':').next();
        Ok(voters
            .filter_map(|voter| voter.client_ur_ls.into_iter().find(has_scheme))
            .collect())
    }

    /// Returns the TTL with which a lease was granted, or None if it does not exist.
    pub async fn granted_ttl_s(&self, id: i64) -> Result<Option<i64>, Status> {
        let call = |channel| async move {
            let request = LeaseTimeToLiveRequest { id, keys: false };
            LeaseClient::new(channel).lease_time_to_live(request).await
        };
        let answer = self.request(call).await?;
        Ok((answer.ttl >= 0).then_some(answer.granted_ttl))
    }

    /// Returns an authenticated channel for a streaming call. Fails if a token is needed and cannot be obtained. It is a
    /// new one, because a stream with an old token would only fail after it was opened.
    pub async fn authenticated(&self) -> Result<AuthenticatedChannel, Status> {
        self.tokens.clear().await;
        self.with_timeout(self.tokens.authenticate(self.connection().channel.clone()))
            .await
    }

    async fn with_timeout<A>(&self, call: impl Future<Output = Result<A, Status>>) -> Result<A, Status> {
        let timed_out = |_| Err(Status::unavailable("request timed out"));
        tokio::time::timeout(self.request_max, call)
            .await
            .unwrap_or_else(timed_out)
    }
}
