//! Translates NetworkPolicies into rules of iptables.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use kube::core::{Selector, SelectorExt};

pub const CHAIN: &str = "POLICIES";

type Labels = BTreeMap<String, String>;

/// The objects that determine the rules.
pub struct Objects {
    pub policies: Vec<NetworkPolicy>,
    pub pods: Vec<Pod>,
    /// Labels by namespace.
    pub namespaces: BTreeMap<String, Labels>,
}

/// Direction of traffic, as seen from the pod that a policy selects.
#[derive(Clone, Copy)]
enum Direction {
    In,
    Out,
}

impl Direction {
    fn name(self) -> &'static str {
        match self {
            Self::In => "Ingress",
            Self::Out => "Egress",
        }
    }

    /// Returns the options of iptables for the addresses of the pod and of its peer.
    fn address_options(self) -> (&'static str, &'static str) {
        match self {
            Self::In => ("-d", "-s"),
            Self::Out => ("-s", "-d"),
        }
    }
}

/// Returns the input of `iptables-restore --noflush`. If policies select a pod, all traffic that they do not allow is
/// dropped.
pub fn rules(objects: &Objects) -> String {
    let mut chains = vec![format!("*filter\n:{CHAIN} - [0:0]")];
    let established = format!("-A {CHAIN} -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN");
    let mut jumps = vec![established];
    let mut ends = Vec::new();
    for pod in &objects.pods {
        for direction in [Direction::In, Direction::Out] {
            let (Some(address), Some(allowed)) = (address(pod), allowed(objects, pod, direction)) else {
                continue;
            };
            let chain = format!("{}-{address}", direction.name());
            chains.push(format!(":{chain} - [0:0]"));
            jumps.push(format!(
                "-A {CHAIN} {} {address} -j {chain}",
                direction.address_options().0
            ));
            ends.extend(allowed.iter().map(|one| format!("-A {chain}{one} -j RETURN")));
            ends.push(format!("-A {chain} -j DROP"));
        }
    }
    ends.push("COMMIT\n".into());
    [chains, jumps, ends].concat().join("\n")
}

/// Returns None for pods that have finished or use the network of their node.
fn address(pod: &Pod) -> Option<&str> {
    let (spec, status) = (pod.spec.as_ref()?, pod.status.as_ref()?);
    let ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    let own = !ended && spec.host_network != Some(true);
    status.pod_ip.as_deref().filter(|_| own)
}

/// Returns the matches of allowed traffic, or None if no policy selects this pod for this direction.
fn allowed(objects: &Objects, pod: &Pod, direction: Direction) -> Option<Vec<String>> {
    let policies = objects
        .policies
        .iter()
        .filter(|policy| applies_to(policy, pod, direction));
    let mut found = None;
    for policy in policies {
        let matches = policy_matches(objects, policy, pod, direction);
        found.get_or_insert_with(Vec::new).extend(matches);
    }
    found
}

fn applies_to(policy: &NetworkPolicy, pod: &Pod, direction: Direction) -> bool {
    let Some(spec) = policy.spec.as_ref().filter(|_| policy.namespace() == pod.namespace()) else {
        return false;
    };
    let types = spec.policy_types.iter().flatten();
    let selected = spec.pod_selector.as_ref().is_none_or(|one| selects(one, pod.labels()));
    selected && types.into_iter().any(|one| one == direction.name())
}

fn policy_matches(objects: &Objects, policy: &NetworkPolicy, pod: &Pod, direction: Direction) -> Vec<String> {
    let namespace = policy.namespace().unwrap_or_default();
    let spec = policy.spec.clone().unwrap_or_default();
    let (ingress, egress) = (spec.ingress.unwrap_or_default(), spec.egress.unwrap_or_default());
    let rules: Vec<_> = match direction {
        Direction::In => ingress.into_iter().map(|rule| (rule.from, rule.ports)).collect(),
        Direction::Out => egress.into_iter().map(|rule| (rule.to, rule.ports)).collect(),
    };
    let each = rules.into_iter().flat_map(|(peers, ports)| {
        let peers = peer_matches(objects, &namespace, &peers.unwrap_or_default(), direction);
        let ports = port_matches(&ports.unwrap_or_default(), pod);
        let both = move |peer: &String| ports.iter().map(|port| format!("{peer}{port}")).collect::<Vec<_>>();
        peers.iter().flat_map(both).collect::<Vec<_>>()
    });
    each.collect()
}

fn peer_matches(objects: &Objects, namespace: &str, peers: &[NetworkPolicyPeer], direction: Direction) -> Vec<String> {
    if peers.is_empty() {
        return vec![String::new()];
    }
    let addresses = peers.iter().flat_map(|peer| match &peer.ip_block {
        Some(block) => vec![block.cidr.clone()],
        None => {
            let pods = objects.pods.iter().filter(|pod| is_peer(objects, namespace, peer, pod));
            pods.filter_map(address).map(str::to_owned).collect()
        }
    });
    addresses
        .map(|one| format!(" {} {one}", direction.address_options().1))
        .collect()
}

