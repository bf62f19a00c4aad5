//! Measures an operator with fifty idle clusters. Needs much memory, because all members run.

use std::time::{Duration, Instant};

use kube::Api;
use kube::api::ListParams;
use taffrail_crds::EtcdCluster;
use taffrail_e2e_kubernetes::{Image, Kubernetes, Machine, Namespace, wait};

const CLUSTERS: usize = 50;
const START_TIMEOUT: Duration = Duration::from_secs(900);
const MEASURED_TIME: Duration = Duration::from_secs(120);
/// Two operators renew or read one Lease every few seconds, and every cluster is reconciled every five minutes.
const CALLS_PER_MINUTE_MAX: f64 = 400.0;

/// Makes the API server count the requests of the operator's service account separately.
const FLOW_SCHEMA: &str = r#"
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata: {name: taffrail-operator}
spec:
  matchingPrecedence: 1000
  priorityLevelConfiguration: {name: workload-low}
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects: [{kind: ServiceAccount, serviceAccount: {name: taffrail-operator, namespace: taffrail-system}}]
      resourceRules: [{verbs: ["*"], apiGroups: ["*"], resources: ["*"], namespaces: ["*"], clusterScope: true}]
      nonResourceRules: [{verbs: ["*"], nonResourceURLs: ["*"]}]
"#;

fn manifest(number: usize) -> String {
    format!(
        "apiVersion: etcd.taffrail.dev/v1alpha1\nkind: EtcdCluster\nmetadata: {{name: c{number}}}\n\
         spec: {{replicas: 1, image: \"{}\", storage: {{size: 64Mi}}, quota: 32Mi}}\n---\n",
        Image::Taffrail.name()
    )
}

async fn wait_until_running(namespace: &Namespace) {
    let clusters: Api<EtcdCluster> = namespace.api();
    let runs = |one: &EtcdCluster| one.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Running");
    wait::until_within("all clusters are running", START_TIMEOUT, async || {
        let items = clusters.list(&ListParams::default()).await.ok()?.items;
        (items.len() == CLUSTERS && items.iter().all(runs)).then_some(())
    })
    .await;
}

/// Returns the number of the operator's API requests so far.
async fn api_calls(kubernetes: &Kubernetes) -> f64 {
    let metrics = kubernetes.kubectl("get --raw /metrics").await;
    let lines = metrics.lines().filter(|line| {
        line.starts_with("apiserver_flowcontrol_dispatched_requests_total")
            && line.contains("flow_schema=\"taffrail-operator\"")
    });
    lines
        .filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok())
        .sum()
}

#[derive(Default, Clone, Copy)]
struct Usage {
    cpu_ticks: u64,
    resident_kib: u64,
}

/// Returns what all replicas of the operator have used together, according to the kernel.
fn usage() -> Usage {
    let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    let operators = entries.map(|entry| entry.path()).filter(|path| {
        let command_line = std::fs::read(path.join("cmdline")).unwrap_or_default();
        command_line.starts_with(b"/usr/local/bin/taffrail-operator\0")
    });
    operators.fold(Usage::default(), |sum, path| {
        let stat = std::fs::read_to_string(path.join("stat")).unwrap_or_default();
        let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
        let number = |index: usize| fields.get(index).and_then(|text| text.parse::<u64>().ok()).unwrap_or(0);
        let status = std::fs::read_to_string(path.join("status")).unwrap_or_default();
        let resident = status.lines().find_map(|line| line.strip_prefix("VmRSS:"));
        let kib = resident.and_then(|text| text.split_whitespace().next()?.parse::<u64>().ok());
        Usage {
            cpu_ticks: sum.cpu_ticks + number(11) + number(12),
            resident_kib: sum.resident_kib + kib.unwrap_or(0),
        }
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "runs fifty members"]
async fn fifty_idle_clusters_need_few_api_calls() {
    let _machine = Machine::required("measuring the memory of pods");
    let kubernetes = Kubernetes::from_env().await;
    kubernetes.install_operator().await;
    kubernetes.apply(FLOW_SCHEMA).await;
    let namespace = kubernetes.namespace().await;
    let start = Instant::now();
    let manifests: String = (0..CLUSTERS).map(manifest).collect();
    namespace.apply(&manifests).await;
    wait_until_running(&namespace).await;
    println!("FIFTY_CLUSTERS created_in_s={}", start.elapsed().as_secs());
    let (calls_before, before, start) = (api_calls(&kubernetes).await, usage(), Instant::now());
    tokio::time::sleep(MEASURED_TIME).await;
    let (minutes, after) = (start.elapsed().as_secs_f64() / 60.0, usage());
    let per_minute = (api_calls(&kubernetes).await - calls_before) / minutes;
    let cpu = (after.cpu_ticks - before.cpu_ticks) as f64 / 100.0 / (minutes * 60.0);
    println!(
        "FIFTY_IDLE_CLUSTERS api_calls_per_minute={per_minute:.0} operator_cpu_cores={cpu:.3} resident_kib={}",
        after.resident_kib
    );
    assert!(per_minute > 0.0 && per_minute < CALLS_PER_MINUTE_MAX, "{per_minute}");
}
