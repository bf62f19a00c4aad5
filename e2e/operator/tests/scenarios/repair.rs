//! Members crash, or lose their data.

use std::os::unix::fs::FileExt;
use std::path::Path;

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, is_ready, wait};

/// Returns how often the containers of a member's pod were restarted.
async fn restarts(cluster: &Cluster, member: &str) -> Option<i32> {
    let statuses = cluster.pod(member).await?.status?.container_statuses?;
    Some(statuses.iter().map(|status| status.restart_count).sum())
}

async fn crash(cluster: &Cluster, member: &str) {
    let Some(machine) = Machine::or_skip("killing a member") else {
        return;
    };
    let before = restarts(cluster, member).await.unwrap_or(0);
    machine.signal(cluster, member, "KILL").await;
    wait::until("the container is restarted", async || {
        (restarts(cluster, member).await? > before).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
}

async fn lose_volume(cluster: &Cluster, member: &str) {
    let mut others = cluster.pod_uids().await;
    others.retain(|(name, _)| name != member);
    cluster
        .namespace
        .kubectl(&format!("delete pvc/data-{member} pod/{member} --wait=false"))
        .await;
    cluster.wait_until_replaced(member).await;
    let after = cluster.pod_uids().await;
    assert!(
        others.iter().all(|pod| after.contains(pod)),
        "other pods were replaced: {others:?}, {after:?}"
    );
}

async fn repair(image: Image) {
    let test = LoadTest::create(image, json!({})).await;
    let cluster = &test.cluster;
    let names = cluster.member_names().await;
    test.during("crash_of_a_follower", crash(cluster, &cluster.follower().await))
        .await;
    test.during("crash_of_the_leader", crash(cluster, &cluster.leader().await))
        .await;
    let leader = cluster.leader().await;
    test.during(
        "leader_pod_deleted",
        cluster.replace_pod(&leader, "--force --grace-period=0"),
    )
    .await;
    assert_eq!(cluster.member_names().await, names);
    test.during(
        "volume_of_a_follower_lost",
        lose_volume(cluster, &cluster.follower().await),
    )
    .await;
    test.during(
        "volume_of_the_leader_lost",
        lose_volume(cluster, &cluster.leader().await),
    )
    .await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_member_recovers_and_a_member_without_its_volume_is_replaced() {
    repair(Image::Taffrail).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crashed_member_of_stock_etcd_recovers_and_one_without_its_volume_is_replaced() {
    repair(Image::Stock).await;
}

/// Overwrites the beginning of every file with garbage.
fn corrupt(folder: &Path) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            corrupt(&path);
        } else if let Ok(file) = std::fs::OpenOptions::new().write(true).open(&path) {
            let end = file.metadata().map_or(0, |meta| meta.len()).min(16_384);
            let garbage: Vec<u8> = (0..end).map(|at| (at * 131 + 89) as u8).collect();
            file.write_all_at(&garbage, 0).expect("the file is writable");
        }
    }
}

async fn corrupt_a_follower(image: Image) {
    let machine = Machine::required("corrupting the files of a member");
    let test = LoadTest::create(image, json!({})).await;
    let cluster = &test.cluster;
    let member = cluster.follower().await;
    test.during("data_of_a_follower_corrupted", async {
        let folder = machine.data_folder(cluster, &member).await;
        machine.signal(cluster, &member, "STOP").await;
        corrupt(&folder);
        machine.signal(cluster, &member, "KILL").await;
        cluster.wait_until_replaced(&member).await;
    })
    .await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_member_with_corrupt_data_is_replaced() {
    corrupt_a_follower(Image::Taffrail).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_member_of_stock_etcd_with_corrupt_data_is_replaced() {
    corrupt_a_follower(Image::Stock).await;
}

/// The disk comes back empty under the same claim and pod, as after the restart of a node with ephemeral local storage.
async fn empty_each_disk(image: Image) {
    let machine = Machine::required("emptying the disk of a member");
    let test = LoadTest::create(image, json!({"repair": {"replaceAfterSeconds": 30}})).await;
    let cluster = &test.cluster;
    for member in cluster.member_names().await {
        test.during("disk_emptied", async {
            let folder = machine.data_folder(cluster, &member).await;
            machine.signal(cluster, &member, "STOP").await;
            std::fs::remove_dir_all(folder.join("etcd")).expect("the member has data");
            // A member that joined later may rejoin with a raft snapshot instead of being replaced.
            let before = restarts(cluster, &member).await;
            machine.signal(cluster, &member, "KILL").await;
            wait::until("the member has restarted", async || {
                (restarts(cluster, &member).await != before).then_some(())
            })
            .await;
            wait::until("the member serves again or is gone", async || {
                cluster
                    .pod(&member)
                    .await
                    .is_none_or(|pod| is_ready(&pod))
                    .then_some(())
            })
            .await;
            cluster.wait_until_settled().await;
        })
        .await;
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn an_empty_disk_of_each_member_in_turn_loses_no_write() {
    empty_each_disk(Image::Taffrail).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn an_empty_disk_of_each_member_of_stock_etcd_in_turn_loses_no_write() {
    empty_each_disk(Image::Stock).await;
}
