//! The command line. Every flag can also be set by an environment variable.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};
use taffrail_worker::run::BackupFlags;

use crate::defaults::MemberDefaults;
use crate::state::context::OperatorSettings;

/// Kubernetes operator for etcd clusters.
#[derive(Parser, Debug)]
#[command(name = "taffrail-operator", version)]
pub struct Arguments {
    #[command(subcommand)]
    pub command: Option<Command>,
    #[command(flatten)]
    pub run: Run,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Runs the operator. This is the default.
    Run,
    /// Prints the CustomResourceDefinitions as YAML.
    Crd,
    /// Prints the RBAC roles that the operator needs as YAML.
    Rbac {
        /// Prints a Role for single namespaces instead of a ClusterRole.
        #[arg(long)]
        namespaced: bool,
    },
    /// Copies a data directory, and marks the copy as complete once it is synced to disk.
    Copy { from: PathBuf, to: PathBuf },
    /// Executes one step of a backup or restore, as described by TAFFRAIL_REQUEST or a file. Exits with code 78 if the
    /// failure is permanent.
    Backup(BackupFlags),
}

#[derive(Args, Clone, Debug)]
pub struct Run {
    /// Namespaces to watch for EtcdClusters, separated by commas. Default: all.
    #[arg(
        long,
        env = "TAFFRAIL_OPERATOR_WATCH_NAMESPACES",
        value_delimiter = ',',
        global = true
    )]
    pub watch_namespaces: Vec<String>,
    /// Image of the members of EtcdClusters without `spec.image`, of the same release as the operator:
    /// registry.example.com/taffrail:0.1.0.
    #[arg(long, env = "TAFFRAIL_OPERATOR_MEMBER_IMAGE", global = true)]
    pub member_image: Option<String>,
    /// The same without a tag, which is the release of the operator. Name of an earlier version.
    #[arg(long, env = "TAFFRAIL_OPERATOR_IMAGE_REPOSITORY", global = true, hide = true)]
    pub image_repository: Option<String>,
    /// The operator's own image, which runs backups and restores, and copies volumes before a quorum recovery.
    #[arg(long, env = "TAFFRAIL_OPERATOR_OPERATOR_IMAGE", global = true)]
    pub operator_image: Option<String>,
    /// DNS domain of the Kubernetes cluster. Default: the domain in /etc/resolv.conf.
    #[arg(long, env = "TAFFRAIL_OPERATOR_CLUSTER_DOMAIN", global = true)]
    pub cluster_domain: Option<String>,
    /// Members listen on IPv6 addresses, and on IPv4 addresses where both exist.
    #[arg(long, env = "TAFFRAIL_OPERATOR_IPV6", global = true)]
    pub ipv6: bool,
    /// Elects a leader, so that only one of several operators acts at a time.
    #[arg(long, env = "TAFFRAIL_OPERATOR_LEADER_ELECT", global = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", default_value_t = false, action = clap::ArgAction::Set)]
    pub leader_elect: bool,
    /// Namespace of the Lease for leader election. Default: the operator's own namespace.
    #[arg(long, env = "TAFFRAIL_OPERATOR_LEASE_NAMESPACE", global = true)]
    pub lease_namespace: Option<String>,
    #[arg(long, env = "TAFFRAIL_OPERATOR_HEALTH_ADDRESS", default_value = ":8081", value_parser = address, global = true)]
    pub health_address: SocketAddr,
    #[arg(long, env = "TAFFRAIL_OPERATOR_METRICS_ADDRESS", default_value = ":8080", value_parser = address, global = true)]
    pub metrics_address: SocketAddr,
    /// Log level: error, warn, info, debug or trace, also per module: `info,taffrail_operator=debug`.
    #[arg(long, env = "TAFFRAIL_OPERATOR_LOG_LEVEL", default_value = "info", global = true)]
    pub log_level: String,
    #[arg(
        long,
        env = "TAFFRAIL_OPERATOR_LOG_FORMAT",
        default_value = "json",
        value_enum,
        global = true
    )]
    pub log_format: LogFormat,
    /// Interval between two reconciles of a cluster without changes: 90s, 5m, 1h.
    #[arg(long, env = "TAFFRAIL_OPERATOR_RESYNC", default_value = "5m", value_parser = duration, global = true)]
    pub resync: Duration,
    /// Interval between two health checks of a member.
    #[arg(long, env = "TAFFRAIL_OPERATOR_HEALTH_INTERVAL", default_value = "5s", value_parser = duration, global = true)]
    pub health_interval: Duration,
    /// Time that applications get to load a new CA before it signs, and to drop the old one afterwards.
    #[arg(long, env = "TAFFRAIL_OPERATOR_AUTHORITY_OVERLAP", default_value = "24h", value_parser = duration, global = true)]
    pub authority_overlap: Duration,
    /// Clusters that are reconciled at the same time.
    #[arg(long, env = "TAFFRAIL_OPERATOR_CONCURRENCY", default_value_t = 8, global = true)]
    pub concurrency: u16,
    /// Clusters whose members may restart at the same time because of a new operator release. A cluster counts until
    /// all its members are healthy again, so that a bad release cannot reach them all.
    #[arg(long, env = "TAFFRAIL_OPERATOR_CLUSTERS_DISTURBED_MAX", default_value_t = OperatorSettings::default().clusters_disturbed_max, global = true)]
    pub clusters_disturbed_max: usize,
    /// Defaults for the members of all clusters, as YAML or JSON: imagePullSecrets, tolerations, nodeSelector,
    /// priorityClassName, resources, labels, annotations, storageClassName. The settings of an EtcdCluster take
    /// precedence.
    #[arg(long, env = "TAFFRAIL_OPERATOR_MEMBER_DEFAULTS", value_parser = MemberDefaults::parse, default_value = "{}", hide_default_value = true, global = true)]
    pub member_defaults: MemberDefaults,
    /// Leaves the user ID of pods to the platform, as OpenShift requires.
    #[arg(long, env = "TAFFRAIL_OPERATOR_PLATFORM_USERS", global = true)]
    pub platform_users: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum LogFormat {
    Json,
    Text,
}

