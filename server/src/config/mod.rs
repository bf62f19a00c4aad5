//! Converts the settings to a validated `Config`. The code below does not parse texts and has no defaults of its own.

mod addresses;
mod auth;
mod bootstrap;
mod discovery;
pub mod duration;
mod endpoint;
mod features;
mod http;
pub(crate) mod join;
mod listen;
mod tls;
mod tracing;
mod url;

use std::num::NonZero;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use taffrail_api::{ApiConfig, OverloadConfig, TracingConfig};
use taffrail_consensus::{ForceNewCluster, LogSizes, NodeSettings};
use taffrail_member::{
    AutoCompaction, CorruptionChecks, LEASE_CHECKPOINT_INTERVAL, Limits, MemberConfig, MembershipRules,
    QUOTA_DEFAULT_BYTES,
};

use crate::args::Settings;
use crate::memory::MemoryLimit;

pub use bootstrap::{BootstrapConfig, InitialMember, MemberAssignment, peers};
pub use discovery::{Discovery, InitialMembersSource, SrvDomain};
pub use endpoint::{Address, ListenEndpoint};
pub use features::ignored as ignored_features;
pub use join::join;
pub use listen::{Listen, advertised};
pub use tls::{AllowedNames, KeyPair, Offer, Security, TlsConfig, TlsVersion, pair};
pub use url::Url;

/// The etcd release whose behaviour is implemented.
pub const ETCD_VERSION: &str = "3.7.4";

#[derive(Debug, Clone)]
pub struct Config {
    pub data_dir: PathBuf,
    pub wal_dir: Option<PathBuf>,
    pub listen: Listen,
    pub tls: TlsConfig,
    pub bootstrap: BootstrapConfig,
    /// How the initial members are found if the flags do not name them.
    pub initial_members_source: InitialMembersSource,
    pub node: NodeSettings,
    pub member: MemberConfig,
    pub api: ApiConfig,
    pub connection_streams_max: u32,
    pub ping_interval: Option<Duration>,
    pub ping_timeout: Duration,
    pub reuse_port: bool,
    /// Compares the data with that of the other members before clients are served.
    pub initial_corrupt_check: bool,
    pub memory: MemoryLimit,
    /// Defragments at start if at least this much space can be freed. None disables it.
    pub start_defrag_threshold_bytes: Option<u64>,
    /// Samples allocations for heap profiles.
    pub sample_allocations: bool,
    /// Where traces are sent. None disables tracing.
    pub tracing: Option<TracingConfig>,
}

/// etcd's default and minimum.
const WATCH_PROGRESS_INTERVAL: Duration = Duration::from_secs(600);
const WATCH_PROGRESS_INTERVAL_MIN: Duration = Duration::from_millis(100);
const ELECTION_TIMEOUT_MAX: Duration = Duration::from_millis(50_000);

