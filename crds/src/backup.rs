//! `EtcdBackup`: one backup. `EtcdBackupSchedule`: when backups are made, and how long they are kept.

use k8s_openapi::api::core::v1::{ResourceRequirements, Toleration};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

use crate::tls::is_false;
use crate::{BackupTarget, ChangeRecording, Compression, Encryption, RecordedChanges, Recoverable};

/// One backup of an EtcdCluster or ExternalEtcd.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdBackup",
    plural = "etcdbackups",
    namespaced,
    status = "EtcdBackupStatus",
    shortname = "etcdb",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Revision", type_ = "integer", json_path = ".status.artifact.revision"),
    printcolumn(name = "Bytes", type_ = "integer", json_path = ".status.artifact.sizeBytes"),
    printcolumn(name = "Verified", type_ = "date", json_path = ".status.verification.verifiedAt"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 63").message("the name of a backup may have at most 63 characters"),
    validation = Rule::new("self.spec == oldSelf.spec").message("the spec of a backup cannot be changed: create another EtcdBackup")
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupSpec {
    pub cluster_ref: SourceRef,
    pub target: BackupTarget,
    /// How the snapshot is compressed.
    #[serde(default)]
    pub compression: Compression,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// Verify the backup: restore it into a temporary member and compare the data.
    #[serde(default, skip_serializing_if = "is_false")]
    pub verify: bool,
    /// Seconds after which an attempt is cancelled.
    #[serde(default = "one_hour")]
    #[schemars(range(min = 10, max = 604800))]
    pub deadline_seconds: i64,
    /// Number of further attempts after a failed one.
    #[serde(default = "three")]
    #[schemars(range(min = 0, max = 10))]
    pub retries: i32,
    /// Settings of the pods that do the work.
    #[serde(default)]
    pub pod: BackupPod,
}

/// The EtcdCluster or ExternalEtcd to back up, in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct SourceRef {
    /// `EtcdCluster` (default) or `ExternalEtcd`.
    #[serde(default, skip_serializing_if = "SourceKind::is_default")]
    pub kind: SourceKind,
    /// Name of the object.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum SourceKind {
    #[default]
    EtcdCluster,
    ExternalEtcd,
}

impl SourceKind {
    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl SourceRef {
    pub fn cluster(name: &str) -> Self {
        Self {
            kind: SourceKind::EtcdCluster,
            name: name.into(),
        }
    }

    pub fn external(name: &str) -> Self {
        Self {
            kind: SourceKind::ExternalEtcd,
            name: name.into(),
        }
    }

    pub fn is_external(&self) -> bool {
        self.kind == SourceKind::ExternalEtcd
    }

    /// Returns the name of the EtcdCluster, or an empty text for another kind.
    pub fn cluster_name(&self) -> &str {
        if self.is_external() { "" } else { &self.name }
    }

    /// Returns a name that is unique among both kinds, as in the label `cluster` of metrics.
    pub fn qualified_name(&self) -> String {
        let prefix = if self.is_external() { "externaletcd/" } else { "" };
        format!("{prefix}{}", self.name)
    }
}

/// An EtcdCluster in the same namespace.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ClusterRef {
    /// Name of the EtcdCluster.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Settings of the pods that do the work.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct BackupPod {
    /// A ServiceAccount with access to the object store, for targets without a Secret. Default: none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub resources: Option<ResourceRequirements>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub node_selector: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tolerations: Vec<Toleration>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
    /// Size limit of the scratch volume for verification and restore. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scratch_size: Option<String>,
    /// URL of a proxy for object stores with HTTPS, as in the variable HTTPS_PROXY. Members are reached directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https_proxy: Option<String>,
    /// Hosts and domains that are reached without the proxy, comma-separated, as in the variable NO_PROXY.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_proxy: Option<String>,
    /// An SELinux level such as `s0:c100,c200`. Pods that use one volume at the same time need the same one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub se_linux_level: Option<String>,
}

