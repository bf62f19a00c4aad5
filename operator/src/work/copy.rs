//! Copies a survivor's volume before the survivor is modified.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use kube::api::ObjectMeta;
use taffrail_crds::{CLUSTER_UID, EtcdCluster, KEPT, MEMBER, RecoveryStatus};

use super::pod;
use crate::kube::owner::labels;
use crate::kube::pod_spec::claim;

/// The claim for the copy: as large as the original, and never deleted by the operator. Its annotation `KEPT` changes
/// when the copy is complete.
pub fn kept_claim(cluster: &EtcdCluster, of: &PersistentVolumeClaim, name: String) -> PersistentVolumeClaim {
    let mut labels = labels(cluster);
    labels.insert(CLUSTER_UID.into(), cluster.uid().unwrap_or_default());
    labels.insert(MEMBER.into(), of.labels().get(MEMBER).cloned().unwrap_or_default());
    let mut spec = of.spec.clone().unwrap_or_default();
    spec.volume_name = None;
    PersistentVolumeClaim {
        metadata: ObjectMeta {
            name: Some(name),
            namespace: cluster.namespace(),
            labels: Some(labels),
            annotations: Some([(KEPT.to_owned(), "Copying".to_owned())].into()),
            ..ObjectMeta::default()
        },
        spec: Some(spec),
        status: None,
    }
}

/// The pod that copies. It runs the operator's own program, so its image needs no shell.
pub fn copy_pod(cluster: &EtcdCluster, image: &str, (from, to): (&str, &str), name: String) -> Pod {
    let (volumes, mounts) = [claim("from", from, "/from"), claim("to", to, "/to")]
        .into_iter()
        .unzip();
    let args = ["copy", "/from/etcd", "/to/etcd"].map(String::from).into();
    let container = pod::container("copy", (image, pod::PROGRAM), args, mounts);
    let mut made = pod::among_members(cluster, name, "OnFailure", container, volumes);
    pod::add(&mut made.metadata.labels, &cluster.spec.pod_template.metadata.labels);
    made
}

/// Name of the claim and the pod of the copy. It contains the start time, so that every recovery makes its own copy.
pub fn kept_name(recovery: &RecoveryStatus) -> String {
    let begun = recovery.started.parse::<Timestamp>().map_or(0, Timestamp::as_second);
    format!("kept-{}-{begun}", recovery.survivor)
}

/// Returns whether the copy is complete.
pub fn is_complete(kept: &PersistentVolumeClaim) -> bool {
    kept.annotations().get(KEPT).map(String::as_str) == Some("BeforeQuorumRecovery")
}
