//! `EtcdCluster.status`: the observed state.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The observed state. The operator computes it on each reconcile, except for `nextSerial`, `clusterId`, `recovery` and
/// `access`, which it needs to keep.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdClusterStatus {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Number of members.
    #[serde(default)]
    pub replicas: i32,
    /// Number of healthy voters.
    #[serde(default)]
    pub ready_replicas: i32,
    /// Number of members whose pods match the current spec.
    #[serde(default)]
    pub updated_replicas: i32,
    /// Healthy and desired members, for example `2/3`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<String>,
    /// Labels of the members' pods, for the scale sub-resource.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// A summary in one word: Creating, Running, Scaling, Updating, Repairing, Degraded, Unavailable, Unreachable,
    /// QuorumLost, Recovering, Restoring, Adopting, Hibernated, Paused or Invalid.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub phase: Option<String>,
    /// What the operator is doing or waiting for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doing: Option<String>,
    /// etcd's cluster ID, hexadecimal. Once it is set, no member can start a new cluster under this name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<ManagingOperator>,
    /// The largest size that a member's volume claim requests. `spec.storage.size` can be lowered to this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 32))]
    pub volume_size: Option<String>,
    /// Name of the member that leads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The lowest version that any member runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The number that the next member gets in its name.
    #[serde(default)]
    pub next_serial: i64,
    /// A summary of each member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<MemberSummary>,
    /// URLs of the members, for clients that balance requests themselves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub endpoints: Vec<String>,
    /// URL of the client Service.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Secret with `ca.crt`, `tls.crt`, `tls.key` and `endpoints` for applications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<UpgradeStatus>,
    /// When each certificate expires.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub certificates: Vec<CertificateStatus>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// The restore that the cluster started with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<crate::RestoreStatus>,
    /// How far this cluster is with taking over a running one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adoption: Option<crate::AdoptionStatus>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub roll_back: Option<RollBackStatus>,
    /// The spec of the last complete rollout, as JSON. It shows whether a pending restart is caused by the spec or by
    /// the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven_spec: Option<String>,
    /// The last pod with which all members were healthy, as JSON. Lost pods are recreated from it until a rollout reaches
    /// them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proven_pod: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_rollout: Option<FailedRollout>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub high_water_mark: Option<HighWaterMark>,
    /// Requests to lose data that were carried out, or that are older than the cluster. They have no effect if they are
    /// applied again with the same confirmation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub handled_requests: Vec<String>,
    /// The last 100 EtcdRollbacks, oldest first. They do not run again if they are recreated.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub seen_rollbacks: Vec<crate::SeenRollback>,
    /// A summary of the cluster's backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<crate::BackupSummary>,
    /// Users and roles in etcd that the operator manages for EtcdUsers and EtcdRoles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<crate::AccessRecord>,
    /// Whether authentication is enabled in etcd.
    #[serde(default)]
    pub auth_enabled: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// A summary of one member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct MemberSummary {
    pub name: String,
    /// etcd's member ID, hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// leader, follower or learner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    #[serde(default)]
    pub healthy: bool,
    /// Why the member is not healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The etcd version that it reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Its URL for clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Size of its database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size_bytes: Option<i64>,
    /// Its raft term. The member with the highest term and index has the newest data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_term: Option<i64>,
    /// Index of its last committed raft log entry when the status last changed for another reason.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub raft_index: Option<i64>,
    /// The evidence that the member has lost committed data. It is removed from the client Service and replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_loss: Option<String>,
}

/// A state that the cluster has committed. A member that serves an older one has lost data.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct HighWaterMark {
    /// The leader's raft term.
    pub term: i64,
    /// The leader's applied raft index.
    pub index: i64,
    /// The leader's MVCC revision.
    pub revision: i64,
    /// The leader's image and version. Term and index are only compared for the same one.
    pub image: String,
    /// When it was observed (RFC 3339).
    pub observed_at: String,
}

/// A configuration with which a member did not start. No other member is restarted with it.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct FailedRollout {
    /// Hash of the configuration.
    pub pod_hash: String,
    /// The member that tried it. It returns to `provenPod`.
    pub member: String,
    /// Why it did not start.
    pub message: String,
    /// The pod could not be scheduled with its volume, so the rollout continues by replacing members.
    #[serde(default)]
    pub replaces_members: bool,
    /// The value of the annotation `etcd.taffrail.dev/retry-rollout` at the time. Another value starts a new attempt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry: Option<String>,
}

/// The progress of a change that restarts members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct UpgradeStatus {
    /// The version before the change.
    #[serde(default)]
    pub from: String,
    /// The version after the change.
    #[serde(default)]
    pub to: String,
    /// Updated members, for example `1/3`.
    #[serde(default)]
    pub progress: String,
    /// The member that is restarting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// What the change is waiting for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_by: Option<String>,
}

/// When a certificate expires.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct CertificateStatus {
    /// client-ca, peer-ca, server, peer, client or operator.
    pub name: String,
    /// When it expires (RFC 3339).
    pub not_after: String,
    /// The current step of a CA rotation, if one is in progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rotation: Option<String>,
}

/// The progress of rolling a running cluster back to a backup.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RollBackStatus {
    /// `Stopping`: all members are being stopped. `KeepingAside`: the members are being removed, and their volumes are
    /// kept. `Done`: the old members are gone, and the backup is being restored: see `status.restore`.
    pub phase: RollBackPhase,
    /// Name of the EtcdBackup.
    pub to: String,
    /// UID of the EtcdRollback. Absent if an earlier release started the rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object_uid: Option<String>,
    /// The last revision or moment to restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
    /// The value of the annotation `etcd.taffrail.dev/roll-back-request`. A request with the same value is not carried
    /// out again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// When it began (RFC 3339).
    #[serde(default)]
    pub started_at: String,
    /// When the phase Done began (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum RollBackPhase {
    /// All members are being stopped.
    Stopping,
    /// The members are removed. Their volumes are kept.
    KeepingAside,
    /// The old members are gone, and the cluster is being restored like a new one.
    Done,
}

/// The progress of a recovery after the quorum was lost.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RecoveryStatus {
    /// The member whose data the cluster continues with.
    pub survivor: String,
    /// `Stopping`: all members are being stopped. `KeepingAside`: the data of the surviving member are being copied.
    /// `Forcing`: it starts alone, with `--force-new-cluster`. `Restarting`: it restarts without that flag, and the
    /// other members are removed. `Done`: it serves clients, and new members are being added.
    pub phase: RecoveryPhase,
    /// The volume claim with a copy of the survivor's data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_aside: Option<String>,
    /// When it began (RFC 3339).
    #[serde(default)]
    pub started: String,
    /// When the phase Done began (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum RecoveryPhase {
    /// All members are being stopped.
    #[default]
    Stopping,
    /// The surviving member's data are being copied.
    KeepingAside,
    /// The surviving member starts with `--force-new-cluster`.
    Forcing,
    /// The surviving member restarts without that flag, and the other members are removed.
    Restarting,
    /// The surviving member serves clients, and new members are being added.
    Done,
}

/// The operator that manages this cluster. Other operators leave it alone while this one answers them.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct ManagingOperator {
    /// The namespace of its Lease, which is usually where it is installed.
    pub namespace: String,
    /// Since when another operator has waited for an answer. After five minutes, that one takes over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_at: Option<String>,
    /// When it last answered another operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub answered_at: Option<String>,
}