impl Config {
    /// Fails on the first invalid setting, with the name of its flag.
    pub fn new(settings: &Settings, version: Option<String>) -> Result<Config> {
        let name = settings.get("name").to_owned();
        let data_dir = settings.get("data-dir");
        let data_dir = if data_dir.is_empty() {
            format!("{name}.etcd")
        } else {
            data_dir.to_owned()
        };
        let wal_dir = settings.get("wal-dir");
        let (heartbeat_interval, election_timeout) = election(settings)?;
        settings.require_advertised_address()?;
        let tls = TlsConfig::new(settings)?;
        discovery::refuse_v2(settings)?;
        let version = compatibility_version(version)?;
        let features = features::table(settings, &version)?;
        let is_on = |name: &str| features.iter().any(|feature| feature.name == name && feature.enabled);
        let bootstrap = BootstrapConfig::new(settings, &name)?;
        let memory = memory_limit(number_flag(settings, "max-memory-bytes")?);
        let quota_bytes = quota(number_flag(settings, "quota-backend-bytes")?);
        let node = NodeSettings {
            force_new_cluster: bool_flag(settings, "force-new-cluster")?.then(|| ForceNewCluster {
                peer_urls: bootstrap.peer_urls.clone(),
                peer_urls_are_explicit: settings.is_given("initial-advertise-peer-urls"),
            }),
            heartbeat_interval,
            election_timeout,
            pre_vote: bool_flag(settings, "pre-vote")?,
            elect_early: bool_flag(settings, "initial-election-tick-advance")?,
            snapshot_count_entries: number_flag::<u64>(settings, "snapshot-count")?.max(1),
            snapshot_catchup_entries: number_flag(settings, "snapshot-catchup-entries")?,
            log: LogSizes::new(quota_bytes, memory.raft_buffers()),
            buffers: memory.raft_buffers(),
            unsafe_no_fsync: bool_flag(settings, "unsafe-no-fsync")?,
        };
        let api = ApiConfig {
            txn_ops_max: number_flag(settings, "max-txn-ops")?,
            storage_version: storage_version_of(&version),
            extensive_metrics: extensive(settings)?,
            warning_unary_request_duration: duration_flag(settings, "warning-unary-request-duration")?,
            stop_on_defrag: is_on("StopGRPCServiceOnDefrag"),
            http: http::new(settings)?,
            overload: overload(settings, memory)?,
            features: features.clone(),
        };
        let compact_hash_check_interval = compact_hash_check_interval(settings)?;
        let member = MemberConfig {
            name,
            client_urls: advertised(settings, "advertise-client-urls")?,
            version,
            // As in etcd (config.go, ReqTimeout).
            request_timeout: Duration::from_secs(5) + 2 * election_timeout,
            lease_ttl_min_s: lease_ttl_min_s(heartbeat_interval, election_timeout),
            lease_checkpoint_interval: is_on("LeaseCheckpoint").then_some(LEASE_CHECKPOINT_INTERVAL),
            election_timeout,
            auth: auth::auth(settings)?,
            limits: Limits {
                request_bytes_max: number_flag(settings, "max-request-bytes")?,
                ..Limits::default()
            },
            membership: MembershipRules {
                strict: bool_flag(settings, "strict-reconfig-check")?,
                learners_max: number_flag(settings, "max-learners")?,
            },
            quota_bytes,
            auto_compaction: auto_compaction(settings)?,
            warning_apply_duration: duration_flag(settings, "warning-apply-duration")?,
            watch_progress_interval: watch_progress_interval(settings)?,
            corruption_checks: CorruptionChecks {
                full: interval_flag(settings, "corrupt-check-time")?,
                compactions: is_on("CompactHashCheck").then_some(compact_hash_check_interval),
            },
            downgrade_check_interval: interval_flag(settings, "downgrade-check-time")?,
        };
        Ok(Config {
            data_dir: data_dir.into(),
            wal_dir: (!wal_dir.is_empty()).then(|| wal_dir.into()),
            listen: Listen::new(settings, &tls)?,
            tls,
            bootstrap,
            initial_members_source: InitialMembersSource::new(settings)?,
            node,
            member,
            api,
            connection_streams_max: number_flag(settings, "max-concurrent-streams")?,
            ping_interval: interval_flag(settings, "grpc-keepalive-interval")?,
            ping_timeout: duration_flag(settings, "grpc-keepalive-timeout")?,
            reuse_port: bool_flag(settings, "socket-reuse-port")?,
            initial_corrupt_check: is_on("InitialCorruptCheck"),
            memory,
            start_defrag_threshold_bytes: megabytes(settings, "bootstrap-defrag-threshold-megabytes")?,
            sample_allocations: bool_flag(settings, "enable-pprof")?,
            tracing: tracing::new(settings)?,
        })
    }
}

/// Returns etcd's minimum TTL: one and a half election timeouts, rounded up to whole seconds.
fn lease_ttl_min_s(heartbeat: Duration, election: Duration) -> i64 {
    let ticks = election.as_millis() / heartbeat.as_millis().max(1);
    let min_ms = (3 * ticks / 2) * heartbeat.as_millis();
    min_ms.div_ceil(1000) as i64
}

pub fn number_flag<T: std::str::FromStr>(settings: &Settings, name: &str) -> Result<T>
where
    T::Err: std::error::Error + Send + Sync + 'static,
{
    let text = settings.get(name);
    // Helm writes large numbers as 8.589934592e+09.
    let whole = text.parse::<f64>().ok().filter(|number| number.fract() == 0.0);
    let parsed = text.parse().or_else(|error| match whole {
        Some(whole) => format!("{whole:.0}").parse(),
        None => Err(error),
    });
    parsed.with_context(|| format!("--{name}={text} is not a number that fits"))
}

pub fn bool_flag(settings: &Settings, name: &str) -> Result<bool> {
    let text = settings.get(name);
    parse_bool(text).with_context(|| format!("--{name}={text}"))
}

pub fn parse_bool(text: &str) -> Result<bool> {
    match text.to_lowercase().as_str() {
        "1" | "t" | "true" | "y" | "yes" | "on" => Ok(true),
        "0" | "f" | "false" | "n" | "no" | "off" => Ok(false),
        _ => bail!("{text} is neither true nor false"),
    }
}

