//! The objects of a cluster that a report contains.

use serde_json::Value;
use taffrail_crds::{CLUSTER, MANAGED_BY, MANAGER};

/// A kind of objects, with its API path.
pub struct ObjectKind {
    pub api: &'static str,
    pub plural: &'static str,
    /// Whether to include only objects that the operator created.
    pub managed: bool,
}

const OURS: &str = "/apis/etcd.taffrail.dev/v1alpha1";

const fn taffrail_kind(plural: &'static str) -> ObjectKind {
    ObjectKind {
        api: OURS,
        plural,
        managed: false,
    }
}

const fn made(api: &'static str, plural: &'static str) -> ObjectKind {
    ObjectKind {
        api,
        plural,
        managed: true,
    }
}

/// Secrets must never be added here.
pub const OBJECT_KINDS: [ObjectKind; 15] = [
    taffrail_kind("etcdmembers"),
    taffrail_kind("etcdbackups"),
    taffrail_kind("etcdbackupschedules"),
    taffrail_kind("etcddefragmentations"),
    taffrail_kind("etcdrollbacks"),
    taffrail_kind("externaletcds"),
    taffrail_kind("etcdusers"),
    taffrail_kind("etcdroles"),
    made("/api/v1", "pods"),
    made("/api/v1", "services"),
    made("/api/v1", "persistentvolumeclaims"),
    made("/apis/policy/v1", "poddisruptionbudgets"),
    made("/apis/networking.k8s.io/v1", "networkpolicies"),
    made("/apis/batch/v1", "jobs"),
    made("/apis/discovery.k8s.io/v1", "endpointslices"),
];

impl ObjectKind {
    pub fn path(&self, namespace: &str) -> String {
        let Self { api, plural, managed } = self;
        let selector = if *managed {
            format!("?labelSelector={}%3D{MANAGER}", MANAGED_BY.replace('/', "%2F"))
        } else {
            String::new()
        };
        format!("{api}/namespaces/{namespace}/{plural}{selector}")
    }

    /// Returns whether the object belongs to this cluster. Objects that name no cluster are included.
    pub fn is_of(&self, cluster: &str, object: &Value) -> bool {
        let named = match self.managed {
            true => object
                .pointer("/metadata/labels")
                .and_then(|labels| labels.get(CLUSTER)),
            false => [
                "/spec/clusterName",
                "/spec/clusterRef/name",
                "/spec/template/clusterRef/name",
            ]
            .iter()
            .find_map(|path| object.pointer(path)),
        };
        named.is_none_or(|name| name == cluster)
    }
}

pub fn name(object: &Value) -> &str {
    object
        .pointer("/metadata/name")
        .and_then(Value::as_str)
        .unwrap_or_default()
}

/// Returns whether the event concerns the cluster or one of the objects found.
pub fn is_event_of(cluster: &str, names: &[String], event: &Value) -> bool {
    let of = event
        .pointer("/involvedObject/name")
        .and_then(Value::as_str)
        .unwrap_or_default();
    of == cluster
        || names.iter().any(|name| name == of)
        || of.strip_prefix(cluster).is_some_and(|rest| rest.starts_with('-'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn secrets_are_never_requested() {
        assert!(OBJECT_KINDS.iter().all(|one| !one.path("a").contains("secret")));
    }

    #[test]
    fn other_clusters_are_excluded() {
        let backups = taffrail_kind("etcdbackups");
        let of = |name: &str| json!({"spec": {"clusterRef": {"name": name}}});
        assert!(backups.is_of("demo", &of("demo")) && !backups.is_of("demo", &of("other")));
        let pods = made("/api/v1", "pods");
        assert!(!pods.is_of("demo", &json!({"metadata": {"labels": {CLUSTER: "other"}}})));
        assert!(pods.is_of("demo", &json!({"metadata": {"labels": {}}})));
    }
}
