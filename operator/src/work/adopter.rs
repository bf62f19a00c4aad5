//! Builds the pod that runs `taffrail adopt`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Container, DownwardAPIVolumeFile, DownwardAPIVolumeSource, ObjectFieldSelector, Pod, Probe, Volume, VolumeMount,
};
use kube::ResourceExt;
use taffrail_crds::{EtcdCluster, RunningCluster, SWITCH, WORK, WORK_OF};

use super::{needs, pod};
use crate::kube::pod_spec::{mount, port, secret};
use crate::names::{CLIENT_CERTIFICATES, CLIENT_PORT, METRICS_PORT, ObjectNames};

const OLD_CERTIFICATES: &str = "/etc/etcd/old";
const NEW_CERTIFICATES: &str = "/etc/etcd/new";
/// Contains the annotation [`SWITCH`] of the pod.
const SWITCH_FOLDER: &str = "/etc/adoption";

pub fn adopter_name(names: &ObjectNames) -> String {
    format!("{}-adopt", names.cluster)
}

/// The labels by which the client Service selects the pod.
pub fn adopter_labels(cluster: &EtcdCluster) -> BTreeMap<String, String> {
    let uid = cluster.uid().unwrap_or_default();
    [(WORK_OF.to_owned(), uid), (WORK.to_owned(), "adopt".into())].into()
}

/// The cluster that takes over.
pub struct Adopter<'a> {
    pub cluster: &'a EtcdCluster,
    pub names: &'a ObjectNames,
    /// The Secret with the members' certificate for clients.
    pub server_secret: Option<&'a str>,
    pub ipv6: bool,
}

/// Builds the pod. `image` must contain `taffrail`. It lacks the labels of members, by which they may avoid each other.
pub fn adopter(inputs: &Adopter<'_>, old: &RunningCluster, image: &str) -> Pod {
    let (volumes, mounts) = volumes(inputs, old);
    let container = Container {
        ports: Some(vec![port("client", CLIENT_PORT), port("metrics", METRICS_PORT)]),
        readiness_probe: Some(Probe {
            period_seconds: Some(2),
            ..pod::status_probe()
        }),
        ..pod::container("adopt", (image, pod::TAFFRAIL), args(inputs, old), mounts)
    };
    let mut made = pod::among_members(inputs.cluster, adopter_name(inputs.names), "Always", container, volumes);
    made.labels_mut().extend(adopter_labels(inputs.cluster));
    made
}

fn args(inputs: &Adopter<'_>, old: &RunningCluster) -> Vec<String> {
    let any = if inputs.ipv6 { "[::]" } else { "0.0.0.0" };
    let mut args = vec![
        "adopt".into(),
        format!("--from={}", old.endpoints.join(",")),
        format!("--to={}", members(inputs).join(",")),
        format!("--listen-addr={any}:{CLIENT_PORT}"),
        format!("--status-addr={any}:{METRICS_PORT}"),
        format!("--switch-file={SWITCH_FOLDER}/switch"),
    ];
    let dialling = [
        ("from", OLD_CERTIFICATES, old.client_secret_ref.is_some()),
        ("to", NEW_CERTIFICATES, inputs.server_secret.is_some()),
    ];
    for (side, folder, _) in dialling.into_iter().filter(|(_, _, uses_tls)| *uses_tls) {
        args.push(format!("--{side}-cacert={folder}/ca.crt"));
        args.push(format!("--{side}-cert={folder}/tls.crt"));
        args.push(format!("--{side}-key={folder}/tls.key"));
    }
    if inputs.server_secret.is_some() {
        args.push(format!("--cert-file={CLIENT_CERTIFICATES}/tls.crt"));
        args.push(format!("--key-file={CLIENT_CERTIFICATES}/tls.key"));
        args.push(format!("--trusted-ca-file={CLIENT_CERTIFICATES}/ca.crt"));
    }
    args
}

/// The URLs of the first members, most of which do not exist yet. One that runs is enough.
fn members(inputs: &Adopter<'_>) -> Vec<String> {
    let scheme = if inputs.server_secret.is_some() {
        "https"
    } else {
        "http"
    };
    let members = 0..i64::from(inputs.cluster.spec.replicas.max(1));
    let host = |serial| inputs.names.member_host(&inputs.names.member(serial));
    members
        .map(|serial| format!("{scheme}://{}:{CLIENT_PORT}", host(serial)))
        .collect()
}

fn volumes(inputs: &Adopter<'_>, old: &RunningCluster) -> (Vec<Volume>, Vec<VolumeMount>) {
    let keys = &["ca.crt", "tls.crt", "tls.key"];
    let server = inputs.server_secret;
    let new = needs::client(inputs.cluster, inputs.names);
    let old = old.client_secret_ref.as_ref().map(|secret| secret.name.clone());
    let secrets = [
        server.map(|name| secret("server", name, CLIENT_CERTIFICATES, keys)),
        new.map(|name| secret("new", &name, NEW_CERTIFICATES, keys)),
        old.map(|name| secret("old", &name, OLD_CERTIFICATES, keys)),
    ];
    let switch = DownwardAPIVolumeFile {
        path: "switch".into(),
        field_ref: Some(ObjectFieldSelector {
            field_path: format!("metadata.annotations['{SWITCH}']"),
            ..ObjectFieldSelector::default()
        }),
        ..DownwardAPIVolumeFile::default()
    };
    let switch = Volume {
        name: "switch".into(),
        downward_api: Some(DownwardAPIVolumeSource {
            items: Some(vec![switch]),
            ..DownwardAPIVolumeSource::default()
        }),
        ..Volume::default()
    };
    let switch = (switch, mount("switch", SWITCH_FOLDER, true));
    secrets.into_iter().flatten().chain([switch]).unzip()
}
