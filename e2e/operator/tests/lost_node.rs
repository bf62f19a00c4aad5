//! A node disappears for a long time. This is a separate program because other tests have pods on the same nodes.

use serde_json::json;
use taffrail_e2e_kubernetes::{Image, LoadTest, Machine, wait};

/// CoreDNS runs on this node.
const FIRST_NODE: &str = "node1";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_member_on_a_lost_node_is_replaced_and_never_returns() {
    let machine = Machine::required("stopping a node");
    let test = LoadTest::create(Image::Taffrail, json!({"repair": {"replaceAfterSeconds": 15}})).await;
    let cluster = &test.cluster;
    let mut nodes = cluster.nodes().await.into_iter();
    let found = nodes.find(|(node, _)| node != FIRST_NODE);
    let (lost, member) = found.expect("the cluster needs three nodes: kubernetes up --nodes 3");
    test.during("node_lost", async {
        machine.stop_node(&lost).await;
        cluster.wait_until_replaced(&member).await;
    })
    .await;
    assert!(cluster.nodes().await.iter().all(|(node, _)| *node != lost));
    test.during("node_back", async {
        machine.start_node(&lost).await;
        wait::until("the old pod is deleted", async || {
            cluster.pod(&member).await.is_none().then_some(())
        })
        .await;
        cluster.wait_until_settled().await;
    })
    .await;
    assert!(!cluster.member_names().await.contains(&member));
    let list = cluster.etcdctl("member list").await;
    assert!(
        list.lines().count() == 3 && !list.contains(&format!("{member},")),
        "{list}"
    );
    test.finish().await;
}
