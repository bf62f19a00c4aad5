//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use taffrail_changes::parse_time;
use taffrail_crds::PointInTime;

use crate::target::TargetFlags;

const EXIT_CODES: &str = "\
Exit codes:
  0  success; without --wait, the request was accepted
  1  the operation failed
  2  the command line or the requested object is invalid
  3  a named object does not exist, or the CRDs are not installed
  4  permission denied
  5  the API server, a member or the object store does not answer
  6  --timeout expired; the operation continues in the cluster";

const CREDENTIALS: &str = "\
Credentials come from the environment, or from the machine's cloud identity:
  S3     AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN, AWS_REGION, AWS_ENDPOINT_URL
  GCS    GOOGLE_APPLICATION_CREDENTIALS
  Azure  AZURE_STORAGE_ACCOUNT_KEY, AZURE_STORAGE_SAS_TOKEN, or AZURE_CLIENT_ID with its secret and tenant";

/// Shows and manages etcd clusters of the Taffrail operator.
#[derive(Parser, Debug)]
#[command(name = "kubectl-taffrail", bin_name = "kubectl taffrail", version, after_help = EXIT_CODES)]
pub struct Arguments {
    #[command(flatten)]
    pub at: ConnectionFlags,
    #[command(subcommand)]
    pub command: Command,
}

/// Kubernetes cluster and namespace.
#[derive(Args, Clone, Debug, Default)]
pub struct ConnectionFlags {
    /// Namespace. Default: the namespace of the context.
    #[arg(short, long, global = true)]
    pub namespace: Option<String>,
    /// Context of the kubeconfig. Default: the current context.
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// Path of the kubeconfig. Default: KUBECONFIG, then ~/.kube/config, then the pod's service account.
    #[arg(long, global = true)]
    pub kubeconfig: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    #[command(flatten)]
    OfCluster(ClusterCommand),
    /// Lists the backups in a bucket or directory, and the moments that can be restored. Needs no Kubernetes.
    #[command(after_help = CREDENTIALS)]
    Backups(BackupsFlags),
    /// Creates a snapshot file of a time or revision from the backups in a bucket or directory. Needs no Kubernetes.
    #[command(after_help = CREDENTIALS)]
    Download(DownloadFlags),
    /// Prints a script that lets kubectl complete the command line of this plugin.
    ///
    /// Save it as an executable file `kubectl_complete-taffrail` in a directory of your PATH.
    Completion,
    /// Writes the manual pages, for packages.
    #[command(hide = true)]
    ManualPages { directory: PathBuf },
}

#[derive(Subcommand, Debug)]
pub enum ClusterCommand {
    /// Shows members, conditions, certificates and backups as the operator last reported them.
    Status(StatusFlags),
    /// Creates an EtcdBackup of a cluster.
    Backup(Box<BackupFlags>),
    /// Creates a new EtcdCluster from a backup. Never changes an existing one.
    Restore(Box<RestoreFlags>),
    /// Rolls a running cluster back to a backup: all later writes are lost, the old volumes are kept.
    RollBack(RollBackFlags),
    /// Creates an EtcdDefragmentation of a cluster, which frees unused disk space on one member at a time.
    Defragment(DefragmentFlags),
    /// Transfers leadership to another member. Forwards a port to the leader's pod.
    MoveLeader(MoveLeaderFlags),
    /// Shows which clients and which keys cause the load of a cluster. Needs permission to forward ports and to read
    /// the Secret with the client certificate.
    Top(TopFlags),
    /// Prints the logs of a cluster's members, with the member's name in front of each line.
    Logs(LogsFlags),
    /// Collects the objects, events and logs of a cluster and its operator for support, without Secrets.
    Report(ReportFlags),
}

#[derive(Args, Debug)]
pub struct BackupsFlags {
    /// A directory, s3://BUCKET/PATH, gs://BUCKET/PATH or azure://ACCOUNT/CONTAINER/PATH. Subfolders are included.
    pub location: String,
    /// Output format. JSON includes each backup.
    #[arg(short, long, value_enum, default_value = "text")]
    pub output: OutputFormat,
}

