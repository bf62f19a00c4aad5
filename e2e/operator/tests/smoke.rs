//! Basic functions of the cluster that all other tests rely on.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Node, PersistentVolume, PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::{Api, ResourceExt};
use serde_json::json;
use taffrail_e2e_kubernetes::{Kubernetes, Machine, Namespace, client_pod, images, is_ready, wait};

const SERVICE: &str = "{apiVersion: v1, kind: Service, metadata: {name: web}, \
                       spec: {selector: {app: web}, ports: [{port: 80, targetPort: 8080}]}}";
const BUDGET: &str = "{apiVersion: policy/v1, kind: PodDisruptionBudget, metadata: {name: web}, \
                      spec: {minAvailable: 1, selector: {matchLabels: {app: web}}}}";

/// Starts a pod that serves its own name. `claim` is mounted at /data.
async fn start_pod(namespace: &Namespace, name: &str, claim: Option<&str>) {
    let mut pod = client_pod(name);
    pod["metadata"]["labels"] = json!({"app": "web"});
    let mut mounts = vec![json!({"name": "www", "mountPath": "/www"})];
    let mut volumes = vec![json!({"name": "www", "emptyDir": {}})];
    if let Some(claim) = claim {
        mounts.push(json!({"name": "data", "mountPath": "/data"}));
        volumes.push(json!({"name": "data", "persistentVolumeClaim": {"claimName": claim}}));
    }
    pod["spec"]["volumes"] = json!(volumes);
    let container = &mut pod["spec"]["containers"][0];
    container["volumeMounts"] = json!(mounts);
    let serve = format!("echo {name} >/www/index.html; exec httpd -f -p 8080 -h /www");
    container["command"] = json!(["sh", "-c", serve]);
    container["securityContext"]["readOnlyRootFilesystem"] = json!(true);
    container["readinessProbe"] = json!({"httpGet": {"path": "/index.html", "port": 8080}, "periodSeconds": 1});
    namespace.apply(&pod.to_string()).await;
    wait::until(&format!("pod {name} is ready"), async || {
        namespace.api::<Pod>().get(name).await.ok().filter(is_ready)
    })
    .await;
}

async fn apply_claim(namespace: &Namespace, size: &str) {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": size}}});
    let claim =
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": spec});
    namespace.apply(&claim.to_string()).await;
}

#[tokio::test]
async fn nodes_are_ready() {
    let nodes: Api<Node> = Api::all(Kubernetes::from_env().await.client);
    let nodes = nodes.list(&Default::default()).await.unwrap();
    assert!(!nodes.items.is_empty());
    for node in nodes {
        let name = node.name_any();
        let conditions = node.status.unwrap_or_default().conditions.unwrap_or_default();
        assert!(
            conditions.iter().any(|it| it.type_ == "Ready" && it.status == "True"),
            "{name}"
        );
    }
}

#[tokio::test]
async fn an_unprivileged_pod_can_write_to_its_volume() {
    let namespace = Kubernetes::from_env().await.namespace().await;
    apply_claim(&namespace, "1Gi").await;
    start_pod(&namespace, "writer", Some("data")).await;
    assert_eq!(namespace.exec("writer", &["id", "-u"]).await.unwrap().trim(), "1000");
    namespace.exec("writer", &["touch", "/data/mine"]).await.unwrap();
    assert!(namespace.exec("writer", &["touch", "/not-mine"]).await.is_err());
}

#[tokio::test]
async fn a_privileged_pod_is_rejected() {
    let namespace = Kubernetes::from_env().await.namespace().await;
    let run = format!("run bad --image {} --privileged", images::client());
    let refused = namespace.try_kubectl(&run).await.unwrap_err();
    assert!(refused.stderr.contains("violates PodSecurity"), "{refused}");
}

#[tokio::test]
async fn a_service_reaches_its_pods_by_name() {
    let namespace = Kubernetes::from_env().await.namespace().await;
    namespace.apply(SERVICE).await;
    let service = namespace.api::<Service>().get("web").await.unwrap();
    assert!(service.spec.unwrap().cluster_ip.is_some());
    start_pod(&namespace, "one", None).await;
    // A connection that was opened before the Service had endpoints may hang, so it is retried.
    let from_pod = async || {
        let response = namespace.exec("one", &["wget", "-q", "-O-", "http://web"]);
        tokio::time::timeout(Duration::from_secs(5), response).await.ok()?.ok()
    };
    assert_eq!(wait::until("the Service answers a pod", from_pod).await, "one\n");
    if Machine::or_skip("connecting to a Service from outside of pods").is_none() {
        return;
    }
    let address = format!("web.{}.svc.cluster.local:80", namespace.name());
    let from_here = async || tokio::net::TcpStream::connect(&address).await.ok();
    wait::until("the Service answers this test", from_here).await;
}

#[tokio::test]
async fn an_eviction_respects_the_disruption_budget() {
    let namespace = Kubernetes::from_env().await.namespace().await;
    namespace.apply(BUDGET).await;
    start_pod(&namespace, "one", None).await;
    start_pod(&namespace, "two", None).await;
    let budgets: Api<PodDisruptionBudget> = namespace.api();
    wait::until("one pod may be evicted", async || {
        let status = budgets.get("web").await.ok()?.status?;
        (status.disruptions_allowed == Some(1)).then_some(())
    })
    .await;
    namespace.evict("one").await.unwrap();
    let refused = namespace.evict("two").await.unwrap_err();
    assert!(refused.stderr.contains("disruption budget"), "{refused}");
}

#[tokio::test]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_volume_in_use_can_grow_and_is_deleted_with_its_claim() {
    let _machine = Machine::required("resizing a volume");
    let namespace = Kubernetes::from_env().await.namespace().await;
    apply_claim(&namespace, "1Gi").await;
    start_pod(&namespace, "user", Some("data")).await;
    apply_claim(&namespace, "2Gi").await;
    let claims: Api<PersistentVolumeClaim> = namespace.api();
    wait::until("the claim has 2Gi", async || {
        let capacity = claims.get("data").await.ok()?.status?.capacity?;
        (capacity.get("storage")?.0 == "2Gi").then_some(())
    })
    .await;
    let volume = claims.get("data").await.unwrap().spec.unwrap().volume_name.unwrap();
    namespace.kubectl("delete pod/user pvc/data").await;
    let volumes: Api<PersistentVolume> = Api::all(namespace.kubernetes.client.clone());
    wait::until("the volume is deleted", async || {
        volumes.get_opt(&volume).await.ok()?.is_none().then_some(())
    })
    .await;
}
