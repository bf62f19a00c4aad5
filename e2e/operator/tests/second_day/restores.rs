//! Roll-backs and restores lose what a person has asked to lose, and nothing else.

use std::time::Instant;

use serde_json::{Value, json};
use taffrail_crds::{ACCEPT_DATA_LOSS, ROLL_BACK_TO, RollBackPhase};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image, LoadTest, Namespace, backups, wait};

use crate::sidecars;

/// Writes the name of a backup to a key, and takes the backup. Returns its key in the store.
async fn back_up(cluster: &Cluster, name: &str, target: Value) -> String {
    cluster.etcdctl(&format!("put state {name}")).await;
    backups::create(cluster, name, target, json!({"verify": true})).await;
    let status = backups::wait_until_finished(&cluster.namespace, name).await;
    status.artifact.expect("the backup is stored").key
}

async fn state(cluster: &Cluster) -> String {
    let read = async || cluster.try_etcdctl("get state --print-value-only").await.ok();
    wait::until("the cluster answers", read).await.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_roll_backs_and_a_restored_namespace_among_sidecars_and_a_failing_store() {
    let namespace = Namespace::with_operator().await;
    sidecars::inject(&namespace).await;
    let cluster = Cluster::start(namespace, Image::Taffrail, json!({})).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let network = bucket.relay().await;
    back_up(&cluster, "one", bucket.target_via(&network)).await;
    let key = back_up(&cluster, "two", bucket.target_via(&network)).await;
    let request = |to: &str| json!({ROLL_BACK_TO: to, ACCEPT_DATA_LOSS: "safe"});
    for (to, store_fails) in [("one", false), ("two", true)] {
        cluster.annotate(request(to)).await;
        cluster
            .wait_until("the roll-back begins", |status| {
                status.roll_back.as_ref().is_some_and(|one| one.to == to)
            })
            .await;
        let stopped = Instant::now();
        if store_fails {
            network.cut();
            cluster
                .wait_until("an attempt fails", |status| {
                    status.restore.as_ref().is_some_and(|one| one.failures > 0)
                })
                .await;
            network.resume();
        }
        cluster
            .wait_until("the roll-back ends", |status| {
                status
                    .roll_back
                    .as_ref()
                    .is_some_and(|one| one.phase == RollBackPhase::Done)
            })
            .await;
        assert_eq!(state(&cluster).await, to);
        println!("rolled back to {to} within {:?}", stopped.elapsed());
        cluster.wait_until_settled().await;
    }
    let test = LoadTest::start(cluster).await;
    let members = test.cluster.member_names().await;
    test.cluster.annotate(request("one")).await;
    test.update(
        "old_request_applied",
        json!({"podTemplate": {"metadata": {"annotations": {"applied": "again"}}}}),
    )
    .await;
    assert_eq!(test.cluster.member_names().await, members);
    test.workload.finish().await;

    // Git still has the old request.
    let cluster = test.cluster;
    let (kubernetes, name) = (&cluster.namespace.kubernetes, cluster.namespace.name());
    let mut spec = json!(cluster.get().await.spec);
    spec["bootstrap"] = json!({"restore": {"source": {"object": {"target": bucket.target(), "key": key}}}});
    let manifest = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
                          "metadata": {"name": "safe", "annotations": request("one")}, "spec": spec});
    kubernetes
        .kubectl(&format!("delete namespace {name} --wait=false"))
        .await;
    let create = format!("create namespace {name}");
    wait::until("the namespace is gone", async || {
        kubernetes.try_kubectl(&create).await.ok()
    })
    .await;
    let applied = Instant::now();
    bucket.create_secret(&cluster.namespace).await;
    cluster.namespace.apply(&manifest.to_string()).await;
    cluster.wait_until_settled().await;
    println!("restored the namespace within {:?}", applied.elapsed());
    let members = cluster.member_names().await;
    assert_eq!(state(&cluster).await, "two");
    back_up(&cluster, "one", bucket.target()).await;
    kubernetes
        .kubectl(&format!("delete mutatingwebhookconfiguration {name}"))
        .await;
    let test = LoadTest::start(cluster).await;
    test.workload.wait_for_requests(600).await;
    assert_eq!(
        test.cluster.member_names().await,
        members,
        "the old request was carried out"
    );
    test.finish().await;
}
