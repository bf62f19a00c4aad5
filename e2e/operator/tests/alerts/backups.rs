//! Backups that fail, are not verified, or have lost data.

use serde_json::{Value, json};
use taffrail_e2e_kubernetes::backups::{create, wait_until_finished};
use taffrail_e2e_kubernetes::bulk::{fill, remove};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image, Kubernetes};

use crate::monitor::Monitor;

const MEBIBYTES: usize = 16;

pub async fn break_backups(kubernetes: &Kubernetes, monitor: &Monitor, cluster: &Cluster) {
    let bucket = Bucket::start(&cluster.namespace).await;
    create(cluster, "nowhere", bucket.missing_target(), json!({})).await;
    let failed = ["TaffrailBackupFailed", "TaffrailBackupNotReady"];
    monitor.wait_for("the bucket does not exist", &failed).await;

    record_changes(cluster, bucket.missing_target()).await;
    monitor
        .wait_for("the bucket for changes does not exist", &["TaffrailChangesNotStored"])
        .await;

    fill(cluster, MEBIBYTES).await;
    let key = store(cluster, &bucket, "whole").await;
    monitor
        .wait_for("the backup is not verified", &["TaffrailBackupNotVerified"])
        .await;
    remove(cluster, MEBIBYTES).await;
    store(cluster, &bucket, "less").await;
    monitor
        .wait_for("most keys were deleted", &["TaffrailBackupShrunk"])
        .await;

    make_backups_old(cluster).await;
    monitor
        .wait_for("the newest backup is from last year", &["TaffrailBackupTooOld"])
        .await;

    let missing = restore(kubernetes, &bucket, bucket.target(), "nothing.snap").await;
    monitor
        .wait_for("the backup does not exist", &["TaffrailRestoreFailed"])
        .await;
    let relay = bucket.relay().await;
    relay.hold();
    let held = restore(kubernetes, &bucket, bucket.target_via(&relay), &key).await;
    monitor
        .wait_for("the S3 server does not answer", &["TaffrailRestoreStuck"])
        .await;
    relay.resume();
    drop((missing, held));
}

async fn record_changes(cluster: &Cluster, target: Value) {
    let template = json!({"clusterRef": {"name": cluster.name}, "target": target});
    let schedule = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackupSchedule",
                          "metadata": {"name": "recorded"},
                          "spec": {"schedule": "@yearly", "recordChanges": {}, "template": template}});
    cluster.namespace.apply(&schedule.to_string()).await;
}

/// Makes a backup and returns its key.
async fn store(cluster: &Cluster, bucket: &Bucket, name: &str) -> String {
    create(cluster, name, bucket.target(), json!({})).await;
    let status = wait_until_finished(&cluster.namespace, name).await;
    status.artifact.unwrap_or_else(|| panic!("{name} was not stored")).key
}

async fn restore(kubernetes: &Kubernetes, bucket: &Bucket, target: Value, key: &str) -> Cluster {
    let namespace = kubernetes.namespace().await;
    bucket.create_secret(&namespace).await;
    let source = json!({"object": {"target": target, "key": key}});
    let spec = json!({"replicas": 1, "bootstrap": {"restore": {"source": source}}});
    Cluster::create(namespace, Image::Taffrail, spec).await
}

/// Changes the times in the status of backups and cluster.
async fn make_backups_old(cluster: &Cluster) {
    let time = "2025-11-01T00:00:00Z";
    let backup = json!({"status": {"completedAt": time}});
    let summary = json!({"status": {"backup": {"lastSuccessfulBackup": time}}});
    for (object, patch) in [
        ("etcdbackup whole", &backup),
        ("etcdbackup less", &backup),
        ("etcdcluster safe", &summary),
    ] {
        let patch = format!("patch {object} --subresource=status --type=merge -p {patch}");
        cluster.namespace.kubectl(&patch).await;
    }
}
