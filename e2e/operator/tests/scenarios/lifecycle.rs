//! The cluster of the README: created, used, resized, hibernated.

use std::time::{Duration, Instant};

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Namespace};

const CREATION_TIME_MAX: Duration = Duration::from_secs(60);

async fn create(image: Image) -> Cluster {
    let namespace = Namespace::with_operator().await;
    let start = Instant::now();
    let cluster = Cluster::create(namespace, image, json!({})).await;
    cluster.wait_for_condition("Available", "True").await;
    assert!(
        start.elapsed() < CREATION_TIME_MAX,
        "available after {:?}",
        start.elapsed()
    );
    cluster.wait_until_settled().await;
    println!("CREATION_TIME image={image:?} ms={}", start.elapsed().as_millis());
    cluster
}

async fn use_cluster(cluster: &Cluster) {
    cluster.etcdctl("put hello world").await;
    cluster.etcdctl("endpoint health --cluster").await;
    let table = cluster.namespace.kubectl("get etcdcluster safe").await;
    for word in [
        "READY", "VERSION", "LEADER", "PHASE", "3/3", "3.7.4", "Running", "safe-",
    ] {
        assert!(table.contains(word), "{word} is missing in\n{table}");
    }
}

async fn scale(cluster: &Cluster, replicas: i32) {
    cluster
        .namespace
        .kubectl(&format!("scale etcdcluster/safe --replicas={replicas}"))
        .await;
    cluster.wait_until_settled().await;
}

async fn live(image: Image) {
    let cluster = create(image).await;
    use_cluster(&cluster).await;
    let test = LoadTest::start(cluster).await;
    let cluster = &test.cluster;
    test.during("scale_3_to_5", scale(cluster, 5)).await;
    test.during("scale_5_to_3", scale(cluster, 3)).await;
    test.during("hibernate_and_wake", async {
        scale(cluster, 0).await;
        assert!(cluster.pod_uids().await.is_empty());
        scale(cluster, 3).await;
    })
    .await;
    test.during("scale_3_to_1", scale(cluster, 1)).await;
    assert_eq!(cluster.etcdctl("get hello --print-value-only").await.trim(), "world");
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_is_created_resized_and_hibernated_under_load() {
    live(Image::Taffrail).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stock_etcd_is_created_resized_and_hibernated_under_load() {
    live(Image::Stock).await;
}