/// The state of a backup.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupStatus {
    /// `Pending`: waiting, see `message`. `Running`: being taken and stored. `Verifying`: stored, and being verified.
    /// `Succeeded`: stored. `Failed`: not stored. `Unusable`: stored, but its verification failed. `Expired`: deleted
    /// from the store by retention rules.
    #[serde(default)]
    pub phase: BackupPhase,
    /// The reason in one word. `message` says what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What happened, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// When the first attempt began (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// When the backup was stored or failed (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    /// Number of attempts so far.
    #[serde(default)]
    pub attempts: i32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact: Option<Artifact>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verification: Option<Verification>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum BackupPhase {
    #[default]
    Pending,
    Running,
    /// The backup is stored, and is being restored into a temporary member.
    Verifying,
    Succeeded,
    /// No backup was stored.
    Failed,
    /// The backup is stored, but does not hold what the cluster held.
    Unusable,
    /// The backup was removed from the store by the retention rules.
    Expired,
}

impl BackupPhase {
    /// Returns whether no more work is done for the backup.
    pub fn is_over(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Unusable | Self::Expired)
    }
}

/// What was stored. The manifest beside the object has the same fields.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Artifact {
    /// Location of the object, for example `s3://bucket/prefix/key`.
    #[serde(default)]
    pub uri: String,
    /// Name of the object within the target, without its prefix. The manifest is `<key>.json`.
    #[serde(default)]
    pub key: String,
    /// Size of the object.
    #[serde(default)]
    pub size_bytes: i64,
    /// Size of the snapshot in it.
    #[serde(default)]
    pub snapshot_bytes: i64,
    /// SHA-256 of the object, hexadecimal.
    #[serde(default)]
    pub sha256: String,
    /// SHA-256 of the snapshot in it, hexadecimal, without the 32 bytes of digest at its end.
    #[serde(default)]
    pub snapshot_sha256: String,
    /// The snapshot holds all data up to this revision, and perhaps a few later changes.
    #[serde(default)]
    pub revision: i64,
    /// The snapshot holds nothing that is later than this revision. 0: unknown.
    #[serde(default)]
    pub last_revision: i64,
    /// HashKV at that revision, as the member reported it.
    #[serde(default)]
    pub hash_kv: i64,
    /// Compaction revision of the member at that time.
    #[serde(default)]
    pub compact_revision: i64,
    /// Number of keys at that revision.
    #[serde(default)]
    pub keys: i64,
    /// etcd's cluster ID, hexadecimal.
    #[serde(default)]
    pub cluster_id: String,
    /// The etcd version of the member.
    #[serde(default)]
    pub etcd_version: String,
    #[serde(default)]
    pub compression: Compression,
    /// Whether the object is encrypted.
    #[serde(default, skip_serializing_if = "is_false")]
    pub encrypted: bool,
    /// The member that the snapshot was taken from.
    #[serde(default)]
    pub member: String,
    /// RFC 3339: when the snapshot began.
    #[serde(default)]
    pub taken_at: String,
    /// Folder in the target for the changes after the snapshot, if the schedule records them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<String>,
}

