//! Creates EtcdBackups.

use kube::Api;
use serde_json::{Value, json};
use taffrail_crds::{BackupPhase, EtcdBackup, EtcdBackupStatus};

use crate::{Cluster, Namespace, wait};

/// Creates a backup of the cluster. `options` are further fields of the spec.
pub async fn create(cluster: &Cluster, name: &str, target: Value, options: Value) {
    let mut spec = json!({"clusterRef": {"name": cluster.name}, "target": target});
    let fields = spec.as_object_mut().expect("the spec is an object");
    fields.extend(options.as_object().cloned().unwrap_or_default());
    let object = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackup",
                        "metadata": {"name": name}, "spec": spec});
    cluster.namespace.apply(&object.to_string()).await;
}

/// Waits until a backup has succeeded or failed.
pub async fn wait_until_finished(namespace: &Namespace, name: &str) -> EtcdBackupStatus {
    let api: Api<EtcdBackup> = namespace.api();
    wait::until(&format!("backup {name} is finished"), async || {
        let status = api.get(name).await.ok()?.status?;
        let unfinished = [BackupPhase::Pending, BackupPhase::Running, BackupPhase::Verifying];
        (!unfinished.contains(&status.phase)).then_some(status)
    })
    .await
}
