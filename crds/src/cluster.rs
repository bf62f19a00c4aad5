//! `EtcdCluster`: its spec.

use std::collections::BTreeMap;

use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::tls::is_false;
use crate::{Bootstrap, DefragmentationPolicy, EtcdClusterStatus, PodTemplate, Storage, Tls};

/// An etcd cluster. The operator creates its members, repairs them and keeps them as declared.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdCluster",
    plural = "etcdclusters",
    namespaced,
    status = "EtcdClusterStatus",
    shortname = "etcd",
    derive = "PartialEq",
    scale(
        spec_replicas_path = ".spec.replicas",
        status_replicas_path = ".status.replicas",
        label_selector_path = ".status.selector"
    ),
    printcolumn(name = "Ready", type_ = "string", json_path = ".status.ready"),
    printcolumn(name = "Version", type_ = "string", json_path = ".status.version"),
    printcolumn(name = "Leader", type_ = "string", json_path = ".status.leader"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Doing", type_ = "string", json_path = ".status.doing", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$') && size(self.metadata.name) <= 40").message("the name is used in DNS names: it may have at most 40 letters, digits and dashes, and must begin with a letter"),
    validation = Rule::new("!isQuantity(self.spec.storage.size) || !isQuantity(oldSelf.spec.storage.size) || quantity(self.spec.storage.size).compareTo(quantity(oldSelf.spec.storage.size)) >= 0 || (has(oldSelf.status) && has(oldSelf.status.volumeSize) && quantity(self.spec.storage.size).compareTo(quantity(oldSelf.status.volumeSize)) >= 0)").field_path(".spec.storage.size").message("volumes cannot shrink: create a new cluster and restore a backup to it")
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("!has(self.auth) || !self.auth.enabled || self.tls.client.mode != 'Disabled'").message("authentication requires TLS for clients, because passwords would be sent unencrypted: set spec.tls.client.mode"),
    validation = Rule::new("self.tls.client.mode != 'Secrets' || !has(self.tls.client.secrets) || has(self.tls.client.secrets.client)").message("spec.tls.client.secrets.client is required: the operator is a client as well"),
    validation = Rule::new("!has(self.tls.peer.acceptPlaintext) || !self.tls.peer.acceptPlaintext").message("spec.tls.peer.acceptPlaintext: is only supported for clients"),
    validation = Rule::new("!has(self.tls.client.acceptPlaintext) || !self.tls.client.acceptPlaintext || self.tls.client.mode != 'Disabled'").message("spec.tls.client.acceptPlaintext requires TLS for clients"),
    validation = Rule::new("!has(self.quota) || !isQuantity(self.quota) || !isQuantity(self.storage.size) || quantity(self.quota).compareTo(quantity(self.storage.size)) <= 0").message("spec.quota must not be larger than spec.storage.size: the disk would be full before the quota is reached")
)]
pub struct EtcdClusterSpec {
    /// Number of members. 0 stops all members and keeps their data.
    #[serde(default = "three")]
    #[schemars(range(min = 0, max = 9))]
    pub replicas: i32,
    /// The etcd version of the members. Taffrail members behave like this version.
    #[serde(default = "default_version")]
    #[schemars(length(max = 32))]
    #[x_kube(validation = Rule::new("self.matches('^3[.][0-9]+[.][0-9]+$')").message("must be an etcd version, for example 3.7.4"))]
    pub version: String,
    /// Image of the members: Taffrail, or a stock etcd of `version`. Default: Taffrail, in the release of the operator.
    /// Stock etcd cannot read a volume on which Taffrail has run: to change between them, restore a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("!self.contains(' ')").message("must be the name of an image"))]
    pub image: Option<String>,
    #[serde(default)]
    pub storage: Storage,
    #[serde(default)]
    pub tls: Tls,
    /// Authentication with users and passwords.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Flags for etcd, without leading dashes. Flags that the operator sets itself are refused.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schemars(extend("maxProperties" = 64))]
    #[x_kube(
        validation = Rule::new("self.all(k, k.matches('^[a-z][-a-z0-9]*$'))").message("flags must be written without leading dashes: heartbeat-interval"),
        validation = Rule::new("self.all(k, !(k in ['name', 'data-dir', 'wal-dir', 'initial-cluster', 'initial-cluster-state', 'initial-cluster-token', 'initial-advertise-peer-urls', 'listen-peer-urls', 'listen-client-urls', 'listen-client-http-urls', 'advertise-client-urls', 'listen-metrics-urls', 'force-new-cluster', 'config-file', 'unsafe-no-fsync', 'discovery', 'discovery-srv', 'auto-tls', 'peer-auto-tls', 'quota-backend-bytes', 'auto-compaction-mode', 'auto-compaction-retention']) && !k.matches('^(peer-)?(cert-file|key-file|trusted-ca-file|client-cert-auth|client-cert-file|client-key-file)$'))").message("contains a flag that the operator sets itself: use the corresponding field of the spec")
    )]
    pub options: BTreeMap<String, String>,
    /// Maximum size of the data (`--quota-backend-bytes`). Default: 2Gi, as in etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = Rule::new("isQuantity(self)").message("must be a quantity: 4Gi"))]
    pub quota: Option<String>,
    /// When old revisions are removed. Absent: clients do it, as kube-apiserver does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compaction: Option<Compaction>,
    /// When members are defragmented. Absent: only when you create an EtcdDefragmentation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub defragmentation: Option<DefragmentationPolicy>,
    #[serde(default)]
    pub pod_template: PodTemplate,
    #[serde(default)]
    pub service: ServiceTemplate,
    /// What a new cluster starts with. It has no effect on a cluster that exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<Bootstrap>,
    /// While this is true, the operator does not change or repair members. It still updates the status, renews
    /// certificates and applies `auth`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub paused: bool,
    /// What the operator may do after a majority of the members is lost. `Disabled`: nothing. `Manual`: you choose the
    /// member to continue with, by the annotations `etcd.taffrail.dev/recover-from` and
    /// `etcd.taffrail.dev/accept-data-loss`. `Automatic`: the operator also chooses it itself, once so many volumes are
    /// lost that the quorum cannot return.
    #[serde(default)]
    pub quorum_recovery: QuorumRecovery,
    /// When the operator replaces or restarts unhealthy members.
    #[serde(default)]
    pub repair: Repair,
    /// Additional Secrets for your applications, with certificates and endpoints under the names that they expect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16))]
    pub connection_secrets: Vec<ConnectionSecret>,
    /// Conditions for restarting members: a backup, a maintenance window, or a confirmation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub updates: Option<Updates>,
}

