//! A node loses its power. This is a separate program because other tests have pods on that node.

use std::time::Duration;

use k8s_openapi::api::core::v1::Node;
use kube::Api;
use taffrail_e2e_kubernetes::{Kubernetes, Machine, wait};

const TIMEOUT: Duration = Duration::from_secs(90);
const NODE: &str = "node2";

async fn wait_until_ready_is(nodes: &Api<Node>, expected: &str) {
    wait::until_within(&format!("Ready of {NODE} is {expected}"), TIMEOUT, async || {
        let conditions = nodes.get(NODE).await.ok()?.status?.conditions?;
        let ready = conditions.into_iter().find(|one| one.type_ == "Ready")?;
        (ready.status == expected).then_some(())
    })
    .await;
}

#[tokio::test]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_node_without_power_becomes_unknown_and_recovers() {
    let machine = Machine::required("stopping a node");
    let nodes: Api<Node> = Api::all(Kubernetes::from_env().await.client);
    let node = nodes.get_opt(NODE).await.unwrap();
    assert!(node.is_some(), "the cluster needs two nodes: kubernetes up --nodes 2");
    wait_until_ready_is(&nodes, "True").await;
    machine.stop_node(NODE).await;
    wait_until_ready_is(&nodes, "Unknown").await;
    machine.start_node(NODE).await;
    wait_until_ready_is(&nodes, "True").await;
}
