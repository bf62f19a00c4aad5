//! Builds the pod that runs `taffrail adopt`.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{
    Container, DownwardAPIVolumeFile, DownwardAPIVolumeSource, ObjectFieldSelector, Pod, PodSpec, Probe, Volume,
    VolumeMount,
};
use kube::ResourceExt;
use taffrail_crds::{BackupPod, CLUSTER, EtcdCluster, RunningCluster, SWITCH, WORK, WORK_OF};

use super::meta;
use super::pod::{CLIENT_CERTIFICATES, PodInputs, container_security, port};
use crate::controllers::backup::{pods, secret_refs};
use crate::names::{CLIENT_PORT, METRICS_PORT, ObjectNames};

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

/// Builds the pod. `image` must contain `taffrail`.
pub fn adopter(inputs: &PodInputs, old: &RunningCluster, image: &str) -> Pod {
    let (cluster, template) = (&inputs.cluster, &inputs.cluster.spec.pod_template);
    let mut metadata = meta(cluster, adopter_name(&inputs.names));
    let labels = metadata.labels.get_or_insert_default();
    // The pod belongs to the cluster but is not a member.
    labels.remove(CLUSTER);
    labels.extend(adopter_labels(cluster));
    let (volumes, mounts) = volumes(inputs, old);
    let placement = BackupPod {
        node_selector: template.node_selector.clone(),
        tolerations: template.tolerations.clone(),
        ..BackupPod::default()
    };
    let container = container(inputs, old, image, mounts);
    Pod {
        metadata,
        spec: Some(PodSpec {
            restart_policy: Some("Always".into()),
            priority_class_name: template.priority_class_name.clone(),
            ..pods::spec(&placement, &template.image_pull_secrets, vec![container], volumes)
        }),
        status: None,
    }
}

fn container(inputs: &PodInputs, old: &RunningCluster, image: &str, mounts: Vec<VolumeMount>) -> Container {
    Container {
        name: "adopt".into(),
        image: Some(image.into()),
        image_pull_policy: inputs.cluster.spec.pod_template.image_pull_policy.clone(),
        command: Some(vec![pods::TAFFRAIL.into()]),
        args: Some(args(inputs, old)),
        ports: Some(vec![port("client", CLIENT_PORT), port("metrics", METRICS_PORT)]),
        // All clients depend on this pod, so it must not be the first to be evicted.
        resources: Some(
            inputs
                .cluster
                .spec
                .pod_template
                .resources
                .clone()
                .unwrap_or_else(super::pod::default_requests),
        ),
        volume_mounts: Some(mounts),
        readiness_probe: Some(Probe {
            period_seconds: Some(2),
            ..pods::status_probe()
        }),
        security_context: Some(container_security()),
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        ..Container::default()
    }
}

fn args(inputs: &PodInputs, old: &RunningCluster) -> Vec<String> {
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
        ("to", NEW_CERTIFICATES, inputs.mounts.client.is_some()),
    ];
    for (side, folder, _) in dialling.into_iter().filter(|(_, _, uses_tls)| *uses_tls) {
        args.push(format!("--{side}-cacert={folder}/ca.crt"));
        args.push(format!("--{side}-cert={folder}/tls.crt"));
        args.push(format!("--{side}-key={folder}/tls.key"));
    }
    if inputs.mounts.client.is_some() {
        args.push(format!("--cert-file={CLIENT_CERTIFICATES}/tls.crt"));
        args.push(format!("--key-file={CLIENT_CERTIFICATES}/tls.key"));
        args.push(format!("--trusted-ca-file={CLIENT_CERTIFICATES}/ca.crt"));
    }
    args
}

/// The URLs of the first members, most of which do not exist yet. One that runs is enough.
fn members(inputs: &PodInputs) -> Vec<String> {
    let scheme = if inputs.mounts.client.is_some() {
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

fn volumes(inputs: &PodInputs, old: &RunningCluster) -> (Vec<Volume>, Vec<VolumeMount>) {
    let keys = &["ca.crt", "tls.crt", "tls.key"];
    let server = inputs.mounts.client.as_ref();
    let new = secret_refs::client(&inputs.cluster, &inputs.names);
    let old = old.client_secret_ref.as_ref().map(|secret| secret.name.clone());
    let secrets = [
        server.map(|secret| pods::secret("server", secret, CLIENT_CERTIFICATES, keys)),
        new.map(|secret| pods::secret("new", &secret, NEW_CERTIFICATES, keys)),
        old.map(|secret| pods::secret("old", &secret, OLD_CERTIFICATES, keys)),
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
    let switch = (switch, pods::mount("switch", SWITCH_FOLDER, true));
    secrets.into_iter().flatten().chain([switch]).unzip()
}
