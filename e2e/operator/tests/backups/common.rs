//! Steps that several tests share.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};
use taffrail_crds::{BackupPhase, EtcdBackupStatus};
use taffrail_e2e_kubernetes::backups::{create, wait_until_finished};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image, Namespace, wait};

pub const KEYS: usize = 100;

/// Creates an EtcdCluster in a new namespace, and waits until it is running.
pub async fn start(image: Image, spec: Value) -> Cluster {
    Cluster::start(Namespace::with_operator().await, image, spec).await
}

/// Starts a cluster that restores this source.
pub async fn restore(namespace: Namespace, image: Image, source: Value) -> Cluster {
    Cluster::start(namespace, image, json!({"bootstrap": {"restore": {"source": source}}})).await
}

/// Writes keys, one of them with a lease of an hour. Returns the revision of the last one.
pub async fn write(cluster: &Cluster) -> i64 {
    let granted = cluster.etcdctl("lease grant 3600").await;
    let lease = granted.split_whitespace().nth(1).expect("the output contains the ID");
    cluster.etcdctl(&format!("put leased value --lease {lease}")).await;
    for number in 0..KEYS {
        cluster.etcdctl(&format!("put kept/{number:04} value")).await;
    }
    revision(cluster).await
}

async fn get_json(cluster: &Cluster, key: &str) -> Value {
    let output = cluster.etcdctl(&format!("get {key} -w json")).await;
    serde_json::from_str(&output).expect("the output is JSON")
}

pub async fn revision(cluster: &Cluster) -> i64 {
    let response = get_json(cluster, "kept/0000").await;
    response["header"]["revision"]
        .as_i64()
        .expect("the response has a revision")
}

pub async fn count_keys(cluster: &Cluster) -> usize {
    let keys = cluster.etcdctl("get kept/ --prefix --keys-only").await;
    keys.split_whitespace().count()
}

/// Checks that everything from [`write`] exists, and that the revision is higher than before.
pub async fn assert_restored(cluster: &Cluster, revision_before: i64) {
    assert_eq!(count_keys(cluster).await, KEYS);
    let lease = get_json(cluster, "leased").await["kvs"][0]["lease"]
        .as_i64()
        .unwrap_or(0);
    assert_ne!(lease, 0, "the key has lost its lease");
    let output = cluster.etcdctl(&format!("lease timetolive {lease:x}")).await;
    assert!(output.contains("granted with TTL(3600s)"), "{output}");
    let revision = revision(cluster).await;
    assert!(
        revision > revision_before,
        "revision {revision} after {revision_before}"
    );
}

/// Makes a backup that is verified.
pub async fn backup(cluster: &Cluster, bucket: &Bucket, name: &str) -> EtcdBackupStatus {
    create(cluster, name, bucket.target(), json!({"verify": true})).await;
    let status = wait_until_finished(&cluster.namespace, name).await;
    assert_eq!(status.phase, BackupPhase::Succeeded, "{status:#?}");
    status
}

/// Deletes the cluster with all its volumes.
pub async fn delete(cluster: Cluster) -> Namespace {
    let namespace = cluster.namespace;
    namespace.kubectl("delete etcdcluster safe").await;
    namespace
        .kubectl("delete pvc -l etcd.taffrail.dev/cluster=safe --wait=false")
        .await;
    let claims: Api<PersistentVolumeClaim> = namespace.api();
    let params = ListParams::default().labels("etcd.taffrail.dev/cluster=safe");
    wait::until("all volumes are deleted", async || {
        claims.list(&params).await.ok()?.items.is_empty().then_some(())
    })
    .await;
    namespace
}
