//! The operator backs up the etcd of its own Kubernetes, which then loses everything. e2e/operator/disaster runs this.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{env, fs};

use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::jiff::Timestamp;
use kube::Api;
use kube::api::ListParams;
use serde_json::{Value, json};
use taffrail_crds::{EtcdBackupSchedule, ExternalEtcd, is_true};
use taffrail_e2e_kubernetes::{Bucket, Machine, Namespace, run, wait};

const WRITERS: usize = 4;
const CONTROL_PLANE: [&str; 4] = ["datastore1", "apiserver", "controller-manager", "scheduler"];
const IDENTITY: &str = "AGE-SECRET-KEY-1QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSWPC8QURSKMP32K";

fn state(path: &str) -> PathBuf {
    PathBuf::from(env::var("TAFFRAIL_KUBERNETES").unwrap()).join(path)
}

/// Lets etcd also listen on the machine's address with mTLS, as kubeadm does. Returns that URL.
async fn expose_etcd(machine: &Machine, namespace: &Namespace) -> String {
    let url = format!("https://{}:2379", namespace.kubernetes.address_of_this_machine().await);
    let (file, pki) = (state("components/datastore1.json"), state("pki").display().to_string());
    let flags = format!(
        r#""--client-cert-auth", "--trusted-ca-file={pki}/ca.crt", "--cert-file={pki}/apiserver.crt",
        "--key-file={pki}/apiserver.key", "--listen-client-urls={url},"#
    );
    fs::write(
        &file,
        fs::read_to_string(&file)
            .unwrap()
            .replace("\"--listen-client-urls=", &flags),
    )
    .unwrap();
    let read = |name: &str| fs::read_to_string(state("pki").join(name)).unwrap();
    namespace
        .apply_secret(
            "etcd-client",
            json!({"ca.crt": read("ca.crt"), "tls.crt": read("admin.crt"), "tls.key": read("admin.key")}),
        )
        .await;
    machine.kill("datastore1").await;
    machine.start_node("datastore1").await;
    wait::until("the API server answers", async || {
        namespace.try_kubectl("get secrets").await.ok()
    })
    .await;
    url
}

/// Returns the history once it has a verified backup and its changes are stored.
async fn wait_until_protected(namespace: &Namespace, since: Timestamp, known: &[String]) -> String {
    let (schedules, externals): (Api<EtcdBackupSchedule>, Api<ExternalEtcd>) = (namespace.api(), namespace.api());
    wait::until("a new history is recorded and verified", async || {
        let (schedule, external) = (
            schedules.get("often").await.ok()?.status?,
            externals.get("control-plane").await.ok()?.status?,
        );
        let range = schedule
            .recoverable?
            .ranges
            .into_iter()
            .rfind(|range| range.history.contains('-'))?;
        let is_verified = schedule.last_verified_time?.parse::<Timestamp>().ok()? > since;
        let is_ready = is_true(&schedule.conditions, "ChangesRecorded")
            && is_true(&external.conditions, "BackupReady")
            && external.certificates.len() == 1;
        (is_ready && is_verified && !known.contains(&range.history)).then_some(range.history)
    })
    .await
}

