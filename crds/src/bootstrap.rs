//! `EtcdCluster.spec.bootstrap`: the initial data of a new cluster. Only read until the cluster is bootstrapped.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Artifact, BackupPod, BackupTarget, Encryption, PointInTime, SecretRef};

/// Default for `bumpRevision`: more revisions than a cluster is likely to have written after the backup.
pub const DEFAULT_BUMP: i64 = 1_000_000_000;

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!(has(self.restore) && has(self.adopt))").message("must have either restore or adopt, not both"))]
pub struct Bootstrap {
    /// Start with the data of a backup or of a running cluster. Absent: start empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// Take over a running cluster without downtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopt: Option<Adopt>,
    /// What to do with volumes of a deleted EtcdCluster with the same name. `Adopt`: continue with their data; if there
    /// are none, start empty. `Ignore`: start empty and leave them alone. Absent: if there are any, the cluster does
    /// not start, unless `restore` or `adopt` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub existing_volumes: Option<ExistingVolumes>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExistingVolumes {
    /// Go on with their data. If there are none, the cluster starts empty.
    Adopt,
    /// Start empty and leave the volumes alone.
    Ignore,
}

/// Start with the data of a backup or of a running cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.until) || !has(self.source.cluster)").message("a running cluster is copied as it is now: until is for backups"))]
pub struct Restore {
    pub source: RestoreSource,
    /// Also restore the changes after the backup, up to this revision or moment. The backup's schedule must have
    /// `recordChanges`. With `scheduleName`, the newest backup from before is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<PointInTime>,
    /// How much to increase the revision, so that watchers and caches notice the restore and never see a revision
    /// twice. 0: not at all.
    #[serde(default = "a_billion")]
    #[schemars(range(min = 0, max = 1000000000000_i64))]
    pub bump_revision: i64,
    /// Compact all revisions of the snapshot, so that watchers have to read everything again.
    #[serde(default = "yes")]
    pub mark_compacted: bool,
    /// Settings of the pod that restores the backup. The service account, proxy, labels and annotations default to
    /// those of the EtcdBackup or schedule.
    #[serde(default)]
    pub pod: BackupPod,
}

/// Take over a running cluster without downtime. Until the switch, the Service `NAME-client` leads to the old
/// cluster, and every change is copied. Clients must use that Service before the switch.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.cluster.rootSecretRef)").message("a cluster with authentication cannot be adopted by the operator: use the command taffrail adopt"))]
pub struct Adopt {
    /// The old cluster.
    pub cluster: RunningCluster,
    /// When the clients are moved to this cluster. `Manual`: after you have changed this field to `Automatic`.
    /// `Automatic`: as soon as this cluster has all data.
    #[serde(default)]
    pub switch: SwitchMode,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum SwitchMode {
    /// After this field was changed to `Automatic`.
    #[default]
    Manual,
    /// As soon as this cluster has all data.
    Automatic,
}

impl Bootstrap {
    /// The data that the cluster starts with. Adoption begins with a snapshot that keeps all revisions.
    pub fn initial_data(&self) -> Option<Restore> {
        let adopted = self.adopt.as_ref().map(|adopt| Restore {
            until: None,
            source: RestoreSource {
                cluster: Some(adopt.cluster.clone()),
                ..RestoreSource::default()
            },
            bump_revision: 0,
            mark_compacted: false,
            pod: BackupPod::default(),
        });
        self.restore.clone().or(adopted)
    }
}

/// `EtcdCluster.status.adoption`: how far this cluster is with taking over the old one.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct AdoptionStatus {
    /// `Starting`: this cluster is being created from a snapshot of the old one. `Copying`: every change is copied.
    /// `Switched`: the clients use this cluster; before, they use the old one.
    #[serde(default)]
    pub phase: AdoptionPhase,
    /// Number of keys on this cluster.
    #[serde(default)]
    pub keys: i64,
    /// The last revision of the old cluster that this one has.
    #[serde(default)]
    pub revision: i64,
    /// How many later revisions the old cluster has.
    #[serde(default)]
    pub revisions_behind: i64,
    #[serde(default)]
    pub revisions_per_second: i64,
    /// When this cluster will be level, at this rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seconds_left: Option<i64>,
    /// Why the last attempt failed. The operator tries again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// When the clients were moved to this cluster (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switched_at: Option<String>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum AdoptionPhase {
    /// This cluster is being created from a snapshot of the old one.
    #[default]
    Starting,
    /// The clients use the old cluster, and every change is copied.
    Copying,
    /// The clients use this cluster.
    Switched,
}

/// Where to restore from. Set exactly one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.backupName), has(self.scheduleName), has(self.folder), has(self.object), has(self.cluster)].filter(one, one).size() == 1").message("must have exactly one of backupName, scheduleName, folder, object and cluster"))]
pub struct RestoreSource {
    /// An EtcdBackup in this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup_name: Option<String>,
    /// The newest good backup of an EtcdBackupSchedule in this namespace. If no EtcdBackup fits, its store is searched.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub schedule_name: Option<String>,
    /// The folder of a schedule in a store: its newest intact backup and all recorded changes, or the moment in `until`.
    /// It needs no EtcdBackup or EtcdBackupSchedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<RestoreFolder>,
    /// An object in a store: a backup whose EtcdBackup was deleted, or a plain snapshot of any etcd.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<RestoreObject>,
    /// A running cluster: etcd 3.5 or newer anywhere, or another EtcdCluster. It must be reachable from pods. What is
    /// written to it after the snapshot is not copied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<RunningCluster>,
}