fn is_peer(objects: &Objects, namespace: &str, peer: &NetworkPolicyPeer, pod: &Pod) -> bool {
    let home = pod.namespace().unwrap_or_default();
    let near = match (&peer.namespace_selector, objects.namespaces.get(&home)) {
        (Some(selector), Some(labels)) => selects(selector, labels),
        _ => home == namespace,
    };
    near && peer.pod_selector.as_ref().is_none_or(|one| selects(one, pod.labels()))
}

/// A named port is a port of the selected pod.
fn port_matches(ports: &[NetworkPolicyPort], pod: &Pod) -> Vec<String> {
    if ports.is_empty() {
        return vec![String::new()];
    }
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let named: Vec<_> = containers.flat_map(|one| one.ports.iter().flatten()).collect();
    let number = |port: &NetworkPolicyPort| match port.port.as_ref()? {
        IntOrString::Int(number) => Some(*number),
        IntOrString::String(name) => {
            let found = named.iter().find(|one| one.name.as_ref() == Some(name));
            found.map(|one| one.container_port)
        }
    };
    let matching = |port: &NetworkPolicyPort| {
        let protocol = port.protocol.as_deref().unwrap_or("TCP").to_lowercase();
        Some(format!(" -p {protocol} --dport {}", number(port)?))
    };
    ports.iter().filter_map(matching).collect()
}

fn selects(selector: &LabelSelector, labels: &Labels) -> bool {
    let selector = Selector::try_from(selector.clone()).expect("the API server has validated the selector");
    selector.matches(labels)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn pod(name: &str, ip: &str) -> Pod {
        let containers = json!([{"name": "a", "ports": [{"name": "metrics", "containerPort": 9000}]}]);
        let metadata = json!({"name": name, "namespace": "n", "labels": {"app": name}});
        let whole = json!({"metadata": metadata, "spec": {"containers": containers}, "status": {"podIP": ip}});
        serde_json::from_value(whole).unwrap()
    }

    fn objects(spec: Value) -> Objects {
        let policy = json!({"metadata": {"name": "p", "namespace": "n"}, "spec": spec});
        Objects {
            policies: vec![serde_json::from_value(policy).unwrap()],
            pods: vec![pod("a", "10.0.0.1"), pod("b", "10.0.0.2")],
            namespaces: [("n".to_owned(), Labels::new())].into(),
        }
    }

    fn rules_for_pod_a(direction: &str, rules: Value) -> String {
        let field = direction.to_lowercase();
        rules_of(json!({"podSelector": {"matchLabels": {"app": "a"}}, "policyTypes": [direction], (field): rules}))
    }

    fn rules_of(spec: Value) -> String {
        rules(&objects(spec))
    }

    #[test]
    fn other_traffic_is_dropped_for_selected_pods_only() {
        let made = rules_for_pod_a("Ingress", json!([]));
        assert!(
            made.contains("-A POLICIES -d 10.0.0.1 -j Ingress-10.0.0.1\n-A Ingress-10.0.0.1 -j DROP\n"),
            "{made}"
        );
        assert!(!made.contains("10.0.0.2") && !made.contains("Egress"), "{made}");
    }

    #[test]
    fn peers_can_be_pods_or_blocks_and_ports_numbers_or_names() {
        let from_b =
            json!([{"from": [{"podSelector": {"matchLabels": {"app": "b"}}}], "ports": [{"port": "metrics"}]}]);
        let made = rules_for_pod_a("Ingress", from_b);
        assert!(
            made.contains("-A Ingress-10.0.0.1 -s 10.0.0.2 -p tcp --dport 9000 -j RETURN\n"),
            "{made}"
        );
        let elsewhere = json!([{"from": [{"namespaceSelector": {"matchLabels": {"team": "x"}}}]}]);
        assert!(
            !rules_for_pod_a("Ingress", elsewhere).contains("RETURN\n-A Ingress"),
            "no namespace has this label"
        );
        let block =
            json!([{"to": [{"ipBlock": {"cidr": "10.9.0.0/16"}}]}, {"ports": [{"port": 53, "protocol": "UDP"}]}]);
        let made = rules_for_pod_a("Egress", block);
        assert!(made.contains("-A Egress-10.0.0.1 -d 10.9.0.0/16 -j RETURN\n"), "{made}");
        assert!(
            made.contains("-A Egress-10.0.0.1 -p udp --dport 53 -j RETURN\n"),
            "{made}"
        );
    }
}
