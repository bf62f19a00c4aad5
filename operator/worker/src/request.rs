//! The contract between the operator, which creates pods, and the program in them: the task and its result.

use serde::{Deserialize, Serialize};
use taffrail_crds::{
    Artifact, BackupRetention, BackupTarget, Compression, PointInTime, RecordedChanges, Recoverable, RecoverableRange,
    Verification,
};
use taffrail_etcd_client::Endpoint;

/// Environment variable with the request.
pub const REQUEST: &str = "TAFFRAIL_REQUEST";
/// Mount paths of Secrets. The directory is empty or missing if there is no such Secret.
pub const CREDENTIALS: &str = "/etc/taffrail/credentials";
/// The key `identity` has lines of the form `AGE-SECRET-KEY-1...`.
pub const IDENTITY: &str = "/etc/taffrail/identity";
/// `ca.crt`, `tls.crt` and `tls.key` of a client certificate for the cluster.
pub const CLIENT: &str = "/etc/taffrail/client";
/// `username` and `password` of root.
pub const ROOT: &str = "/etc/taffrail/root";
/// Mount path of the target's volume, if the target is one.
pub const TARGET_VOLUME: &str = "/backups";
/// The kubelet reads the result from this file, at most 4096 bytes.
pub const TERMINATION_MESSAGE: &str = "/dev/termination-log";
/// Exit code of a permanent failure, after which a Job makes no further attempt.
pub const PERMANENT_FAILURE: i32 = 78;

/// The tasks of `taffrail-operator backup`.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase", tag = "do")]
pub enum Request {
    Take(Box<Take>),
    Lookup(Box<Lookup>),
    Fetch(Box<Fetch>),
    FetchSnapshot(FetchSnapshot),
    /// Reads everything that this request would fetch. Only a choice from a folder needs scratch space.
    CheckBackup(Box<Fetch>),
    Finish(Finish),
    Check(Box<Check>),
    Prune(Box<Prune>),
    StoreChanges(Box<StoreChanges>),
}

/// Takes a snapshot of a member, and stores it as an object with a manifest. Never overwrites anything.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Take {
    pub target: BackupTarget,
    pub compression: Compression,
    /// Public age keys, in addition to those of [`IDENTITY`]. The backup is encrypted if there is any key.
    #[serde(default)]
    pub recipients: Vec<String>,
    /// Whether [`IDENTITY`] must exist.
    #[serde(default)]
    pub identity: bool,
    /// In order of preference: healthy followers, learners that have caught up, the leader last. The first one that
    /// answers and has all acknowledged writes is used.
    pub members: Vec<MemberAddress>,
    /// Key of the object without extensions. The pod adds `.snap`, `.zst` and `.age`.
    pub key: String,
    /// Folder for later changes, for the manifest.
    #[serde(default)]
    pub changes: Option<String>,
    /// Set for an ExternalEtcd. Then `changes` is only the beginning of the folder's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub external: Option<ExternalSource>,
    /// The origin of the backup, for the manifest.
    pub origin: Origin,
    /// Size of the parts of an upload, which determines the memory use.
    #[serde(default = "eight_mebibytes")]
    pub part_bytes: usize,
    /// Seconds without progress after which a transfer is aborted.
    #[serde(default = "a_minute")]
    pub stall_seconds: u64,
}

#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct MemberAddress {
    pub name: String,
    /// For example `https://HOST:2379`.
    pub url: String,
    /// The name in the member's certificate.
    pub server_name: String,
}

impl MemberAddress {
    /// The certificate of a member outside of this operator's control is valid for the host in its URL.
    pub fn of_url(url: &str) -> Self {
        let host = url.split_once("://").map_or(url, |(_, rest)| rest);
        let host = host
            .rsplit_once(':')
            .filter(|(_, port)| !port.contains(']'))
            .map_or(host, |(host, _)| host);
        Self {
            name: url.into(),
            url: url.into(),
            server_name: host.trim_matches(['[', ']']).into(),
        }
    }

