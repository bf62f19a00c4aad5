//! Checks that alerts and dashboards use existing metrics and that every alert has instructions.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::support::{chart, repository, yaml};
use serde_json::json;
use serde_yaml_ng::Value;
use taffrail_crds::EtcdCluster;
use taffrail_operator::state::metrics::{BackupFigures, Metrics};

const RUNBOOKS: &str = "docs/operations/alerts/";
/// Prefixes of metrics of the operator and its members. `up` and metrics of Kubernetes itself are not checked.
const OURS: [&str; 5] = ["etcd_", "grpc_", "taffrail_", "process_", "os_"];
/// Labels that look like names of metrics.
const LABELS: [&str; 4] = ["grpc_code", "grpc_type", "grpc_method", "grpc_service"];
/// Exported only by clusters with several voters, only by Taffrail, or only by etcd 3.7 and later. e2e/member/alerts checks
/// them against running members.
const OF_MEMBERS: [&str; 8] = [
    "taffrail_split_brain",
    "taffrail_removed_peer_requests_total",
    "etcd_network_peer_sent_failures_total",
    "etcd_network_peer_sent_bytes_total",
    "etcd_network_peer_round_trip_time_seconds",
    "etcd_debugging_server_alarms",
    "taffrail_store_disk_size_in_bytes",
    "taffrail_build_info",
];

fn files(folder: &str) -> Vec<(String, String)> {
    let entries = std::fs::read_dir(chart(folder)).unwrap();
    let mut all: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    all.sort();
    let read = |path: std::path::PathBuf| {
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        (name, std::fs::read_to_string(path).unwrap())
    };
    all.into_iter().map(read).collect()
}

/// Pairs of a file and an alert rule.
fn alerts() -> Vec<(String, Value)> {
    let of = |(page, text): (String, String)| {
        let groups = yaml(&text)["groups"].as_sequence().unwrap().clone();
        let rules = groups
            .into_iter()
            .flat_map(|group| group["rules"].as_sequence().unwrap().clone());
        rules.map(|rule| (page.clone(), rule)).collect::<Vec<_>>()
    };
    files("rules").into_iter().flat_map(of).collect()
}

fn named(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let names = words.filter(|word| OURS.iter().any(|begin| word.starts_with(begin)) && !LABELS.contains(word));
    names.map(str::to_owned).collect()
}

/// Every time series that the operator can export.
fn of_the_operator() -> BTreeSet<String> {
    let metrics = Metrics::default();
    let condition = json!({"type": "Available", "status": "True", "reason": "x", "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z"});
    let cluster: EtcdCluster = serde_json::from_value(json!({
        "apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
        "metadata": {"name": "a", "namespace": "ns"}, "spec": {},
        "status": {"leader": "a-0", "phase": "Running", "conditions": [condition],
            "certificates": [{"name": "server", "notAfter": "2026-01-01T00:00:00Z"}],
            "restore": {"object": {"key": "k", "target": {"volume": {"claimName": "c"}}}}},
    }))
    .unwrap();
    metrics.set_cluster(&cluster);
    metrics.reconciled(Duration::from_millis(1), false);
    metrics.reconcile_failed("etcd");
    metrics.step_applied("AddLearner");
    metrics.unreadable_object("EtcdBackup");
    let figures = BackupFigures {
        last_success: Some(1),
        last_verified: Some(1),
        last_size_bytes: Some(1),
        duration: Some(1),
    };
    metrics.set_backups("ns", "a", &figures);
    let external = serde_json::json!({"certificates": [{"name": "client", "notAfter": "2030-01-01T00:00:00Z"}]});
    metrics.set_external("ns", "externaletcd/a", &serde_json::from_value(external).unwrap());
    metrics.backup_failed("ns", "a", "AccessDenied");
    metrics.defragmented("ns", "a", true);
    metrics.reclaimed("ns", "a", 1);
    types(&metrics.scrape("").1)
}

/// Names of the metrics on a page in the Prometheus text format.
fn types(page: &str) -> BTreeSet<String> {
    let lines = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    lines.map(|line| line.split(' ').next().unwrap().to_owned()).collect()
}

