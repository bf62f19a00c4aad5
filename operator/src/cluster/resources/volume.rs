//! Builds a member's volume claim, which outlives its pods and its EtcdMember.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};
use taffrail_crds::{CLUSTER_UID, EtcdCluster, EtcdMember, MEMBER, WhenGone};

use crate::kube::owner::labels;
use crate::names::volume_claim;

/// Annotation of volume claims: the member's peer URL, from which its EtcdMember can be recreated.
pub const PEER_URL: &str = "etcd.taffrail.dev/peer-url";

/// Annotations of volume claims: etcd's IDs of the member and of the cluster in hexadecimal, once they are known.
pub const MEMBER_ID: &str = "etcd.taffrail.dev/member-id";
pub const CLUSTER_ID: &str = "etcd.taffrail.dev/cluster-id";

/// Returns one of these IDs.
pub fn id_on(claim: &PersistentVolumeClaim, key: &str) -> Option<u64> {
    u64::from_str_radix(claim.annotations().get(key)?, 16).ok()
}

/// Annotations that say whose data are on the volume, as far as known. A deleted EtcdMember is recreated from them.
pub fn identity(cluster: &EtcdCluster, record: &EtcdMember) -> BTreeMap<String, String> {
    let cluster_id = cluster.status.as_ref().and_then(|status| status.cluster_id.clone());
    let ids = [(MEMBER_ID, record.spec.member_id.clone()), (CLUSTER_ID, cluster_id)];
    ids.into_iter()
        .filter_map(|(key, id)| Some((key.to_owned(), id?)))
        .collect()
}

/// The claim of one member. The EtcdCluster owns it only if it should be deleted with the cluster.
pub fn volume(cluster: &EtcdCluster, record: &EtcdMember) -> PersistentVolumeClaim {
    let member = record.name_any();
    let storage = &cluster.spec.storage;
    let size: BTreeMap<_, _> = [("storage".to_owned(), Quantity(storage.size.clone()))].into();
    let mut labels = labels(cluster);
    labels.insert(MEMBER.into(), member.clone());
    labels.insert(CLUSTER_UID.into(), cluster.uid().unwrap_or_default());
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(volume_claim(&member)),
            namespace: cluster.namespace(),
            labels: Some(labels),
            annotations: Some([(PEER_URL.to_owned(), record.spec.peer_url.clone())].into()),
            owner_references: owner_by_retention(cluster),
            ..ObjectMeta::default()
        },
        spec: Some(PersistentVolumeClaimSpec {
            access_modes: Some(vec!["ReadWriteOnce".into()]),
            storage_class_name: record.spec.class_name.clone(),
            resources: Some(VolumeResourceRequirements {
                requests: Some(size),
                ..VolumeResourceRequirements::default()
            }),
            ..PersistentVolumeClaimSpec::default()
        }),
        status: None,
    }
}

/// With `whenDeleted: Delete`, the garbage collector deletes the claim together with the cluster.
pub fn owner_by_retention(cluster: &EtcdCluster) -> Option<Vec<OwnerReference>> {
    let delete = cluster.spec.storage.retention.when_deleted == WhenGone::Delete;
    delete.then(|| cluster.owner_ref(&()).into_iter().collect())
}