    pub fn endpoint(&self) -> Endpoint {
        Endpoint {
            url: self.url.clone(),
            server_name: self.server_name.clone(),
        }
    }
}

/// An etcd that may be restored or replaced without the operator's knowledge.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ExternalSource {
    /// The ID that the cluster must have, in hexadecimal.
    pub cluster_id: String,
    /// `http://HOST:PORT` of the recorder, which knows the current history.
    pub recorder: Option<String>,
}

/// The origin of a backup, in its manifest. Retention only considers backups of the same schedule.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Origin {
    pub namespace: String,
    pub cluster: String,
    /// UID of the EtcdCluster.
    pub cluster_uid: String,
    pub backup: String,
    /// UID of the EtcdBackup. A repeated attempt recognizes the result of an earlier one by it.
    pub backup_uid: String,
    /// `NAMESPACE/NAME` of the EtcdBackupSchedule that created the backup, if any.
    #[serde(default)]
    pub schedule: Option<String>,
}

/// Reads the manifest of a backup whose EtcdBackup has lost its status.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Lookup {
    pub target: BackupTarget,
    pub key: String,
    #[serde(default = "a_minute")]
    pub stall_seconds: u64,
}

/// Narrows the choice among the backups of a folder.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    pub history: Option<String>,
}

/// Downloads an object, and turns it into a verified snapshot file in an otherwise empty directory.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Fetch {
    pub target: BackupTarget,
    pub key: String,
    /// If set, `key` is a folder, and the backup is chosen from its catalog.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_folder: Option<Selection>,
    /// The artifact in the EtcdBackup's status. It is compared with the manifest.
    #[serde(default)]
    pub artifact: Option<Artifact>,
    /// Also fetch the changes after the backup, up to this revision or moment.
    #[serde(default)]
    pub until: Option<PointInTime>,
    #[serde(default)]
    pub identity: bool,
    /// Directory on the volume that the member will use.
    pub folder: String,
    /// Name of the final data directory in `folder`. If it exists, nothing is fetched.
    #[serde(default)]
    pub data_dir: Option<String>,
    #[serde(default = "a_minute")]
    pub stall_seconds: u64,
}

impl Fetch {
    /// Name of the snapshot in `folder`.
    pub const SNAPSHOT: &'static str = "restore.snapshot.db";
    /// Name of the data directory during the restore, until [`Request::Finish`] renames it.
    pub const RESTORING: &'static str = "restoring";
    /// Copy of the artifact next to the snapshot, for [`Request::Check`].
    pub const ARTIFACT: &'static str = "restore.artifact.json";
    /// Folder for the changes after the snapshot, and for the later snapshot that is made from them.
    pub const CHANGES: &'static str = "restore.changes";
}

/// Takes a snapshot of a running cluster into an otherwise empty directory. The file is the same as after a [`Fetch`].
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct FetchSnapshot {
    /// In order of preference, as in [`Take`].
    pub members: Vec<MemberAddress>,
    /// As in [`Fetch`].
    pub folder: String,
    #[serde(default)]
    pub data_dir: Option<String>,
    #[serde(default = "a_minute")]
    pub stall_seconds: u64,
}

/// Syncs `folder/restoring` to disk, renames it to `data_dir`, and deletes the snapshot.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct Finish {
    pub folder: String,
    pub data_dir: String,
}

/// Compares the revision, keys and HashKV of a temporary member in the same pod with the backup's.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Check {
    /// For example `http://127.0.0.1:2379`.
    pub url: String,
    pub artifact: Artifact,
    /// Seconds to wait until the member is ready.
    pub patience_seconds: u64,
    /// The store in which the backup is marked as unusable if the data differ.
    #[serde(default)]
    pub target: Option<BackupTarget>,
    /// Taffrail checks a snapshot of etcd. Their hashes differ once `etcdutl` has bumped the revision, because it leaves a
    /// record without a key that only etcd includes.
    #[serde(default)]
    pub is_other_implementation: bool,
}

