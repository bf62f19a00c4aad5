//! Labels and annotations of the objects of a cluster.

/// Label of all objects that the operator created.
pub const MANAGED_BY: &str = "app.kubernetes.io/managed-by";
pub const MANAGER: &str = "taffrail-operator";
/// Label with the value `etcd`.
pub const APP: &str = "app.kubernetes.io/name";
/// Label: name of the EtcdCluster that the object belongs to.
pub const CLUSTER: &str = "etcd.taffrail.dev/cluster";
/// Label: UID of that EtcdCluster. It distinguishes its objects from those of a deleted cluster with the same name.
pub const CLUSTER_UID: &str = "etcd.taffrail.dev/cluster-uid";
/// Label: name of the EtcdMember that the object belongs to.
pub const MEMBER: &str = "etcd.taffrail.dev/member";
/// Label of pods: `voter`, `learner`, or `fenced` after a loss of data. Disruption budgets only count voters.
pub const ROLE: &str = "etcd.taffrail.dev/role";
/// Annotation of pods: hash of the configuration that the pod was built from. If it differs, the pod must be replaced.
pub const POD_HASH: &str = "etcd.taffrail.dev/pod-hash";
/// Annotation of pods: the generation of the EtcdCluster's spec that the pod was last up to date with.
pub const GENERATION: &str = "etcd.taffrail.dev/generation";
/// Annotation of an EtcdMember: replace it with a new member. The value is shown as the reason.
pub const REPLACE: &str = "etcd.taffrail.dev/replace";
/// Annotation of an EtcdCluster without a quorum: the member whose data are used for the recovery.
pub const RECOVER_FROM: &str = "etcd.taffrail.dev/recover-from";
/// Annotation of an EtcdCluster whose quorum is being recovered, effective until the survivor starts alone: `cancel`
/// starts all members again unchanged, `without-copy` continues without a copy of the survivor's data if no second
/// volume can be provisioned.
pub const RECOVERY: &str = "etcd.taffrail.dev/recovery";
/// Annotation of a running EtcdCluster: the EtcdBackup to roll back to. The operator replaces it with an EtcdRollback.
pub const ROLL_BACK_TO: &str = "etcd.taffrail.dev/roll-back-to";
/// Together with [`ROLL_BACK_TO`]: any text. A request with the same text is carried out only once, even if it is
/// applied again.
pub const ROLL_BACK_REQUEST: &str = "etcd.taffrail.dev/roll-back-request";
/// Together with [`ROLL_BACK_TO`]: the last revision or moment to restore, from the changes after that backup.
pub const ROLL_BACK_UNTIL: &str = "etcd.taffrail.dev/roll-back-until";
/// Together with [`ROLL_BACK_TO`]: the EtcdCluster that the backup belongs to, if it is another one.
pub const BACKUP_OF: &str = "etcd.taffrail.dev/backup-of";
/// Together with [`RECOVER_FROM`] or [`ROLL_BACK_TO`]: the cluster's name, to confirm that newer data will be lost. With
/// `NAME/STATE` the confirmation holds only for that state: the cluster's ID for a roll-back, or the time since which
/// the quorum is lost for a recovery.
pub const ACCEPT_DATA_LOSS: &str = "etcd.taffrail.dev/accept-data-loss";
/// Annotation of an EtcdCluster: the operator's copy of `status.handledRequests`, for tools that restore no status.
pub const HANDLED_REQUESTS: &str = "etcd.taffrail.dev/handled-requests";
/// Annotation of an EtcdMember: hash of the configuration for which the operator restarted it last.
pub const RESTARTED_FOR: &str = "etcd.taffrail.dev/restarted-for";
/// Annotation of a volume claim that is kept for people and used by no member. The value is the reason.
pub const KEPT: &str = "etcd.taffrail.dev/kept";
/// Together with [`KEPT`]: when the retention period began. Without it, the operator does not delete the claim.
pub const KEPT_SINCE: &str = "etcd.taffrail.dev/kept-since";
/// Annotation of an EtcdCluster: each new value retries a failed rollout.
pub const RETRY_ROLLOUT: &str = "etcd.taffrail.dev/retry-rollout";
/// Label of an EtcdBackup: the EtcdBackupSchedule that created it.
pub const SCHEDULE: &str = "etcd.taffrail.dev/schedule";
/// Annotation of an EtcdBackup: its name and the key of its stored object, as `NAME/KEY`. If the EtcdBackup is recreated
/// without its status, it refers to that object again instead of taking a new backup.
pub const STORED_AS: &str = "etcd.taffrail.dev/stored-as";
/// Label of EtcdBackups that a schedule has created: the name of their cluster.
pub const BACKED_UP: &str = "etcd.taffrail.dev/backed-up";
/// Label of Jobs and pods: UID of the EtcdBackup, EtcdBackupSchedule or EtcdCluster that they work for.
pub const WORK_OF: &str = "etcd.taffrail.dev/work-of";
/// Together with [`WORK_OF`]: take, verify, prune, record or adopt.
pub const WORK: &str = "etcd.taffrail.dev/work";
/// Together with [`WORK_OF`]: number of the Job, beginning with 1. Another Job is created only if the result of the
/// last one was lost.
pub const ROUND: &str = "etcd.taffrail.dev/round";
/// Annotation of the pod that takes over a running cluster: with any value, the clients are moved.
pub const SWITCH: &str = "etcd.taffrail.dev/switch";
/// Label of an EtcdDefragmentation that the operator created: `policy` or `nospace`.
pub const CAUSE: &str = "etcd.taffrail.dev/cause";
/// Annotation of an EtcdUser or EtcdRole: with `true` it may take over an existing user or role in etcd that no object
/// manages.
pub const ADOPT: &str = "etcd.taffrail.dev/adopt";
