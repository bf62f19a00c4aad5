//! Volumes grow, change their storage class, and are retained or deleted.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{Api, ResourceExt};
use serde_json::json;
use taffrail_crds::{EtcdCluster, KEPT};
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, Namespace, wait};

async fn claims(cluster: &Cluster) -> Vec<PersistentVolumeClaim> {
    let api: Api<PersistentVolumeClaim> = cluster.namespace.api();
    let list = async || api.list(&Default::default()).await.ok();
    wait::until("the API server answers", list).await.items
}

fn capacity(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(claim.status.as_ref()?.capacity.as_ref()?.get("storage")?.0.as_str())
}

fn class(claim: &PersistentVolumeClaim) -> Option<&str> {
    claim.spec.as_ref()?.storage_class_name.as_deref()
}

async fn delete(cluster: &Cluster) {
    cluster.namespace.kubectl("delete etcdcluster safe --wait=false").await;
    let api: Api<EtcdCluster> = cluster.namespace.api();
    wait::until("cluster, pods and members are deleted", async || {
        let is_deleted = api.get_opt("safe").await.ok()?.is_none();
        (is_deleted && cluster.pod_uids().await.is_empty() && cluster.member_names().await.is_empty()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn volumes_can_grow_change_their_class_and_outlive_the_cluster() {
    let _machine = Machine::required("resizing volumes and changing their class");
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let cluster = &test.cluster;
    let pods = cluster.pod_uids().await;
    test.during("volumes_grow", async {
        cluster.update(json!({"storage": {"size": "2Gi"}})).await;
        wait::until("every volume has 2Gi", async || {
            let claims = claims(cluster).await;
            (claims.len() == 3 && claims.iter().all(|claim| capacity(claim) == Some("2Gi"))).then_some(())
        })
        .await;
        cluster.wait_until_settled().await;
    })
    .await;
    assert_eq!(cluster.pod_uids().await, pods);
    let before = cluster.member_names().await;
    test.update("storage_class_changed", json!({"storage": {"className": "other"}}))
        .await;
    assert!(cluster.member_names().await.iter().all(|name| !before.contains(name)));
    let after = claims(cluster).await;
    assert!(after.len() == 3 && after.iter().all(|claim| class(claim) == Some("other")));
    let LoadTest { cluster, workload } = test;
    workload.finish().await;
    delete(&cluster).await;
    assert_eq!(claims(&cluster).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn volumes_are_retained_or_deleted_as_specified() {
    let retention = json!({"whenScaled": "Retain", "whenDeleted": "Delete"});
    let spec = json!({"storage": {"retention": retention}});
    let cluster = Cluster::start(Namespace::with_operator().await, Image::Taffrail, spec).await;
    cluster.update(json!({"replicas": 1})).await;
    cluster.wait_until_settled().await;
    let mut retained = claims(&cluster).await;
    retained.retain(|claim| claim.annotations().contains_key(KEPT));
    let retained: Vec<String> = retained.iter().map(ResourceExt::name_any).collect();
    assert_eq!(retained.len(), 2, "{retained:?}");
    delete(&cluster).await;
    // The volumes that were retained before stay, that of the last member is deleted.
    wait::until("the volume of the last member is deleted", async || {
        let left: Vec<String> = claims(&cluster).await.iter().map(ResourceExt::name_any).collect();
        (left == retained).then_some(())
    })
    .await;
}
