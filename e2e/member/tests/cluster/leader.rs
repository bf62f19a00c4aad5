//! Leadership transfer, and metrics of leadership.

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{get, put};
use taffrail_e2e::{assert_refusals, wait};
use taffrail_proto::etcdserverpb::MoveLeaderRequest;

use crate::membership::{add, update};

/// The simulation (`tests/failover.rs`) checks how long this takes.
#[tokio::test]
async fn a_leader_transfers_leadership_before_it_stops() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let follower = cluster.client(followers[0]).clone();
    let before = follower.status().await;
    let ended = cluster.terminate(leader).await;
    let term = wait::until("a new leader", async || {
        let now = follower.status().await;
        (now.leader != 0 && now.leader != before.leader).then_some(now.raft_term)
    })
    .await;
    assert!(cluster.log(leader).contains("leadership transfer succeeded"));
    assert_eq!(term, before.raft_term + 1, "one election was enough");
    assert_eq!(ended.expect("it ends in time").status.code(), Some(0));
    follower.put(put("k", "v")).await;
}

#[tokio::test]
async fn leadership_can_be_moved_to_any_voter() {
    let cluster = LocalCluster::of(3).arg("--strict-reconfig-check=false").start().await;
    let (leader, followers) = cluster.roles().await;
    let target_id = cluster.client(followers[0]).member_id().await;
    let request = MoveLeaderRequest { target_id };
    let leader = cluster.client(leader);
    let term = leader.status().await.raft_term;
    let learner = add(leader, "http://127.0.0.1:1", true).await.unwrap().id;
    assert_refusals! {
        cluster.client(followers[1]).maintenance().move_leader(request) => FailedPrecondition, "not leader";
        leader.maintenance().move_leader(MoveLeaderRequest { target_id: 1 }) => FailedPrecondition, "bad leader transferee";
        leader.maintenance().move_leader(MoveLeaderRequest { target_id: learner }) => FailedPrecondition, "bad leader transferee";
    }

    leader.maintenance().move_leader(request).await.unwrap();
    for member in 0..3 {
        let status = wait::until("all members to follow the new leader", async || {
            let status = cluster.client(member).status().await;
            (status.leader == target_id).then_some(status)
        });
        assert_eq!(status.await.raft_term, term + 1);
    }
    leader.put(put("k", "v")).await;
}

#[tokio::test]
async fn metrics_show_the_leader_and_count_its_changes() {
    let cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let (leader, follower) = (cluster.client(leader), cluster.client(followers[0]));
    let before = leader.metric("etcd_server_leader_changes_seen_total").await;
    for member in 0..3 {
        assert_eq!(cluster.client(member).metric("etcd_server_has_leader").await, 1);
    }
    assert_eq!(leader.metric("etcd_server_is_leader").await, 1);
    assert_eq!(follower.metric("etcd_server_is_leader").await, 0);

    let target_id = follower.member_id().await;
    let moved = leader.maintenance().move_leader(MoveLeaderRequest { target_id }).await;
    moved.unwrap();
    wait::until("the metrics to change", async || {
        follower.metric("etcd_server_is_leader").await == 1 && leader.metric("etcd_server_is_leader").await == 0
    })
    .await;
    let after = leader.metric("etcd_server_leader_changes_seen_total").await;
    assert!(after > before, "{after} changes after {before}");
}

/// This happens behind a firewall that allows only outgoing connections.
#[tokio::test]
async fn followers_reach_a_leader_that_accepts_no_connections() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let id = cluster.client(leader).member_id().await;
    update(cluster.client(leader), id, "http://127.0.0.1:1").await.unwrap();
    for follower in followers {
        // A restart closes the connections to the old address.
        cluster.kill(follower);
        cluster.run_until_up(follower).await;
        let (client, value) = (cluster.client(follower), format!("{follower}"));
        client.put_when_possible("k", &value).await;
        assert_eq!(client.range(get("k")).await.kvs[0].value, value);
    }
    assert_eq!(cluster.roles().await.0, leader, "there was no need for another leader");
}