/// Creates numbered ConfigMaps until one fails. Returns when each was acknowledged.
async fn write(maps: &Api<ConfigMap>, label: &str) -> Vec<Instant> {
    let (mut acknowledged, mut ticks) = (Vec::new(), tokio::time::interval(Duration::from_millis(20)));
    loop {
        ticks.tick().await;
        let map = json!({"metadata": {"name": format!("{label}-{:06}", acknowledged.len()), "labels": {label: ""}}, "data": {"value": "v".repeat(1024)}});
        if maps
            .create(&Default::default(), &serde_json::from_value(map).unwrap())
            .await
            .is_err()
        {
            return acknowledged;
        }
        acknowledged.push(Instant::now());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "destroys its Kubernetes"]
async fn kubernetes_is_recovered_twice_from_the_bucket() {
    let (machine, namespace) = (
        Machine::required("destroying the control plane"),
        Namespace::with_operator().await,
    );
    let (stored, work) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let path = |name: &str| work.path().join(name).display().to_string();
    let bucket = Bucket::start_rclone(&namespace, stored.path()).await;
    let (relay, url) = (bucket.relay().await, expose_etcd(&machine, &namespace).await);
    fs::write(path("key"), IDENTITY).unwrap();
    namespace.apply_secret("key", json!({"identity": IDENTITY})).await;
    let template = json!({"clusterRef": {"kind": "ExternalEtcd", "name": "control-plane"}, "target": bucket.target_via(&relay),
                          "encryption": {"identitySecretRef": {"name": "key"}}});
    let objects = [
        (
            "ExternalEtcd",
            "control-plane",
            json!({"endpoints": [url], "clientSecretRef": {"name": "etcd-client"}}),
        ),
        (
            "EtcdBackupSchedule",
            "often",
            json!({"schedule": "* * * * *", "recordChanges": {}, "verifyEvery": 1, "retention": {"last": 1}, "template": template}),
        ),
    ];
    for (kind, name, spec) in objects {
        namespace.apply(&json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}).to_string()).await;
    }
    let download = async |file: &str, more: &[&str]| {
        let saved = bucket
            .plugin(
                "download",
                "",
                &[&[&path(file), "--identity", &path("key")], more].concat(),
            )
            .await;
        saved.split_whitespace().nth(2).unwrap().parse::<i64>().unwrap()
    };
    let (mut histories, mut revisions) = (
        vec![wait_until_protected(&namespace, Timestamp::now(), &[]).await],
        Vec::new(),
    );
    let maps: Api<ConfigMap> = namespace.api();
    // The recorder is lost too in the first round, and outlives the control plane in the second.
    for (round, node) in ["node1", "kubelet.node1"].into_iter().enumerate() {
        let labels: Vec<String> = (0..WRITERS).map(|writer| format!("writer-{round}-{writer}")).collect();
        let destroy = async {
            wait::until("the load has run", async || {
                maps.get(&format!("{}-000400", labels[0])).await.ok()
            })
            .await;
            // What is not in the bucket now is lost.
            relay.cut();
            let end = Instant::now();
            for component in CONTROL_PLANE.into_iter().chain([node]) {
                machine.kill(component).await;
            }
            end
        };
        let (acknowledged, end) = tokio::join!(
            futures::future::join_all(labels.iter().map(|label| write(&maps, label))),
            destroy
        );
        fs::remove_dir_all(state("datastore/1")).unwrap();
        revisions.push(download(node, &[]).await);
        let restore = format!(
            "snapshot restore {} --data-dir={} --name=k1 --initial-cluster=k1=http://127.0.0.1:12380 \
            --initial-advertise-peer-urls=http://127.0.0.1:12380 --bump-revision=1000000000 --mark-compacted",
            path(node),
            state("datastore/1").display()
        );
        run(
            &env::var("ETCDUTL").unwrap(),
            &restore.split_whitespace().collect::<Vec<_>>(),
            None,
        )
        .await
        .unwrap();
        relay.resume();
        let (restored_at, mut lost) = (Timestamp::now(), Duration::ZERO);
        for component in CONTROL_PLANE.into_iter().chain([node]) {
            machine.start_node(component).await;
            if component == "apiserver" {
                wait::until("the API server is ready", async || {
                    namespace.try_kubectl("get --raw /readyz").await.ok()
                })
                .await;
            }
        }
        for (label, acknowledged) in labels.iter().zip(&acknowledged) {
            let found = maps
                .list_metadata(&ListParams::default().labels(label))
                .await
                .unwrap()
                .items;
            assert_eq!(
                found.last().unwrap().metadata.name,
                Some(format!("{label}-{:06}", found.len() - 1)),
                "a write is missing before a later one"
            );
            lost = lost.max(
                acknowledged
                    .get(found.len())
                    .map(|at| end.saturating_duration_since(*at))
                    .unwrap_or_default(),
            );
        }
        println!(
            "DISASTER round={round} writes={} lost_ms={}",
            acknowledged.concat().len(),
            lost.as_millis()
        );
        histories.push(wait_until_protected(&namespace, restored_at, &histories).await);
    }
    println!("{}", bucket.plugin("backups", "", &[]).await);
    let catalog: Value = serde_json::from_str(&bucket.plugin("backups", "", &["-ojson"]).await).unwrap();
    assert_eq!(catalog["damaged"], json!({}));
    for (history, revision) in histories.iter().zip(revisions) {
        assert_eq!(
            download(history, &["--history", history, "--revision", &revision.to_string()]).await,
            revision
        );
    }
}
