//! The operator's RBAC rules in one table. The YAML files are generated from it, and a test compares them.

use serde_json::{Value, json};

/// Namespace and service account of the operator.
pub const NAMESPACE: &str = "taffrail-system";
pub const ACCOUNT: &str = "taffrail-operator";
/// The Lease for leader election.
pub const LEASE: &str = "taffrail-operator";

/// One RBAC rule.
pub struct Rule {
    pub group: &'static str,
    pub resources: &'static [&'static str],
    pub verbs: &'static [&'static str],
}

const fn rule(group: &'static str, resources: &'static [&'static str], verbs: &'static [&'static str]) -> Rule {
    Rule {
        group,
        resources,
        verbs,
    }
}

/// Rules for the namespaces of clusters: all of them, or the watched ones.
pub const RULES: [Rule; 19] = [
    // `patch` removes the annotations that confirm a data loss after they have been used.
    rule(
        "etcd.taffrail.dev",
        &["etcdclusters"],
        &["get", "list", "watch", "patch"],
    ),
    rule(
        "etcd.taffrail.dev",
        &["etcdmembers"],
        &["get", "list", "watch", "create", "patch", "delete"],
    ),
    // A schedule creates backups, and deletes those beyond its history limits.
    rule(
        "etcd.taffrail.dev",
        &["etcdbackups"],
        &["get", "list", "watch", "create", "patch", "delete"],
    ),
    rule(
        "etcd.taffrail.dev",
        &["etcdbackupschedules", "externaletcds"],
        &["get", "list", "watch"],
    ),
    // Annotations of a cluster can request a rollback.
    rule("etcd.taffrail.dev", &["etcdrollbacks"], &["list", "watch", "create"]),
    // A policy creates defragmentations, and deletes old ones.
    rule(
        "etcd.taffrail.dev",
        &["etcddefragmentations"],
        &["get", "list", "watch", "create", "delete"],
    ),
    rule(
        "etcd.taffrail.dev",
        &["etcdusers", "etcdroles"],
        &["get", "list", "watch"],
    ),
    rule(
        "etcd.taffrail.dev",
        &[
            "etcdclusters/status",
            "etcdmembers/status",
            "etcdbackups/status",
            "etcdbackupschedules/status",
            "etcddefragmentations/status",
            "etcdrollbacks/status",
            "etcdusers/status",
            "etcdroles/status",
            "externaletcds/status",
        ],
        &["patch"],
    ),
    // Owner references with `blockOwnerDeletion` need this permission on some API servers, for example OpenShift.
    rule(
        "etcd.taffrail.dev",
        &[
            "etcdclusters/finalizers",
            "etcdmembers/finalizers",
            "etcdbackups/finalizers",
            "etcdbackupschedules/finalizers",
        ],
        &["update"],
    ),
    // They record the changes between backups.
    rule("apps", &["deployments"], &["get", "create", "delete"]),
    rule("batch", &["jobs"], &["get", "list", "watch", "create", "delete"]),
    rule("", &["pods"], &["get", "list", "watch", "create", "patch", "delete"]),
    rule(
        "",
        &["persistentvolumeclaims"],
        &["get", "list", "watch", "create", "patch", "delete"],
    ),
    rule("", &["services"], &["get", "list", "watch", "create", "patch"]),
    rule("", &["secrets"], &["get", "list", "watch", "create", "update"]),
    rule(
        "policy",
        &["poddisruptionbudgets"],
        &["get", "list", "watch", "create", "patch"],
    ),
    rule("events.k8s.io", &["events"], &["create", "patch"]),
    rule("cert-manager.io", &["certificates"], &["get", "create", "patch"]),
    // For the owner references of cert-manager's Certificates.
    rule("cert-manager.io", &["certificates/finalizers"], &["update"]),
];

/// Rules for the Lease's namespace.
pub const LEASE_RULES: [Rule; 1] = [rule("coordination.k8s.io", &["leases"], &["get", "create", "update"])];

impl Rule {
    fn json(&self) -> Value {
        json!({"apiGroups": [self.group], "resources": self.resources, "verbs": self.verbs})
    }
}

/// Prints the roles for the whole Kubernetes cluster, or for one namespace: `kubectl apply --namespace TEAM`.
pub fn yaml(namespaced: bool) -> Result<String, serde_yaml_ng::Error> {
    let documents = match namespaced {
        true => vec![role("Role", ACCOUNT, None, &RULES), binding("Role", ACCOUNT, None)],
        false => vec![
            role("ClusterRole", ACCOUNT, None, &RULES),
            binding("ClusterRole", ACCOUNT, None),
            role("Role", "taffrail-operator-lease", Some(NAMESPACE), &LEASE_RULES),
            binding("Role", "taffrail-operator-lease", Some(NAMESPACE)),
        ],
    };
    let texts = documents
        .iter()
        .map(serde_yaml_ng::to_string)
        .collect::<Result<Vec<_>, _>>()?;
    Ok(format!(
        "# Printed by `taffrail-operator rbac`; do not edit.\n{}",
        texts.join("---\n")
    ))
}

/// Prints both tables, from which the Helm chart builds its roles.
pub fn tables() -> Result<String, serde_yaml_ng::Error> {
    let json = |rules: &[Rule]| rules.iter().map(Rule::json).collect::<Vec<_>>();
    let both = json!({"rules": json(&RULES), "leaseRules": json(&LEASE_RULES)});
    Ok(format!(
        "# Generated from operator/src/rbac.rs; do not edit.\n{}",
        serde_yaml_ng::to_string(&both)?
    ))
}

fn role(kind: &str, name: &str, namespace: Option<&str>, rules: &[Rule]) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": kind,
        "metadata": metadata(name, namespace),
        "rules": rules.iter().map(Rule::json).collect::<Vec<_>>(),
    })
}

fn binding(kind: &str, name: &str, namespace: Option<&str>) -> Value {
    json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": format!("{kind}Binding"),
        "metadata": metadata(name, namespace),
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": kind, "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": ACCOUNT, "namespace": NAMESPACE}],
    })
}

fn metadata(name: &str, namespace: Option<&str>) -> Value {
    let labels = json!({"app.kubernetes.io/name": "taffrail-operator"});
    match namespace {
        Some(namespace) => json!({"name": name, "namespace": namespace, "labels": labels}),
        None => json!({"name": name, "labels": labels}),
    }
}
