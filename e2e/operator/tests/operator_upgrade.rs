//! A new version of the operator changes the pods of all clusters. This is a separate program because other tests need
//! an operator that is not replaced.

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, Kubernetes, is_ready, wait};

const CLUSTERS: usize = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clusters_are_changed_one_after_the_other() {
    let kubernetes = Kubernetes::from_env().await;
    kubernetes.install_operator().await;
    let mut clusters = Vec::new();
    for _ in 0..CLUSTERS {
        let namespace = kubernetes.namespace().await;
        clusters.push(Cluster::create(namespace, Image::Taffrail, json!({"replicas": 1})).await);
    }
    for cluster in &clusters {
        cluster.wait_until_settled().await;
    }
    let flags = [
        "--leader-elect",
        "--clusters-disturbed-max=1",
        "--member-defaults={labels: {new: label}}",
    ];
    kubernetes.restart_operator(&flags).await;
    wait::until("every cluster has the new label", async || {
        let (mut ready, mut changed) = (0, 0);
        for cluster in &clusters {
            let pod = cluster.pod("safe-0").await.unwrap_or_default();
            ready += usize::from(is_ready(&pod));
            changed += usize::from(pod.metadata.labels.unwrap_or_default().contains_key("new"));
        }
        assert!(ready + 1 >= CLUSTERS, "only {ready} clusters are available");
        (changed == CLUSTERS && ready == CLUSTERS).then_some(())
    })
    .await;
    kubernetes.restart_operator(&["--leader-elect"]).await;
}
