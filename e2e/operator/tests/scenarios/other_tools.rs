//! Backup tools and GitOps tools write the objects of a cluster in their own ways.

use k8s_openapi::api::core::v1::PersistentVolume;
use kube::Api;
use serde_json::{Value, json};
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Namespace, wait};

use crate::deletion::delete;

/// In the order in which Velero restores them.
const KINDS: &str = "persistentvolumeclaims,secrets,pods,etcdclusters,etcdmembers,poddisruptionbudgets,services";

async fn get(cluster: &Cluster, args: &str) -> Value {
    let json = cluster.namespace.kubectl(&format!("get -o json {args}")).await;
    serde_json::from_str(&json).unwrap()
}

/// Removes UIDs, owners, finalizers and status, like a backup tool.
fn restored(mut object: Value) -> Value {
    let meta = &object["metadata"];
    object["metadata"] = json!({"name": meta["name"], "labels": meta["labels"], "annotations": meta["annotations"]});
    object["metadata"]["labels"]["velero.io/restore-name"] = json!("nightly");
    object.as_object_mut().unwrap().remove("status");
    match object["kind"].as_str() {
        Some("Pod") => object["spec"]["nodeName"] = Value::Null,
        // With this annotation, a claim is lost if its volume does not name its UID.
        Some("PersistentVolumeClaim") => {
            let annotations = object["metadata"]["annotations"].as_object_mut().unwrap();
            annotations.remove("pv.kubernetes.io/bind-completed");
        }
        Some("Service") => {
            object["spec"]["clusterIPs"] = Value::Null;
            if object["spec"]["clusterIP"] != "None" {
                object["spec"]["clusterIP"] = Value::Null;
            }
        }
        Some("EtcdCluster") => object["spec"]["bootstrap"] = json!({"existingVolumes": "Adopt"}),
        _ => {}
    }
    object
}

fn volume(claim: &Value) -> &str {
    claim["spec"]["volumeName"].as_str().unwrap()
}

async fn patch_volume(cluster: &Cluster, claim: &Value, spec: Value) {
    let patch = json!({"spec": spec});
    cluster
        .namespace
        .kubectl(&format!("patch pv {} --type=merge -p {patch}", volume(claim)))
        .await;
}

/// Sets whether volumes are deleted with their claims.
async fn set_reclaim_policy(cluster: &Cluster, claims: &[Value], policy: &str) {
    for claim in claims {
        patch_volume(cluster, claim, json!({"persistentVolumeReclaimPolicy": policy})).await;
    }
}

/// Makes released volumes available for new claims of the same name. Without the name, a claim of another test could take one.
async fn free_volumes(cluster: &Cluster, claims: &[Value]) {
    let volumes: Api<PersistentVolume> = Api::all(cluster.namespace.kubernetes.client.clone());
    for claim in claims {
        wait::until("the volume is released", async || {
            let phase = volumes.get(volume(claim)).await.ok()?.status?.phase;
            (phase.as_deref() == Some("Released")).then_some(())
        })
        .await;
        let reserved = json!({"claimRef": {"uid": null, "resourceVersion": null}});
        patch_volume(cluster, claim, reserved).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_namespace_restored_by_a_backup_tool_keeps_working() {
    let cluster = Cluster::start(Namespace::with_operator().await, Image::Taffrail, json!({})).await;
    let cluster_id = cluster.status().await.cluster_id;
    cluster.etcdctl("put kept value").await;
    let saved = get(&cluster, KINDS).await["items"].as_array().cloned().unwrap();
    let claims: Vec<Value> = saved
        .iter()
        .filter(|one| one["kind"] == "PersistentVolumeClaim")
        .cloned()
        .collect();
    set_reclaim_policy(&cluster, &claims, "Retain").await;
    delete(&cluster).await;
    cluster.namespace.kubectl(&format!("delete {KINDS} --all")).await;
    free_volumes(&cluster, &claims).await;

    let items: Vec<Value> = saved.into_iter().map(restored).collect();
    let list = json!({"apiVersion": "v1", "kind": "List", "items": items}).to_string();
    // Like Velero, keep objects that the operator has created in the meantime.
    let created = cluster.namespace.kubectl_with_input("create -f -", &list).await;
    let errors = created.err().map(|error| error.stderr).unwrap_or_default();
    assert!(errors.lines().all(|line| line.contains("AlreadyExists")), "{errors}");
    assert_eq!(cluster.wait_until_settled().await.cluster_id, cluster_id);
    assert!(cluster.etcdctl("get kept").await.contains("value"));
    set_reclaim_policy(&cluster, &claims, "Delete").await;
    // The volumes are deleted with their members now.
    delete(&cluster).await;
}

/// Passes the manifest to `kubectl COMMAND -f -`. No pod may be replaced.
async fn write_with(cluster: &Cluster, command: &str, manifest: &Value, pods: &[(String, String)]) {
    let written = cluster
        .namespace
        .kubectl_with_input(&format!("{command} -f -"), &manifest.to_string())
        .await;
    written.unwrap();
    cluster.wait_until_settled().await;
    assert_eq!(cluster.pod_uids().await, pods, "a pod was replaced");
}

/// Deletes the EtcdCluster without its members and creates it again, like Argo CD with `Replace=true,Force=true`.
async fn recreate(cluster: &Cluster, command: &str, manifest: &Value, pods: &[(String, String)]) {
    cluster
        .namespace
        .kubectl("delete etcdcluster safe --cascade=orphan")
        .await;
    let mut manifest = manifest.clone();
    manifest["spec"]["bootstrap"] = json!({"existingVolumes": "Adopt"});
    write_with(cluster, command, &manifest, pods).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gitops_tools_can_apply_replace_and_recreate_a_cluster() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let cluster = &test.cluster;
    let pods = cluster.pod_uids().await;
    let spec = get(cluster, "etcdcluster safe").await["spec"].clone();
    let manifest = |labels: Value| {
        json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
               "metadata": {"name": "safe", "labels": labels}, "spec": spec})
    };
    let argo = manifest(json!({"app.kubernetes.io/instance": "databases"}));
    let flux = manifest(json!({"kustomize.toolkit.fluxcd.io/name": "databases"}));
    let argo_apply = "apply --server-side --force-conflicts --field-manager=argocd-controller";
    let flux_apply = "apply --server-side --force-conflicts --field-manager=kustomize-controller";
    test.during("applied_by_argo_cd", write_with(cluster, argo_apply, &argo, &pods))
        .await;
    test.during("applied_by_flux", write_with(cluster, flux_apply, &flux, &pods))
        .await;
    test.during("replaced", write_with(cluster, "replace", &argo, &pods))
        .await;
    test.during("recreated", recreate(cluster, argo_apply, &argo, &pods))
        .await;
    test.finish().await;
}
