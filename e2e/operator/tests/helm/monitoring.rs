//! A real Prometheus with the documented configuration finds operator and members. All alerts are evaluated and none is
//! raised, and every panel of the dashboards shows data. PANELS names a folder for the data of the panels.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use taffrail_e2e_kubernetes::{Cluster, Helm, Prometheus, documented_config, wait};

use crate::release::Release;

const PORT: u16 = 29_090;
/// A little more than `rate` over a minute needs.
const MEASURED_TIME: Duration = Duration::from_secs(75);
/// Panels that show nothing while everything is healthy.
const EMPTY_PANELS: [&str; 7] = [
    "Failed requests per second",
    "Steps",
    "Failed backups",
    "Failed reconciles",
    "Restores",
    "Defragmentations",
    "Reclaimed by defragmentation",
];
const BACKUP: &str = "
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: store}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
---
apiVersion: etcd.taffrail.dev/v1alpha1
kind: EtcdBackup
metadata: {name: first}
spec: {clusterRef: {name: demo}, verify: true, target: {volume: {claimName: store}}}
";

pub async fn works_as_documented(release: &Release, cluster: &Cluster) {
    let rules = Helm::chart("etcd-operator").join("rules");
    let config = documented_config(&[release.namespace.name(), cluster.namespace.name()], &rules).await;
    let prometheus = Prometheus::start(&config, PORT).await;
    cluster.namespace.apply(BACKUP).await;
    all_targets_are_scraped(&prometheus, cluster).await;
    let write = async {
        for number in 0..10_000 {
            drop(cluster.try_etcdctl(&format!("put busy {number:0>512}")).await);
        }
    };
    // The timeout is expected.
    drop(tokio::time::timeout(MEASURED_TIME, write).await);
    cluster
        .namespace
        .kubectl("wait --for=condition=Verified etcdb/first --timeout=120s")
        .await;
    no_alert_is_raised(&prometheus).await;
    panels_show_data(&prometheus, cluster).await;
}

async fn all_targets_are_scraped(prometheus: &Prometheus, cluster: &Cluster) {
    let members = format!("etcd/{}/demo", cluster.namespace.name());
    for (job, count) in [(members.as_str(), "3"), ("taffrail-operator", "2")] {
        let expression = format!("sum(up{{job=\"{job}\"}})");
        wait::until(&format!("{count} targets of {job} are scraped"), async || {
            let series = prometheus.query(&expression).await;
            (series.first()?["value"][1] == count).then_some(())
        })
        .await;
    }
}

async fn no_alert_is_raised(prometheus: &Prometheus) {
    let groups = prometheus.api("/api/v1/rules", &[]).await;
    let groups = groups["groups"].as_array().into_iter().flatten();
    let rules: Vec<&Value> = groups.filter_map(|group| group["rules"].as_array()).flatten().collect();
    assert!(rules.len() > 40, "{}", rules.len());
    for rule in &rules {
        assert_eq!(rule["health"], "ok", "{}: {}", rule["name"], rule["lastError"]);
        assert_ne!(rule["state"], "firing", "{rule}");
    }
    println!("CHART alerts_evaluated={}", rules.len());
}

async fn panels_show_data(prometheus: &Prometheus, cluster: &Cluster) {
    let folder = Helm::chart("etcd-operator").join("dashboards");
    let (mut shown, mut empty) = (0, Vec::new());
    for entry in std::fs::read_dir(folder).expect("the folder is readable") {
        let path = entry.expect("the folder is readable").path();
        let dashboard: Value = serde_json::from_str(&Prometheus::file(&path)).expect("the dashboard is JSON");
        let mut panels = Vec::new();
        for panel in dashboard["panels"].as_array().expect("the dashboard has panels") {
            let targets = query_panel(prometheus, cluster, panel).await;
            let title = panel["title"].as_str().unwrap_or_default().to_owned();
            match targets
                .iter()
                .any(|one| !one["series"].as_array().is_none_or(Vec::is_empty))
            {
                true => shown += 1,
                false if panel["type"] == "row" || EMPTY_PANELS.contains(&title.as_str()) => {}
                false => empty.push(title),
            }
            panels.push(json!({"panel": panel, "targets": targets}));
        }
        save(&path, &json!({"title": dashboard["title"], "panels": panels}));
    }
    assert!(empty.is_empty(), "panels without data: {empty:?}");
    println!("CHART panels_with_data={shown}");
}

/// Returns every expression of a panel with its series.
async fn query_panel(prometheus: &Prometheus, cluster: &Cluster, panel: &Value) -> Vec<Value> {
    let mut targets = Vec::new();
    for target in panel["targets"].as_array().into_iter().flatten() {
        let expression = target["expr"].as_str().expect("the target has an expression");
        let expression = expression
            .replace("$__rate_interval", "1m")
            .replace("$namespace", cluster.namespace.name())
            .replace("$cluster", "demo");
        let series = match panel["type"] == "timeseries" {
            true => prometheus.range(&expression, MEASURED_TIME.as_secs()).await,
            false => prometheus.query(&expression).await,
        };
        targets.push(json!({"legend": target["legendFormat"], "expr": expression, "series": series}));
    }
    targets
}

fn save(dashboard: &Path, data: &Value) {
    if let Some(folder) = std::env::var_os("PANELS").map(PathBuf::from) {
        let file = folder.join(dashboard.file_name().unwrap_or_default());
        std::fs::create_dir_all(&folder).expect("the folder can be created");
        std::fs::write(file, data.to_string()).expect("the folder is writable");
    }
}
