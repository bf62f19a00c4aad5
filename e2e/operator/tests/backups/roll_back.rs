//! A running cluster is rolled back to a backup.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use taffrail_crds::{KEPT, RollBackPhase};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image};

use crate::common::{assert_restored, backup, start, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_cluster_is_rolled_back_and_its_old_volumes_are_kept() {
    let cluster = start(Image::Taffrail, json!({})).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let written = write(&cluster).await;
    backup(&cluster, &bucket, "before").await;
    cluster.etcdctl("del kept/ --prefix").await;
    let members = cluster.member_names().await;
    request_roll_back(&cluster).await;
    cluster
        .wait_until("the roll-back is done", |status| {
            status
                .roll_back
                .as_ref()
                .is_some_and(|one| one.phase == RollBackPhase::Done)
        })
        .await;
    cluster.wait_until_settled().await;
    assert_restored(&cluster, written).await;
    assert!(cluster.member_names().await.iter().all(|name| !members.contains(name)));
    let claims: Api<PersistentVolumeClaim> = cluster.namespace.api();
    let claims = claims.list(&ListParams::default()).await.expect("claims can be listed");
    let kept = claims.iter().filter(|claim| claim.annotations().contains_key(KEPT));
    assert_eq!(kept.count(), 3);

    apply_the_same_request_again(&cluster).await;
    assert_restored(&cluster, written).await;
}

async fn request_roll_back(cluster: &Cluster) {
    let consent = json!({"etcd.taffrail.dev/roll-back-to": "before", "etcd.taffrail.dev/accept-data-loss": "safe"});
    cluster.annotate(consent).await;
}

/// GitOps tools apply the annotations again together with later changes. That must not roll back a second time.
async fn apply_the_same_request_again(cluster: &Cluster) {
    let members = cluster.member_names().await;
    cluster.etcdctl("put since value").await;
    for number in ["1", "2"] {
        request_roll_back(cluster).await;
        let template = json!({"metadata": {"annotations": {"applied": number}}});
        cluster.update(json!({"podTemplate": template})).await;
        cluster.wait_until_settled().await;
    }
    assert_eq!(
        cluster.member_names().await,
        members,
        "the cluster was rolled back again"
    );
    let output = cluster.etcdctl("get since").await;
    assert!(output.contains("value"), "{output}");
}
