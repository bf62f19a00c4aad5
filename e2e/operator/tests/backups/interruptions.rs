//! Every component that takes part in a backup or a restore fails in the middle of it.

use std::time::Duration;

use serde_json::{Value, json};
use taffrail_crds::{BackupPhase, EtcdBackupStatus};
use taffrail_e2e_kubernetes::backups::{create, wait_until_finished};
use taffrail_e2e_kubernetes::bulk::{count, fill};
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image, Machine, Relay};

use crate::common::{delete, start};

const MEBIBYTES: usize = 64;
/// When this much was transferred, a large part is still missing.
const MIDDLE_BYTES: u64 = 6 << 20;
/// How long the S3 server is unreachable.
const CUT_TIME: Duration = Duration::from_secs(3);

fn spec() -> Value {
    json!({"replicas": 1, "tls": {"client": {"mode": "Disabled"}}})
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Operator,
    Member,
    Store,
    Worker,
}

async fn kill(victim: Victim, cluster: &Cluster, relay: &Relay) {
    match victim {
        Victim::Operator => cluster.namespace.kubernetes.kill_operators().await,
        Victim::Member => {
            if let Some(machine) = Machine::or_skip("killing a member during a backup") {
                machine.signal(cluster, &cluster.leader().await, "KILL").await;
            }
        }
        Victim::Store => {
            relay.cut();
            tokio::time::sleep(CUT_TIME).await;
        }
        Victim::Worker => delete_pod(cluster, "-l batch.kubernetes.io/job-name").await,
    }
    relay.resume();
}

async fn delete_pod(cluster: &Cluster, which: &str) {
    cluster
        .namespace
        .kubectl(&format!("delete pod --force --grace-period=0 {which}"))
        .await;
}

/// Makes a backup during which a component fails. It must be stored and verified in the end.
async fn interrupt_backup(victim: Victim, cluster: &Cluster, bucket: &Bucket) -> EtcdBackupStatus {
    let relay = bucket.relay().await;
    let name = format!("{victim:?}").to_lowercase();
    let options = json!({"verify": true, "deadlineSeconds": 120});
    create(cluster, &name, bucket.target_via(&relay), options).await;
    relay.hold_after_sending(MIDDLE_BYTES).await;
    kill(victim, cluster, &relay).await;
    let status = wait_until_finished(&cluster.namespace, &name).await;
    println!("INTERRUPTED_BACKUP victim={name} attempts={}", status.attempts);
    assert_eq!(status.phase, BackupPhase::Succeeded, "{victim:?}: {status:#?}");
    let verified = status.verification.as_ref().and_then(|one| one.verified_at.as_ref());
    assert!(verified.is_some(), "{victim:?}: {status:#?}");
    status
}

/// Restores a backup while the operator, the connection to the S3 server and the pod fail one after the other.
async fn interrupt_restore(cluster: Cluster, bucket: &Bucket, key: &str) -> Cluster {
    let namespace = delete(cluster).await;
    let relay = bucket.relay().await;
    let mut spec = spec();
    let source = json!({"object": {"target": bucket.target_via(&relay), "key": key}});
    spec["bootstrap"] = json!({"restore": {"source": source}});
    let cluster = Cluster::create(namespace, Image::Taffrail, spec).await;
    for victim in [Victim::Operator, Victim::Store] {
        relay.hold_after_receiving(MIDDLE_BYTES).await;
        kill(victim, &cluster, &relay).await;
    }
    relay.hold_after_receiving(MIDDLE_BYTES).await;
    delete_pod(&cluster, "safe-0-restore").await;
    relay.resume();
    cluster.wait_until_settled().await;
    cluster
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn interrupted_backups_and_restores_succeed_and_older_backups_stay() {
    let cluster = start(Image::Taffrail, spec()).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    let keys = fill(&cluster, MEBIBYTES).await;
    let (mut stored, mut last) = (Vec::new(), None);
    for victim in [Victim::Operator, Victim::Member, Victim::Store, Victim::Worker] {
        last = interrupt_backup(victim, &cluster, &bucket).await.artifact;
        let current = bucket.keys().await;
        assert!(stored.iter().all(|key| current.contains(key)), "{stored:?} {current:?}");
        stored = current;
    }
    let key = last.expect("the backup was stored").key;
    let cluster = interrupt_restore(cluster, &bucket, &key).await;
    assert_eq!(count(&cluster).await, keys);
}
