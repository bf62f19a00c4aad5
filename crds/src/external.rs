//! `ExternalEtcd`: an etcd that the operator backs up, but does not manage.

use k8s_openapi::api::core::v1::LocalObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

use crate::{BackupSummary, CertificateStatus, ManagingOperator, SecretRef};

/// An etcd that is managed by other means, such as kubeadm. EtcdBackups and EtcdBackupSchedules can refer to it. The
/// operator only reads from it.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "ExternalEtcd",
    plural = "externaletcds",
    namespaced,
    status = "ExternalEtcdStatus",
    derive = "PartialEq",
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].status"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Last backup", type_ = "date", json_path = ".status.backup.lastSuccessfulBackup"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 63").message("the name of an ExternalEtcd may have at most 63 characters")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.endpoints.all(url, url.startsWith('https://') == has(self.clientSecretRef))").message("either all endpoints use https and clientSecretRef is set, or all use http and it is not"))]
pub struct ExternalEtcdSpec {
    /// Client URLs of the members, such as `https://10.0.0.1:2379`. List each member, not a load balancer.
    #[schemars(
        length(min = 1, max = 16),
        inner(length(max = 512), regex(pattern = "^https?://[^/@, ]+:[0-9]{1,5}$"))
    )]
    pub endpoints: Vec<String>,
    /// A Secret with `ca.crt`, and with `tls.crt` and `tls.key` if etcd requires a client certificate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_ref: Option<SecretRef>,
    /// A Secret with the `password` of root, or with the `username` and `password` of another user with the role root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root_secret_ref: Option<SecretRef>,
    /// The cluster ID that the endpoints must have, hexadecimal. Default: the first one that the operator has seen.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = "^[1-9a-f][0-9a-f]{0,15}$"))]
    pub cluster_id: Option<String>,
    /// The image that verifies backups, with `etcd` and `etcdutl` in `/usr/local/bin`. Use the version with which you
    /// would restore them. Default: Taffrail's member image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// Pull secrets for the pods that back up this etcd.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub image_pull_secrets: Vec<LocalObjectReference>,
}

/// What the operator has last seen. It omits revisions and sizes, because this status may be stored in the etcd that it
/// describes, so that each update would cause another one.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct ExternalEtcdStatus {
    /// The generation of the spec that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The operator that backs up this etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator: Option<ManagingOperator>,
    /// ID of the cluster that is backed up, hexadecimal. Only `spec.clusterId` changes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// The etcd version of the leader, or of another member if the leader is not among the endpoints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// One entry for each endpoint.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<ExternalMember>,
    /// Active alarms: `NOSPACE`, `CORRUPT`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub alarms: Vec<String>,
    /// When the client certificate expires. The operator does not renew it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub certificates: Vec<CertificateStatus>,
    /// A summary of its backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupSummary>,
    /// `Ready`: backups can be taken. `BackupReady`: as for an EtcdCluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// The member behind one endpoint.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct ExternalMember {
    /// Its URL from the spec.
    pub endpoint: String,
    /// Its member ID, hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `leader`, `follower` or `learner`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Its etcd version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Why no snapshot can be taken from it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
