//! Two of three nodes fail, and return after a quorum recovery. This is a separate program because it stops nodes.

use serde_json::json;
use taffrail_crds::RecoveryPhase;
use taffrail_e2e_kubernetes::{Cluster, Image, Kubernetes, Machine, Namespace, wait};

/// CoreDNS runs on the first node.
const LOST: [&str; 2] = ["node2", "node3"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn members_on_returning_nodes_form_no_second_cluster() {
    let machine = Machine::required("stopping nodes");
    let cluster = Cluster::start(Namespace::with_operator().await, Image::Taffrail, json!({})).await;
    let kubernetes: &Kubernetes = &cluster.namespace.kubernetes;
    // The operator and the pod with etcdctl must survive.
    kubernetes.kubectl(&format!("cordon {}", LOST.join(" "))).await;
    kubernetes.kill_operators().await;
    kubernetes.wait_for_operator().await;
    cluster.etcdctl("put before value").await;
    cluster.etcdctl("endpoint health --cluster").await;
    let (lost, survivors): (Vec<_>, Vec<_>) = cluster
        .nodes()
        .await
        .into_iter()
        .partition(|(node, _)| LOST.contains(&node.as_str()));
    assert_eq!(lost.len(), 2, "the cluster needs three nodes: kubernetes up --nodes 3");
    for node in LOST {
        machine.stop_node(node).await;
    }
    cluster.wait_for_condition("QuorumLost", "True").await;
    cluster
        .annotate(
            json!({"etcd.taffrail.dev/recover-from": survivors[0].1, "etcd.taffrail.dev/accept-data-loss": "safe"}),
        )
        .await;
    cluster
        .wait_until("the recovery is done", |status| {
            status
                .recovery
                .as_ref()
                .is_some_and(|recovery| recovery.phase == RecoveryPhase::Done)
        })
        .await;
    wait::until("the survivor accepts writes", async || {
        cluster.try_etcdctl("put after value").await.ok()
    })
    .await;

    for node in LOST {
        machine.start_node(node).await;
    }
    kubernetes.kubectl(&format!("uncordon {}", LOST.join(" "))).await;
    wait::until("the old pods are deleted", async || {
        let mut remaining = 0;
        for (_, member) in &lost {
            assert!(
                machine.try_signal(&cluster, member, "0").await.is_err(),
                "{member} runs again"
            );
            remaining += usize::from(cluster.pod(member).await.is_some());
        }
        (remaining == 0).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
    let names = cluster.member_names().await;
    for (_, member) in &lost {
        assert!(!names.contains(member));
        assert!(
            machine.try_signal(&cluster, member, "0").await.is_err(),
            "{member} runs again"
        );
        cluster.namespace.kubectl(&format!("get pvc data-{member}")).await;
    }
    let keys = cluster.etcdctl("get a c --keys-only").await;
    assert_eq!(keys.split_whitespace().collect::<Vec<_>>(), ["after", "before"]);
}
