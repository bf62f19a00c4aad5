//! The EtcdMember object, in which the operator stores what it knows of a member.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use kube::api::ObjectMeta;
use taffrail_crds::{EtcdCluster, EtcdMember, EtcdMemberSpec, MEMBER};

use super::{MEMBER_ID, PEER_URL};
use crate::kube::owner::{labels, meta};

/// A new EtcdMember.
pub fn member(cluster: &EtcdCluster, name: String, serial: i64, seed: bool, peer_url: String) -> EtcdMember {
    EtcdMember {
        metadata: ObjectMeta {
            labels: Some(with_member(cluster, &name)),
            ..meta(cluster, name)
        },
        spec: EtcdMemberSpec {
            cluster_name: cluster.name_any(),
            serial,
            peer_url,
            seed,
            class_name: cluster.spec.storage.class_name.clone(),
            member_id: None,
            initial_cluster: None,
            volume_uid: None,
            restored_from: None,
            leaving: None,
            force_new_cluster: false,
        },
        status: None,
    }
}

/// Recreates the EtcdMember that a volume claim once belonged to.
pub fn recreated_from_claim(cluster: &EtcdCluster, claim: &PersistentVolumeClaim) -> Option<EtcdMember> {
    let name = claim.labels().get(MEMBER)?.clone();
    let serial = name.rsplit_once('-')?.1.parse().ok()?;
    let peer_url = claim.annotations().get(PEER_URL)?.clone();
    let mut record = member(cluster, name, serial, false, peer_url);
    record.spec.volume_uid = claim.uid();
    record.spec.member_id = claim.annotations().get(MEMBER_ID).cloned();
    // The member's identity comes from its data. If the data are lost, it must not bootstrap a cluster.
    record.spec.initial_cluster = Some(format!("{}={}", record.name_any(), record.spec.peer_url));
    record.spec.class_name = cluster
        .spec
        .storage
        .class_name
        .as_ref()
        .and(claim.spec.as_ref()?.storage_class_name.clone());
    Some(record)
}

fn with_member(cluster: &EtcdCluster, name: &str) -> std::collections::BTreeMap<String, String> {
    let mut labels = labels(cluster);
    labels.insert(MEMBER.into(), name.to_owned());
    labels
}
