//! S3 servers that reject backups or hang, and backups that were corrupted.

use serde_json::json;
use taffrail_crds::{BackupPhase, RestorePhase};
use taffrail_e2e_kubernetes::backups::{create, wait_until_finished};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image};

use crate::common::{assert_restored, backup, delete, start, write};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_bucket_and_a_hanging_server_are_reported_and_old_backups_stay() {
    let cluster = start(Image::Taffrail, json!({"replicas": 1})).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    backup(&cluster, &bucket, "good").await;
    let before = bucket.keys().await;
    create(&cluster, "nowhere", bucket.missing_target(), json!({})).await;
    let status = wait_until_finished(&cluster.namespace, "nowhere").await;
    assert_eq!((status.phase, status.attempts), (BackupPhase::Failed, 1), "{status:#?}");
    assert_eq!(status.reason.as_deref(), Some("NoSuchBucket"));
    bucket.pause().await;
    create(
        &cluster,
        "late",
        bucket.target(),
        json!({"deadlineSeconds": 20, "retries": 0}),
    )
    .await;
    let status = wait_until_finished(&cluster.namespace, "late").await;
    assert_eq!(status.phase, BackupPhase::Failed, "{status:#?}");
    bucket.resume().await;
    let after = bucket.keys().await;
    assert!(
        !before.is_empty() && before.iter().all(|key| after.contains(key)),
        "{before:?} {after:?}"
    );
    cluster
        .wait_until("the status reports the failed backup", |status| {
            let mut conditions = status.conditions.iter();
            conditions.any(|one| one.type_ == "BackupReady" && one.status == "False" && one.message.contains("late"))
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_corrupt_backup_is_not_restored_and_can_be_replaced_by_another() {
    let cluster = start(Image::Taffrail, json!({"replicas": 1})).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let revision = write(&cluster).await;
    let corrupt = backup(&cluster, &bucket, "corrupt").await;
    backup(&cluster, &bucket, "good").await;
    bucket
        .corrupt(&corrupt.artifact.expect("the backup was stored").key)
        .await;
    let namespace = delete(cluster).await;
    let spec = json!({"replicas": 1, "bootstrap": {"restore": {"source": {"backupName": "corrupt"}}}});
    let cluster = Cluster::create(namespace, Image::Taffrail, spec).await;
    let status = cluster.wait_until("the restore has failed", |status| {
        status
            .restore
            .as_ref()
            .is_some_and(|one| one.phase == RestorePhase::Failed)
    });
    let status = status.await;
    let restore = status.restore.expect("the status has a restore");
    assert_eq!(restore.reason.as_deref(), Some("ChecksumMismatch"), "{restore:#?}");
    assert_eq!(status.cluster_id, None);
    cluster
        .update(json!({"bootstrap": {"restore": {"source": {"backupName": "good"}}}}))
        .await;
    cluster.wait_until_settled().await;
    assert_restored(&cluster, revision).await;
}
