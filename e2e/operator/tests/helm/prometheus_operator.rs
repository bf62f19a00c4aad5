//! Objects for Prometheus Operator.

use taffrail_e2e_kubernetes::{Helm, Kubernetes};

/// Installs the CRDs of Prometheus Operator, and checks the objects of the chart against them.
pub async fn accepts_all_objects(kubernetes: &Kubernetes) {
    let crds = std::env::var("TAFFRAIL_TOOLS").unwrap_or_else(|_| "../../target/tools/bin".into()) + "/monitoring";
    kubernetes.kubectl(&format!("apply --server-side -f {crds}")).await;
    for kind in ["podmonitors", "servicemonitors", "prometheusrules"] {
        let name = format!("crd/{kind}.monitoring.coreos.com");
        kubernetes
            .kubectl(&format!("wait --for=condition=Established {name} --timeout=60s"))
            .await;
    }
    let (helm, namespace) = (Helm::new(), kubernetes.namespace().await);
    let chart = Helm::chart("etcd-operator").display().to_string();
    for kind in ["PodMonitor", "ServiceMonitor"] {
        let values = format!("--set monitoring.operator={kind} --set monitoring.members={kind}");
        let options = format!(
            "-n {} --set registry=localhost --set crds.install=false {values} --dry-run=server",
            namespace.name()
        );
        let manifests = helm.run(&format!("template keeper {chart} {options}")).await;
        let count = manifests.matches(&format!("\nkind: {kind}\n")).count();
        assert_eq!(count, 2, "the chart finds the CRDs by itself");
        let apply = "apply --server-side --dry-run=server --validate=strict -f -";
        let applied = namespace
            .kubectl_with_input(apply, &manifests)
            .await
            .expect("all fields are known");
        let rules = "prometheusrule.monitoring.coreos.com/keeper-etcd-operator";
        assert!(applied.contains(rules), "{applied}");
    }
}