#[derive(Args, Debug)]
pub struct DownloadFlags {
    /// The folder of one schedule, as `backups` prints it: s3://BUCKET/PREFIX/NAMESPACE/CLUSTER/SCHEDULE.
    pub location: String,
    /// The snapshot file to create.
    pub file: PathBuf,
    /// The last moment to include: 2026-12-21T10:15:00Z, "2026-12-21 11:15 +01:00" or "10m ago". Default: everything
    /// that is stored.
    #[arg(long, value_parser = parse_time)]
    pub time: Option<Timestamp>,
    /// The last revision to include.
    #[arg(long, conflicts_with = "time", value_parser = clap::value_parser!(i64).range(1..))]
    pub revision: Option<i64>,
    /// The history to use, as `backups` prints it. Needed only if several have the moment.
    #[arg(long)]
    pub history: Option<String>,
    /// A file with the secret age keys of encrypted backups.
    #[arg(short, long, value_name = "FILE")]
    pub identity: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct StatusFlags {
    /// An EtcdCluster. Default: all in the namespace, one line each.
    pub cluster: Option<String>,
    /// All namespaces.
    #[arg(short = 'A', long, conflicts_with = "cluster")]
    pub all_namespaces: bool,
    /// Also query the members: revisions, sizes, alarms. Needs permission to forward ports and to read the Secret with
    /// the client certificate.
    #[arg(long, requires = "cluster")]
    pub live: bool,
    /// Secret with the client certificate for --live. Default: the cluster's client Secret.
    #[arg(long, requires = "live")]
    pub secret: Option<String>,
    /// Output format.
    #[arg(short, long, value_enum, default_value = "text")]
    pub output: OutputFormat,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    Text,
    Json,
}

/// Whether to wait for the end of an operation.
#[derive(Args, Clone, Debug)]
pub struct WaitFlags {
    /// Wait until the operation has finished. The exit code shows the result.
    #[arg(short, long)]
    pub wait: bool,
    /// Maximum time to wait: 90s, 10m, 2h.
    #[arg(long, default_value = "1h", value_parser = duration, requires = "wait")]
    pub timeout: Duration,
}

impl WaitFlags {
    /// Returns the flags with the time that is left.
    pub fn after(&self, elapsed: Duration) -> Self {
        Self {
            wait: self.wait,
            timeout: self.timeout.saturating_sub(elapsed),
        }
    }
}

#[derive(Args, Debug)]
pub struct BackupFlags {
    pub cluster: String,
    /// Name of the EtcdBackup. Default: the cluster's name with the time.
    #[arg(long)]
    pub name: Option<String>,
    /// Use the target and settings of this EtcdBackupSchedule. Default without a target: the cluster's only schedule.
    #[arg(long, conflicts_with = "target")]
    pub schedule: Option<String>,
    #[command(flatten)]
    pub target: TargetFlags,
    /// Verify the backup by restoring it to a temporary member.
    #[arg(long)]
    pub verify: bool,
    /// Print the object instead of creating it.
    #[arg(long, conflicts_with = "wait")]
    pub dry_run: bool,
    #[command(flatten)]
    pub wait: WaitFlags,
}

#[derive(Args, Debug)]
#[group(id = "from", required = true, multiple = false, args = ["from_backup", "from_schedule", "from_endpoints"])]
pub struct RestoreFlags {
    /// Name of the new EtcdCluster.
    pub new_cluster: String,
    /// An EtcdBackup in the namespace.
    #[arg(long)]
    pub from_backup: Option<String>,
    /// An EtcdBackupSchedule in the namespace, of which the newest good backup is used.
    #[arg(long)]
    pub from_schedule: Option<String>,
    #[command(flatten)]
    pub until: PointInTimeFlags,
    /// URLs of a running cluster, comma-separated. It must be reachable from pods.
    #[arg(long, value_delimiter = ',', value_name = "URLS")]
    pub from_endpoints: Vec<String>,
    /// Secret with ca.crt, tls.crt and tls.key for these endpoints.
    #[arg(long, conflicts_with_all = ["from_backup", "from_schedule"], value_name = "SECRET")]
    pub client_secret: Option<String>,
    /// Secret with username and password of root on that cluster, if it uses authentication.
    #[arg(long, conflicts_with_all = ["from_backup", "from_schedule"], value_name = "SECRET")]
    pub root_secret: Option<String>,
    /// Copy the spec of this EtcdCluster.
    #[arg(long)]
    pub like: Option<String>,
    /// Number of members. Default: that of --like, or 3.
    #[arg(long)]
    pub replicas: Option<i32>,
    /// Size of each volume. Default: that of --like, or 8Gi.
    #[arg(long)]
    pub size: Option<String>,
    /// Print the object instead of creating it.
    #[arg(long, conflicts_with = "wait")]
    pub dry_run: bool,
    #[command(flatten)]
    pub wait: WaitFlags,
}

/// Changes after a backup are restored, too. Its schedule must record them.
#[derive(Args, Debug)]
pub struct PointInTimeFlags {
    /// Also restore the changes after the backup, up to this revision. Its schedule must record changes.
    #[arg(long, conflicts_with = "time")]
    pub revision: Option<i64>,
    /// Also restore the changes after the backup, up to this moment, such as 2026-12-21T10:15:00Z or "10m ago".
    /// In the future: everything that is stored.
    #[arg(long, value_parser = parse_time)]
    pub time: Option<Timestamp>,
}

impl PointInTimeFlags {
    pub fn get(&self) -> Option<PointInTime> {
        let time = self.time.map(MicroTime);
        (self.revision.is_some() || time.is_some()).then_some(PointInTime {
            revision: self.revision,
            time,
        })
    }
}

#[derive(Args, Debug)]
pub struct RollBackFlags {
    pub cluster: String,
    /// The EtcdBackup to roll back to. Default with --revision or --time: the newest one from before.
    #[arg(long, value_name = "BACKUP", required_unless_present_any = ["revision", "time", "cancel"])]
    pub to: Option<String>,
    #[command(flatten)]
    pub until: PointInTimeFlags,
    /// Choose the backup from the store of this EtcdBackupSchedule. Default: the cluster's only schedule that records
    /// changes.
    #[arg(long, conflicts_with_all = ["to", "cancel"])]
    pub schedule: Option<String>,
    /// The history to restore, if several have the revision or time.
    #[arg(long, conflicts_with_all = ["to", "cancel"])]
    pub history: Option<String>,
    /// Repeat the cluster's name to confirm that everything written after the backup will be lost.
    #[arg(long, value_name = "CLUSTER", required_unless_present = "cancel")]
    pub accept_data_loss: Option<String>,
    /// Cancel the cluster's rollback, if it has not begun to stop members.
    #[arg(long, conflicts_with_all = ["to", "revision", "time", "accept_data_loss", "dry_run", "wait"])]
    pub cancel: bool,
    /// Print the EtcdRollback instead of creating it.
    #[arg(long, conflicts_with = "wait")]
    pub dry_run: bool,
    #[command(flatten)]
    pub wait: WaitFlags,
}

#[derive(Args, Debug)]
pub struct DefragmentFlags {
    pub cluster: String,
    /// Name of the EtcdDefragmentation. Default: the cluster's name with the time.
    #[arg(long)]
    pub name: Option<String>,
    /// Skip members with fewer free bytes: 256Mi.
    #[arg(long)]
    pub min_free_bytes: Option<String>,
    /// Skip members with a lower percentage of free space.
    #[arg(long)]
    pub min_free_percent: Option<i32>,
    /// Print the object instead of creating it.
    #[arg(long, conflicts_with = "wait")]
    pub dry_run: bool,
    #[command(flatten)]
    pub wait: WaitFlags,
}

#[derive(Args, Debug)]
pub struct MoveLeaderFlags {
    pub cluster: String,
    /// The new leader. Default: a healthy voter.
    #[arg(long, value_name = "MEMBER")]
    pub to: Option<String>,
    /// Secret with `ca.crt`, `tls.crt` and `tls.key`. Default: the cluster's client Secret, or the operator's if
    /// authentication is enabled.
    #[arg(long)]
    pub secret: Option<String>,
}

#[derive(Args, Debug)]
pub struct TopFlags {
    pub cluster: String,
    /// Sort order.
    #[arg(long, value_enum, default_value = "requests")]
    pub by: TopOrder,
    /// Maximum number of clients and of key prefixes to show.
    #[arg(long, default_value_t = 10)]
    pub lines: usize,
    /// Duration of the measurement: 5s, 1m.
    #[arg(long, default_value = "5s", value_parser = duration)]
    pub interval: Duration,
    /// Secret with `ca.crt`, `tls.crt` and `tls.key`. Default: the cluster's client Secret.
    #[arg(long)]
    pub secret: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum TopOrder {
    Requests,
    Bytes,
    Watchers,
}

#[derive(Args, Debug)]
pub struct LogsFlags {
    pub cluster: String,
    /// A member. Default: all members.
    pub member: Option<String>,
    /// Print new lines as they are written.
    #[arg(short, long)]
    pub follow: bool,
    /// Only print lines newer than this: 90s, 10m, 2h.
    #[arg(long, value_parser = duration)]
    pub since: Option<Duration>,
    /// Number of old lines to print per member. Default: all.
    #[arg(long)]
    pub tail: Option<i64>,
    /// Print the log of the container before its last restart.
    #[arg(short, long, conflicts_with = "follow")]
    pub previous: bool,
}

#[derive(Args, Debug)]
pub struct ReportFlags {
    pub cluster: String,
    /// File to create. Default: taffrail-report-CLUSTER-TIME.tar.gz in the current directory. An existing file is not
    /// overwritten.
    #[arg(short, long, value_name = "FILE")]
    pub output: Option<PathBuf>,
    /// Namespace of the operator. Default: search all namespaces for its pods.
    #[arg(long)]
    pub operator_namespace: Option<String>,
    /// Maximum bytes per container log. Older lines are dropped.
    #[arg(long, default_value_t = 8 << 20, value_parser = clap::value_parser!(u64).range(1024..=1 << 28))]
    pub log_bytes_max: u64,
}

fn duration(text: &str) -> Result<Duration, String> {
    let span: jiff::SignedDuration = text.parse().map_err(|error: jiff::Error| error.to_string())?;
    let duration = Duration::try_from(span).map_err(|_| "must not be negative".to_owned())?;
    if duration.is_zero() {
        return Err("must not be zero".into());
    }
    Ok(duration)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    fn parse(line: &str) -> Result<Arguments, clap::Error> {
        Arguments::try_parse_from(line.split_whitespace())
    }

    #[test]
    fn command_line_definition_is_valid() {
        Arguments::command().debug_assert();
        for good in [
            "k status",
            "k -n a status demo --live -o json",
            "k backup demo --schedule nightly --wait --timeout 10m",
            "k backup demo --s3-bucket b --credentials keys --verify",
            "k restore two --from-schedule nightly --like demo",
            "k restore two --from-endpoints https://a:2379,https://b:2379 --client-secret a",
            "k roll-back demo --to b --accept-data-loss demo",
            "k logs demo -f --since 10m",
            "k top demo --by bytes --lines 3 --interval 1m",
        ] {
            parse(good).unwrap_or_else(|error| panic!("{good}: {error}"));
        }
    }

    #[test]
    fn contradictory_arguments_are_rejected() {
        for bad in [
            "k status demo -A",
            "k status --live",
            "k backup demo --schedule s --s3-bucket b",
            "k backup demo --s3-bucket b --volume v",
            "k backup demo --timeout 10m",
            "k restore two",
            "k restore two --from-backup b --from-schedule s",
            "k restore two --from-backup b --client-secret a",
            "k roll-back demo --to b",
            "k logs demo --since 0s",
        ] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}
