//! Backs up and restores a gibibyte while clients write, and prints figures. Run manually, because it takes minutes.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use taffrail_e2e_kubernetes::backups::{create, wait_until_finished};
use taffrail_e2e_kubernetes::bulk::{Writers, count, fill};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image, Machine};

use crate::common::{delete, start};
use crate::memory::PeakMemory;

fn spec() -> Value {
    json!({"replicas": 3, "storage": {"size": "8Gi"}, "quota": "4Gi", "tls": {"client": {"mode": "Disabled"}}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes minutes: --ignored --nocapture"]
async fn a_gibibyte_is_backed_up_and_restored_while_clients_write() {
    let _machine = Machine::required("measuring the memory of pods");
    let mebibytes = std::env::var("TAFFRAIL_LARGE_MIB")
        .ok()
        .and_then(|text| text.parse().ok());
    let mebibytes: usize = mebibytes.unwrap_or(1024);
    let cluster = start(Image::Taffrail, spec()).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let keys = fill(&cluster, mebibytes).await;
    let writers = Writers::start(&cluster).await;
    let before = writers.rate(Duration::from_secs(20)).await;
    let (memory, start) = (PeakMemory::watch(), Instant::now());
    let limits = json!({"resources": {"limits": {"memory": "128Mi"}}});
    create(
        &cluster,
        "large",
        bucket.target(),
        json!({"verify": false, "pod": limits}),
    )
    .await;
    let during = writers.rate(Duration::from_secs(15)).await;
    let status = wait_until_finished(&cluster.namespace, "large").await;
    let duration = start.elapsed();
    let artifact = status.artifact.clone().unwrap_or_else(|| panic!("{status:#?}"));
    println!(
        "BACKUP mebibytes={mebibytes} seconds={:.1} snapshot_bytes={} stored_bytes={} limit_mib=128 \
         peak_kib={} writes_before={before:.0}/s during={during:.0}/s",
        duration.as_secs_f64(),
        artifact.snapshot_bytes,
        artifact.size_bytes,
        memory.peak_kib("taffrail-operator backup")
    );
    writers.stop();
    let namespace = delete(cluster).await;
    let (memory, start) = (PeakMemory::watch(), Instant::now());
    let mut spec = spec();
    spec["bootstrap"] = json!({"restore": {"source": {"backupName": "large"}}});
    let cluster = Cluster::start(namespace, Image::Taffrail, spec).await;
    println!(
        "RESTORE mebibytes={mebibytes} seconds={:.1} fetch_peak_kib={} etcdutl_peak_kib={}",
        start.elapsed().as_secs_f64(),
        memory.peak_kib("taffrail-operator backup"),
        memory.peak_kib("etcdutl snapshot restore")
    );
    assert_eq!(count(&cluster).await, keys);
}
