//! Turns the Prometheus configuration of the documentation into one for tests.

use std::path::Path;

use k8s_openapi::api::core::v1::Pod;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::{Map, Value, json};

use crate::{Kubernetes, Prometheus};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/operations/monitoring.md");

/// Returns the documented configuration with short intervals and with all rules of a folder. Debian's Prometheus has no
/// discovery for Kubernetes, so the pods of these namespaces are listed with the labels that discovery would set.
pub async fn documented_config(namespaces: &[&str], rules: &Path) -> String {
    let page = Prometheus::file(Path::new(PAGE));
    let mut blocks = page
        .split("```yaml\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let block = blocks
        .find(|block| block.contains("scrape_configs"))
        .expect("the page has a configuration");
    let targets = Value::Array(discover(namespaces).await);
    let config = block.replace(
        "kubernetes_sd_configs: [{role: pod}]",
        &format!("static_configs: {targets}"),
    );
    let lines = config.lines().filter(|line| !line.starts_with("rule_files:"));
    let rest: String = lines.map(|line| format!("{line}\n")).collect();
    let rules = rules.join("*.yaml").display().to_string();
    format!("global: {{scrape_interval: 1s, evaluation_interval: 1s}}\nrule_files: ['{rules}']\n{rest}")
}

/// Returns a target for every port of every pod.
async fn discover(namespaces: &[&str]) -> Vec<Value> {
    let kubernetes = Kubernetes::from_env().await;
    kubernetes.require_pod_network().await;
    let mut found = Vec::new();
    for namespace in namespaces {
        let pods: Api<Pod> = Api::namespaced(kubernetes.client.clone(), namespace);
        let pods = pods.list(&ListParams::default()).await.expect("pods can be listed");
        found.extend(pods.iter().flat_map(targets));
    }
    found
}

fn targets(pod: &Pod) -> Vec<Value> {
    let mut labels = Map::new();
    let mut add = |name: &str, value: String| labels.insert(format!("__meta_kubernetes_{name}"), value.into());
    add("namespace", pod.namespace().unwrap_or_default());
    add("pod_name", pod.name_any());
    for (name, value) in pod.labels() {
        add(
            &format!("pod_label_{}", name.replace(['.', '/', '-'], "_")),
            value.clone(),
        );
    }
    let address = pod.status.iter().find_map(|status| status.pod_ip.clone());
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let ports = containers.flat_map(|one| one.ports.iter().flatten());
    let targets = ports.filter_map(|port| {
        let mut labels = labels.clone();
        labels.insert(
            "__meta_kubernetes_pod_container_port_name".into(),
            port.name.clone()?.into(),
        );
        let target = format!("{}:{}", address.as_ref()?, port.container_port);
        Some(json!({"targets": [target], "labels": labels}))
    });
    targets.collect()
}