/// Names from the list that the server's tests compare with its metrics page.
fn of_members() -> BTreeSet<String> {
    let list = std::fs::read_to_string(repository("server/api/tests/metrics_names.txt")).unwrap();
    let lines = list
        .lines()
        .filter(|line| !line.starts_with('#') && !line.contains(" absent "));
    let listed = lines.map(|line| line.split(' ').next().unwrap());
    listed.chain(OF_MEMBERS).map(str::to_owned).collect()
}

fn is_shown(name: &str, shown: &BTreeSet<String>) -> bool {
    let family = ["_bucket", "_count", "_sum"]
        .iter()
        .find_map(|part| name.strip_suffix(part));
    shown.contains(name) || family.is_some_and(|family| shown.contains(family))
}

#[test]
fn alerts_and_dashboards_use_existing_metrics() {
    let shown: BTreeSet<String> = of_the_operator().into_iter().chain(of_members()).collect();
    let expressions = alerts()
        .into_iter()
        .map(|(_, rule)| ("rules".to_owned(), rule["expr"].as_str().unwrap().to_owned()));
    let mut checked = 0;
    for (file, text) in expressions.chain(files("dashboards")) {
        for name in named(&text) {
            assert!(is_shown(&name, &shown), "{file}: no program exports {name}");
            checked += 1;
        }
    }
    assert!(checked > 60, "{checked}");
}

#[test]
fn every_alert_has_instructions() {
    for (page, rule) in alerts() {
        let name = rule["alert"].as_str().unwrap();
        for text in ["summary", "description"] {
            assert!(
                rule["annotations"][text].as_str().is_some_and(|text| text.len() > 10),
                "{name}"
            );
        }
        let expected_url = format!("{RUNBOOKS}{page}.md#{}", name.to_lowercase());
        assert_eq!(rule["annotations"]["runbook_url"], expected_url.as_str(), "{name}");
        assert!(
            ["critical", "warning", "info"].contains(&rule["labels"]["severity"].as_str().unwrap()),
            "{name}"
        );
    }
}

#[test]
fn alerts_and_runbooks_match() {
    for (page, _) in files("rules") {
        let text = std::fs::read_to_string(repository(&format!("docs/operations/alerts/{page}.md"))).unwrap();
        let documented: BTreeSet<_> = text
            .lines()
            .filter_map(|line| line.strip_prefix("## "))
            .map(str::to_owned)
            .collect();
        let of_page = alerts().into_iter().filter(|(of, _)| *of == page);
        let raised = of_page
            .map(|(_, rule)| rule["alert"].as_str().unwrap().to_owned())
            .collect();
        assert_eq!(documented, raised, "{page}");
    }
}

#[test]
fn every_alert_is_fired_by_a_test() {
    for (page, rule) in alerts() {
        let tests = std::fs::read_to_string(repository(&format!("charts/tests/alerts/{page}.yaml"))).unwrap();
        let name = rule["alert"].as_str().unwrap();
        let tests = yaml(&tests)["tests"].as_sequence().unwrap().clone();
        let mut of_alert = tests.iter().filter(|test| test["name"] == name);
        let samples = |test: &Value| test["promql_expr_test"].as_sequence().unwrap().clone();
        let fires = |one: &Value| one["exp_samples"].as_sequence().is_some_and(|all| !all.is_empty());
        assert!(of_alert.any(|test| samples(test).iter().any(fires)), "{name}");
    }
}

#[test]
fn dashboards_are_unique_and_panels_do_not_overlap() {
    let mut uids = BTreeSet::new();
    for (name, text) in files("dashboards") {
        let board: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert!(uids.insert(board["uid"].as_str().unwrap().to_owned()), "{name}");
        let mut taken = BTreeSet::new();
        for panel in board["panels"].as_array().unwrap() {
            let at = |field: &str| panel["gridPos"][field].as_u64().unwrap();
            assert!(at("x") + at("w") <= 24, "{name}: {}", panel["title"]);
            for x in at("x")..at("x") + at("w") {
                for y in at("y")..at("y") + at("h") {
                    assert!(
                        taken.insert((x, y)),
                        "{name}: {} overlaps another panel",
                        panel["title"]
                    );
                }
            }
        }
    }
    assert_eq!(uids.len(), 3);
}
