//! Learners before, during and after their promotion.

use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, get, grant, put, watch};
use taffrail_e2e::{Client, assert_refusals, wait};
use taffrail_proto::etcdserverpb::MemberListRequest;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use tonic::Code;

use crate::membership::{add, add_and_start, promote, promote_when_in_sync};

const REFUSED: &str = "rpc not supported for learner";
const LEARNER: usize = 1;

#[tokio::test]
async fn a_learner_serves_only_local_reads_until_it_is_promoted() {
    let mut cluster = LocalCluster::of(1).spare(1).start().await;
    cluster.client(0).put(put("k", "v")).await;
    let id = add_and_start(&mut cluster, 0, LEARNER, true).await;
    let learner = cluster.client(LEARNER);
    is_not_ready(learner).await;
    refuses_other_calls(learner).await;
    serves_local_reads(learner).await;

    promote_when_in_sync(cluster.client(0), id).await;
    wait::until("the member to learn its role", async || {
        learner.kv().range(get("k")).await.is_ok()
    })
    .await;
    learner.put(put("k", "w")).await;
    assert_eq!(cluster.client(0).text("k").await.as_deref(), Some("w"));
    assert!(!learner.status().await.is_learner);
    assert!(learner.members().await.iter().all(|member| !member.is_learner));
    assert_eq!(learner.http_get("/readyz").await.status, 200);
}

async fn is_not_ready(learner: &Client) {
    wait::until("the learner to know its role", async || {
        learner.status().await.is_learner
    })
    .await;
    let page = learner.http_get("/readyz").await;
    assert_eq!(page.status, 503, "{}", page.body);
    assert!(page.body.contains("[-]non_learner failed"), "{}", page.body);
    assert_eq!(learner.http_get("/livez").await.status, 200);
}

async fn refuses_other_calls(learner: &Client) {
    let list = MemberListRequest { linearizable: false };
    let mut stream = learner.watch().await;
    stream.send(RequestUnion::CreateRequest(watch("k", 0)));
    assert_refusals! {
        learner.kv().put(put("k", "x")) => FailedPrecondition, REFUSED;
        learner.kv().range(get("k")) => FailedPrecondition, REFUSED;
        learner.lease().lease_grant(grant(60, 1)) => FailedPrecondition, REFUSED;
        learner.cluster().member_list(list) => FailedPrecondition, REFUSED;
        wait::timeout("the end of the stream", stream.try_next()) => FailedPrecondition, REFUSED;
    }
}

async fn serves_local_reads(learner: &Client) {
    let local = get("k").with(|range| range.serializable = true);
    wait::until("the learner to catch up", async || {
        let found = learner.range(local.clone()).await;
        found.kvs.first().is_some_and(|kv| kv.value == "v")
    })
    .await;
    assert!(!learner.snapshot().await.is_empty());
}

#[tokio::test]
async fn a_learner_that_is_not_in_sync_cannot_be_promoted() {
    let cluster = LocalCluster::of(1).spare(1).start().await;
    let voter = cluster.client(0);
    let learner = add(voter, &cluster.peer_url(1), true).await.unwrap();
    assert_eq!((learner.name.as_str(), learner.is_learner), ("", true));
    let text = "can only promote a learner member which is in sync with leader";
    assert_refused(promote(voter, learner.id).await, Code::FailedPrecondition, text);
    let second = add(voter, "http://127.0.0.1:1", true).await;
    assert_refused(second, Code::FailedPrecondition, "too many learner members in cluster");
    voter.put(put("k", "v")).await;
}
