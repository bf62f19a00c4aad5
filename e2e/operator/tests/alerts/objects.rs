//! Objects with specs that cannot be realized.

use std::time::Duration;

use serde_json::{Value, json};
use taffrail_e2e::certificates::Authority;
use taffrail_e2e_kubernetes::{Cluster, Image, Kubernetes};

use crate::monitor::Monitor;

const TWO_DAYS: Duration = Duration::from_secs(2 * 24 * 60 * 60);

pub async fn break_objects(kubernetes: &Kubernetes, monitor: &Monitor) {
    let create = async |mut spec: Value| {
        spec["replicas"] = 1.into();
        Cluster::create(kubernetes.namespace().await, Image::Taffrail, spec).await
    };
    let secrets = json!({"server": "given", "client": "given"});
    let provided = create(json!({"tls": {"client": {"mode": "Secrets", "secrets": secrets}}})).await;
    let missing = ["TaffrailCertificatesInvalid", "TaffrailClusterInvalid"];
    monitor
        .wait_for("the Secrets with certificates do not exist", &missing)
        .await;
    apply_short_lived_certificate(&provided).await;
    monitor
        .wait_for("a certificate expires in two days", &["TaffrailCertificateExpiresSoon"])
        .await;

    let unschedulable = create(json!({"podTemplate": {"resources": {"requests": {"cpu": "900"}}}})).await;
    let stuck = ["TaffrailClusterStuck", "TaffrailClusterDegraded"];
    monitor.wait_for("no node has enough CPUs", &stuck).await;

    let without_root = create(json!({"auth": {"enabled": true, "rootSecretRef": {"name": "nowhere"}}})).await;
    monitor
        .wait_for(
            "the Secret with root's password does not exist",
            &["TaffrailAuthNotReady"],
        )
        .await;

    let cluster = create(json!({"defragmentation": {"schedule": "61 * * * *"}})).await;
    monitor
        .wait_for("the schedule is invalid", &["TaffrailDefragmentationNotScheduled"])
        .await;
    cluster.wait_until_settled().await;
    monitor
        .wait_for("Prometheus does not know the members", &["TaffrailMembersNotScraped"])
        .await;
    tokio::select! {
        () = grow_repeatedly(&cluster) => {}
        () = monitor.wait_for("a volume keeps growing", &["TaffrailStorageResizeStuck"]) => {}
    }
    cluster.update(json!({"paused": true})).await;
    monitor
        .wait_for("the cluster is paused", &["TaffrailClusterPaused"])
        .await;
    drop((unschedulable, without_root));
    create_unreadable_object(kubernetes, monitor).await;
}

/// Relaxes a CRD to create an object that this version of the operator cannot read, as a newer version might leave one.
async fn create_unreadable_object(kubernetes: &Kubernetes, monitor: &Monitor) {
    let schema = "/spec/versions/0/schema/openAPIV3Schema";
    let anything = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let patch = json!([
        {"op": "remove", "path": format!("{schema}/x-kubernetes-validations")},
        {"op": "replace", "path": format!("{schema}/properties/spec"), "value": anything},
    ]);
    let definition = "etcddefragmentations.etcd.taffrail.dev";
    kubernetes
        .kubectl(&format!("patch crd {definition} --type=json -p {patch}"))
        .await;
    let namespace = kubernetes.namespace().await;
    let object = "{apiVersion: etcd.taffrail.dev/v1alpha1, kind: EtcdDefragmentation, metadata: {name: odd}, \
                  spec: {clusterRef: 7}}";
    namespace.apply(object).await;
    monitor
        .wait_for("an object has another format", &["TaffrailObjectUnreadable"])
        .await;
    drop(namespace.try_kubectl("delete etcddefragmentation odd").await);
    let crds = concat!(env!("CARGO_MANIFEST_DIR"), "/../../crds");
    kubernetes
        .kubectl(&format!("apply --server-side --force-conflicts -f {crds}"))
        .await;
}

/// Resizes the volume more often than Prometheus scrapes, so that it seems to be resizing all the time.
async fn grow_repeatedly(cluster: &Cluster) {
    for gibibytes in 2.. {
        cluster
            .update(json!({"storage": {"size": format!("{gibibytes}Gi")}}))
            .await;
        tokio::time::sleep(Duration::from_millis(700)).await;
    }
}

async fn apply_short_lived_certificate(cluster: &Cluster) {
    let authority = Authority::new("given");
    let members = format!("*.safe-peers.{}.svc.cluster.local", cluster.namespace.name());
    let pair = authority.issue_for(TWO_DAYS, "etcd", &[&members, "safe-client"]);
    let files = json!({"ca.crt": authority.pem(), "tls.crt": pair.cert, "tls.key": pair.key});
    cluster.namespace.apply_secret("given", files).await;
}
