//! Drains nodes with kubectl, as for maintenance. This is a separate program because other tests have pods on them.

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, wait};

fn drain(node: &str, timeout: &str) -> String {
    format!("drain {node} --ignore-daemonsets --delete-emptydir-data --force --timeout={timeout}")
}

async fn nodes_with_members(cluster: &Cluster) -> Vec<String> {
    cluster.nodes().await.into_iter().map(|(node, _)| node).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_node_is_drained_at_a_time_and_members_return_with_their_data() {
    let test = LoadTest::create(Image::Taffrail, json!({"version": "3.6.17"})).await;
    let cluster = &test.cluster;
    let kubernetes = &cluster.namespace.kubernetes;
    let mut nodes = nodes_with_members(cluster).await;
    nodes.dedup();
    // The first node also runs the DNS server of small clusters.
    let [_, second, third] = &nodes[..] else {
        panic!("this test needs three nodes, but the members run on {nodes:?}");
    };
    let (all, without_second) = (nodes.clone(), [nodes[0].clone(), third.clone()]);
    let names = cluster.member_names().await;
    test.during("drain", async {
        kubernetes.kubectl(&drain(second, "120s")).await;
        assert_eq!(nodes_with_members(cluster).await, without_second);
    })
    .await;
    // The upgrade must wait for the drained member.
    let pods = cluster.pod_uids().await;
    cluster.update(json!({"version": "3.7.4"})).await;
    let refused = kubernetes.try_kubectl(&drain(third, "15s")).await.unwrap_err();
    assert!(refused.stderr.contains("disruption budget"), "{refused}");
    assert_eq!(nodes_with_members(cluster).await, without_second);
    let unchanged = cluster.pod_uids().await.into_iter().filter(|pod| pods.contains(pod));
    assert!(unchanged.count() >= 2, "a running member was restarted");
    test.during("uncordon_and_upgrade", async {
        kubernetes.kubectl(&format!("uncordon {second} {third}")).await;
        wait::until("every node has its member again", async || {
            (nodes_with_members(cluster).await == all).then_some(())
        })
        .await;
        cluster.wait_until_settled().await;
    })
    .await;
    assert_eq!(cluster.member_names().await, names, "members were replaced");
    assert_eq!(cluster.status().await.version.as_deref(), Some("3.7.4"));
    test.finish().await;
}
