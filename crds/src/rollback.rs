//! `EtcdRollback`: one request to replace the data of a cluster with those of a backup.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema, ResourceExt};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::tls::is_false;
use crate::{
    ACCEPT_DATA_LOSS, BACKUP_OF, CLUSTER, ClusterRef, EtcdCluster, PointInTime, ROLL_BACK_REQUEST, ROLL_BACK_TO,
    ROLL_BACK_UNTIL,
};

/// The annotations of an EtcdCluster that together request an EtcdRollback.
pub const ROLL_BACK_ANNOTATIONS: [&str; 5] = [
    ROLL_BACK_TO,
    ROLL_BACK_UNTIL,
    ROLL_BACK_REQUEST,
    BACKUP_OF,
    ACCEPT_DATA_LOSS,
];

/// Rolls an EtcdCluster back to a backup, once. Everything that was written after the backup is lost.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdRollback",
    plural = "etcdrollbacks",
    namespaced,
    status = "EtcdRollbackStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Backup", type_ = "string", json_path = ".spec.backupName"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.spec.clusterRef == oldSelf.spec.clusterRef && self.spec.acceptDataLoss == oldSelf.spec.acceptDataLoss && has(self.spec.backupName) == has(oldSelf.spec.backupName) && (!has(self.spec.backupName) || self.spec.backupName == oldSelf.spec.backupName) && has(self.spec.scheduleName) == has(oldSelf.spec.scheduleName) && (!has(self.spec.scheduleName) || self.spec.scheduleName == oldSelf.spec.scheduleName) && has(self.spec.history) == has(oldSelf.spec.history) && (!has(self.spec.history) || self.spec.history == oldSelf.spec.history) && has(self.spec.until) == has(oldSelf.spec.until) && (!has(self.spec.until) || self.spec.until == oldSelf.spec.until)").message("only cancel, deadline and backupOf can be changed: create another EtcdRollback")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.backupName) ? !has(self.scheduleName) && !has(self.history) : has(self.scheduleName) && has(self.until)").message("must have either backupName, or scheduleName with until and optionally history"))]
pub struct EtcdRollbackSpec {
    pub cluster_ref: ClusterRef,
    pub accept_data_loss: ClusterIdentity,
    /// An EtcdBackup in this namespace.
    #[schemars(length(min = 1, max = 253))]
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub backup_name: String,
    /// Instead of `backupName`: an EtcdBackupSchedule in this namespace. The backup for `until` is chosen from its store.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub schedule_name: Option<String>,
    /// With `scheduleName`: the history to restore. Needed only if several have the wanted moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub history: Option<String>,
    /// The EtcdCluster that the backup belongs to, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup_of: Option<String>,
    /// Also restore the changes after the backup, up to this revision or moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<PointInTime>,
    /// The rollback fails if it is still `Pending` at this time (RFC 3339). Default: one hour after its creation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    /// Cancels the rollback if it is still `Pending`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub cancel: bool,
}

/// Confirms whose data may be lost. The rollback fails if the cluster does not match.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterIdentity {
    /// `metadata.uid` of the EtcdCluster. It changes when the object is recreated, even over the same volumes.
    #[schemars(length(min = 1, max = 64))]
    pub cluster_uid: String,
    /// `status.clusterId` of the EtcdCluster, which each rollback changes. Omit it only if a failed rollback has left the
    /// cluster without one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16))]
    pub cluster_id: Option<String>,
}

/// The state of a rollback.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdRollbackStatus {
    /// `Pending`: the cluster is unchanged, see `message`. `Running`: its members are stopped and the backup is
    /// restored. `Succeeded`, `Failed` and `Cancelled` are final.
    #[serde(default)]
    pub phase: EtcdRollbackPhase,
    /// The reason in one word.
    #[serde(default)]
    pub reason: String,
    /// What happened, what it is waiting for, or what to do.
    #[serde(default)]
    pub message: String,
    /// When it reached a final phase (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum EtcdRollbackPhase {
    #[default]
    Pending,
    Running,
    Succeeded,
    Failed,
    Cancelled,
}

/// An EtcdRollback that the operator has seen.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SeenRollback {
    /// Hash of its name, confirmation, backup and point in time.
    pub hash: String,
    /// Its UID. An object with the same hash and another UID is a copy, and is refused.
    pub uid: String,
    /// Whether it has changed the cluster.
    #[serde(default, skip_serializing_if = "is_false")]
    pub started: bool,
}

impl EtcdRollbackSpec {
    /// Names the backup or the store, for messages and comparisons.
    pub fn source(&self) -> String {
        match (&self.schedule_name, &self.history) {
            (None, _) => self.backup_name.clone(),
            (Some(schedule), None) => format!("a stored backup of {schedule}"),
            (Some(schedule), Some(history)) => format!("a stored backup of {schedule} in the history {history}"),
        }
    }
}

impl ClusterIdentity {
    pub fn of(cluster: &EtcdCluster) -> Self {
        Self {
            cluster_uid: cluster.uid().unwrap_or_default(),
            cluster_id: cluster.status.as_ref().and_then(|status| status.cluster_id.clone()),
        }
    }
}

impl EtcdRollbackPhase {
    pub fn is_final(self) -> bool {
        !matches!(self, Self::Pending | Self::Running)
    }
}

impl EtcdRollback {
    /// Returns a request for the cluster as it is now.
    pub fn for_cluster(name: &str, cluster: &EtcdCluster, backup: &str, until: Option<PointInTime>) -> Self {
        let spec = EtcdRollbackSpec {
            cluster_ref: ClusterRef {
                name: cluster.name_any(),
            },
            accept_data_loss: ClusterIdentity::of(cluster),
            backup_name: backup.to_owned(),
            schedule_name: None,
            history: None,
            backup_of: None,
            until,
            deadline: None,
            cancel: false,
        };
        let mut rollback = Self::new(name, spec);
        rollback.metadata.namespace = cluster.namespace();
        rollback.labels_mut().insert(CLUSTER.into(), cluster.name_any());
        rollback
    }

    pub fn phase(&self) -> EtcdRollbackPhase {
        self.status.as_ref().map(|status| status.phase).unwrap_or_default()
    }
}
