//! etcdserverpb.Lease

use std::pin::Pin;
use std::sync::Arc;

use futures::{Stream, StreamExt};
use taffrail_member::Credentials;
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::lease_server::Lease;
use tonic::{Request, Response, Status, Streaming};

use super::GrpcResult;
use crate::Api;
use crate::caller::stream_credentials;
use crate::overload::Sender;
use crate::status::{self, STOPPED};

/// Maximum number of concurrent keepalives per stream. They share one confirmation of leadership, which takes a round
/// trip to the quorum. One at a time, a client with thousands of leases would lose some.
const KEEP_ALIVES_MAX: usize = 512;

#[tonic::async_trait]
impl Lease for Api {
    async fn lease_grant(&self, request: Request<pb::LeaseGrantRequest>) -> GrpcResult<pb::LeaseGrantResponse> {
        let caller = self.caller(&self.credentials(&request)).await?;
        let granted = self.member().grant(&caller, request.into_inner()).await;
        self.respond(granted.map_err(status::lease)?)
    }

    async fn lease_revoke(&self, request: Request<pb::LeaseRevokeRequest>) -> GrpcResult<pb::LeaseRevokeResponse> {
        let caller = self.caller(&self.credentials(&request)).await?;
        let sender = Sender::of(request.extensions()).logged_in_as(&caller);
        let _disk = self.admit_revocation(&sender, &caller, request.get_ref().id).await?;
        let revoked = self.member().revoke(&caller, request.into_inner()).await;
        self.respond(revoked.map_err(status::lease)?)
    }

    type LeaseKeepAliveStream = Pin<Box<dyn Stream<Item = Result<pb::LeaseKeepAliveResponse, Status>> + Send>>;

    /// Sends one response per request, in order. The response for an unknown lease has TTL 0 and is not an error.
    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> GrpcResult<Self::LeaseKeepAliveStream> {
        let (api, credentials) = (self.clone(), Arc::new(stream_credentials(&request)));
        let answer = move |request: Result<pb::LeaseKeepAliveRequest, Status>| {
            let (api, credentials) = (api.clone(), Arc::clone(&credentials));
            async move { api.keep_alive(&credentials, request?.id).await }
        };
        let answers = keep_alive_requests(self.clone(), request.into_inner())
            .map(answer)
            .buffered(KEEP_ALIVES_MAX);
        Ok(Response::new(Box::pin(until_error(answers))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<pb::LeaseTimeToLiveRequest>,
    ) -> GrpcResult<pb::LeaseTimeToLiveResponse> {
        let caller = self.caller(&self.credentials(&request)).await?;
        let pb::LeaseTimeToLiveRequest { id, keys } = request.into_inner();
        let left = self
            .member()
            .time_to_live(&caller, id, keys)
            .await
            .map_err(status::lease)?;
        Ok(Response::new(pb::LeaseTimeToLiveResponse {
            header: Some(self.current_header()),
            id,
            ttl: left.remaining_s,
            granted_ttl: left.granted_s,
            keys: left.keys,
        }))
    }

    async fn lease_leases(&self, request: Request<pb::LeaseLeasesRequest>) -> GrpcResult<pb::LeaseLeasesResponse> {
        let caller = self.caller(&self.credentials(&request)).await?;
        let ids = self.member().leases(&caller).await.map_err(status::lease)?;
        let leases = ids.into_iter().map(|id| pb::LeaseStatus { id }).collect();
        Ok(Response::new(pb::LeaseLeasesResponse {
            header: Some(self.current_header()),
            leases,
        }))
    }
}

/// Ends when the client has no more requests or the member shuts down.
fn keep_alive_requests(
    api: Api,
    requests: Streaming<pb::LeaseKeepAliveRequest>,
) -> impl Stream<Item = Result<pb::LeaseKeepAliveRequest, Status>> {
    futures::stream::try_unfold((api, requests), |(api, mut requests)| async {
        let request = tokio::select! {
            request = requests.message() => request?,
            () = api.member().closing() => return Err(STOPPED.into()),
        };
        Ok(request.map(|request| (request, (api, requests))))
    })
}

/// Ends the stream after the first error.
fn until_error<T>(answers: impl Stream<Item = Result<T, Status>>) -> impl Stream<Item = Result<T, Status>> {
    answers.scan(false, |failed, answer| {
        let answer = (!*failed).then_some(answer);
        *failed |= matches!(answer, Some(Err(_)));
        std::future::ready(answer)
    })
}

impl Api {
    async fn keep_alive(&self, credentials: &Credentials, id: i64) -> Result<pb::LeaseKeepAliveResponse, Status> {
        self.0.grpc_metrics.received("/etcdserverpb.Lease/LeaseKeepAlive");
        // etcd also creates the header before the renewal.
        let header = Some(self.current_header());
        let caller = self.caller(credentials).await?;
        let ttl = self.member().keep_alive(&caller, id).await.map_err(status::lease)?;
        Ok(pb::LeaseKeepAliveResponse { header, id, ttl })
    }
}
