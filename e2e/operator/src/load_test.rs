//! Operations on a cluster while clients use it, with a check that no guarantee is violated.

use std::fs::OpenOptions;
use std::io::Write;
use std::time::Duration;

use serde_json::Value;

use crate::cluster::{Cluster, Image};
use crate::workload::{Verdict, Workload, settings_for_stock_etcd, thorough_settings};
use crate::{Namespace, client_tls, pod_addresses};

/// File with the longest write pause of each operation, one per line.
const PAUSES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../target/e2e-pauses.txt");

pub struct LoadTest {
    pub cluster: Cluster,
    pub workload: Workload,
}

impl LoadTest {
    /// Creates a cluster and starts clients once it is running. Installs the operator if necessary.
    pub async fn create(image: Image, spec: Value) -> Self {
        let namespace = Namespace::with_operator().await;
        namespace.kubernetes.require_pod_network().await;
        Self::start(Cluster::start(namespace, image, spec).await).await
    }

    /// Starts clients on a running cluster.
    pub async fn start(cluster: Cluster) -> Self {
        let voters = format!(
            "etcd.taffrail.dev/cluster={},etcd.taffrail.dev/role=voter",
            cluster.name
        );
        let addresses = pod_addresses(&cluster.namespace, &voters, 2379).await;
        let tls = client_tls(&cluster).await;
        let settings = match cluster.image {
            Image::Taffrail => thorough_settings(),
            Image::Stock => settings_for_stock_etcd(),
        };
        let workload = Workload::start(move || addresses.get(), move || tls.get(), settings).await;
        workload.wait_for_requests(100).await;
        Self { cluster, workload }
    }

    /// Runs an operation, waits until clients get responses after it, and records the longest time without a write.
    pub async fn during<T>(&self, operation: &str, work: impl Future<Output = T>) -> T {
        self.workload.note(operation);
        self.workload.take_longest_write_pause();
        let result = work.await;
        self.workload.wait_for_requests(60).await;
        record_pause(operation, self.cluster.image, self.workload.take_longest_write_pause());
        result
    }

    /// Changes the spec and waits until the cluster has settled.
    pub async fn update(&self, operation: &str, spec: Value) {
        self.during(operation, async {
            self.cluster.update(spec).await;
            self.cluster.wait_until_settled().await;
        })
        .await;
    }

    /// Stops the clients. Panics if a guarantee was violated.
    pub async fn finish(self) -> Verdict {
        self.workload.finish().await
    }
}

/// Prints the pause, and appends it to a file that remains after the run.
fn record_pause(operation: &str, image: Image, pause: Duration) {
    let (image, millis) = (format!("{image:?}").to_lowercase(), pause.as_millis());
    let line = format!("LONGEST_WRITE_PAUSE operation={operation} image={image} ms={millis}");
    println!("{line}");
    let file = OpenOptions::new().create(true).append(true).open(PAUSES);
    if let Err(error) = file.and_then(|mut file| writeln!(file, "{line}")) {
        eprintln!("cannot write {PAUSES}: {error}");
    }
}
