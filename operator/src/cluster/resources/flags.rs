//! The etcd flags of a member.

use kube::ResourceExt;
use taffrail_crds::{CompactionMode, EtcdMember, bytes_of};

use super::pod::PodInputs;
use crate::names::{CLIENT_CERTIFICATES, CLIENT_PORT, DATA, METRICS_PORT, PEER_CERTIFICATES, PEER_PORT};

pub const FORCE_NEW_CLUSTER: &str = "--force-new-cluster";

/// The order is fixed, because another order would change the pod's hash and restart the member.
pub fn flags(inputs: &PodInputs, record: &EtcdMember) -> Vec<String> {
    let mut flags = identity(inputs, record);
    flags.extend(listeners(inputs, record));
    if inputs.mounts.client.is_some() {
        flags.extend(certificates("", CLIENT_CERTIFICATES));
    }
    if inputs.mounts.peer.is_some() {
        flags.extend(certificates("peer-", PEER_CERTIFICATES));
        flags.push(skip_names(inputs));
    }
    flags.extend(limits(inputs));
    flags.extend(
        inputs
            .cluster
            .spec
            .options
            .iter()
            .map(|(name, value)| format!("--{name}={value}")),
    );
    if record.spec.force_new_cluster {
        flags.push(FORCE_NEW_CLUSTER.into());
    }
    flags
}

/// Adapts the flags of another member's pod, which an earlier release may have built, to this member.
pub fn adapted(flags: &[String], inputs: &PodInputs, record: &EtcdMember) -> Vec<String> {
    let peer_url = &record.spec.peer_url;
    let adapt = |flag: &String| -> Option<String> {
        let (name, value) = flag.split_once('=').unwrap_or((flag, ""));
        match name {
            "--name" | "--data-dir" | FORCE_NEW_CLUSTER => None,
            "--initial-cluster" | "--initial-cluster-state" | "--initial-cluster-token" => None,
            "--initial-advertise-peer-urls" => Some(format!("{name}={peer_url}")),
            "--listen-peer-urls" => Some(format!(
                "{name}={}:{}",
                peer_url.split_once(':')?.0,
                value.split_once(':')?.1
            )),
            "--advertise-client-urls" => {
                let host = inputs.names.member_host(&record.name_any());
                Some(format!("{name}={}://{host}:{CLIENT_PORT}", value.split_once(':')?.0))
            }
            _ => Some(flag.clone()),
        }
    };
    let mut adapted = identity(inputs, record);
    adapted.extend(flags.iter().filter_map(adapt));
    adapted.extend(record.spec.force_new_cluster.then(|| FORCE_NEW_CLUSTER.to_owned()));
    adapted
}

fn identity(inputs: &PodInputs, record: &EtcdMember) -> Vec<String> {
    let name = record.name_any();
    // Any sign that the cluster has existed rules out a bootstrap. A restored volume already holds its cluster.
    let cluster_id = inputs
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.cluster_id.as_ref());
    let spec = &record.spec;
    let history = [&spec.initial_cluster, &spec.member_id, &spec.restored_from];
    let founds = spec.seed && cluster_id.is_none() && history.into_iter().all(Option::is_none);
    let alone = format!("{name}={}", record.spec.peer_url);
    let initial = record.spec.initial_cluster.clone().unwrap_or(alone);
    let mut flags = vec![
        format!("--name={name}"),
        format!("--data-dir={DATA}/etcd"),
        format!("--initial-cluster={initial}"),
        format!("--initial-cluster-state={}", if founds { "new" } else { "existing" }),
    ];
    // A joining member learns the cluster ID from its peers.
    if founds {
        flags.push(format!(
            "--initial-cluster-token={}",
            inputs.cluster.uid().unwrap_or_default()
        ));
    }
    flags
}

fn listeners(inputs: &PodInputs, record: &EtcdMember) -> Vec<String> {
    let any = if inputs.ipv6 { "[::]" } else { "0.0.0.0" };
    let host = inputs.names.member_host(&record.name_any());
    let secure = inputs.mounts.client.is_some();
    let scheme = if secure { "https" } else { "http" };
    let peer_scheme = record
        .spec
        .peer_url
        .split_once("://")
        .map_or("http", |(scheme, _)| scheme);
    let mut clients = format!("{scheme}://{any}:{CLIENT_PORT}");
    if secure && inputs.cluster.spec.tls.client.accept_plaintext {
        clients.push_str(&format!(",http://{any}:{CLIENT_PORT}"));
    }
    vec![
        format!("--listen-client-urls={clients}"),
        format!("--advertise-client-urls={scheme}://{host}:{CLIENT_PORT}"),
        format!("--listen-peer-urls={peer_scheme}://{any}:{PEER_PORT}"),
        format!("--initial-advertise-peer-urls={}", record.spec.peer_url),
        format!("--listen-metrics-urls=http://{any}:{METRICS_PORT}"),
    ]
}

fn certificates(prefix: &str, folder: &str) -> [String; 4] {
    [
        format!("--{prefix}cert-file={folder}/tls.crt"),
        format!("--{prefix}key-file={folder}/tls.key"),
        format!("--{prefix}trusted-ca-file={folder}/ca.crt"),
        format!("--{prefix}client-cert-auth"),
    ]
}

/// The peer CA signs certificates for members only, so a DNS lookup of the names would add nothing but delay.
fn skip_names(inputs: &PodInputs) -> String {
    let prefix = if inputs.version.minor < 6 { "experimental-" } else { "" };
    format!("--{prefix}peer-skip-client-san-verification")
}

fn limits(inputs: &PodInputs) -> Vec<String> {
    let spec = &inputs.cluster.spec;
    let quota = spec.quota.as_deref().and_then(bytes_of);
    let mut flags: Vec<String> = quota
        .map(|bytes| format!("--quota-backend-bytes={bytes}"))
        .into_iter()
        .collect();
    if let Some(compaction) = &spec.compaction {
        let mode = match compaction.mode {
            CompactionMode::Periodic => "periodic",
            CompactionMode::Revision => "revision",
        };
        flags.push(format!("--auto-compaction-mode={mode}"));
        flags.push(format!("--auto-compaction-retention={}", compaction.retention));
    }
    flags
}
