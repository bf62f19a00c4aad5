//! Members that fail for a while must not be replaced.

use std::time::Duration;

use serde_json::json;
use taffrail_e2e_kubernetes::bulk::client;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, wait};
use taffrail_proto::etcdserverpb::{AlarmRequest, AlarmType};

const REPLACE_AFTER: Duration = Duration::from_secs(15);
/// Longer than one restart, for which the kubelet may wait 8 s and then 15 s for its next look at the pod. Shorter than all
/// restarts together.
const REPLACE_CRASHED_AFTER: Duration = Duration::from_secs(35);
/// Shorter than the time after which the kubelet restarts an unresponsive container.
const HANG_TIME: Duration = Duration::from_secs(12);
/// One more than the crashes after which a member is replaced if it was never healthy in between.
const CRASHES: usize = 6;

/// A paused cluster restarts no pods, so the time of the pause must not count as a failure.
async fn delete_pod_during_a_pause(cluster: &Cluster, member: &str) {
    cluster.update(json!({"paused": true})).await;
    cluster.wait_for_condition("Paused", "True").await;
    cluster.namespace.kubectl(&format!("delete pod {member}")).await;
    wait::throughout("no pod is created", REPLACE_AFTER * 2, async || {
        cluster.pod_uids().await.len() == 2
    })
    .await;
    cluster.update(json!({"paused": null})).await;
    cluster.wait_until_settled().await;
}

async fn crash_and_recover(cluster: &Cluster, member: &str) {
    let Some(machine) = Machine::or_skip("killing a member") else {
        return;
    };
    replace_after(cluster, REPLACE_CRASHED_AFTER).await;
    for _ in 0..CRASHES {
        machine.signal(cluster, member, "KILL").await;
        cluster
            .wait_until("the crash is noticed", |status| status.ready_replicas == 2)
            .await;
        cluster.wait_until_settled().await;
    }
    replace_after(cluster, REPLACE_AFTER).await;
}

async fn replace_after(cluster: &Cluster, time: Duration) {
    cluster
        .update(json!({"repair": {"replaceAfterSeconds": time.as_secs()}}))
        .await;
    cluster.wait_until_settled().await;
}

/// Raises the alarm that etcd raises if data differ and it cannot tell which are wrong. Here they do not differ.
async fn raise_false_corruption_alarm(cluster: &Cluster) {
    client(cluster).await.raise(AlarmType::Corrupt, 0).await;
    wait::until(
        "the operator has compared the data and disarmed the alarm",
        async || {
            let alarms = client(cluster).await.alarm(AlarmRequest::default()).await.alarms;
            alarms.is_empty().then_some(())
        },
    )
    .await;
    cluster.wait_until_settled().await;
}

/// The leader hangs while a quota prevents another member from being restarted. Then there is no quorum, and restarting
/// the leader would not help.
async fn leader_hangs_during_an_update(cluster: &Cluster) {
    let Some(machine) = Machine::or_skip("pausing the leader") else {
        return;
    };
    let leader = cluster.leader().await;
    let before = cluster.pod_uid(&leader).await;
    cluster.namespace.kubectl("create quota two-pods --hard=pods=2").await;
    cluster.update(json!({"options": {"heartbeat-interval": "120"}})).await;
    wait::until("a follower has no pod", async || {
        (cluster.pod_uids().await.len() == 2).then_some(())
    })
    .await;
    machine.signal(cluster, &leader, "STOP").await;
    let is_same = async || cluster.pod_uid(&leader).await == before;
    wait::throughout("the leader keeps its pod", HANG_TIME, is_same).await;
    machine.signal(cluster, &leader, "CONT").await;
    cluster.namespace.kubectl("delete quota two-pods").await;
    cluster.wait_until_settled().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_that_recover_are_not_replaced() {
    let repair = json!({"replaceAfterSeconds": REPLACE_AFTER.as_secs()});
    let spec = json!({"tls": {"client": {"mode": "Disabled"}}, "repair": repair});
    let test = LoadTest::create(Image::Taffrail, spec).await;
    let cluster = &test.cluster;
    let names = cluster.member_names().await;
    test.during(
        "pod_deleted_during_a_pause",
        delete_pod_during_a_pause(cluster, &names[1]),
    )
    .await;
    test.during("crashes_with_recoveries", crash_and_recover(cluster, &names[2]))
        .await;
    test.during("false_corruption_alarm", raise_false_corruption_alarm(cluster))
        .await;
    test.during("leader_hangs_during_an_update", leader_hangs_during_an_update(cluster))
        .await;
    assert_eq!(cluster.member_names().await, names);
    test.finish().await;
}
