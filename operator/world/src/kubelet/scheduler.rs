//! The scheduler: node selectors, local volumes and required anti-affinity, with the messages of kube-scheduler.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::pods::{condition, pods};
use super::{claims_of, items, text};
use crate::State;
use crate::api::Key;

/// Schedules each pending pod to the fitting node with the fewest pods.
pub fn schedule(state: &mut State) {
    for (key, pod) in pods(state).collect::<Vec<_>>() {
        if !pod["spec"]["nodeName"].is_null() || !pod["metadata"]["deletionTimestamp"].is_null() {
            continue;
        }
        match node_for(state, &key, &pod) {
            Ok(node) => bind(state, &key, &pod, &node),
            Err(why) => {
                let message = format!("0/{} nodes are available: {why}.", state.api.of_kind("Node").count());
                state.api.edit(&key, |pod| {
                    condition(pod, "PodScheduled", false, "Unschedulable", &message);
                });
            }
        }
    }
}

fn bind(state: &mut State, key: &Key, pod: &Value, node: &str) {
    for uid in member_volumes(state, pod) {
        if let Some(disk) = state.disks.get_mut(&uid) {
            disk.node = Some(node.to_owned());
        }
    }
    state.api.edit(key, |pod| {
        pod["spec"]["nodeName"] = json!(node);
        condition(pod, "PodScheduled", true, "", "");
    });
}

fn claim<'a>(state: &'a State, pod: &Value, name: &str) -> Option<&'a Value> {
    let key = Key::new("PersistentVolumeClaim", text(pod, "/metadata/namespace"), name);
    state.api.get(&key).ok()
}

/// Returns the UIDs of the pod's claims that belong to a cluster. Volumes for backups are never local.
fn member_volumes(state: &State, pod: &Value) -> Vec<String> {
    let claims = claims_of(pod).into_iter().filter_map(|name| claim(state, pod, name));
    claims
        .filter(|claim| claim["metadata"]["labels"][taffrail_crds::CLUSTER_UID].is_string())
        .map(|claim| text(claim, "/metadata/uid").to_owned())
        .collect()
}

fn node_for(state: &State, key: &Key, pod: &Value) -> Result<String, String> {
    for name in claims_of(pod) {
        let claim = claim(state, pod, name).ok_or_else(|| format!("persistentvolumeclaim {name:?} not found"))?;
        if !claim["metadata"]["deletionTimestamp"].is_null() {
            return Err(format!("persistentvolumeclaim {name:?} is being deleted"));
        }
        if state.controls.no_volumes && claim["status"]["phase"] == "Pending" {
            return Err("3 node(s) didn't find available persistent volumes to bind".into());
        }
    }
    let mut reasons = BTreeMap::<&str, usize>::new();
    let mut fitting = Vec::new();
    for (node_key, node) in state.api.of_kind("Node") {
        match why_unfit(state, key, pod, node) {
            Some(reason) => *reasons.entry(reason).or_default() += 1,
            None => fitting.push(node_key.name.clone()),
        }
    }
    let load = |node: &String| {
        let pods = state.api.of_kind("Pod");
        pods.filter(|(_, pod)| text(pod, "/spec/nodeName") == node).count()
    };
    fitting.into_iter().min_by_key(load).ok_or_else(|| {
        let mut counted: Vec<_> = reasons
            .iter()
            .map(|(reason, count)| format!("{count} {reason}"))
            .collect();
        counted.sort();
        counted.join(", ")
    })
}

/// Returns the reason of the first filter that rejects the node, in the order of kube-scheduler's default plugins.
fn why_unfit(state: &State, key: &Key, pod: &Value, node: &Value) -> Option<&'static str> {
    let name = text(node, "/metadata/name");
    let is_elsewhere = |uid: &String| {
        let home = state.disks.get(uid).and_then(|disk| disk.node.as_ref());
        home.is_some_and(|home| home != name)
    };
    if node["spec"]["unschedulable"] == true {
        Some("node(s) were unschedulable")
    } else if state.controls.nodes_down.contains(name) {
        Some("node(s) had untolerated taint {node.kubernetes.io/unreachable: }")
    } else if !has_labels(node, &pod["spec"]["nodeSelector"]) {
        Some("node(s) didn't match Pod's node affinity/selector")
    } else if state.controls.unschedulable.contains(&key.name) {
        Some("Insufficient cpu")
    } else if state.controls.local_volumes && member_volumes(state, pod).iter().any(is_elsewhere) {
        Some("node(s) didn't match PersistentVolume's node affinity")
    } else if placed(state, key).any(|(other, its_node)| repels(pod, other, [node, its_node])) {
        Some("node(s) didn't match pod anti-affinity rules")
    } else if placed(state, key).any(|(other, its_node)| repels(other, pod, [node, its_node])) {
        Some("node(s) didn't satisfy existing pods anti-affinity rules")
    } else {
        None
    }
}

/// Returns the unfinished pods in the namespace of `key`, each with its node.
fn placed<'a>(state: &'a State, key: &'a Key) -> impl Iterator<Item = (&'a Value, &'a Value)> {
    state.api.of_kind("Pod").filter_map(|(other, pod)| {
        let node = state.api.get(&Key::new("Node", "", text(pod, "/spec/nodeName"))).ok()?;
        let is_finished = matches!(text(pod, "/status/phase"), "Succeeded" | "Failed");
        (other.namespace == key.namespace && !is_finished).then_some((pod.as_ref(), node))
    })
}

/// Returns whether a rule of `pod` forbids that it and `other` run on these nodes. Only `matchLabels` is supported.
fn repels(pod: &Value, other: &Value, nodes: [&Value; 2]) -> bool {
    let terms = "/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution";
    items(pod, terms).iter().any(|term| {
        let [here, there] = nodes.map(|node| &node["metadata"]["labels"][text(term, "/topologyKey")]);
        here.is_string() && here == there && has_labels(other, &term["labelSelector"]["matchLabels"])
    })
}

pub fn has_labels(object: &Value, wanted: &Value) -> bool {
    let mut wanted = wanted.as_object().into_iter().flatten();
    wanted.all(|(label, value)| object["metadata"]["labels"][label] == *value)
}
