//! `EtcdMember`: the operator's record of one member. Its name is never used again.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::tls::is_false;

/// One member of an EtcdCluster. The operator creates and deletes these objects; do not edit them.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdMember",
    plural = "etcdmembers",
    namespaced,
    status = "EtcdMemberStatus",
    shortname = "etcdm",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterName"),
    printcolumn(name = "ID", type_ = "string", json_path = ".spec.memberId"),
    printcolumn(name = "Role", type_ = "string", json_path = ".status.role"),
    printcolumn(name = "Healthy", type_ = "boolean", json_path = ".status.healthy"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.clusterName == oldSelf.clusterName && self.serial == oldSelf.serial && self.peerUrl == oldSelf.peerUrl").message("the cluster, serial number and peer URL of a member cannot be changed"))]
pub struct EtcdMemberSpec {
    /// Name of the EtcdCluster.
    #[schemars(length(min = 1, max = 253))]
    pub cluster_name: String,
    /// The number at the end of the member's name. It is never used twice in a cluster.
    pub serial: i64,
    /// The member's peer URL, by which the operator finds it in etcd's member list.
    #[schemars(length(min = 1, max = 512))]
    pub peer_url: String,
    /// Whether this member starts a new cluster.
    #[serde(default, skip_serializing_if = "is_false")]
    pub seed: bool,
    /// Storage class of the member's volume. When the cluster's class changes, the member is replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class_name: Option<String>,
    /// etcd's member ID, hexadecimal. Set once the member is in etcd's member list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member_id: Option<String>,
    /// The value of `--initial-cluster` for the first start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial_cluster: Option<String>,
    /// UID of the volume claim with the member's data. Set before the first start, so that an empty claim of the same
    /// name is noticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_uid: Option<String>,
    /// Key of the backup that was restored to the member's volume before its first start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored_from: Option<String>,
    /// Why the member is being removed. Set before it is removed from etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leaving: Option<Leaving>,
    /// Start the member once with `--force-new-cluster`, to recover from a lost quorum.
    #[serde(default, skip_serializing_if = "is_false")]
    pub force_new_cluster: bool,
}

/// Why a member is being removed.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Leaving {
    /// `ScaleIn`: the cluster was scaled in. `Replaced`: a new member replaces it after a change, or because you asked
    /// for it. `Lost`: it was unavailable for too long. `DataLost`: its data are lost or cannot be read. `Corrupt`: its
    /// data differ from those of the other members. `Stuck`: it never became a voter. `QuorumRecovery`: the cluster
    /// continued with another member. `RolledBack`: the cluster was rolled back to a backup. After the last two, its
    /// volume is kept.
    pub reason: LeavingReason,
    /// Details for people.
    #[serde(default)]
    #[schemars(length(max = 1024))]
    pub message: String,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeavingReason {
    /// The cluster was scaled in.
    ScaleIn,
    /// A new member replaces it, because the storage class or TLS between members changed, or because you asked for it.
    Replaced,
    /// It was unavailable for too long.
    Lost,
    /// Its data are lost or cannot be read.
    DataLost,
    /// Its data differ from those of the other members.
    Corrupt,
    /// It never became a voter.
    Stuck,
    /// The quorum was lost, and the cluster went on with another member. The volume claim is kept.
    QuorumRecovery,
    /// The cluster was rolled back to a backup. The volume claim is kept.
    RolledBack,
}

impl LeavingReason {
    /// Returns whether the cluster continues without data that the member's volume may hold.
    pub fn discards_data(self) -> bool {
        matches!(self, Self::QuorumRecovery | Self::RolledBack)
    }
}

/// The observed state of a member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdMemberStatus {
    /// leader, follower or learner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Whether it answers, has a leader, and its pod is ready.
    #[serde(default)]
    pub healthy: bool,
    /// Why the member is not healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The etcd version that it reports.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Size of its database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_size_bytes: Option<i64>,
    /// Since when the member has been unhealthy (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unhealthy_since: Option<String>,
    /// Since when the member has had a pod but has not been healthy (RFC 3339). `repair.replaceAfterSeconds` counts from
    /// this time. It starts again after a pause of the cluster, after the pod could not be created, with a pod of another
    /// configuration, and when the member becomes a voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<String>,
    /// The hash of the configuration with which the member has been failing since `failingSince`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failing_pod_hash: Option<String>,
    /// When the member became healthy for the first time (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_healthy: Option<String>,
    /// Number of container restarts when the member was last healthy.
    #[serde(default)]
    pub restarts_when_healthy: i32,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}