/// How to connect to a running cluster.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.clientSecretRef) || self.endpoints.all(url, url.startsWith('http://'))").message("clientSecretRef is required for https endpoints"))]
pub struct RunningCluster {
    /// URLs of its members for clients, such as `https://etcd.example.com:2379`. The snapshot is taken from the first
    /// one that has all data.
    #[schemars(
        length(min = 1, max = 16),
        inner(length(max = 512), regex(pattern = "^https?://[^/]+$"))
    )]
    pub endpoints: Vec<String>,
    /// A Secret with the keys `ca.crt`, `tls.crt` and `tls.key`, such as `NAME-client` of another EtcdCluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_secret_ref: Option<SecretRef>,
    /// A Secret with root's `username` and `password`, if the cluster uses authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root_secret_ref: Option<SecretRef>,
}

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RestoreObject {
    /// The store that contains the object.
    pub target: BackupTarget,
    /// Name of the object within the target, without its prefix. If there is a manifest beside it (`<key>.json`), the
    /// backup is checked against it. Otherwise it is a plain snapshot, as `etcdctl snapshot save` writes it.
    #[schemars(length(min = 1, max = 1024))]
    pub key: String,
    /// How to decrypt the object: only `identitySecretRef` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
}

#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreFolder {
    /// The store that contains the folder.
    pub target: BackupTarget,
    /// `NAMESPACE/CLUSTER/SCHEDULE`, without the target's prefix.
    #[schemars(length(min = 1, max = 1024))]
    pub path: String,
    /// The history to restore, as `kubectl taffrail backups` prints it. Needed only if several have the wanted moment.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub history: Option<String>,
    /// How to decrypt the backups: only `identitySecretRef` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
}

impl RestoreObject {
    /// The Secret with the key to decrypt the object.
    pub fn identity_secret(&self) -> Option<&str> {
        self.encryption.as_ref()?.identity_secret()
    }
}

/// `EtcdCluster.status.restore`: the progress of the restore that the cluster started with.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct RestoreStatus {
    /// `Restoring`: the first member's volume is being restored. `Restored`: the first member has the data. `Failed`:
    /// the operator tries again after a change of the spec, or if a roll-back is requested again.
    #[serde(default)]
    pub phase: RestorePhase,
    /// The object that is restored. It was chosen when the restore began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub object: Option<RestoreObject>,
    /// The folder from which the restore pod chooses a backup instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<RestoreFolder>,
    /// The running cluster whose data is copied instead.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cluster: Option<RunningCluster>,
    /// The EtcdBackup that the object belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_name: Option<String>,
    /// The artifact of that EtcdBackup, or the backup that was restored from the folder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub artifact: Option<Artifact>,
    /// The last revision or moment to restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<PointInTime>,
    #[serde(default = "a_billion")]
    pub bump_revision: i64,
    #[serde(default = "yes")]
    pub mark_compacted: bool,
    #[serde(default)]
    pub pod: BackupPod,
    /// Whether a running cluster is rolled back, so that `spec.bootstrap` does not matter.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub roll_back: bool,
    /// Number of failed attempts.
    #[serde(default)]
    pub failures: i32,
    /// The generation of the EtcdCluster at the last failure. After any later change of its spec, a failed restore is
    /// tried again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_generation: Option<i64>,
    /// Why the last attempt failed. `PerhapsIncomplete`: it succeeded, but the last changes before `until` may be missing.
    /// `ChangesLeftOut`: it succeeded, but the store has later changes that were not requested.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What happened, and what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// When the object was chosen (RFC 3339).
    #[serde(default)]
    pub started_at: String,
    /// When the last attempt failed (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_at: Option<String>,
    /// When the restore was complete (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_at: Option<String>,
}

impl RestoreStatus {
    /// The object, or the folder with its path as the key.
    pub fn stored(&self) -> Option<RestoreObject> {
        let folder = self.folder.clone().map(|folder| RestoreObject {
            target: folder.target,
            key: folder.path,
            encryption: folder.encryption,
        });
        self.object.clone().or(folder)
    }

    /// The key of the object or folder, or the endpoints of the running cluster.
    pub fn source(&self) -> String {
        match (self.stored(), &self.cluster) {
            (Some(object), _) => object.key,
            (None, Some(cluster)) => cluster.endpoints.join(","),
            (None, None) => String::new(),
        }
    }
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum RestorePhase {
    /// The first member's volume is being restored.
    #[default]
    Restoring,
    /// The restore failed and is not retried. Change `spec.bootstrap.restore`.
    Failed,
    /// The first member has the restored data.
    Restored,
}

fn a_billion() -> i64 {
    DEFAULT_BUMP
}

fn yes() -> bool {
    true
}
