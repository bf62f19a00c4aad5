//! What a member can learn about the cluster before it starts raft.

use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use taffrail_proto::taffrailpb::peer_client::PeerClient;
pub use taffrail_proto::taffrailpb::{DescribeReply as ClusterDescription, KnownMember};
use taffrail_proto::taffrailpb::{DescribeRequest, PingRequest};
use tonic::transport::{Endpoint, Uri};
use tonic::{Request, Response};

use super::channel::PeerChannel;
use super::dial::Dialer;
use super::identity::{ANY_MEMBER, PeerCaller, PeerIdentity, Refusal};

/// Timeout for one peer.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, thiserror::Error)]
#[error("{url}: {why}")]
pub struct DescribeError {
    pub url: String,
    pub why: String,
}

/// Asks the member at this peer URL to describe its cluster.
pub async fn discover(dialer: Arc<dyn Dialer>, url: &str) -> Result<ClusterDescription, DescribeError> {
    let answer = tokio::time::timeout(PEER_TIMEOUT, ask(dialer, url.to_owned())).await;
    let answer = answer.unwrap_or_else(|_| Err("no answer in time".into()));
    answer.map_err(|why| DescribeError {
        url: url.to_owned(),
        why,
    })
}

async fn ask(dialer: Arc<dyn Dialer>, url: String) -> Result<ClusterDescription, String> {
    let answer = connect(dialer, url).await?.describe(DescribeRequest {}).await;
    answer.map(Response::into_inner).map_err(|status| status.to_string())
}

/// Returns whether `peer`, or its successor at this URL, reports that `who` was removed. Has no timeout.
pub(crate) async fn reports_removal(dialer: Arc<dyn Dialer>, url: String, who: PeerIdentity, peer: u64) -> bool {
    let Ok(mut client) = connect(dialer, url).await else {
        return false;
    };
    for to in [peer, ANY_MEMBER] {
        let mut request = Request::new(PingRequest {});
        PeerCaller { who, to }.stamp(request.metadata_mut());
        match client.ping(request).await.err().as_ref().and_then(Refusal::read) {
            Some(Refusal::Target) => {}
            refusal => return refusal == Some(Refusal::Removed),
        }
    }
    false
}

async fn connect(dialer: Arc<dyn Dialer>, url: String) -> Result<PeerChannel, String> {
    let connect = tower::service_fn(move |_: Uri| {
        let dialled = dialer.dial(&url);
        async move { dialled.await.map(TokioIo::new) }
    });
    let channel = Endpoint::from_static("http://peer")
        .connect_with_connector(connect)
        .await;
    channel.map(PeerClient::new).map_err(|error| error.to_string())
}