/// A Secret for applications that expect other key names than `ca.crt`, `tls.crt` and `tls.key`.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionSecret {
    /// Name of the Secret to create.
    #[schemars(length(min = 1, max = 253), pattern(crate::tls::SECRET_NAME))]
    pub name: String,
    /// The keys of the Secret, and what each contains: `ca.crt`, `tls.crt`, `tls.key`, `endpoints` (URLs of the
    /// members, separated by commas) or `service` (URL of the client Service).
    #[x_kube(validation = Rule::new("self.all(k, self[k] in ['ca.crt', 'tls.crt', 'tls.key', 'endpoints', 'service'])").message("values must be ca.crt, tls.crt, tls.key, endpoints or service"))]
    #[schemars(extend("maxProperties" = 16))]
    pub keys: BTreeMap<String, String>,
}

/// What happens before members restart.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Updates {
    /// Name of an EtcdBackupSchedule of this cluster, which may be suspended. Before members start with another image
    /// or etcd version, the operator makes a backup with the settings of that schedule, and waits for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup_schedule: Option<String>,
    /// When members may restart because of a new operator release, if it builds their pods differently. Absent: soon
    /// after the operator was upgraded. Your own changes to this spec never wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<MaintenanceWindow>,
    /// Restarts because of a new operator release wait until you set this to that release, for example `0.2.0`. Absent:
    /// no confirmation is needed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub confirmed_release: Option<String>,
}

