//! The charts on a real Kubernetes: installed, upgraded, rolled back, uninstalled and installed again, while clusters
//! and their data stay. This is a separate program because there can be only one operator at a time.

mod monitoring;
mod network_policies;
mod prometheus_operator;
mod release;

use std::path::{Path, PathBuf};
use std::time::Duration;

use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use release::{CRD, DEPLOYMENT, Release};
use taffrail_crds::{CLUSTER, EtcdCluster};
use taffrail_e2e_kubernetes::{Cluster, Helm, Image, wait};

/// Maximal size of a Secret.
const SECRET_BYTES_MAX: usize = 1024 * 1024;

/// UIDs of everything that must remain whatever happens to the operator.
#[derive(Debug, PartialEq)]
struct Uids {
    cluster: Option<String>,
    pods: Vec<(String, String)>,
    claims: Vec<(String, Option<String>)>,
}

async fn uids(cluster: &Cluster) -> Uids {
    let params = ListParams::default().labels(&format!("{CLUSTER}={}", cluster.name));
    let claims = cluster.namespace.api::<PersistentVolumeClaim>().list(&params).await;
    let claims = claims.expect("claims can be listed");
    Uids {
        cluster: cluster.get().await.uid(),
        pods: cluster.pod_uids().await,
        claims: claims.iter().map(|one| (one.name_any(), one.uid())).collect(),
    }
}

/// Installs the chart etcd-cluster.
async fn install_cluster(release: &Release) -> Cluster {
    let namespace = release.kubernetes.namespace().await;
    let image = Image::Taffrail;
    let values = format!(
        "spec.image={},spec.storage.size=1Gi,spec.options.metrics=extensive",
        image.name()
    );
    let chart = Helm::chart("etcd-cluster").display().to_string();
    let options = format!(
        "-n {} --set {values} --set networkPolicy.enabled=true",
        namespace.name()
    );
    release.helm.run(&format!("install demo {chart} {options}")).await;
    let name = "demo".to_owned();
    let cluster = Cluster { namespace, name, image };
    cluster.wait_for_condition("Available", "True").await;
    cluster.wait_until_settled().await;
    cluster
}

/// Returns a chart with a lower version, whose CRD lacks a column.
fn older_chart(helm: &Helm) -> PathBuf {
    let chart = helm.copy("etcd-operator");
    let column = "    - jsonPath: .status.leader\n      name: Leader\n      type: string\n";
    let changes = [
        (
            "Chart.yaml",
            concat!("\nversion: ", env!("CARGO_PKG_VERSION")),
            "\nversion: 0.0.9",
        ),
        ("files/crds/etcdclusters.yaml", column, ""),
    ];
    for (file, from, to) in changes {
        let text = std::fs::read_to_string(chart.join(file)).expect("the file is readable");
        assert!(text.contains(from), "{file} does not contain {from:?}");
        std::fs::write(chart.join(file), text.replace(from, to)).expect("the copy is writable");
    }
    chart
}

async fn value(cluster: &Cluster) -> String {
    cluster.etcdctl("get kept --print-value-only").await.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clusters_and_their_data_survive_all_operations_of_helm() {
    let release = Release::new().await;
    prometheus_operator::accepts_all_objects(&release.kubernetes).await;
    let (old, new) = (older_chart(&release.helm), Helm::chart("etcd-operator"));
    release.deploy("install", &old, &[]).await;
    assert!(!release.has_leader_column().await);
    let cluster = install_cluster(&release).await;
    cluster.etcdctl("put kept yes").await;
    let before = uids(&cluster).await;
    assert_eq!((before.pods.len(), before.claims.len()), (3, 3));
    let monitors = release
        .namespace
        .kubectl("get podmonitors,prometheusrules -o name")
        .await;
    assert_eq!(monitors.lines().count(), 3);

    monitoring::works_as_documented(&release, &cluster).await;

    upgrade_and_roll_back(&release, &new).await;
    assert_eq!(uids(&cluster).await, before);
    network_policies::allow_only_what_is_necessary(&release, &new, &cluster).await;

    let before = uids(&cluster).await;
    uninstall_operator(&release).await;
    assert_eq!(uids(&cluster).await, before, "the cluster needs the operator");
    assert_eq!(value(&cluster).await, "yes");

    release.deploy("install", &new, &[]).await;
    assert_eq!(value(&cluster).await, "yes");
    scale_in_with_helm(&release, &cluster).await;
    uninstall_cluster(&release, &cluster).await;
    release.run("uninstall keeper --wait").await;
}

async fn upgrade_and_roll_back(release: &Release, new: &Path) {
    let values = [
        "replicas=1",
        "logLevel=debug",
        "networkPolicy.enabled=true",
        "metricsService.enabled=true",
        "monitoring.dashboards.enabled=true",
    ];
    release.deploy("upgrade", new, &values).await;
    let (replicas, args) = release.deployment().await;
    assert_eq!(replicas, 1);
    assert!(args.contains(&"--log-level=debug".to_owned()), "{args:?}");
    assert!(release.has_leader_column().await, "the CRD was not upgraded");
    let bytes = release.secret_bytes().await;
    println!("CHART release_bytes={bytes}");
    assert!(bytes > 0 && bytes < SECRET_BYTES_MAX / 2, "{bytes}");
    release.run("rollback keeper 1").await;
    release.wait_until_ready().await;
    assert_eq!(release.deployment().await.0, 2);
    release.deploy("upgrade", new, &[]).await;
}

async fn uninstall_operator(release: &Release) {
    release.run("uninstall keeper --wait").await;
    wait::until("the Deployment is deleted", async || {
        let deployment = release.namespace.api::<Deployment>().get_opt(DEPLOYMENT).await.ok()?;
        deployment.is_none().then_some(())
    })
    .await;
    let crds: Api<CustomResourceDefinition> = Api::all(release.kubernetes.client.clone());
    let crd = crds.get(CRD).await.expect("the CRD still exists");
    assert!(crd.metadata.deletion_timestamp.is_none());
}

/// The new operator must react to changes of a cluster that the old one has created.
async fn scale_in_with_helm(release: &Release, cluster: &Cluster) {
    let chart = Helm::chart("etcd-cluster").display().to_string();
    let options = format!("-n {} --reuse-values --set spec.replicas=1", cluster.namespace.name());
    release.helm.run(&format!("upgrade demo {chart} {options}")).await;
    cluster
        .wait_until("one member is left", |status| {
            status.replicas == 1 && status.ready_replicas == 1
        })
        .await;
    assert_eq!(value(cluster).await, "yes");
}

/// By default, uninstalling the chart does not delete the EtcdCluster.
async fn uninstall_cluster(release: &Release, cluster: &Cluster) {
    let before = cluster.get().await.uid();
    release
        .helm
        .run(&format!("uninstall demo -n {}", cluster.namespace.name()))
        .await;
    wait::throughout("the EtcdCluster exists", Duration::from_secs(3), async || {
        let object = cluster
            .namespace
            .api::<EtcdCluster>()
            .get_opt(&cluster.name)
            .await
            .ok()
            .flatten();
        object.is_some_and(|one| one.uid() == before && one.metadata.deletion_timestamp.is_none())
    })
    .await;
}
