//! Enforces NetworkPolicies on every node, which Kubernetes leaves to the network plugin.
//!
//! Traffic from a pod's own node is always allowed. The fields `except` and `endPort` are not supported.

mod iptables;

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Namespace, Node, Pod};
use k8s_openapi::api::networking::v1::NetworkPolicy;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde::de::DeserializeOwned;
use tokio::task::JoinHandle;

use crate::{Kubernetes, Machine};
use iptables::{CHAIN, Objects, rules};

const POLL_INTERVAL: Duration = Duration::from_millis(300);

pub struct PolicyEnforcer {
    machine: Machine,
    nodes: Vec<String>,
    task: JoinHandle<()>,
}

impl PolicyEnforcer {
    /// Returns once the current policies are in force. Later changes are followed until [`PolicyEnforcer::stop`].
    pub async fn start(kubernetes: &Kubernetes, machine: Machine) -> Self {
        let nodes = list::<Node>(kubernetes).await;
        let nodes: Vec<String> = nodes.iter().map(ResourceExt::name_any).collect();
        let mut last = rules(&objects(kubernetes).await);
        install(&machine, &nodes, &last).await;
        change_jump(&machine, &nodes, "-I").await;
        let task = tokio::spawn({
            let (kubernetes, machine, nodes) = (kubernetes.clone(), machine.clone(), nodes.clone());
            async move {
                loop {
                    tokio::time::sleep(POLL_INTERVAL).await;
                    let current = rules(&objects(&kubernetes).await);
                    if current != last {
                        install(&machine, &nodes, &current).await;
                    }
                    last = current;
                }
            }
        });
        Self { machine, nodes, task }
    }

    /// Allows all traffic again.
    pub async fn stop(self) {
        self.task.abort();
        change_jump(&self.machine, &self.nodes, "-D").await;
    }
}

async fn install(machine: &Machine, nodes: &[String], rules: &str) {
    for node in nodes {
        let command = "iptables-restore -w --noflush";
        machine.run_on_node(node, command, Some(rules)).await;
    }
}

/// Inserts (`-I`) or deletes (`-D`) the jump to the chain with the policies.
async fn change_jump(machine: &Machine, nodes: &[String], action: &str) {
    for node in nodes {
        let command = format!("iptables -w {action} FORWARD -j {CHAIN}");
        machine.run_on_node(node, &command, None).await;
    }
}

async fn list<K>(kubernetes: &Kubernetes) -> Vec<K>
where
    K: kube::Resource<DynamicType = ()> + Clone + DeserializeOwned + std::fmt::Debug,
{
    let api: Api<K> = Api::all(kubernetes.client.clone());
    loop {
        match api.list(&ListParams::default()).await {
            Ok(list) => return list.items,
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

async fn objects(kubernetes: &Kubernetes) -> Objects {
    let namespaces = list::<Namespace>(kubernetes).await;
    let labels = |one: &Namespace| (one.name_any(), one.labels().clone());
    let namespaces: BTreeMap<_, _> = namespaces.iter().map(labels).collect();
    Objects {
        policies: list::<NetworkPolicy>(kubernetes).await,
        pods: list::<Pod>(kubernetes).await,
        namespaces,
    }
}
