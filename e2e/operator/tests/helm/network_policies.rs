//! The NetworkPolicies of both charts allow what is necessary, and nothing else.

use std::path::Path;

use taffrail_e2e_kubernetes::{Cluster, CommandError, Machine, Namespace, PolicyEnforcer, client_pod, wait};

use crate::release::Release;

const BACKUP: &str = "
apiVersion: etcd.taffrail.dev/v1alpha1
kind: EtcdBackup
metadata: {name: guarded}
spec: {clusterRef: {name: demo}, verify: true, target: {volume: {claimName: store}}}
";

pub async fn allow_only_what_is_necessary(release: &Release, chart: &Path, cluster: &Cluster) {
    let Some(machine) = Machine::or_skip("enforcing NetworkPolicies on nodes") else {
        return;
    };
    release
        .deploy("upgrade", chart, &["networkPolicy.enabled=true", "authorityOverlap=6s"])
        .await;
    let enforcer = PolicyEnforcer::start(&release.kubernetes, machine).await;
    only_pods_of_the_namespace_can_connect(release, cluster).await;
    cluster.replace_pod(&cluster.follower().await, "").await;
    cluster.rotate_ca("peer").await;
    cluster.namespace.apply(BACKUP).await;
    cluster
        .namespace
        .kubectl("wait --for=condition=Verified etcdb/guarded --timeout=180s")
        .await;
    enforcer.stop().await;
    release.deploy("upgrade", chart, &[]).await;
}

async fn connect(from: &Namespace, cluster: &Cluster) -> Result<String, CommandError> {
    let host = format!("demo-client.{}.svc.cluster.local", cluster.namespace.name());
    from.exec("probe", &["nc", "-w", "3", &host, "2379"]).await
}

async fn only_pods_of_the_namespace_can_connect(release: &Release, cluster: &Cluster) {
    let elsewhere = release.kubernetes.namespace().await;
    for namespace in [&elsewhere, &cluster.namespace] {
        namespace.apply(&client_pod("probe").to_string()).await;
        namespace
            .kubectl("wait --for=condition=Ready pod/probe --timeout=60s")
            .await;
    }
    let connected = async || connect(&cluster.namespace, cluster).await.ok();
    wait::until("a pod of the same namespace can connect", connected).await;
    connect(&elsewhere, cluster)
        .await
        .expect_err("a pod of another namespace can connect");
}
