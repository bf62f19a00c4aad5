//! Labels and owner references, which say whose an object is.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::ObjectMeta;
use kube::{Resource, ResourceExt};
use taffrail_crds::{APP, CLUSTER, EtcdCluster, MANAGED_BY, MANAGER};

/// Labels of all objects of a cluster.
pub fn labels(cluster: &EtcdCluster) -> BTreeMap<String, String> {
    let pairs = [(MANAGED_BY, MANAGER), (APP, "etcd"), (CLUSTER, &cluster.name_any())];
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Owner reference that deletes an object together with the cluster.
pub fn owner(cluster: &EtcdCluster) -> Vec<OwnerReference> {
    cluster.controller_owner_ref(&()).into_iter().collect()
}

/// Metadata of an object that belongs to the cluster.
pub fn meta(cluster: &EtcdCluster, name: String) -> ObjectMeta {
    ObjectMeta {
        name: Some(name),
        namespace: cluster.namespace(),
        labels: Some(labels(cluster)),
        owner_references: Some(owner(cluster)),
        ..ObjectMeta::default()
    }
}

/// Returns whether an object with this UID owns the object. None owns nothing.
pub fn is_owned_by(meta: &ObjectMeta, uid: Option<&str>) -> bool {
    let mut owners = meta.owner_references.iter().flatten();
    uid.is_some_and(|uid| owners.any(|owner| owner.uid == uid))
}

/// Returns whether the object was created for an EtcdCluster of this name that was deleted without its dependents. A
/// new cluster of the same name takes it over.
pub fn is_left_behind(meta: &ObjectMeta, cluster: &str) -> bool {
    let is = |key: &str, value: &str| meta.labels.iter().flatten().any(|(one, of)| one == key && of == value);
    meta.owner_references.iter().flatten().next().is_none() && is(MANAGED_BY, MANAGER) && is(CLUSTER, cluster)
}
