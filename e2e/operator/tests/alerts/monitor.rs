//! Prometheus with the alerts of the chart.

use std::time::Duration;

use taffrail_e2e_kubernetes::{Helm, Machine, Prometheus, documented_config, wait};
use tempfile::TempDir;

const PORT: u16 = 29_091;
/// Longer than the five minutes that most rules cover, so that older successes no longer count.
const TIMEOUT: Duration = Duration::from_secs(330);

pub struct Monitor {
    pub machine: Machine,
    prometheus: Prometheus,
    _rules: TempDir,
}

impl Monitor {
    pub async fn start(machine: Machine, namespaces: &[&str]) -> Self {
        let rules = tempfile::tempdir().expect("a temporary folder can be created");
        for entry in std::fs::read_dir(Helm::chart("etcd-operator").join("rules")).expect("the folder is readable") {
            let entry = entry.expect("the folder is readable");
            let text = without_for(&Prometheus::file(&entry.path()));
            std::fs::write(rules.path().join(entry.file_name()), text).expect("the temporary folder is writable");
        }
        let config = documented_config(namespaces, rules.path()).await;
        Self {
            machine,
            prometheus: Prometheus::start(&config, PORT).await,
            _rules: rules,
        }
    }

    /// Waits until each of the alerts has been raised at least once.
    pub async fn wait_for(&self, fault: &str, alerts: &[&str]) {
        for alert in alerts {
            wait::until_within(&format!("{alert} is raised because {fault}"), TIMEOUT, async || {
                self.alerts().await.iter().any(|name| name == alert).then_some(())
            })
            .await;
            println!("ALERT {alert}: {fault}");
        }
    }

    async fn alerts(&self) -> Vec<String> {
        let expression = "group by (alertname) (max_over_time(ALERTS{alertstate=\"firing\"}[1h]))";
        let series = self.prometheus.query(expression).await;
        let names = series.iter().filter_map(|one| one["metric"]["alertname"].as_str());
        names.map(str::to_owned).collect()
    }

    pub async fn print_alerts(&self) {
        let alerts = self.alerts().await;
        println!("ALERTS_RAISED {}: {}", alerts.len(), alerts.join(" "));
    }
}

/// Returns the rules without the time that a fault has to last.
fn without_for(rules: &str) -> String {
    let lines = rules.lines().filter(|line| !line.trim_start().starts_with("for:"));
    lines.map(|line| format!("{line}\n")).collect()
}