fn overload(settings: &Settings, memory: MemoryLimit) -> Result<OverloadConfig> {
    let requests_max = number_flag(settings, "max-requests")?;
    ensure!(requests_max > 0, "--max-requests must be >0");
    let long_reads_max = match number_flag(settings, "max-long-reads")? {
        0 => 2 * std::thread::available_parallelism().map_or(1, NonZero::get),
        given => given,
    };
    Ok(OverloadConfig {
        requests_max,
        long_reads_max,
        wait_max: duration_flag(settings, "max-request-wait")?,
        txn_parts_max: memory.txn_parts_max(),
        budget_bytes: memory.request_budget_bytes(),
    })
}

fn memory_limit(bytes: u64) -> MemoryLimit {
    MemoryLimit::new((bytes > 0).then_some(bytes))
}

/// Returns None for zero.
fn megabytes(settings: &Settings, name: &str) -> Result<Option<u64>> {
    let megabytes: u32 = number_flag(settings, name)?;
    Ok((megabytes > 0).then(|| u64::from(megabytes) << 20))
}

/// Returns an interval, or None for zero.
fn interval_flag(settings: &Settings, name: &str) -> Result<Option<Duration>> {
    Ok(Some(duration_flag(settings, name)?).filter(|pause| !pause.is_zero()))
}

fn compact_hash_check_interval(settings: &Settings) -> Result<Duration> {
    let name = "compact-hash-check-time";
    interval_flag(settings, name)?.with_context(|| format!("--{name} must be >0 (set to {})", settings.get(name)))
}

pub fn duration_flag(settings: &Settings, name: &str) -> Result<Duration> {
    let text = settings.get(name);
    duration::parse(text).with_context(|| format!("--{name}={text} is not a duration such as 300ms, 5s or 1h30m"))
}

/// Zero stands for the default, as in etcd.
fn watch_progress_interval(settings: &Settings) -> Result<Duration> {
    let interval = duration_flag(settings, "watch-progress-notify-interval")?;
    Ok(if interval.is_zero() {
        WATCH_PROGRESS_INTERVAL
    } else {
        interval.max(WATCH_PROGRESS_INTERVAL_MIN)
    })
}

fn election(settings: &Settings) -> Result<(Duration, Duration)> {
    let heartbeat = Duration::from_millis(number_flag(settings, "heartbeat-interval")?);
    let election = Duration::from_millis(number_flag(settings, "election-timeout")?);
    ensure!(!heartbeat.is_zero(), "--heartbeat-interval must be >0 (set to 0ms)");
    ensure!(!election.is_zero(), "--election-timeout must be >0 (set to 0ms)");
    ensure!(
        heartbeat * 5 <= election,
        "--election-timeout[{}ms] should be at least as 5 times as --heartbeat-interval[{}ms]",
        election.as_millis(),
        heartbeat.as_millis()
    );
    let max_ms = ELECTION_TIMEOUT_MAX.as_millis();
    ensure!(
        election <= ELECTION_TIMEOUT_MAX,
        "--election-timeout[{}ms] is too long, and should be set less than {max_ms}ms",
        election.as_millis()
    );
    Ok((heartbeat, election))
}

fn quota(bytes: i64) -> Option<u64> {
    match bytes {
        0 => Some(QUOTA_DEFAULT_BYTES),
        bytes => u64::try_from(bytes).ok(),
    }
}

fn auto_compaction(settings: &Settings) -> Result<AutoCompaction> {
    let keep = settings.get("auto-compaction-retention");
    let mode = settings.get("auto-compaction-mode");
    if keep.is_empty() || keep == "0" {
        ensure!(
            matches!(mode, "periodic" | "revision"),
            "unknown auto-compaction-mode {mode:?}"
        );
        return Ok(AutoCompaction::Off);
    }
    let wrong = || format!("error parsing --auto-compaction-retention={keep}");
    match (mode, keep.parse::<i64>()) {
        ("revision", revisions) => Ok(AutoCompaction::Revision(revisions.with_context(wrong)?)),
        // A number without a unit means hours.
        ("periodic", Ok(hours)) => Ok(AutoCompaction::Periodic(Duration::from_secs(
            3600 * u64::try_from(hours).with_context(wrong)?,
        ))),
        ("periodic", Err(_)) => Ok(AutoCompaction::Periodic(duration::parse(keep).with_context(wrong)?)),
        _ => bail!("unknown auto-compaction-mode {mode:?}"),
    }
}

