//! Users delete EtcdMembers, volume claims, or the whole EtcdCluster.

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Namespace, wait};

const SELECTOR: &str = "-l etcd.taffrail.dev/cluster=safe";

/// Deletes the EtcdCluster, and waits until its pods are deleted.
pub async fn delete(cluster: &Cluster) {
    cluster.namespace.kubectl("delete etcdcluster safe").await;
    cluster
        .namespace
        .kubectl(&format!("wait --for=delete pod {SELECTOR} --timeout=120s"))
        .await;
}

async fn delete_all_members(cluster: &Cluster) {
    let (names, uid) = (
        cluster.member_names().await,
        cluster.members().await[0].metadata.uid.clone(),
    );
    cluster
        .namespace
        .kubectl(&format!("delete etcdmember {SELECTOR} --wait=false"))
        .await;
    wait::until("the EtcdMembers are created again", async || {
        let members = cluster.members().await;
        (members.len() == 3 && members[0].metadata.uid != uid).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
    assert_eq!(cluster.member_names().await, names, "members were replaced");
}

async fn delete_all_claims(cluster: &Cluster) {
    let names = cluster.member_names().await;
    cluster
        .namespace
        .kubectl(&format!("delete pvc {SELECTOR} --wait=false"))
        .await;
    wait::until("every member is replaced", async || {
        let current = cluster.member_names().await;
        (current.len() == 3 && current.iter().all(|name| !names.contains(name))).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_etcdmembers_or_all_claims_can_be_deleted_at_once() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    test.during("all_etcdmembers_deleted", delete_all_members(&test.cluster))
        .await;
    test.during("all_claims_deleted", delete_all_claims(&test.cluster))
        .await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_that_is_deleted_and_created_again_keeps_its_data() {
    let cluster = Cluster::start(Namespace::with_operator().await, Image::Taffrail, json!({})).await;
    let cluster_id = cluster.status().await.cluster_id;
    cluster.etcdctl("put kept value").await;
    delete(&cluster).await;

    let cluster = Cluster::create(cluster.namespace, Image::Taffrail, json!({})).await;
    let condition = cluster.wait_for_condition("Ready", "False").await;
    let message = &condition.message;
    assert!(
        message.contains("data-safe-0") && message.contains("existingVolumes"),
        "{condition:?}"
    );
    assert!(
        cluster.member_names().await.is_empty(),
        "members were created without the data"
    );

    cluster.update(json!({"bootstrap": {"existingVolumes": "Adopt"}})).await;
    assert_eq!(cluster.wait_until_settled().await.cluster_id, cluster_id);
    // The pod with etcdctl uses the old certificate for a few more seconds.
    wait::until("the key exists", async || {
        let output = cluster.try_etcdctl("get kept").await.ok()?;
        output.contains("value").then_some(())
    })
    .await;
}
