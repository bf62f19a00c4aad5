//! Runs the pods of `taffrail adopt`. They copy everything at once, and move the clients when they are told to.

use serde_json::{Value, json};

use super::text;
use crate::State;
use crate::api::Key;

const SWITCH: &str = "/metadata/annotations/etcd.taffrail.dev~1switch";

pub fn is_adopter(pod: &Value) -> bool {
    text(pod, "/spec/containers/0/name") == "adopt"
}

pub fn run(state: &mut State, key: &Key) {
    state.api.edit(key, |pod| pod["status"]["phase"] = json!("Running"));
}

/// Moves clients, and checks that they never reach a cluster that is not complete.
pub fn tick(state: &mut State) {
    let pods: Vec<_> = state.api.of_kind("Pod").map(|(_, pod)| pod.clone()).collect();
    for pod in pods.iter().filter(|pod| is_adopter(pod)) {
        let cluster = text(pod, "/metadata/ownerReferences/0/uid").to_owned();
        if text(pod, "/status/phase") == "Running" && !text(pod, SWITCH).is_empty() && has_members(state, &cluster) {
            state.memory.adopted.insert(cluster);
        }
    }
    let services: Vec<_> = state.api.of_kind("Service").map(|(_, one)| one.clone()).collect();
    for service in services {
        let cluster = text(&service, "/metadata/ownerReferences/0/uid").to_owned();
        let adopts = state
            .memory
            .specs
            .get(&cluster)
            .is_some_and(|spec| spec["bootstrap"]["adopt"].is_object());
        let leads_to_members = service["spec"]["selector"]["etcd.taffrail.dev/role"] == "voter";
        if adopts && leads_to_members && has_members(state, &cluster) && !state.memory.adopted.contains(&cluster) {
            state.violated("clients reach a cluster that has not taken over yet");
        }
    }
}

fn has_members(state: &State, cluster: &str) -> bool {
    let mut processes = state.processes.values();
    processes.any(|process| state.histories[process.history].owner == cluster)
}

/// Returns the page `/status`.
pub fn status(state: &State, pod: &Value) -> String {
    let cluster = text(pod, "/metadata/ownerReferences/0/uid");
    let phase = match has_members(state, cluster) {
        _ if state.memory.adopted.contains(cluster) => "Switched",
        true => "Copying",
        false => "Starting",
    };
    json!({"phase": phase, "revision": 7}).to_string()
}
