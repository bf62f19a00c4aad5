//! A member that has lost its quorum.

use std::fmt::Debug;

use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::client::require_leader;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, get, put, watch};
use taffrail_e2e::{Client, wait};
use taffrail_proto::etcdserverpb::MemberListRequest;
use tonic::{Code, Response, Status};

const NO_LEADER: &str = "no leader";

#[tokio::test]
#[ignore = "slow"]
async fn only_serializable_reads_are_answered() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    cluster.client(leader).put(put("k", "v")).await;
    let alone = cluster.client(followers[0]).clone();
    let local = get("k").with(|range| range.serializable = true);
    wait::until("the follower to have the key", async || {
        alone.range(local.clone()).await.count == 1
    })
    .await;
    cluster.kill(leader);
    cluster.kill(followers[1]);
    wait::until("the leader to be missed", async || alone.status().await.leader == 0).await;
    assert_eq!(alone.range(local).await.kvs[0].value, "v");
    reports_that_it_has_no_leader(&alone).await;
    times_out(&alone).await;
}

async fn reports_that_it_has_no_leader(alone: &Client) {
    assert!(
        alone
            .status()
            .await
            .errors
            .iter()
            .any(|error| error == "etcdserver: no leader")
    );
    let at_once = alone.kv().range(require_leader(get("k"))).await;
    assert_refused(at_once, Code::Unavailable, NO_LEADER);
    let health = alone.http_get("/health").await;
    let expected = r#"{"health":"false","reason":"RAFT NO LEADER"}"#;
    assert_eq!((health.status, health.body.trim_end()), (503, expected));
    for path in ["/health?serializable=true", "/livez", "/readyz/serializable_read"] {
        assert_eq!(alone.http_get(path).await.status, 200, "{path}");
    }
    for metric in ["etcd_server_has_leader", "etcd_server_is_leader"] {
        assert_eq!(alone.metric(metric).await, 0, "{metric}");
    }
}

/// Sends all requests at once, because each takes as long as the request timeout.
async fn times_out(alone: &Client) {
    let list = MemberListRequest { linearizable: true };
    let (mut kv, mut writer, mut cluster) = (alone.kv(), alone.kv(), alone.cluster());
    let (read, written, listed, ready) = tokio::join!(
        kv.range(get("k")),
        writer.put(put("k", "w")),
        cluster.member_list(list),
        alone.http_get("/readyz"),
    );
    assert_timed_out("range", read);
    assert_timed_out("put", written);
    assert_timed_out("member list", listed);
    assert_eq!(ready.status, 503);
    assert!(ready.body.contains("[-]linearizable_read failed"), "{}", ready.body);
}

fn assert_timed_out<T: Debug>(what: &str, result: Result<Response<T>, Status>) {
    let error = result.expect_err("there is no quorum");
    assert_eq!(error.code(), Code::Unavailable, "{what}: {error}");
    assert!(error.message().starts_with("etcdserver: request timed out"), "{error}");
}

#[tokio::test]
async fn only_streams_that_require_a_leader_end_when_it_is_lost() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let alone = cluster.client(followers[0]).clone();
    let (mut with_leader, mut other) = (alone.watch_with_leader().await, alone.watch().await);
    with_leader.create(watch("k", 0)).await;
    other.create(watch("k", 0)).await;
    cluster.kill(leader);
    cluster.kill(followers[1]);

    let ended = wait::timeout("the end of the stream", with_leader.try_next()).await;
    assert_refused(ended, Code::Unavailable, NO_LEADER);
    let refused = wait::timeout("a refusal", alone.watch_with_leader().await.try_next()).await;
    assert_refused(refused, Code::Unavailable, NO_LEADER);

    cluster.run(leader);
    alone.put_when_possible("k", "v").await;
    assert_eq!(other.changes(1).await[0].value, "v");
}
