//! Pods, the operator among them, cannot reach the client port of members, while clients outside of pods can. This is a
//! separate program because other tests need an operator that reaches members.

use std::time::Duration;

use k8s_openapi::api::core::v1::{Endpoints, Node};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, Kubernetes, LoadTest, Machine, has_condition, wait};

/// Addresses of all pods.
const PODS: &str = "10.244.0.0/16";
/// Longer than the operator waits before it restarts an unresponsive member or reports a lost quorum.
const LONG_ENOUGH: Duration = Duration::from_secs(75);

/// What happens to the operator's packets.
#[derive(Clone, Copy, Debug)]
enum Blocked {
    Dropped,
    Refused,
}

impl Blocked {
    /// Inserts (`-I`) or deletes (`-D`) the rule on every node.
    async fn on_every_node(self, machine: &Machine, kubernetes: &Kubernetes, action: &str) {
        let target = match self {
            Self::Dropped => "DROP",
            Self::Refused => "REJECT --reject-with tcp-reset",
        };
        let rule = format!("iptables -w {action} FORWARD -s {PODS} -p tcp --dport 2379 -j {target}");
        let nodes: Api<Node> = Api::all(kubernetes.client.clone());
        for node in nodes.list(&ListParams::default()).await.expect("nodes can be listed") {
            machine.run_on_node(&node.name_any(), &rule, None).await;
        }
    }
}

/// Returns how many members are behind the Service for clients.
async fn ready_endpoints(cluster: &Cluster) -> usize {
    let api: Api<Endpoints> = cluster.namespace.api();
    let endpoints = api.get(&format!("{}-client", cluster.name)).await.ok();
    let subsets = endpoints.and_then(|endpoints| endpoints.subsets).unwrap_or_default();
    subsets.iter().flat_map(|one| &one.addresses).flatten().count()
}

/// Makes all changes that could mislead the operator into deleting members that only it cannot reach.
async fn change_everything(cluster: &Cluster, blocked: Blocked) {
    let interval = (101 + blocked as u8).to_string();
    cluster
        .update(json!({"options": {"heartbeat-interval": interval}}))
        .await;
    // Another one each time: a request that was handled before stays, and has no effect.
    let survivor = &cluster.member_names().await[blocked as usize];
    let consent = json!({"etcd.taffrail.dev/recover-from": survivor, "etcd.taffrail.dev/accept-data-loss": "safe"});
    cluster.annotate(consent).await;
    let defaults = format!("--member-defaults={{labels: {{blocked: {blocked:?}}}}}");
    cluster
        .namespace
        .kubernetes
        .restart_operator(&["--leader-elect", &defaults])
        .await;
}

async fn isolate_operator(machine: &Machine, cluster: &Cluster, blocked: Blocked) {
    let before = cluster.pod_uids().await;
    blocked
        .on_every_node(machine, &cluster.namespace.kubernetes, "-I")
        .await;
    let condition = cluster.wait_for_condition("Reachable", "False").await;
    assert!(condition.message.contains("NetworkPolicy"), "{}", condition.message);
    change_everything(cluster, blocked).await;
    wait::throughout("no pod is replaced", LONG_ENOUGH, async || {
        cluster.pod_uids().await == before
    })
    .await;
    let status = cluster.status().await;
    let is_available = has_condition(&status, "QuorumLost", "False") && has_condition(&status, "Available", "True");
    assert!(is_available && status.recovery.is_none(), "{status:#?}");
}

/// A restarted member must serve clients without the operator having reached it.
async fn restart_a_member(cluster: &Cluster) {
    let member = cluster.member_names().await.pop().expect("the cluster has members");
    let before = cluster.pod_uid(&member).await;
    cluster.namespace.kubectl(&format!("delete pod {member}")).await;
    wait::until("the Service includes the new pod", async || {
        let is_new = cluster.pod(&member).await?.uid() != before;
        (is_new && ready_endpoints(cluster).await == 3).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn an_operator_that_cannot_reach_members_replaces_none() {
    let machine = Machine::required("changing the rules of iptables on nodes");
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let kubernetes = test.cluster.namespace.kubernetes.clone();
    for blocked in [Blocked::Dropped, Blocked::Refused] {
        let names = test.cluster.member_names().await;
        let name = format!("{blocked:?}").to_lowercase();
        test.during(
            &format!("operator_cut_off_{name}"),
            isolate_operator(&machine, &test.cluster, blocked),
        )
        .await;
        test.during(&format!("member_restarted_{name}"), restart_a_member(&test.cluster))
            .await;
        test.during(&format!("operator_back_{name}"), async {
            blocked.on_every_node(&machine, &kubernetes, "-D").await;
            test.cluster.wait_until_settled().await
        })
        .await;
        assert_eq!(test.cluster.member_names().await, names, "members were replaced");
        let cluster = test.cluster.get().await;
        let has_consent = cluster.annotations().contains_key("etcd.taffrail.dev/recover-from");
        assert!(!has_consent, "a later loss of quorum would use the consent");
    }
    kubernetes.restart_operator(&["--leader-elect"]).await;
    test.cluster.wait_until_settled().await;
    test.finish().await;
}
