//! Followers that lag so far that the leader sends them a snapshot.

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{With, compact, delete, everything, grant, put, watch_range};
use taffrail_e2e::{Client, http, wait};

const WRITES: usize = 400;

async fn with_a_small_log() -> LocalCluster {
    let builder = LocalCluster::of(3).arg("--snapshot-count=100");
    builder.arg("--snapshot-catchup-entries=10").start().await
}

/// Writes more entries than the leader's log keeps.
async fn write(client: &Client) {
    for number in 0..WRITES {
        client.put(put(format!("k{}", number % 50), format!("{number}"))).await;
    }
}

async fn write_and_grant_a_lease(client: &Client) {
    client.delete(delete("gone")).await;
    client.grant(grant(600, 7)).await;
    client.put(put("leased", "v").with(|put| put.lease = 7)).await;
    write(client).await;
}

fn assert_got_a_snapshot(cluster: &LocalCluster, member: usize) {
    let log = cluster.log(member);
    assert!(log.contains("applied snapshot"), "{log}");
}

#[tokio::test]
async fn a_restarted_follower_has_the_data_and_the_history_of_the_leader() {
    let mut cluster = with_a_small_log().await;
    let (leader, followers) = cluster.roles().await;
    let (late, leader) = (followers[0], cluster.client(leader).clone());
    leader.put(put("gone", "v")).await;
    let start = leader.revision().await + 1;
    cluster.client(late).revision().await;
    cluster.kill(late);
    write_and_grant_a_lease(&leader).await;
    let newest = leader.revision().await;

    cluster.run_until_up(late).await;
    let follower = cluster.client(late).clone();
    let mut stream = follower.watch().await;
    stream.create(watch_range("k", "l", start)).await;
    let revisions = stream.revisions(WRITES).await;
    assert!(revisions.is_sorted() && revisions.len() == WRITES, "{revisions:?}");

    assert_eq!(follower.revision().await, newest);
    let local = everything().with(|range| range.serializable = true);
    assert_eq!(follower.range(local.clone()).await.kvs, leader.range(local).await.kvs);
    let (own, expected) = (follower.hash_kv(newest).await, leader.hash_kv(newest).await);
    assert_eq!(
        (own.hash, own.compact_revision),
        (expected.hash, expected.compact_revision)
    );
    assert_eq!(follower.time_to_live(7).await.keys, ["leased"]);
    assert_got_a_snapshot(&cluster, late);
    leader.put(put("k", "later")).await;
    assert_eq!(stream.changes(1).await[0].value, "later");
}

async fn sends_a_snapshot(leader: &Client) -> bool {
    let page = http::get(&leader.address(), "/metrics").await.body;
    let is_sending =
        |line: &str| line.starts_with("etcd_network_snapshot_send_inflights_total{") && line.ends_with(" 1");
    page.lines().any(is_sending)
}

#[tokio::test]
#[ignore = "slow"]
async fn watchers_at_a_follower_receive_all_events_from_before_the_snapshot() {
    let mut cluster = with_a_small_log().await;
    let (leader, followers) = cluster.roles().await;
    let (late, leader) = (followers[0], cluster.client(leader).clone());
    let mut stream = cluster.client(late).watch().await;
    stream.create(watch_range("k", "l", 0)).await;
    // Pausing keeps the stream open, with a watcher that was in sync.
    cluster.pause(late);
    write(&leader).await;
    // While the connection seems to work, the leader keeps the entries that it has sent.
    wait::until("the leader to send a snapshot", async || {
        sends_a_snapshot(&leader).await
    })
    .await;
    cluster.resume(late);
    for (number, change) in stream.changes(WRITES).await.iter().enumerate() {
        assert_eq!(change.value, format!("{number}"));
    }
    assert_got_a_snapshot(&cluster, late);
}

#[tokio::test]
#[ignore = "slow"]
async fn a_compaction_that_the_follower_missed_cancels_watchers_of_older_revisions() {
    let mut cluster = with_a_small_log().await;
    let (leader, followers) = cluster.roles().await;
    let (late, leader) = (followers[0], cluster.client(leader).clone());
    cluster.kill(late);
    write_and_grant_a_lease(&leader).await;
    let newest = leader.revision().await;
    let compacted = newest - 10;
    leader.kv().compact(compact(compacted)).await.unwrap();
    cluster.run_until_up(late).await;
    let follower = cluster.client(late);
    wait::until("the follower to catch up", async || {
        follower.revision().await > compacted
    })
    .await;
    let mut stream = follower.watch().await;
    stream.create(watch_range("k", "l", 2)).await;
    let cancelled = stream.next().await;
    assert_eq!((cancelled.canceled, cancelled.compact_revision), (true, compacted));
    assert_eq!(follower.revision().await, newest);
    assert_eq!(follower.hash_kv(newest).await.hash, leader.hash_kv(newest).await.hash);
}
