//! Causes the fault behind every alert, with real members, a real operator and a real Prometheus.
//!
//! The rules are those of the chart with their thresholds, but without the time that a fault has to last (`for`), which
//! e2e/operator/charts tests. Run manually, because it takes minutes, and removes the operator and its permissions.

mod backups;
mod members;
mod monitor;
mod objects;
mod operator;
mod space;

use serde_json::json;
use taffrail_e2e_kubernetes::{Cluster, Image, Kubernetes, Machine, OPERATOR_NAMESPACE};

use monitor::Monitor;

async fn start(kubernetes: &Kubernetes, image: Image, replicas: u32, quota: &str) -> Cluster {
    let spec = json!({"replicas": replicas, "quota": quota, "options": {"metrics": "extensive"},
                      "tls": {"client": {"mode": "Disabled"}}});
    Cluster::start(kubernetes.namespace().await, image, spec).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: --ignored --nocapture"]
async fn each_fault_raises_its_alert() {
    let machine = Machine::required("pausing members");
    let kubernetes = Kubernetes::from_env().await;
    kubernetes.install_operator().await;
    let three = start(&kubernetes, Image::Taffrail, 3, "512Mi").await;
    let small = start(&kubernetes, Image::Taffrail, 1, "64Mi").await;
    let stock = start(&kubernetes, Image::Stock, 1, "512Mi").await;
    let [a, b, c] = [&three, &small, &stock].map(|cluster| cluster.namespace.name());
    let monitor = Monitor::start(machine, &[OPERATOR_NAMESPACE, a, b, c]).await;
    monitor
        .wait_for("there is no backup", &["TaffrailClusterWithoutBackup"])
        .await;
    objects::break_objects(&kubernetes, &monitor).await;
    backups::break_backups(&kubernetes, &monitor, &small).await;
    space::use_up_space(&monitor, &small, &stock).await;
    members::break_members(&monitor, &three, &small, &stock).await;
    operator::break_operator(&kubernetes, &monitor).await;
    monitor.print_alerts().await;
}
