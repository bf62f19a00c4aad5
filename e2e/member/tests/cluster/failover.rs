//! Leaders that are killed. The simulation (`tests/failover.rs`) checks how long a failover takes.

use std::time::{Duration, Instant};

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, grant, put, watch};
use taffrail_e2e::wait;

#[tokio::test]
async fn writes_continue_after_the_leader_was_killed() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    cluster.client(leader).put(put("k", "before")).await;
    cluster.kill(leader);
    cluster.client(followers[0]).put_when_possible("k", "after").await;
    cluster.run_until_up(leader).await;
    wait::until("the old leader to be back", async || {
        let found = cluster
            .client(leader)
            .kv()
            .range(taffrail_e2e::requests::get("k"))
            .await;
        found.is_ok_and(|found| found.get_ref().kvs[0].value == "after")
    })
    .await;
}

#[tokio::test]
async fn a_watcher_at_another_member_receives_every_write_once() {
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    let mut stream = cluster.client(followers[0]).watch().await;
    stream.create(watch("k", 0)).await;
    cluster.client(leader).put(put("k", "before")).await;
    cluster.kill(leader);
    cluster.client(followers[1]).put_when_possible("k", "after").await;
    cluster.client(followers[0]).put(put("k", "last")).await;

    let mut changes = stream.changes(3).await;
    let is_sorted = changes.is_sorted_by(|one, next| one.mod_revision < next.mod_revision);
    assert!(is_sorted, "{changes:?}");
    // A write whose response was lost may have been repeated.
    changes.dedup_by_key(|kv| kv.value.clone());
    assert_eq!([&changes[0].value, &changes[1].value], ["before", "after"]);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_lease_survives_its_leader_and_expires_in_time() {
    const TTL: Duration = Duration::from_secs(5);
    const RETRY: Duration = Duration::from_secs(1);
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    cluster.client(leader).grant(grant(5, 7)).await;
    let leased = put("leased", "v").with(|put| put.lease = 7);
    cluster.client(leader).put(leased).await;
    cluster.kill(leader);
    let client = cluster.client(followers[0]);
    let renewed = wait::until("the lease to be renewed", async || {
        let start = Instant::now();
        // The timeout is short, because the lease could expire while a request waits for a leader.
        let response = tokio::time::timeout(RETRY, client.try_keep_alive(7)).await;
        (response.ok()?.ok()?.ttl == 5).then_some(start)
    })
    .await;
    wait::until("the lease to expire", async || client.text("leased").await.is_none()).await;
    let lived = renewed.elapsed();
    assert!(lived >= TTL, "it expired after {lived:?}");
    assert_eq!(cluster.client(followers[1]).text("leased").await, None);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_member_that_is_down_does_not_flood_the_log() {
    const WRITES: usize = 200;
    let mut cluster = LocalCluster::three().await;
    let (leader, followers) = cluster.roles().await;
    cluster.kill(followers[0]);
    let lines_before = cluster.log(leader).lines().count();
    for _ in 0..WRITES {
        cluster.client(leader).put(put("k", "v")).await;
    }
    let lines = cluster.log(leader).lines().count() - lines_before;
    assert!(lines < WRITES, "{lines} lines during {WRITES} writes");
}