/// Deletes the backups of one schedule that `retention` no longer keeps, and lists the others.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Prune {
    pub target: BackupTarget,
    /// Without it, nothing is deleted.
    #[serde(default)]
    pub retention: Option<BackupRetention>,
    /// The folder whose recoverable ranges are reported.
    #[serde(default)]
    pub folder: Option<String>,
    /// For an ExternalEtcd: key of the newest backup that this operator has made.
    #[serde(default)]
    pub external_after: Option<String>,
    /// As in [`Origin`].
    pub schedule: String,
    pub cluster_uid: String,
    /// Keys that are always kept: the newest verified backup, and one that is being restored.
    #[serde(default)]
    pub keep: Vec<String>,
    /// Keys of backups that failed their verification. They do not count for retention.
    #[serde(default)]
    pub unusable: Vec<String>,
    #[serde(default = "a_minute")]
    pub stall_seconds: u64,
}

/// Records the changes of a cluster and stores them, until it is stopped.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct StoreChanges {
    pub target: BackupTarget,
    pub compression: Compression,
    /// As in [`Take`].
    #[serde(default)]
    pub recipients: Vec<String>,
    #[serde(default)]
    pub identity: bool,
    /// Folder of the changes in the target.
    pub key: String,
    /// The folder that the files are written to.
    pub folder: String,
    /// An address of the whole cluster. Its members are also watched directly.
    pub cluster: MemberAddress,
    /// The ID that the cluster must have, in hexadecimal.
    pub cluster_id: String,
    /// For an ExternalEtcd: the backup that begins each history. Its `key` is the folder of the backups, and its
    /// `members` are watched instead of `cluster`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub base: Option<Take>,
    /// How long changes wait until they are written to a file: `500ms`.
    pub interval: String,
    /// Port of the page `/status`, which is a [`RecorderStatus`].
    pub status_port: u16,
    #[serde(default = "a_minute")]
    pub stall_seconds: u64,
}

impl StoreChanges {
    /// Returns `interval`, or zero if it is invalid.
    pub fn write_interval(&self) -> std::time::Duration {
        self.interval
            .parse::<jiff::SignedDuration>()
            .unwrap_or_default()
            .unsigned_abs()
    }
}

/// The page `/status` of a recorder.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase", default)]
pub struct RecorderStatus {
    #[serde(flatten)]
    pub changes: RecordedChanges,
    /// The stored changes since the last gap, whether or not they have a backup.
    pub run: Option<RecoverableRange>,
    /// For an ExternalEtcd: the folder of the current history.
    pub folder: String,
    /// How often that folder was found to have everything up to the cluster's revision.
    pub confirmations: u64,
    /// The recorder's `interval`, by which each confirmation may be delayed.
    pub interval_seconds: u64,
    /// The store's content after the first backup of that history.
    pub recoverable: Option<Recoverable>,
}

/// The result in the termination message, as one line of JSON.
#[derive(Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase", tag = "became")]
pub enum Outcome {
    Taken {
        artifact: Artifact,
    },
    Fetched {
        artifact: Option<Artifact>,
        snapshot_bytes: u64,
        /// What the restored cluster may lack.
        #[serde(default)]
        warning: Option<String>,
    },
    BackupChecked,
    Finished,
    Checked {
        verification: Verification,
    },
    /// Storing changes was stopped.
    ChangesStored,
    Pruned {
        /// As many keys as fit. `count` is always complete.
        keys: Vec<String>,
        count: usize,
        kept: usize,
        /// Backups that should be deleted, but the store does not allow it.
        #[serde(default)]
        refused: usize,
        /// Backups that retention ignored, because another operator may need them.
        #[serde(default)]
        held: usize,
        #[serde(default)]
        recoverable: Option<Recoverable>,
    },
    Failed {
        /// Reason for a condition, for example NoSuchBucket. See [`crate::Reason`].
        reason: String,
        /// What happened, and what to do.
        message: String,
        /// Another attempt would fail as well.
        permanent: bool,
    },
}

fn eight_mebibytes() -> usize {
    8 << 20
}

fn a_minute() -> u64 {
    60
}
