//! The operator loses its permissions, and then runs nowhere.

use taffrail_e2e_kubernetes::{Kubernetes, OPERATOR_NAMESPACE};

use crate::monitor::Monitor;

const RBAC: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../operator/deploy/rbac.yaml");

pub async fn break_operator(kubernetes: &Kubernetes, monitor: &Monitor) {
    let scale = format!("scale -n {OPERATOR_NAMESPACE} deployment/taffrail-operator --replicas");
    kubernetes.kubectl(&format!("delete -f {RBAC}")).await;
    let alerts = ["TaffrailReconcileFailures", "TaffrailOperatorNotLeading"];
    monitor.wait_for("the operator has no permissions", &alerts).await;
    kubernetes.kubectl(&format!("{scale}=0")).await;
    monitor
        .wait_for("no operator is running", &["TaffrailOperatorAbsent"])
        .await;
    kubernetes.kubectl(&format!("apply -f {RBAC}")).await;
    kubernetes.kubectl(&format!("{scale}=2")).await;
    kubernetes.wait_for_operator().await;
}
