//! Users change members with kubectl and etcdctl. The operator repairs them, or only reports while it is paused.

use std::time::{Duration, Instant};

use kube::ResourceExt;
use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, wait};

const FAILURE_REPORTED_WITHIN: Duration = Duration::from_secs(10);
/// The operator first waits for a response of the member.
const HANGING_MEMBER_REPORTED_WITHIN: Duration = Duration::from_secs(20);

async fn delete_etcdmember(cluster: &Cluster, member: &str) {
    let (id, uid) = (cluster.member_id(member).await, etcdmember_uid(cluster, member).await);
    cluster
        .namespace
        .kubectl(&format!("delete etcdmember {member} --wait=false"))
        .await;
    wait::until("the EtcdMember is created again", async || {
        let current = etcdmember_uid(cluster, member).await;
        (current.is_some() && current != uid).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
    assert_eq!(cluster.member_id(member).await, id, "{member} was replaced");
}

/// Returns None while the EtcdMember is being deleted.
async fn etcdmember_uid(cluster: &Cluster, member: &str) -> Option<String> {
    let mut members = cluster.members().await.into_iter();
    let found = members.find(|one| one.name_any() == member)?;
    found
        .metadata
        .uid
        .filter(|_| found.metadata.deletion_timestamp.is_none())
}

async fn remove_member_with_etcdctl(cluster: &Cluster, member: &str) {
    let remove = format!("member remove {}", cluster.member_id(member).await);
    // etcd refuses until it has been connected to all members for a while.
    wait::until("etcd removes the member", async || {
        cluster.try_etcdctl(&remove).await.ok()
    })
    .await;
    cluster.wait_until_replaced(member).await;
}

async fn wait_until_reported(cluster: &Cluster, member: &str, within: Duration) {
    let start = Instant::now();
    cluster
        .wait_until("the status reports the member as unhealthy", |status| {
            let mut members = status.members.iter();
            members.any(|one| one.name == member && !one.healthy && one.reason.is_some())
        })
        .await;
    println!("UNHEALTHY_MEMBER_REPORTED ms={}", start.elapsed().as_millis());
    assert!(start.elapsed() < within, "it took {:?}", start.elapsed());
}

async fn hang(cluster: &Cluster, member: &str) {
    let Some(machine) = Machine::or_skip("pausing a member") else {
        return;
    };
    machine.signal(cluster, member, "STOP").await;
    wait_until_reported(cluster, member, HANGING_MEMBER_REPORTED_WITHIN).await;
    machine.signal(cluster, member, "CONT").await;
    cluster.wait_until_settled().await;
}

/// Evicts two members as if their nodes were drained. The second eviction must wait until the first member is back.
async fn evict_two_members(cluster: &Cluster) {
    let (names, uids) = (cluster.member_names().await, cluster.pod_uids().await);
    let namespace = &cluster.namespace;
    wait::until("one member may be evicted", async || {
        namespace.evict(&names[0]).await.ok()
    })
    .await;
    let refused = namespace.evict(&names[1]).await.unwrap_err();
    assert!(refused.stderr.contains("disruption budget"), "{refused}");
    wait::until("the next member may be evicted", async || {
        namespace.evict(&names[1]).await.ok()
    })
    .await;
    wait::until("both members have new pods", async || {
        let current = cluster.pod_uids().await;
        (current.iter().filter(|one| uids.contains(one)).count() == 1 && current.len() == 3).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
}

async fn pause(cluster: &Cluster, member: &str) {
    cluster.update(json!({"paused": true, "replicas": 5})).await;
    cluster.wait_for_condition("Paused", "True").await;
    cluster
        .namespace
        .kubectl(&format!("delete pod {member} --grace-period=1"))
        .await;
    wait_until_reported(cluster, member, FAILURE_REPORTED_WITHIN).await;
    let two_pods = async || cluster.pod_uids().await.len() == 2;
    wait::throughout("no pod is created", Duration::from_secs(10), two_pods).await;
    cluster.update(json!({"paused": null, "replicas": 3})).await;
    cluster.wait_until_settled().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn manual_changes_are_repaired_unless_the_cluster_is_paused() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let cluster = &test.cluster;
    let member = cluster.follower().await;
    test.during("hanging_member", hang(cluster, &member)).await;
    test.during("etcdmember_deleted", delete_etcdmember(cluster, &member))
        .await;
    test.during("evictions", evict_two_members(cluster)).await;
    let member = cluster.follower().await;
    test.during("removed_by_etcdctl", remove_member_with_etcdctl(cluster, &member))
        .await;
    let member = cluster.follower().await;
    test.during("paused", pause(cluster, &member)).await;
    test.finish().await;
}
