//! The changes between the backups are recorded, and clusters are restored to a point in time.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use taffrail_crds::{EtcdBackup, EtcdBackupSchedule, RecordedChanges, RollBackPhase};
use taffrail_e2e::random::Random;
use taffrail_e2e::requests;
use taffrail_e2e_kubernetes::bulk::client;
use taffrail_e2e_kubernetes::{Bucket, Cluster, Image, Namespace, wait};
use tokio::task::JoinSet;

use crate::common::{delete, start};

const WRITERS: usize = 16;
/// Together, they write 2,000 keys a second.
const WRITE_INTERVAL: Duration = Duration::from_millis(8);

fn spec() -> Value {
    json!({"replicas": 1, "tls": {"client": {"mode": "Disabled"}}})
}

/// Creates a schedule that records changes, and waits for its first backup.
async fn record(cluster: &Cluster, name: &str, target: Value) {
    let template = json!({"clusterRef": {"name": cluster.name}, "target": target});
    let spec = json!({"schedule": "@yearly", "immediate": true, "recordChanges": {}, "template": template});
    let schedule = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackupSchedule",
                          "metadata": {"name": name}, "spec": spec});
    cluster.namespace.apply(&schedule.to_string()).await;
    let schedules: Api<EtcdBackupSchedule> = cluster.namespace.api();
    wait::until("a backup is stored and changes are recorded", async || {
        let status = schedules.get(name).await.ok()?.status?;
        let is_recorded = |one: &_| matches!(one, (kind, status) if *kind == "ChangesRecorded" && *status == "True");
        let conditions = status
            .conditions
            .iter()
            .map(|one| (one.type_.as_str(), one.status.as_str()));
        (status.last_successful_time.is_some() && conditions.into_iter().any(|one| is_recorded(&one))).then_some(())
    })
    .await;
}

/// Deletes the schedule, and waits until nothing is recorded any more.
async fn stop_recording(namespace: &Namespace, name: &str) {
    namespace.kubectl(&format!("delete etcdbackupschedule {name}")).await;
    let pods: Api<Pod> = namespace.api();
    let recorders = ListParams::default().labels("etcd.taffrail.dev/work=record");
    wait::until("the recorder has ended", async || {
        pods.list(&recorders).await.ok()?.items.is_empty().then_some(())
    })
    .await;
}

async fn restore(namespace: Namespace, image: Image, mut spec: Value, schedule: &str, until: Value) -> Cluster {
    spec["bootstrap"] = json!({"restore": {"source": {"scheduleName": schedule}, "until": until}});
    Cluster::start(namespace, image, spec).await
}

/// Clients that write one key after the other. Each knows when its writes were acknowledged.
struct NumberedWrites {
    prefix: String,
    acknowledged: Vec<Arc<Mutex<Vec<Instant>>>>,
    tasks: JoinSet<()>,
}

impl NumberedWrites {
    async fn start(cluster: &Cluster, prefix: &str) -> Self {
        let (client, mut tasks) = (client(cluster).await, JoinSet::new());
        let acknowledged: Vec<_> = (0..WRITERS).map(|_| Arc::<Mutex<Vec<Instant>>>::default()).collect();
        for (writer, acknowledged) in acknowledged.iter().cloned().enumerate() {
            let (mut kv, prefix) = (client.kv(), prefix.to_owned());
            tasks.spawn(async move {
                let mut ticks = tokio::time::interval(WRITE_INTERVAL);
                for number in 0.. {
                    ticks.tick().await;
                    let put = requests::put(format!("{prefix}/{writer:02}/{number:08}"), vec![b'v'; 256]);
                    if kv.put(put).await.is_err() {
                        // The cluster was destroyed.
                        return;
                    }
                    acknowledged
                        .lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .push(Instant::now());
                }
            });
        }
        Self {
            prefix: prefix.to_owned(),
            acknowledged,
            tasks,
        }
    }

