//! `EtcdUser` and `EtcdRole`: users, roles and permissions in the etcd of an EtcdCluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ClusterRef;
use crate::tls::is_false;

/// A user in the etcd of an EtcdCluster.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdUser",
    plural = "etcdusers",
    namespaced,
    status = "AccessStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "User", type_ = "string", json_path = ".status.name"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name != 'root' || has(self.spec.userName)").message("the user root is managed by spec.auth of the EtcdCluster")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("has(self.passwordSecretRef) != (has(self.noPassword) && self.noPassword)").message("must have either passwordSecretRef or noPassword: true; without a password, the user authenticates with a certificate whose common name is the user name"),
    validation = Rule::new("has(self.passwordSecretRef) == has(oldSelf.passwordSecretRef)").message("etcd cannot add a password to a user or remove it: create another EtcdUser"),
    validation = Rule::new("self.clusterRef == oldSelf.clusterRef").message("clusterRef cannot be changed: create another EtcdUser"),
    validation = Rule::new("has(self.userName) == has(oldSelf.userName) && (!has(self.userName) || self.userName == oldSelf.userName)").message("userName cannot be changed: create another EtcdUser")
)]
pub struct EtcdUserSpec {
    pub cluster_ref: ClusterRef,
    /// Name in etcd. Default: the name of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = Rule::new("self != 'root'").message("the user root is managed by spec.auth of the EtcdCluster"))]
    pub user_name: Option<String>,
    /// The user's password. When the Secret changes, the operator changes the password in etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_secret_ref: Option<PasswordRef>,
    /// The user has no password and authenticates with a client certificate whose common name is the user's name.
    #[serde(default, skip_serializing_if = "is_false")]
    pub no_password: bool,
    /// Names of the user's roles in etcd. Roles that are not listed are revoked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253)))]
    #[x_kube(validation = Rule::new("self.all(one, self.exists_one(other, other == one))").message("must not contain a role twice"))]
    pub roles: Vec<String>,
    /// What happens to the user in etcd when this object is deleted. `Delete`: it is deleted. `Retain`: it stays and is
    /// no longer managed.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// A password in a Secret of the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct PasswordRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253), pattern(crate::tls::SECRET_NAME))]
    pub name: String,
    /// Key in the Secret.
    #[serde(default = "password")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

/// What happens in etcd when the object is deleted.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum DeletionPolicy {
    /// The user or role is removed from etcd.
    #[default]
    Delete,
    /// The user or role stays in etcd and is no longer managed.
    Retain,
}

/// A role in the etcd of an EtcdCluster.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdRole",
    plural = "etcdroles",
    namespaced,
    status = "AccessStatus",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Role", type_ = "string", json_path = ".status.name"),
    printcolumn(
        name = "Ready",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].status"
    ),
    printcolumn(
        name = "Reason",
        type_ = "string",
        json_path = ".status.conditions[?(@.type==\"Ready\")].reason",
        priority = 1
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name != 'root' || has(self.spec.roleName)").message("the role root is managed by spec.auth of the EtcdCluster")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.clusterRef == oldSelf.clusterRef").message("clusterRef cannot be changed: create another EtcdRole"),
    validation = Rule::new("has(self.roleName) == has(oldSelf.roleName) && (!has(self.roleName) || self.roleName == oldSelf.roleName)").message("roleName cannot be changed: create another EtcdRole")
)]
pub struct EtcdRoleSpec {
    pub cluster_ref: ClusterRef,
    /// Name in etcd. Default: the name of this object.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    #[x_kube(validation = Rule::new("self != 'root'").message("the role root is managed by spec.auth of the EtcdCluster"))]
    pub role_name: Option<String>,
    /// Permissions of the role. Permissions that are not listed are revoked.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub permissions: Vec<RolePermission>,
    /// What happens to the role in etcd when this object is deleted. `Delete`: it is deleted. `Retain`: it stays and is
    /// no longer managed.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// A permission on a key or a range of keys.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(self.rangeEnd) || !has(self.prefix) || !self.prefix").message("must not have both prefix and rangeEnd"),
    validation = Rule::new("size(self.key) > 0 || (has(self.prefix) && self.prefix)").message("key must not be empty: to grant access to all keys, also set prefix: true")
)]
pub struct RolePermission {
    pub r#type: RolePermissionType,
    /// The key, or the start of the range. With `prefix: true` it may be empty, which means all keys.
    #[schemars(length(max = 1024))]
    pub key: String,
    /// End of the range: the first key that is not included. Absent: only `key`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub range_end: Option<String>,
    /// Grant access to all keys that begin with `key`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub prefix: bool,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum RolePermissionType {
    Read,
    Write,
    ReadWrite,
}

/// The state of an EtcdUser or EtcdRole.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct AccessStatus {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// Name in etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// ID of the etcd cluster that the user or role was created in. In another cluster it is created again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Start time of the last quorum recovery before the user or role was created. After another recovery it is applied
    /// again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery: Option<String>,
    /// Digest of the name and version of the Secret that the current password came from. It reveals nothing about the
    /// password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_hash: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// `EtcdCluster.status.access`: users and roles in etcd that belong to an EtcdUser or EtcdRole. Entries without an
/// object are removed from etcd.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct AccessRecord {
    /// Managed users.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1024))]
    pub users: Vec<KeptAccess>,
    /// Managed roles.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 1024))]
    pub roles: Vec<KeptAccess>,
}

/// Maximum number of users, and of roles, per EtcdCluster. Their record must fit into one Kubernetes object.
pub const ACCESS_MAX: usize = 1024;

/// One user or role in etcd, and the object that it belongs to.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct KeptAccess {
    /// Name in etcd.
    pub name: String,
    /// Name of the EtcdUser or EtcdRole.
    #[serde(default)]
    pub object: String,
    /// UID of the EtcdUser or EtcdRole.
    #[serde(default)]
    pub uid: String,
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

fn password() -> String {
    "password".into()
}
