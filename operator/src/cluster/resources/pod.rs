//! Builds a member's pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{
    Container, EnvVar, HTTPGetAction, Pod, PodSpec, Probe, TopologySpreadConstraint, Volume, VolumeMount,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};
use taffrail_crds::{CLUSTER, EtcdCluster, EtcdMember, GENERATION, MEMBER, POD_HASH, RestoreStatus};

use super::flags::flags;
use crate::cluster::version::EtcdVersion;
use crate::kube::owner::labels;
use crate::kube::pod_spec::{claim, container_security, of_template, port, resources_of, secret};
use crate::names::{
    CLIENT_CERTIFICATES, CLIENT_PORT, CLIENT_SCHEME, COMPATIBILITY_VERSION, CONTAINER, DATA, METRICS_PORT, ObjectNames,
    PEER_CERTIFICATES, PEER_PORT, short_hash, volume_claim,
};
use crate::work::restore::{self, RestoreImages};

/// Inputs for the pods of one cluster.
#[derive(Clone)]
pub struct PodInputs {
    pub cluster: Arc<EtcdCluster>,
    pub names: ObjectNames,
    pub image: String,
    pub version: EtcdVersion,
    pub ipv6: bool,
    pub mounts: Mounts,
}

/// Names of the mounted Secrets with certificates.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mounts {
    pub client: Option<String>,
    pub peer: Option<String>,
}

/// The pod of one member.
pub fn pod(inputs: &PodInputs, record: &EtcdMember) -> Pod {
    let mut pod = pod_without_hash(inputs, record);
    let annotations = pod.metadata.annotations.get_or_insert_default();
    annotations.insert(POD_HASH.into(), pod_hash(inputs, record));
    if let Some(generation) = inputs.cluster.metadata.generation {
        annotations.insert(GENERATION.into(), generation.to_string());
    }
    pod
}

/// The pod that restores a backup to the volume of this member.
pub fn restore_pod(
    inputs: &PodInputs,
    record: &EtcdMember,
    restore: &RestoreStatus,
    (operator, taffrail): (&str, &str),
) -> Pod {
    let images = RestoreImages {
        operator,
        taffrail,
        member: &inputs.image,
        bumps_revision: inputs.version.minor >= 6,
    };
    restore::restore_pod(&inputs.cluster, pod(inputs, record), record, restore, &images)
}

/// Hash by which a running pod is compared with the desired one. It leaves out the member's identity and what only its
/// first start needs, so that members with the same configuration have the same hash.
pub fn pod_hash(inputs: &PodInputs, record: &EtcdMember) -> String {
    let scheme = record
        .spec
        .peer_url
        .split_once("://")
        .map_or("http", |(scheme, _)| scheme);
    let mut anybody = record.clone();
    anybody.spec.seed = false;
    anybody.spec.force_new_cluster = false;
    anybody.spec.initial_cluster = Some(String::new());
    anybody.spec.peer_url = format!("{scheme}://");
    anybody.metadata = ObjectMeta {
        name: Some(inputs.names.cluster.clone()),
        ..ObjectMeta::default()
    };
    let text = serde_json::to_vec(&pod_without_hash(inputs, &anybody)).unwrap_or_default();
    short_hash(&text)
}

fn pod_without_hash(inputs: &PodInputs, record: &EtcdMember) -> Pod {
    let name = record.name_any();
    let template = &inputs.cluster.spec.pod_template;
    let mut all_labels = template.metadata.labels.clone();
    all_labels.extend(labels(&inputs.cluster));
    all_labels.insert(MEMBER.into(), name.clone());
    let mut annotations = template.metadata.annotations.clone();
    let scheme = if inputs.mounts.client.is_some() {
        "https"
    } else {
        "http"
    };
    annotations.insert(CLIENT_SCHEME.into(), scheme.into());
    Pod {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: inputs.cluster.namespace(),
            labels: Some(all_labels),
            annotations: Some(annotations),
            owner_references: Some(record.controller_owner_ref(&()).into_iter().collect()),
            ..ObjectMeta::default()
        },
        spec: Some(spec(inputs, record)),
        status: None,
    }
}