    /// Returns how long before `end` the first write was acknowledged that is missing in the cluster.
    async fn lost(mut self, cluster: &Cluster, end: Instant) -> Duration {
        self.tasks.shutdown().await;
        let client = client(cluster).await;
        let mut longest = Duration::ZERO;
        for (writer, acknowledged) in self.acknowledged.iter().enumerate() {
            let prefix = format!("{}/{writer:02}", self.prefix);
            let keys = client
                .range(requests::range(format!("{prefix}/"), format!("{prefix}0")))
                .await
                .kvs;
            let found = keys.iter().map(|kv| String::from_utf8_lossy(&kv.key).into_owned());
            let expected = (0..keys.len()).map(|number| format!("{prefix}/{number:08}"));
            assert!(found.eq(expected), "a write is missing before a later one");
            let acknowledged = acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
            let lost = acknowledged
                .get(keys.len())
                .map(|at| end.saturating_duration_since(*at));
            longest = longest.max(lost.unwrap_or_default());
        }
        longest
    }
}

/// `ROUNDS` is the number of clusters that are destroyed one after the other.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_destroyed_cluster_loses_only_its_last_moments() {
    let rounds = std::env::var("ROUNDS").map_or(1, |rounds| rounds.parse().expect("ROUNDS is a number"));
    let (mut cluster, mut random) = (
        start(Image::Taffrail, spec()).await,
        Random::new(u64::from(std::process::id())),
    );
    let bucket = Bucket::start(&cluster.namespace).await;
    for round in 0..rounds {
        let (relay, schedule) = (bucket.relay().await, format!("round-{round}"));
        record(&cluster, &schedule, bucket.target_via(&relay)).await;
        let begin = Instant::now();
        let writes = NumberedWrites::start(&cluster, &schedule).await;
        tokio::time::sleep(Duration::from_millis(2_000 + random.next_u64() % 3_000)).await;
        // What is not in the bucket now is lost.
        relay.cut();
        let end = Instant::now();
        stop_recording(&cluster.namespace, &schedule).await;
        let namespace = delete(cluster).await;
        relay.resume();
        cluster = restore(
            namespace,
            Image::Taffrail,
            spec(),
            &schedule,
            json!({"time": "2100-01-01T00:00:00Z"}),
        )
        .await;
        let lost = writes.lost(&cluster, end).await;
        println!("DESTROYED round={round} lost_ms={}", lost.as_millis());
        // On an idle machine, it is less than a second.
        assert!(lost < end - begin, "nothing was stored");
    }
}

/// With TLS and authentication.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stock_etcd_is_restored_to_a_moment_between_two_writes() {
    let namespace = Namespace::with_operator().await;
    namespace.apply_secret("root", json!({"password": "secret"})).await;
    let spec = json!({"replicas": 1, "auth": {"enabled": true, "rootSecretRef": {"name": "root"}}});
    let cluster = Cluster::start(namespace, Image::Stock, spec.clone()).await;
    cluster
        .wait_until("authentication is enabled", |status| status.auth_enabled)
        .await;
    let bucket = Bucket::start(&cluster.namespace).await;
    record(&cluster, "often", bucket.target()).await;
    let put = async |value: &'static str| {
        let response = cluster
            .etcdctl(&format!("--user=root:secret put key {value} -w json"))
            .await;
        let response: Value = serde_json::from_str(&response).expect("the output is JSON");
        response["header"]["revision"]
            .as_i64()
            .expect("the response has a revision")
    };
    let moment = write_twice(&cluster, put).await;
    let namespace = delete(cluster).await;
    let cluster = restore(
        namespace,
        Image::Stock,
        spec,
        "often",
        json!({"time": moment.to_string()}),
    )
    .await;
    let value = cluster.etcdctl("--user=root:secret get key --print-value-only").await;
    assert_eq!(value.trim(), "first");
}

