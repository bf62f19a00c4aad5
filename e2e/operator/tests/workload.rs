//! The workload and its checker on three pods with fixed names, without an operator.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use taffrail_e2e_kubernetes::workload::{Settings, settings_for_stock_etcd, thorough_settings};
use taffrail_e2e_kubernetes::{Image, Kubernetes, Namespace, Workload, is_ready, pod_addresses, wait};

const NAMES: [&str; 3] = ["a", "b", "c"];
const SERVICE: &str = "apiVersion: v1\nkind: Service\nmetadata: {name: etcd}\n\
    spec: {clusterIP: None, publishNotReadyAddresses: true, selector: {app: etcd}, ports: [{name: client, port: 2379}]}\n---\n";

/// Returns a member that runs like those of the operator: with the same command for every image, and data on a volume.
fn member(name: &str, image: Image) -> String {
    let image = image.name();
    let initial_cluster = NAMES.map(|name| format!("{name}=http://{name}.etcd:2380")).join(",");
    format!(
        r#"
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {{name: {name}}}
spec: {{accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}
---
apiVersion: v1
kind: Pod
metadata: {{name: {name}, labels: {{app: etcd}}}}
spec:
  hostname: {name}
  subdomain: etcd
  terminationGracePeriodSeconds: 5
  automountServiceAccountToken: false
  securityContext: {{runAsNonRoot: true, runAsUser: 65532, fsGroup: 65532, seccompProfile: {{type: RuntimeDefault}}}}
  containers:
    - name: etcd
      image: {image}
      command: [/usr/local/bin/etcd]
      args:
        - --name={name}
        - --data-dir=/data/etcd
        - --listen-client-urls=http://0.0.0.0:2379
        - --advertise-client-urls=http://{name}.etcd:2379
        - --listen-peer-urls=http://0.0.0.0:2380
        - --initial-advertise-peer-urls=http://{name}.etcd:2380
        - --initial-cluster={initial_cluster}
        - --listen-metrics-urls=http://0.0.0.0:2381
      readinessProbe: {{httpGet: {{path: /readyz, port: 2381}}, periodSeconds: 1}}
      securityContext: {{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {{drop: [ALL]}}}}
      volumeMounts: [{{name: data, mountPath: /data}}]
  topologySpreadConstraints:
    - {{maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule, labelSelector: {{matchLabels: {{app: etcd}}}}}}
  volumes: [{{name: data, persistentVolumeClaim: {{claimName: {name}}}}}]
---
"#
    )
}

async fn start_members(image: Image) -> Namespace {
    let namespace = Kubernetes::from_env().await.namespace().await;
    let members: String = NAMES.iter().map(|name| member(name, image)).collect();
    namespace.apply(&(SERVICE.to_owned() + &members)).await;
    wait_until_ready(&namespace).await;
    namespace
}

async fn wait_until_ready(namespace: &Namespace) {
    let pods: Api<Pod> = namespace.api();
    wait::until("all members are ready", async || {
        let pods = pods.list(&Default::default()).await.ok()?.items;
        (pods.len() == NAMES.len() && pods.iter().all(is_ready)).then_some(())
    })
    .await;
}

async fn start_workload(namespace: &Namespace, settings: Settings) -> Workload {
    let addresses = pod_addresses(namespace, "app=etcd", 2379).await;
    Workload::start(move || addresses.get(), || None, settings).await
}

/// Deletes one member after the other without grace period, and creates it again, while clients work.
async fn kill_members_in_turn(image: Image, settings: Settings) {
    let namespace = start_members(image).await;
    let workload = start_workload(&namespace, settings).await;
    workload.wait_for_requests(200).await;
    for name in NAMES {
        workload.note(&format!("{name} is killed"));
        namespace
            .kubectl(&format!("delete pod {name} --grace-period=0 --force"))
            .await;
        workload.wait_for_requests(50).await;
        namespace.apply(&member(name, image)).await;
        wait_until_ready(&namespace).await;
        workload.wait_for_requests(50).await;
    }
    let verdict = workload.finish().await;
    assert!(verdict.longest_write_pause < Duration::from_secs(15), "{verdict}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_write_is_lost_when_members_are_killed_in_turn() {
    kill_members_in_turn(Image::Taffrail, thorough_settings()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stock_etcd_loses_no_write_when_members_are_killed_in_turn() {
    kill_members_in_turn(Image::Stock, settings_for_stock_etcd()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outage_appears_in_the_figures() {
    let namespace = start_members(Image::Taffrail).await;
    let workload = start_workload(&namespace, thorough_settings()).await;
    workload.wait_for_requests(100).await;
    namespace.kubectl("delete pod a b").await;
    // Without a quorum.
    tokio::time::sleep(Duration::from_secs(3)).await;
    for name in ["a", "b"] {
        namespace.apply(&member(name, Image::Taffrail)).await;
    }
    wait_until_ready(&namespace).await;
    workload.wait_for_requests(100).await;
    let verdict = workload.finish().await;
    assert!(verdict.longest_write_pause > Duration::from_secs(3), "{verdict}");
    assert!(verdict.failed_requests > 0, "{verdict}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_workload_accepts_the_data_of_the_first() {
    let namespace = start_members(Image::Taffrail).await;
    for _ in 0..2 {
        let workload = start_workload(&namespace, thorough_settings()).await;
        workload.wait_for_requests(150).await;
        let verdict = workload.finish().await;
        assert!(verdict.acknowledged >= 150, "{verdict}");
    }
}