fn extensive(settings: &Settings) -> Result<bool> {
    match settings.get("metrics") {
        "basic" => Ok(false),
        "extensive" => Ok(true),
        other => bail!("--metrics={other} is neither basic nor extensive"),
    }
}

fn compatibility_version(version: Option<String>) -> Result<String> {
    let version = version.unwrap_or_else(|| ETCD_VERSION.to_owned());
    let parts: Vec<_> = version.split('.').map(str::parse::<u32>).collect();
    ensure!(
        parts.len() == 3 && parts.iter().all(Result::is_ok),
        "ETCD_COMPATIBILITY_VERSION={version} is not a version such as {ETCD_VERSION}"
    );
    Ok(version)
}

/// The storage format can change only with a minor version.
pub fn storage_version_of(version: &str) -> String {
    version
        .rsplit_once('.')
        .map_or_else(|| version.to_owned(), |(minor, _)| format!("{minor}.0"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(words: &[&str]) -> Result<Config> {
        let settings = Settings::of(words)?;
        Config::new(&settings, None)
    }

    #[test]
    fn no_flags_give_etcds_defaults() {
        let config = config(&[]).expect("valid");
        assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
        assert_eq!(config.member.quota_bytes, Some(2 << 30));
        // Tests and the simulation get the default of the type.
        assert_eq!(
            config.member.limits.request_bytes_max,
            Limits::default().request_bytes_max
        );
        assert_eq!(config.member.lease_ttl_min_s, 2);
        assert_eq!(config.member.request_timeout, Duration::from_secs(7));
        assert_eq!(config.api.storage_version, "3.7.0");
        assert_eq!(config.member.auto_compaction, AutoCompaction::Off);
    }

    #[test]
    fn retention_is_hours_a_duration_or_revisions() {
        let of = |words: &[&str]| config(words).expect("valid").member.auto_compaction;
        let hour = AutoCompaction::Periodic(Duration::from_secs(3600));
        assert_eq!(of(&["--auto-compaction-retention=1"]), hour);
        assert_eq!(of(&["--auto-compaction-retention=60m"]), hour);
        let revisions = of(&["--auto-compaction-mode=revision", "--auto-compaction-retention=1000"]);
        assert_eq!(revisions, AutoCompaction::Revision(1000));
    }

    #[test]
    fn watch_progress_interval_has_a_minimum_and_zero_is_the_default() {
        let of = |value: &str| {
            let flag = format!("--watch-progress-notify-interval={value}");
            config(&[&flag]).expect("valid").member.watch_progress_interval
        };
        assert_eq!(of("0s"), Duration::from_secs(600));
        assert_eq!(of("1ms"), Duration::from_millis(100));
        assert_eq!(of("5s"), Duration::from_secs(5));
    }

    #[test]
    fn a_flag_with_its_default_counts_as_given() {
        let words = [
            "--listen-client-urls=http://0.0.0.0:2379",
            "--advertise-client-urls=http://localhost:2379",
        ];
        config(&words).expect("valid");
    }

    #[test]
    fn errors_name_the_invalid_flag() {
        for (words, text) in [
            (&["--snapshot-count=x"][..], "--snapshot-count=x"),
            (
                &["--heartbeat-interval=300"],
                "--election-timeout[1000ms] should be at least as 5 times",
            ),
            (&["--election-timeout=60000"], "is too long"),
            (
                &["--listen-client-urls=http://127.0.0.1:1"],
                "--advertise-client-urls is required",
            ),
            (&["--metrics=all"], "--metrics=all"),
            (&["--auto-compaction-mode=never"], "unknown auto-compaction-mode"),
            (&["--watch-progress-notify-interval=soon"], "is not a duration"),
            (&["--unsafe-no-fsync=maybe"], "neither true nor false"),
            (&["--enable-grpc-gateway=maybe"], "neither true nor false"),
            (&["--cors=example.com"], "--cors=example.com"),
            (
                &["--compact-hash-check-time=0s"],
                "--compact-hash-check-time must be >0 (set to 0s)",
            ),
            (&["--feature-gates=NoSuch=true"], "unrecognized feature gate: NoSuch"),
        ] {
            let error = format!("{:#}", config(words).expect_err(text));
            assert!(error.contains(text), "{error}");
        }
    }

    #[test]
    fn a_negative_quota_disables_it() {
        assert_eq!(
            config(&["--quota-backend-bytes=-1"]).expect("valid").member.quota_bytes,
            None
        );
    }
}
