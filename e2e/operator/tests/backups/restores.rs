//! Clusters are restored from backups.

use serde_json::json;
use taffrail_crds::{EtcdBackup, RestorePhase};
use taffrail_e2e_kubernetes::{Bucket, Image, run, wait};

use crate::common::{KEYS, assert_restored, backup, count_keys, delete, restore, revision, start, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deleted_cluster_is_restored_from_its_last_scheduled_backup() {
    let cluster = start(Image::Taffrail, json!({})).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let written = write(&cluster).await;
    let spec = json!({"schedule": "* * * * *", "verifyEvery": 1, "retention": {"last": 2},
                      "template": {"clusterRef": {"name": "safe"}, "target": bucket.target()}});
    let schedule = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackupSchedule",
                          "metadata": {"name": "often"}, "spec": spec});
    cluster.namespace.apply(&schedule.to_string()).await;
    let backups: kube::Api<EtcdBackup> = cluster.namespace.api();
    let verified = wait::until("two backups are verified", async || {
        let backups = backups.list(&kube::api::ListParams::default()).await.ok()?.items;
        let verifications = backups.into_iter().filter_map(|one| one.status?.verification);
        let verified: Vec<_> = verifications.filter(|one| one.verified_at.is_some()).collect();
        (verified.len() >= 2).then_some(verified)
    })
    .await;
    assert!(verified.iter().all(|one| one.revision >= written), "{verified:?}");
    cluster.wait_for_condition("BackupReady", "True").await;
    let namespace = delete(cluster).await;
    let cluster = restore(namespace, Image::Taffrail, json!({"scheduleName": "often"})).await;
    assert_restored(&cluster, written).await;
    let restore = cluster.status().await.restore.expect("the status has a restore");
    assert_eq!(restore.phase, RestorePhase::Restored, "{restore:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stock_etcd_restores_backups_of_taffrail_and_the_reverse() {
    let taffrail = start(Image::Taffrail, json!({})).await;
    let bucket = Bucket::start(&taffrail.namespace).await;
    let written = write(&taffrail).await;
    backup(&taffrail, &bucket, "of-taffrail").await;
    let namespace = delete(taffrail).await;
    let stock = restore(namespace, Image::Stock, json!({"backupName": "of-taffrail"})).await;
    assert_restored(&stock, written).await;
    let later = revision(&stock).await;
    backup(&stock, &bucket, "of-stock").await;
    let namespace = delete(stock).await;
    let taffrail = restore(namespace, Image::Taffrail, json!({"backupName": "of-stock"})).await;
    assert_restored(&taffrail, later).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_plain_snapshot_of_stock_etcd_is_restored() {
    let cluster = start(
        Image::Stock,
        json!({"replicas": 1, "tls": {"client": {"mode": "Disabled"}}}),
    )
    .await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let folder = tempfile::tempdir().expect("a temporary folder can be created");
    let file = folder.path().join("plain.db");
    let endpoint = format!("--endpoints=http://{}", cluster.address(&cluster.leader().await).await);
    for number in 0..KEYS {
        let key = format!("kept/{number:04}");
        run("etcdctl", &[&endpoint, "put", &key, "value"], None)
            .await
            .expect("etcdctl succeeds");
    }
    let path = file.display().to_string();
    run("etcdctl", &[&endpoint, "snapshot", "save", &path], None)
        .await
        .expect("etcdctl succeeds");
    bucket.upload("by-hand/plain.db", &file).await;
    let namespace = delete(cluster).await;
    let object = json!({"target": bucket.target(), "key": "by-hand/plain.db"});
    let cluster = restore(namespace, Image::Taffrail, json!({"object": object})).await;
    assert_eq!(count_keys(&cluster).await, KEYS);
}