/// The result of restoring the backup into a temporary member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    /// When the verification succeeded (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verified_at: Option<String>,
    /// Revision of the restored member.
    #[serde(default)]
    pub revision: i64,
    /// Number of keys of the restored member.
    #[serde(default)]
    pub keys: i64,
    /// HashKV of the restored member.
    #[serde(default)]
    pub hash_kv: i64,
    /// The result, or why the verification failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// Makes backups of an EtcdCluster or ExternalEtcd on a schedule, and removes old ones.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdBackupSchedule",
    plural = "etcdbackupschedules",
    namespaced,
    status = "EtcdBackupScheduleStatus",
    shortname = "etcdbs",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.template.clusterRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "Suspend", type_ = "boolean", json_path = ".spec.suspend"),
    printcolumn(name = "Last success", type_ = "date", json_path = ".status.lastSuccessfulTime"),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextScheduleTime"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("size(self.metadata.name) <= 52").message("the name of a schedule may have at most 52 characters: it becomes part of the names of its backups")
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupScheduleSpec {
    /// A cron expression with five fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`.
    #[schemars(length(min = 1, max = 128))]
    pub schedule: String,
    /// Time zone of the schedule, for example `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// Create no backups while this is true.
    #[serde(default, skip_serializing_if = "is_false")]
    pub suspend: bool,
    /// What to do if the previous backup is still running. `Allow`: run both. `Forbid`: skip the new one. `Replace`:
    /// cancel the old one.
    #[serde(default)]
    pub concurrency_policy: ConcurrencyPolicy,
    /// Skip a backup that could not start within this many seconds after its time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub starting_deadline_seconds: Option<i64>,
    /// Number of successful EtcdBackup objects to keep. This does not delete anything from the store: see `retention`.
    #[serde(default = "three")]
    #[schemars(range(min = 0, max = 1000))]
    pub successful_backups_history_limit: i32,
    /// Number of failed EtcdBackup objects to keep.
    #[serde(default = "three")]
    #[schemars(range(min = 0, max = 1000))]
    pub failed_backups_history_limit: i32,
    /// Make the first backup at once.
    #[serde(default, skip_serializing_if = "is_false")]
    pub immediate: bool,
    /// Which backups to keep in the store: those that match any of these rules. The newest good backup and the newest
    /// verified one are always kept. Absent: all are kept.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<BackupRetention>,
    /// Verify every Nth backup by restoring it into a temporary member. 0: none; 1: all.
    #[serde(default)]
    #[schemars(range(min = 0, max = 1000))]
    pub verify_every: i32,
    /// Also store all changes between the backups, so that the cluster can be restored to any revision or moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_changes: Option<ChangeRecording>,
    /// The spec of the backups.
    pub template: EtcdBackupSpec,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum ConcurrencyPolicy {
    /// Run both.
    Allow,
    /// Skip the new one.
    #[default]
    Forbid,
    /// Cancel the old one.
    Replace,
}

/// Which backups of a schedule are kept in the store: those that any of these rules keeps. The newest good backup and
/// the newest verified one are always kept.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.last) || has(self.within) || has(self.hourly) || has(self.daily) || has(self.weekly) || has(self.monthly) || has(self.yearly)").message("must have at least one rule: remove retention to keep all backups"))]
pub struct BackupRetention {
    /// Keep this many of the newest backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub last: Option<i32>,
    /// Keep all backups that are younger than this: `72h`, `30d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]*[mhdw]$')").message("must be a number followed by m, h, d or w: 72h, 30d"))]
    pub within: Option<String>,
    /// Keep the newest backup of each hour, for this many hours that have one (UTC).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub hourly: Option<i32>,
    /// The same for days.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub daily: Option<i32>,
    /// The same for weeks, which begin on Mondays.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub weekly: Option<i32>,
    /// The same for months.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub monthly: Option<i32>,
    /// The same for years.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 10000))]
    pub yearly: Option<i32>,
}

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdBackupScheduleStatus {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When the last backup was due (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_schedule_time: Option<String>,
    /// When the last successful backup was completed (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_successful_time: Option<String>,
    /// When a backup was last verified (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_time: Option<String>,
    /// When the next backup is due (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_schedule_time: Option<String>,
    /// EtcdBackups that are running.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub active: Vec<String>,
    /// Name of the newest good EtcdBackup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup: Option<String>,
    /// Number of backups since the last verified one.
    #[serde(default)]
    pub since_verified: i32,
    /// With `spec.recordChanges`: the history of the cluster for which a backup was made at once, because changes can
    /// only be applied to a backup of the same history. A restore, for example, begins a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base_made_for: Option<String>,
    /// Which changes are stored, if `spec.recordChanges` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<RecordedChanges>,
    /// Which moments can be restored from the store, if `spec.recordChanges` or `spec.retention` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recoverable: Option<Recoverable>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

/// `EtcdCluster.status.backup`: a summary of the cluster's backups.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct BackupSummary {
    /// When the newest good backup was completed (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_successful_backup: Option<String>,
    /// When a backup was last verified (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_verified_backup: Option<String>,
    /// Name of the newest good EtcdBackup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_backup_name: Option<String>,
    /// Revision of the newest good backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_revision: Option<i64>,
    /// When the last failed backup ended (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failed_backup: Option<String>,
    /// Why that backup failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_failure: Option<String>,
    /// Status of the condition BackupReady. `reason` and `message` belong to it.
    #[serde(default)]
    pub ready: bool,
    #[serde(default)]
    pub reason: String,
    #[serde(default)]
    pub message: String,
}

fn one_hour() -> i64 {
    3600
}

fn three() -> i32 {
    3
}