fn spec(inputs: &PodInputs, record: &EtcdMember) -> PodSpec {
    let (volumes, mounts) = volumes(inputs, record);
    PodSpec {
        hostname: Some(record.name_any()),
        subdomain: Some(inputs.names.peer_service()),
        restart_policy: Some("Always".into()),
        containers: vec![container(inputs, record, mounts)],
        volumes: Some(volumes),
        topology_spread_constraints: Some(spread(inputs)),
        ..of_template(&inputs.cluster.spec.pod_template)
    }
}

fn container(inputs: &PodInputs, record: &EtcdMember, mounts: Vec<VolumeMount>) -> Container {
    let template = &inputs.cluster.spec.pod_template;
    Container {
        name: CONTAINER.into(),
        image: Some(inputs.image.clone()),
        image_pull_policy: template.image_pull_policy.clone(),
        command: Some(vec!["/usr/local/bin/etcd".into()]),
        args: Some(flags(inputs, record)),
        env: Some(environment(inputs)),
        ports: Some(vec![
            port("client", CLIENT_PORT),
            port("peer", PEER_PORT),
            port("metrics", METRICS_PORT),
        ]),
        resources: Some(resources_of(template)),
        startup_probe: Some(probe("/livez", 2, 300)),
        // The liveness probe is patient: a restart does not help against slow storage, and a stock etcd does not answer
        // during a defragmentation.
        liveness_probe: Some(probe("/livez", 10, 30)),
        readiness_probe: Some(probe("/readyz", 2, 2)),
        security_context: Some(container_security()),
        termination_message_policy: Some("FallbackToLogsOnError".into()),
        volume_mounts: Some(mounts),
        ..Container::default()
    }
}

fn environment(inputs: &PodInputs) -> Vec<EnvVar> {
    let given = &inputs.cluster.spec.pod_template.env;
    let mut variables: Vec<EnvVar> = given.iter().map(EnvVar::from).collect();
    if !given.iter().any(|one| one.name == COMPATIBILITY_VERSION) {
        variables.push(EnvVar {
            name: COMPATIBILITY_VERSION.into(),
            value: Some(inputs.version.to_string()),
            value_from: None,
        });
    }
    variables
}

/// No probe for liveness needs a quorum.
fn probe(path: &str, period_seconds: i32, failures: i32) -> Probe {
    Probe {
        http_get: Some(HTTPGetAction {
            path: Some(path.into()),
            port: IntOrString::Int(METRICS_PORT),
            ..HTTPGetAction::default()
        }),
        period_seconds: Some(period_seconds),
        failure_threshold: Some(failures),
        timeout_seconds: Some(5),
        ..Probe::default()
    }
}

fn volumes(inputs: &PodInputs, record: &EtcdMember) -> (Vec<Volume>, Vec<VolumeMount>) {
    let Mounts { client, peer } = &inputs.mounts;
    let all = [
        Some(claim("data", &volume_claim(&record.name_any()), DATA)),
        client
            .as_ref()
            .map(|name| secret("client", name, CLIENT_CERTIFICATES, &[])),
        peer.as_ref().map(|name| secret("peer", name, PEER_CERTIFICATES, &[])),
    ];
    all.into_iter().flatten().unzip()
}

/// Spreads members over zones and nodes where possible, but never prevents a member from starting.
fn spread(inputs: &PodInputs) -> Vec<TopologySpreadConstraint> {
    if let Some(given) = &inputs.cluster.spec.pod_template.topology_spread_constraints {
        return given.clone();
    }
    let members: BTreeMap<_, _> = [(CLUSTER.to_owned(), inputs.names.cluster.clone())].into();
    let over = |key: &str| TopologySpreadConstraint {
        max_skew: 1,
        topology_key: key.into(),
        when_unsatisfiable: "ScheduleAnyway".into(),
        label_selector: Some(LabelSelector {
            match_labels: Some(members.clone()),
            ..LabelSelector::default()
        }),
        ..TopologySpreadConstraint::default()
    };
    vec![over("topology.kubernetes.io/zone"), over("kubernetes.io/hostname")]
}
