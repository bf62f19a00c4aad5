//! Builds a member's pod from a stored pod, without the present spec, defaults or image.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};
use taffrail_crds::{EtcdMember, GENERATION, MEMBER, ROLE};

use super::{PodInputs, flags};
use crate::kube::owner::labels;
use crate::names::{CONTAINER, volume_claim};

const PEER_VOLUME: &str = "peer";
const OWN_VOLUMES: [&str; 3] = ["data", "client", PEER_VOLUME];

/// Returns the stored pod with the identity of this member.
pub fn for_member(stored: &Pod, inputs: &PodInputs, record: &EtcdMember) -> Pod {
    let (mut pod, name) = (stored.clone(), record.name_any());
    pod.metadata.name = Some(name.clone());
    pod.metadata.namespace = inputs.cluster.namespace();
    pod.metadata.owner_references = Some(record.controller_owner_ref(&()).into_iter().collect());
    pod.labels_mut().extend(labels(&inputs.cluster));
    pod.labels_mut().insert(MEMBER.into(), name.clone());
    pod.annotations_mut().remove(GENERATION);
    let spec = pod.spec.get_or_insert_default();
    for source in spec
        .volumes
        .iter_mut()
        .flatten()
        .filter_map(|volume| volume.persistent_volume_claim.as_mut())
    {
        source.claim_name = volume_claim(&name);
    }
    for args in spec
        .containers
        .iter_mut()
        .filter_map(|container| container.args.as_mut())
    {
        *args = flags::adapted(args, inputs, record);
    }
    spec.hostname = Some(name);
    pod
}

/// Returns a running pod without what the scheduler and admission controllers have added, because they add it again.
/// For pods that this release cannot build itself.
pub fn as_submitted(running: &Pod, inputs: &PodInputs) -> Pod {
    let declared = &inputs.cluster.spec.pod_template.metadata;
    let (mut labels, mut annotations) = (running.labels().clone(), running.annotations().clone());
    labels.retain(|key, _| key != ROLE && !key.starts_with("topology.kubernetes.io/"));
    annotations.retain(|key, _| key.starts_with("etcd.taffrail.dev/") || declared.annotations.contains_key(key));
    let mut spec = PodSpec {
        node_name: None,
        priority: None,
        preemption_policy: None,
        overhead: None,
        init_containers: None,
        ephemeral_containers: None,
        readiness_gates: None,
        ..running.spec.clone().unwrap_or_default()
    };
    spec.containers.retain(|container| container.name == CONTAINER);
    spec.volumes
        .get_or_insert_default()
        .retain(|volume| OWN_VOLUMES.contains(&volume.name.as_str()));
    for mounts in spec
        .containers
        .iter_mut()
        .filter_map(|container| container.volume_mounts.as_mut())
    {
        mounts.retain(|mount| OWN_VOLUMES.contains(&mount.name.as_str()));
    }
    Pod {
        metadata: ObjectMeta {
            labels: Some(labels),
            annotations: Some(annotations),
            ..ObjectMeta::default()
        },
        spec: Some(spec),
        status: None,
    }
}

pub fn has_peer_certificate(pod: &Pod) -> bool {
    let mut volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    volumes.any(|volume| volume.name == PEER_VOLUME)
}