/// Returns a moment between two writes.
async fn write_twice(cluster: &Cluster, put: impl AsyncFn(&'static str) -> i64) -> Timestamp {
    wait_until_stored(cluster, put("first").await).await;
    let moment = Timestamp::now();
    wait_until_stored(cluster, put("second").await).await;
    moment
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_running_cluster_goes_back_to_a_moment_once_its_backup_is_undamaged() {
    let cluster = start(Image::Taffrail, spec()).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    record(&cluster, "often", bucket.target()).await;
    let put = async |value: &'static str| {
        let response = client(&cluster).await.put(requests::put("key", value)).await;
        response.header.map_or(0, |header| header.revision)
    };
    let moment = write_twice(&cluster, put).await;
    let backups: Api<EtcdBackup> = cluster.namespace.api();
    let backup = backups
        .list(&ListParams::default())
        .await
        .expect("backups can be listed")
        .items
        .remove(0);
    let key = backup
        .status
        .clone()
        .and_then(|status| status.artifact)
        .expect("it is stored")
        .key;
    let go_back = async |until: Timestamp| {
        cluster
            .annotate(json!({"etcd.taffrail.dev/roll-back-to": backup.name_any(),
                             "etcd.taffrail.dev/roll-back-until": until.to_string(),
                             "etcd.taffrail.dev/accept-data-loss": "safe"}))
            .await;
    };
    bucket.corrupt(&key).await;
    let members = cluster.member_names().await;
    go_back(moment).await;
    cluster
        .wait_until("the damage is reported", |status| {
            let mut conditions = status.conditions.iter();
            conditions.any(|one| one.message.contains("the cluster is not rolled back"))
        })
        .await;
    assert_eq!(client(&cluster).await.text("key").await.as_deref(), Some("second"));
    assert_eq!(cluster.member_names().await, members);

    // The same bit is flipped back. Another request is checked at once.
    bucket.corrupt(&key).await;
    go_back(moment + Duration::from_micros(1)).await;
    cluster
        .wait_until("the roll-back is done", |status| {
            let phase = status.roll_back.as_ref().map(|roll_back| roll_back.phase);
            phase == Some(RollBackPhase::Done)
        })
        .await;
    cluster.wait_until_settled().await;
    assert_eq!(client(&cluster).await.text("key").await.as_deref(), Some("first"));
}

/// Asks the recorder, because the status of the schedule is updated less often.
async fn wait_until_stored(cluster: &Cluster, revision: i64) {
    let page = format!("get --raw /api/v1/namespaces/{}/pods", cluster.namespace.name());
    let pods: Api<Pod> = cluster.namespace.api();
    let recorders = ListParams::default().labels("etcd.taffrail.dev/work=record");
    wait::until("the revision is stored", async || {
        let pod = pods.list(&recorders).await.ok()?.items.pop()?.metadata.name?;
        let status = cluster
            .namespace
            .try_kubectl(&format!("{page}/{pod}:2381/proxy/status"))
            .await
            .ok()?;
        let changes: RecordedChanges = serde_json::from_str(&status).ok()?;
        (changes.revision >= revision).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_bucket_alone_restores_all_recorded_changes() {
    let cluster = start(Image::Taffrail, spec()).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    record(&cluster, "nightly", bucket.target()).await;
    let written = client(&cluster).await.put(requests::put("after", "the backup")).await;
    let revision = written.header.expect("a response has a header").revision;
    wait::until("the write is restorable", async || {
        bucket
            .plugin("backups", "", &[])
            .await
            .contains(&format!("-{revision} "))
            .then_some(())
    })
    .await;
    let backups: Api<EtcdBackup> = cluster.namespace.api();
    let original = backups
        .list(&ListParams::default())
        .await
        .expect("backups can be listed")
        .items
        .remove(0);
    stop_recording(&cluster.namespace, "nightly").await;
    let path = format!("{}/{}/nightly", cluster.namespace.name(), cluster.name);
    let namespace = delete(cluster).await;
    namespace.kubectl("delete etcdbackups --all").await;

    let dir = tempfile::tempdir().expect("the temp folder is writable");
    let saved = bucket
        .plugin("download", "", &[&dir.path().join("latest.db").to_string_lossy()])
        .await;
    assert!(saved.contains(&format!("saved revision {revision} ")), "{saved}");
    let mut spec = spec();
    spec["bootstrap"] = json!({"restore": {"source": {"folder": {"path": path, "target": bucket.target()}}}});
    let cluster = Cluster::start(namespace, Image::Taffrail, spec).await;
    assert_eq!(
        client(&cluster).await.text("after").await.as_deref(),
        Some("the backup")
    );

    // As Velero does.
    let mut recreated = EtcdBackup::new(&original.name_any(), original.spec.clone());
    recreated.metadata.annotations = original.metadata.annotations;
    backups
        .create(&Default::default(), &recreated)
        .await
        .expect("the name is free");
    let status = taffrail_e2e_kubernetes::backups::wait_until_finished(&cluster.namespace, &recreated.name_any()).await;
    assert_eq!(status.artifact, original.status.and_then(|status| status.artifact));
}

async fn plugin(namespace: &Namespace, args: &str) -> String {
    let args: Vec<&str> = args.split_whitespace().chain(["-n", namespace.name()]).collect();
    let program = taffrail_e2e::program::profile_dir().join("kubectl-taffrail");
    taffrail_e2e_kubernetes::run(&program.to_string_lossy(), &args, None)
        .await
        .expect("the command succeeds")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_moment_without_any_etcdbackup_is_rolled_back_to_and_restored() {
    let cluster = start(Image::Taffrail, spec()).await;
    let bucket = Bucket::start(&cluster.namespace).await;
    record(&cluster, "often", bucket.target()).await;
    let schedules: Api<EtcdBackupSchedule> = cluster.namespace.api();
    wait::until("a recoverable range has begun", async || {
        let from: Timestamp = schedules
            .get("often")
            .await
            .ok()?
            .status?
            .recoverable?
            .ranges
            .pop()?
            .from
            .parse()
            .ok()?;
        (from < Timestamp::now()).then_some(())
    })
    .await;
    assert!(
        plugin(&cluster.namespace, "status safe")
            .await
            .contains("recoverable: 2")
    );
    let put = async |value: &'static str| {
        client(&cluster)
            .await
            .put(requests::put("key", value))
            .await
            .header
            .map_or(0, |header| header.revision)
    };
    let moment = write_twice(&cluster, put).await;
    cluster.namespace.kubectl("delete etcdbackups --all").await;
    plugin(
        &cluster.namespace,
        &format!("roll-back safe --time {moment} --accept-data-loss safe --wait"),
    )
    .await;
    cluster.wait_until_settled().await;
    assert_eq!(client(&cluster).await.text("key").await.as_deref(), Some("first"));
    put("third").await;
    let cluster = restore(
        delete(cluster).await,
        Image::Taffrail,
        spec(),
        "often",
        json!({"time": moment.to_string()}),
    )
    .await;
    assert_eq!(client(&cluster).await.text("key").await.as_deref(), Some("first"));
}

/// The cluster of stock etcd only serves as an etcd with mTLS and a password.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_external_etcd_is_recorded_and_verified_without_a_write() {
    let namespace = Namespace::with_operator().await;
    namespace.apply_secret("root", json!({"password": "secret"})).await;
    let spec = json!({"replicas": 1, "auth": {"enabled": true, "rootSecretRef": {"name": "root"}}});
    let cluster = Cluster::start(namespace, Image::Stock, spec).await;
    cluster
        .wait_until("authentication is enabled", |status| status.auth_enabled)
        .await;
    let (namespace, bucket) = (&cluster.namespace, Bucket::start(&cluster.namespace).await);
    let external = json!({"endpoints": [format!("https://safe-client.{}.svc:2379", namespace.name())], "image": taffrail_e2e_kubernetes::images::stock_etcd(),
                          "clientSecretRef": {"name": "safe-client"}, "rootSecretRef": {"name": "root"}});
    let template = json!({"clusterRef": {"kind": "ExternalEtcd", "name": "outside"}, "target": bucket.target()});
    for (kind, spec) in [
        ("ExternalEtcd", external),
        (
            "EtcdBackupSchedule",
            json!({"schedule": "@yearly", "recordChanges": {}, "template": template}),
        ),
    ] {
        namespace.apply(&json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": kind, "metadata": {"name": "outside"}, "spec": spec}).to_string()).await;
    }
    assert!(
        plugin(namespace, "backup outside --verify --wait")
            .await
            .contains("verified")
    );
    namespace
        .kubectl("wait etcdbackupschedule/outside --for=condition=ChangesRecorded --timeout=5m")
        .await;
    let written = cluster.etcdctl("--user=root:secret put key value -w json").await;
    assert!(
        written.contains("\"revision\":2,"),
        "this is the first write: {written}"
    );
    wait_until_stored(&cluster, 2).await;
    assert!(bucket.plugin("backups", "", &[]).await.contains(" 1-2 "));
    let status = plugin(namespace, "status outside").await;
    assert!(
        status.starts_with("ExternalEtcd") && status.contains("1/1 ready"),
        "{status}"
    );
}