impl Run {
    /// `resolv_conf`: the content of `/etc/resolv.conf`.
    pub fn settings(&self, resolv_conf: &str) -> OperatorSettings {
        let domain = self.cluster_domain.clone().or_else(|| domain_in(resolv_conf));
        let default = OperatorSettings::default();
        OperatorSettings {
            namespace: self.lease_namespace.clone(),
            member_image: self.member_image(),
            operator_image: self.operator_image.clone().filter(|image| !image.is_empty()),
            cluster_domain: domain.unwrap_or(default.cluster_domain),
            ipv6: self.ipv6,
            authority_overlap: self.authority_overlap,
            resync: self.resync,
            clusters_disturbed_max: self.clusters_disturbed_max.max(1),
            member_defaults: self.member_defaults.clone(),
            platform_users: self.platform_users,
        }
    }

    fn member_image(&self) -> Option<String> {
        let named = self.member_image.clone().filter(|image| !image.is_empty());
        let repository = self.image_repository.as_ref().filter(|name| !name.is_empty());
        named.or_else(|| Some(format!("{}:{}", repository?, env!("CARGO_PKG_VERSION"))))
    }

    /// Returns the namespaces to watch. None stands for all of them.
    pub fn namespaces(&self) -> Vec<Option<String>> {
        let named = self
            .watch_namespaces
            .iter()
            .map(|name| name.trim())
            .filter(|name| !name.is_empty());
        let mut named: Vec<_> = named.map(|name| Some(name.to_owned())).collect();
        named.sort();
        named.dedup();
        if named.is_empty() { vec![None] } else { named }
    }
}