/// A recurring time window.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct MaintenanceWindow {
    /// When the window opens: a cron expression with five fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`.
    #[schemars(length(min = 1, max = 128))]
    pub schedule: String,
    /// Time zone of the schedule, for example `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// How long the window is open.
    #[serde(default = "two_hours")]
    #[schemars(range(min = 10, max = 10080))]
    pub duration_minutes: i32,
}

/// Authentication with users and passwords.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!self.enabled || has(self.rootSecretRef)").message("rootSecretRef is required: name a Secret with root's password"))]
pub struct Auth {
    /// Whether clients must authenticate. If you disable it again, users and roles stay.
    pub enabled: bool,
    /// A Secret with the key `password` for the user root. When the password in it changes, the operator changes it in
    /// etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root_secret_ref: Option<SecretRef>,
}

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SecretRef {
    /// Name of the Secret.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Automatic compaction (`--auto-compaction-mode`, `--auto-compaction-retention`).
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("self.mode == 'Periodic' ? self.retention.matches('^([0-9]+(ns|us|ms|s|m|h))+$|^[0-9]+$') : self.retention.matches('^[0-9]+$')").message("retention must be a duration such as 8h for mode Periodic, or a number of revisions for mode Revision"))]
pub struct Compaction {
    /// `Periodic`: by time. `Revision`: by number of revisions.
    pub mode: CompactionMode,
    /// What to keep: a time such as `8h` for Periodic, or a number of revisions for Revision.
    #[schemars(length(min = 1, max = 32))]
    pub retention: String,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionMode {
    Periodic,
    Revision,
}

/// The Service that clients use.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct ServiceTemplate {
    /// ClusterIP, NodePort or LoadBalancer. Default: ClusterIP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self in ['ClusterIP', 'NodePort', 'LoadBalancer']").message("must be ClusterIP, NodePort or LoadBalancer"))]
    pub r#type: Option<String>,
    /// Additional annotations.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Additional labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Class of the load balancer. It cannot be changed later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub load_balancer_class: Option<String>,
    /// Address ranges that may reach the load balancer, for example 10.0.0.0/8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 64)))]
    pub load_balancer_source_ranges: Vec<String>,
    /// Cluster or Local.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self in ['Cluster', 'Local']").message("must be Cluster or Local"))]
    pub external_traffic_policy: Option<String>,
    /// SingleStack, PreferDualStack or RequireDualStack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self in ['SingleStack', 'PreferDualStack', 'RequireDualStack']").message("must be SingleStack, PreferDualStack or RequireDualStack"))]
    pub ip_family_policy: Option<String>,
    /// IPv4 or IPv6, or both in order of preference.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 2))]
    pub ip_families: Vec<String>,
}

/// What the operator may do after the quorum is lost.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum QuorumRecovery {
    /// Nothing: the operator waits.
    Disabled,
    /// You choose the member to go on with, by the annotations `etcd.taffrail.dev/recover-from` and
    /// `etcd.taffrail.dev/accept-data-loss`.
    #[default]
    Manual,
    /// The operator goes on with the member that has the newest data, once so many others have lost their data that
    /// there can never be a quorum again.
    Automatic,
}

/// When the operator replaces a member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Repair {
    /// Seconds after which an unhealthy member is replaced, for example because its node is lost or its pod cannot
    /// start. 0: never.
    #[serde(default = "five_minutes")]
    #[schemars(range(min = 0, max = 604800))]
    pub replace_after_seconds: i32,
    /// Restart unhealthy members with the changed spec at once, instead of waiting until they are healthy. Use this if
    /// the change will cure them.
    #[serde(default, skip_serializing_if = "is_false")]
    pub at_target_version: bool,
}

impl Default for Repair {
    fn default() -> Self {
        Self {
            replace_after_seconds: five_minutes(),
            at_target_version: false,
        }
    }
}

fn three() -> i32 {
    3
}

fn five_minutes() -> i32 {
    300
}

fn two_hours() -> i32 {
    120
}

fn default_version() -> String {
    crate::DEFAULT_ETCD_VERSION.into()
}
