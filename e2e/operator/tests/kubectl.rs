//! `kubectl taffrail` on a real Kubernetes: status, logs, backup, restore, roll-back, leadership, defragmentation,
//! report.

use serde_json::{Value, json};
use taffrail_e2e_kubernetes::{Cluster, Image, Namespace, wait};
use tokio::process::Command;

struct Output {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// Runs the plugin, which e2e/operator/run builds together with this test. `args` are separated by white space.
async fn plugin(namespace: &Namespace, args: &str) -> Output {
    run(&format!("-n {} {args}", namespace.name())).await
}

async fn run(args: &str) -> Output {
    let started = std::time::Instant::now();
    let mut command = Command::new(taffrail_e2e::program::profile_dir().join("kubectl-taffrail"));
    let output = command.args(args.split_whitespace()).output().await;
    let output = output.expect("kubectl-taffrail is built: cargo build -p taffrail-plugin");
    let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).into_owned();
    let (code, stdout, stderr) = (output.status.code(), text(output.stdout), text(output.stderr));
    println!("{args}: {code:?} after {:.1?}\n{stdout}{stderr}", started.elapsed());
    Output { code, stdout, stderr }
}

/// Runs the plugin successfully and returns its output.
async fn succeed(namespace: &Namespace, args: &str) -> String {
    let output = plugin(namespace, args).await;
    assert_eq!(output.code, Some(0), "{args}: {}{}", output.stdout, output.stderr);
    output.stdout
}

/// Has room for a snapshot and the data of a restore.
const VOLUME: &str = "apiVersion: v1\nkind: PersistentVolumeClaim\nmetadata: {name: shelf}\n\
                      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}\n";

async fn value(cluster: &Cluster, key: &str) -> String {
    let get = format!("get {key} --print-value-only");
    let value = wait::until("etcdctl gets a response", async || cluster.try_etcdctl(&get).await.ok()).await;
    value.trim().to_owned()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn plugin_can_do_all_everyday_tasks() {
    let namespace = Namespace::with_operator().await;
    namespace.apply(VOLUME).await;
    let cluster = Cluster::start(namespace, Image::Taffrail, json!({})).await;
    let namespace = &cluster.namespace;
    cluster.etcdctl("put kept one").await;

    let text = succeed(namespace, "status safe --live").await;
    assert!(text.contains("3/3 ready") && text.contains("REVISION"), "{text}");
    let live: Value = serde_json::from_str(&succeed(namespace, "status safe --live -o json").await).unwrap();
    for member in live["members"].as_array().unwrap() {
        let live = &member["live"];
        assert!(
            live["revision"].as_i64() > Some(1) && live["unreached"].is_null(),
            "{member}"
        );
    }
    let missing = plugin(namespace, "status sfe").await;
    assert_eq!(missing.code, Some(3));
    assert!(missing.stderr.contains("did you mean: safe"), "{}", missing.stderr);

    let words = format!("__complete -n {} status sa", namespace.name());
    assert_eq!(run(&words).await.stdout, "safe\n:4\n");

    let logs = succeed(namespace, "logs safe --tail 3").await;
    for member in cluster.member_names().await {
        let prefix = format!("{member}  ");
        assert!(logs.lines().any(|line| line.starts_with(&prefix)), "{logs}");
    }

    let follower = cluster.follower().await;
    succeed(namespace, &format!("move-leader safe --to {follower}")).await;
    cluster
        .wait_until("the selected member is the leader", |status| {
            status.leader.as_ref() == Some(&follower)
        })
        .await;

    let text = succeed(
        namespace,
        "backup safe --name first --volume shelf --verify --wait --timeout 5m",
    )
    .await;
    assert!(text.contains("Succeeded") && text.contains("verified"), "{text}");
    cluster.etcdctl("put kept two").await;

    let restore = "restore again --from-backup first --like safe --replicas 1";
    succeed(namespace, &format!("{restore} --wait --timeout 5m")).await;
    let address = format!("https://safe-client.{}.svc:2379", namespace.name());
    let copy = format!("restore copy --from-endpoints {address} --client-secret safe-client --like safe --replicas 1");
    succeed(namespace, &format!("{copy} --wait --timeout 5m")).await;
    let refused = plugin(namespace, restore).await;
    assert_eq!(refused.code, Some(2), "{}", refused.stderr);

    succeed(namespace, "defragment safe --wait --timeout 5m").await;
    assert_eq!(value(&cluster, "kept").await, "two");
    succeed(
        namespace,
        "roll-back safe --to first --accept-data-loss safe --wait --timeout 7m",
    )
    .await;
    assert_eq!(value(&cluster, "kept").await, "one");
    report_contains_no_secrets(&cluster).await;
}

async fn report_contains_no_secrets(cluster: &Cluster) {
    let folder = tempfile::tempdir().expect("a temporary folder can be created");
    let path = folder.path().join("report.tar.gz").display().to_string();
    succeed(&cluster.namespace, &format!("report safe -o {path}")).await;
    let unpacked = Command::new("tar")
        .args(["-xzOf", &path])
        .output()
        .await
        .expect("tar is installed");
    let text = String::from_utf8_lossy(&unpacked.stdout);
    assert!(text.contains("\"kind\": \"EtcdCluster\"") && text.contains("ready to serve client requests"));
    for name in ["safe-client", "safe-operator", "safe-client-ca"] {
        let secret = cluster
            .secret(name)
            .await
            .unwrap_or_else(|| panic!("Secret {name} is missing"));
        let fields = secret.data.unwrap_or_default();
        for (key, bytes) in fields.iter().filter(|(key, _)| key.ends_with("key")) {
            let pem = String::from_utf8_lossy(&bytes.0);
            let mut lines = pem.lines().filter(|line| line.len() > 40 && !line.starts_with("-----"));
            assert!(
                lines.all(|line| !text.contains(line)),
                "the report contains {key} of {name}"
            );
        }
    }
}