/// The search list of a pod is `NAMESPACE.svc.DOMAIN svc.DOMAIN DOMAIN`.
fn domain_in(resolv_conf: &str) -> Option<String> {
    let search = resolv_conf
        .lines()
        .filter_map(|line| line.trim().strip_prefix("search"))
        .next_back()?;
    let domain = search.split_whitespace().find_map(|name| name.strip_prefix("svc."))?;
    Some(domain.trim_end_matches('.').to_owned())
}

/// Parses an address. `:8080` means all addresses, of both families where both exist.
fn address(text: &str) -> Result<SocketAddr, String> {
    let full = match text.strip_prefix(':') {
        Some(port) => format!("[::]:{port}"),
        None => text.to_owned(),
    };
    full.parse()
        .map_err(|_| format!("{text} is not an address with a port, such as :8080 or 127.0.0.1:8080"))
}

fn duration(text: &str) -> Result<Duration, String> {
    let span: jiff::Span = text.parse().map_err(|error: jiff::Error| error.to_string())?;
    let span = span.to_duration(jiff::SpanRelativeTo::days_are_24_hours());
    let span = span.map_err(|error| error.to_string())?;
    let duration = Duration::try_from(span).map_err(|_| "must not be negative".to_owned())?;
    if duration.is_zero() {
        Err("must not be zero".into())
    } else {
        Ok(duration)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(flags: &[&str]) -> Run {
        Arguments::try_parse_from(["taffrail-operator"].iter().chain(flags))
            .unwrap()
            .run
    }

    #[test]
    fn command_line_definition_is_valid() {
        use clap::CommandFactory;
        Arguments::command().debug_assert();
        assert!(Arguments::try_parse_from(["o", "run", "--resync", "1h"]).is_ok());
        assert!(Arguments::try_parse_from(["o", "--health-interval", "0s"]).is_err());
        for (words, elects) in [
            (&["--leader-elect"] as &[_], true),
            (&["--leader-elect=false"], false),
            (&[], false),
        ] {
            assert_eq!(run(words).leader_elect, elects, "{words:?}");
        }
    }

    #[test]
    fn cluster_domain_is_read_from_resolv_conf() {
        let table = [
            (
                "search a.svc.example.org svc.example.org example.org\nnameserver 1.2.3.4",
                "example.org",
            ),
            ("nameserver 1.2.3.4\nsearch home.lan", "cluster.local"),
            ("", "cluster.local"),
        ];
        for (text, expected) in table {
            assert_eq!(run(&[]).settings(text).cluster_domain, expected, "{text}");
        }
        assert_eq!(
            run(&["--cluster-domain", "x.y"]).settings(table[0].0).cluster_domain,
            "x.y"
        );
    }

    #[test]
    fn image_of_members_can_be_named_without_its_tag() {
        let image = |flags: &[&str]| run(flags).settings("").member_image;
        let tagged = concat!("example.com/taffrail:", env!("CARGO_PKG_VERSION"));
        assert_eq!(
            image(&["--image-repository=example.com/taffrail"]).as_deref(),
            Some(tagged)
        );
        let both = ["--image-repository=x", "--member-image=y:1"];
        assert_eq!(image(&both).as_deref(), Some("y:1"));
        assert_eq!(image(&["--image-repository=", "--member-image="]), None);
    }

    #[test]
    fn watched_namespaces_are_unique_or_all() {
        assert_eq!(run(&[]).namespaces(), [None]);
        let named = run(&["--watch-namespaces", "b, a,b"]).namespaces();
        assert_eq!(named, [Some("a".to_owned()), Some("b".to_owned())]);
    }

    #[test]
    fn addresses_and_durations_are_parsed() {
        let run = run(&["--metrics-address", "127.0.0.1:9", "--authority-overlap", "90m"]);
        assert_eq!(run.metrics_address.to_string(), "127.0.0.1:9");
        assert_eq!(run.health_address.to_string(), "[::]:8081");
        assert_eq!(run.authority_overlap, Duration::from_secs(5400));
    }
}
