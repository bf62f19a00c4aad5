//! Keepalives and the store of the leader.

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, get, grant, put};
use taffrail_e2e::stopped_thread::StoppedThread;

#[tokio::test]
#[ignore = "needs root"]
async fn leases_are_renewed_while_the_leader_applies_nothing() {
    let cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let pid = cluster.pid(leader).unwrap();
    let (leader, follower) = (cluster.client(leader), cluster.client(followers[0]));
    leader.grant(grant(600, 1)).await;
    leader.keep_alive(1).await;
    let _stopped = StoppedThread::named("apply", pid).expect("stopping a thread needs ptrace");
    follower.put(put("key", "")).await;
    // More than there are rounds for read barriers, which now all wait for the store.
    for member in [leader, follower, leader, follower] {
        assert_eq!(member.keep_alive(1).await.ttl, 600);
    }
    let seen = leader.range(get("key").with(|get| get.serializable = true)).await;
    assert_eq!(seen.count, 0, "the leader has applied the put");
}

#[tokio::test]
async fn a_revoked_lease_is_not_renewed() {
    let cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let (leader, follower) = (cluster.client(leader), cluster.client(followers[0]));
    for id in 1..=10 {
        follower.grant(grant(600, id)).await;
        assert_eq!(leader.keep_alive(id).await.ttl, 600);
        leader.revoke(id).await;
        assert_eq!(follower.keep_alive(id).await.ttl, 0);
    }
}
