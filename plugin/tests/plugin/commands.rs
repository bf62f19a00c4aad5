//! Tests requests, output and exit code of each command.

use crate::double::{Double, OURS};
use serde_json::{Value, json};

fn cluster(name: &str, status: Value) -> Value {
    json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
           "metadata": {"name": name, "uid": "uid-1", "resourceVersion": "7"},
           "spec": {"replicas": 3, "storage": {"size": "2Gi"}, "connectionSecrets": [{"name": "own", "keys": {}}]},
           "status": status})
}

fn target() -> Value {
    json!({"s3": {"bucket": "etcd-backups", "credentialsSecretRef": {"name": "backup-keys"}}})
}

fn schedule(name: &str, of: &str) -> Value {
    json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackupSchedule", "metadata": {"name": name},
           "spec": {"schedule": "15 3 * * *", "template": {"clusterRef": {"name": of}, "target": target()}},
           "status": {"nextScheduleTime": "2026-11-23T03:15:00Z"}})
}

fn backup(name: &str, of: &str, phase: &str) -> Value {
    json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": name},
           "spec": {"clusterRef": {"name": of}, "target": target()}, "status": {"phase": phase}})
}

fn condition(kind: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": message,
           "lastTransitionTime": "2026-11-21T12:00:00Z"})
}

fn running() -> Value {
    let member = |name: &str, role: &str, id: &str| {
        json!({"name": name, "id": id, "role": role, "healthy": true, "version": "3.6.17", "dbSizeBytes": 20971520,
               "raftTerm": 2, "raftIndex": 1234, "endpoint": format!("https://{name}.demo-peers.a.svc:2379")})
    };
    let sick = json!({"name": "demo-2", "id": "cc", "role": "learner", "healthy": false,
                      "reason": "the pod cannot be scheduled"});
    json!({
        "phase": "Degraded", "ready": "2/3", "readyReplicas": 2, "replicas": 3, "updatedReplicas": 3,
        "version": "3.6.17", "leader": "demo-0", "clusterId": "a1b2", "doing": "waiting for demo-2",
        "members": [member("demo-0", "leader", "aa"), member("demo-1", "follower", "bb"), sick],
        "conditions": [
            condition("Available", "True", "Quorum", "2 of 3 members answer"),
            condition("NoSpace", "True", "NoSpace", "demo-0 has reached its quota"),
        ],
        "certificates": [{"name": "server", "notAfter": "2027-01-22T12:00:00Z"},
                         {"name": "client-ca", "notAfter": "2036-01-22T12:00:00Z", "rotation": "Overlap"}],
        "backup": {"lastSuccessfulBackup": "2026-11-22T11:48:00Z", "lastBackupName": "nightly-1", "lastRevision": 48213,
                   "lastFailedBackup": "2026-11-20T12:00:00Z", "lastFailure": "AccessDenied",
                   "ready": true, "reason": "", "message": ""},
    })
}

/// Compares the output with a golden file. `TAFFRAIL_GENERATE=1` writes the file.
fn golden(file: &str, text: &str) {
    let path = format!("{}/tests/golden/{file}", env!("CARGO_MANIFEST_DIR"));
    if std::env::var_os("TAFFRAIL_GENERATE").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let expected = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(expected == text, "the output differs from {file}:\n{text}");
}

fn world() -> Double {
    let double = Double::default();
    double.put(OURS, "etcdclusters", cluster("demo", running()));
    double.put(OURS, "etcdbackupschedules", schedule("nightly", "demo"));
    double
}

#[tokio::test]
async fn status_output_is_complete() {
    let double = world();
    let mut other = cluster("other", Value::Null);
    other["metadata"]["namespace"] = "b".into();
    double.put(OURS, "etcdclusters", other);
    for (line, file) in [
        ("status", "clusters.txt"),
        ("status -A", "clusters-everywhere.txt"),
        ("status demo", "cluster.txt"),
        ("status demo -o json", "cluster.json"),
        ("-n b status other", "new-cluster.txt"),
    ] {
        let ended = double.run(line).await;
        assert_eq!((ended.code, ended.notes.as_str()), (0, ""), "{line}");
        golden(file, &ended.out);
    }
    assert!(
        double
            .0
            .requests()
            .iter()
            .all(|request| request.starts_with("GET ") && !request.contains("secret"))
    );
}

#[tokio::test]
async fn missing_cluster_is_reported_with_similar_names() {
    let ended = world().run("status dmo").await;
    assert_eq!(ended.code, 3);
    assert_eq!(
        ended.notes,
        "error: there is no EtcdCluster dmo in the namespace a; did you mean: demo\n"
    );
}

#[tokio::test]
async fn missing_crds_are_reported() {
    let double = Double::default();
    double.0.not_installed(Some(OURS));
    for line in [
        "status",
        "status demo",
        "backup demo",
        "restore new --from-backup b",
        "logs demo",
        "defragment demo",
    ] {
        let ended = double.run(line).await;
        assert_eq!(ended.code, 3, "{line}");
        assert!(
            ended
                .notes
                .contains("CRDs (etcd.taffrail.dev/v1alpha1) are not installed"),
            "{line}: {}",
            ended.notes
        );
    }
}

#[tokio::test]
async fn missing_permission_is_named() {
    let double = world();
    double.0.forbid("POST");
    let ended = double.run("backup demo").await;
    assert_eq!(ended.code, 4);
    assert!(
        ended
            .notes
            .contains("not allowed to create the EtcdBackup demo-20261122-120000"),
        "{}",
        ended.notes
    );
}

#[tokio::test]
async fn backup_uses_the_store_of_the_only_schedule() {
    let double = world();
    double.later("etcdbackups", "b", json!({"status": {"phase": "Running"}}));
    double.later("etcdbackups", "b", json!({"status": {"phase": "Verifying"}}));
    let artifact = json!({"uri": "s3://etcd-backups/x", "sizeBytes": 2048, "revision": 9});
    let verified = json!({"verifiedAt": "2026-11-22T12:00:00Z"});
    double.later(
        "etcdbackups",
        "b",
        json!({"status": {"phase": "Succeeded", "artifact": artifact, "verification": verified}}),
    );
    let ended = double.run("backup demo --name b --verify --wait").await;
    assert_eq!(ended.code, 0, "{}", ended.notes);
    golden("backup.txt", &format!("{}---\n{}", ended.out, ended.notes));
    let made = double.get("etcdbackups", "b").unwrap();
    assert_eq!(made["spec"]["target"], target());
    assert_eq!(made["spec"]["verify"], json!(true));
    // Retention applies only to backups of a schedule.
    assert_eq!(made["metadata"]["labels"], Value::Null);
}

#[tokio::test]
async fn exit_code_reflects_the_backup_result() {
    for (phase, code) in [("Failed", 1), ("Unusable", 1), ("Succeeded", 0)] {
        let double = world();
        double.later(
            "etcdbackups",
            "b",
            json!({"status": {"phase": phase, "reason": "AccessDenied", "message": "no"}}),
        );
        let ended = double.run("backup demo --name b --volume shelf --wait").await;
        assert_eq!(ended.code, code, "{phase}: {}", ended.notes);
    }
    let ended = world().run("backup demo --volume shelf --wait --timeout 10ms").await;
    assert_eq!(ended.code, 6);
}

#[tokio::test]
async fn backup_without_a_store_is_rejected() {
    let double = world();
    double.put(OURS, "etcdbackupschedules", schedule("hourly", "demo"));
    let ended = double.run("backup demo").await;
    assert_eq!(ended.code, 2);
    assert!(
        ended.notes.contains("choose one with --schedule: hourly, nightly"),
        "{}",
        ended.notes
    );
    double.put(OURS, "etcdclusters", cluster("lonely", Value::Null));
    assert!(double.run("backup lonely").await.notes.contains("there is no target"));
    let ended = double.run("backup lonely --schedule nightly").await;
    assert!(
        ended.code == 2 && ended.notes.contains("belongs to the cluster demo"),
        "{}",
        ended.notes
    );
}

#[tokio::test]
async fn dry_run_prints_the_object() {
    let double = world();
    double.put(OURS, "etcdbackups", backup("good", "demo", "Succeeded"));
    for (line, file) in [
        (
            "backup demo --s3-bucket b --s3-region r --prefix p --credentials keys --dry-run",
            "backup.yaml",
        ),
        (
            "restore new --from-backup good --revision 7 --like demo --replicas 1 --dry-run",
            "restore.yaml",
        ),
        (
            "defragment demo --min-free-bytes 256Mi --dry-run",
            "defragmentation.yaml",
        ),
    ] {
        let ended = double.run(line).await;
        assert_eq!(ended.code, 0, "{line}: {}", ended.notes);
        golden(file, &ended.out);
    }
    assert!(double.0.requests().iter().all(|request| request.starts_with("GET ")));
}

#[tokio::test]
async fn restore_creates_a_new_cluster_and_never_changes_an_existing_one() {
    let double = world();
    double.put(OURS, "etcdbackups", backup("good", "demo", "Succeeded"));
    double.put(OURS, "etcdbackups", backup("bad", "demo", "Unusable"));
    let before = double.get("etcdclusters", "demo");
    let ended = double.run("restore demo --from-backup good").await;
    assert!(
        ended.code == 2 && ended.notes.contains("never changes an existing one"),
        "{}",
        ended.notes
    );
    assert_eq!(double.get("etcdclusters", "demo"), before);
    assert_eq!(double.run("restore new --from-backup bad").await.code, 2);
    assert_eq!(double.run("restore new --from-backup none").await.code, 3);
    assert!(double.get("etcdclusters", "new").is_none());

    let object = json!({"target": target(), "key": "k"});
    let restoring =
        json!({"phase": "Restoring", "doing": "k is fetched", "restore": {"phase": "Restoring", "object": object}});
    double.later("etcdclusters", "new", json!({"status": restoring}));
    let restored = json!({"clusterId": "1", "readyReplicas": 3, "restore": {"phase": "Restored"},
                          "conditions": [condition("Available", "True", "Quorum", "")]});
    double.later("etcdclusters", "new", json!({"status": restored}));
    let ended = double
        .run("restore new --from-schedule nightly --like demo --wait")
        .await;
    assert_eq!(
        (ended.code, ended.out.as_str()),
        (0, "etcdcluster/new created\nnew serves the data of k\n"),
        "{}",
        ended.notes
    );
    let made = double.get("etcdclusters", "new").unwrap();
    assert_eq!(
        made["spec"]["bootstrap"]["restore"]["source"],
        json!({"scheduleName": "nightly"})
    );
    assert_eq!(made["spec"]["storage"]["size"], "2Gi");
}

#[tokio::test(start_paused = true)]
async fn roll_back_requires_confirmation_and_a_backup_of_the_cluster() {
    let double = world();
    double.put(OURS, "etcdbackups", backup("good", "demo", "Succeeded"));
    double.put(OURS, "etcdbackups", backup("foreign", "other", "Succeeded"));
    for (line, code) in [
        ("roll-back demo --to good --accept-data-loss other", 2),
        ("roll-back demo --to foreign --accept-data-loss demo", 2),
        ("roll-back demo --to none --accept-data-loss demo", 3),
    ] {
        assert_eq!(double.run(line).await.code, code, "{line}");
    }
    assert!(double.0.requests().iter().all(|request| request.starts_with("GET ")));
    let printed = double.run(&format!("{ROLL_BACK} --dry-run")).await.out;
    assert!(
        printed.contains("kind: EtcdRollback") && double.0.writes() == 0,
        "{printed}"
    );
    rollback_becomes(&double, "Pending");
    let ended = double.run(ROLL_BACK).await;
    assert_eq!(ended.code, 0, "{}", ended.notes);
    let confirmation = json!({"clusterUid": "uid-1", "clusterId": "a1b2"});
    assert_eq!(
        rollback_spec(&double),
        json!({"clusterRef": {"name": "demo"}, "backupName": "good", "acceptDataLoss": confirmation})
    );
    // Repeating the command does not repeat the request.
    assert_eq!(
        double
            .run("roll-back demo --to good --accept-data-loss demo")
            .await
            .code,
        0
    );
    assert_eq!(double.0.writes(), 1);
    double.put(OURS, "etcdbackups", backup("later", "demo", "Succeeded"));
    assert_eq!(
        double
            .run("roll-back demo --to later --accept-data-loss demo")
            .await
            .code,
        2
    );
}

#[tokio::test(start_paused = true)]
async fn roll_back_to_a_moment_finds_the_backup_from_before() {
    let double = world();
    for (name, hour) in [("early", "01"), ("middle", "02"), ("late", "04")] {
        let mut backup = backup(name, "demo", "Succeeded");
        let artifact = json!({"key": name, "takenAt": format!("2026-12-22T{hour}:00:00Z"), "changes": "a/changes"});
        backup["status"]["artifact"] = artifact;
        double.put(OURS, "etcdbackups", backup);
    }
    rollback_becomes(&double, "Pending");
    let too_early = "roll-back demo --time 2026-12-22T01:00:01Z --accept-data-loss demo";
    assert_eq!(double.run(too_early).await.code, 3);
    let ended = double
        .run("roll-back demo --time 2026-12-22T03:00:00Z --accept-data-loss demo")
        .await;
    assert_eq!(ended.code, 0, "{}", ended.notes);
    assert_eq!(rollback_spec(&double)["backupName"], "middle");
    assert_eq!(rollback_spec(&double)["until"]["time"], "2026-12-22T03:00:00.000000Z");
}

const ROLL_BACK: &str = "roll-back demo --to good --accept-data-loss demo";
const ROLLBACK_NAME: &str = "demo-20261122-120000";

fn backed_up() -> Double {
    let double = world();
    double.put(OURS, "etcdbackups", backup("good", "demo", "Succeeded"));
    double
}

fn rollback_becomes(double: &Double, phase: &str) {
    let status = json!({"phase": phase, "message": format!("it is {phase}")});
    double.later("etcdrollbacks", ROLLBACK_NAME, json!({"status": status}));
}

fn rollback_spec(double: &Double) -> Value {
    double.get("etcdrollbacks", ROLLBACK_NAME).unwrap()["spec"].clone()
}

#[tokio::test(start_paused = true)]
async fn roll_back_waits_for_the_result_of_its_object() {
    for (end, code) in [("Succeeded", 0), ("Failed", 1), ("Cancelled", 1)] {
        let double = backed_up();
        for phase in ["Pending", "Pending", "Running", end] {
            rollback_becomes(&double, phase);
        }
        let ended = double.run(&format!("{ROLL_BACK} --wait")).await;
        assert_eq!(ended.code, code, "{}", ended.notes);
        assert!((ended.out + &ended.notes).contains(&format!("it is {end}")));
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_pending_rollback_is_cancelled() {
    for (phase, code) in [("Pending", 0), ("Running", 1), ("Succeeded", 3)] {
        let double = backed_up();
        rollback_becomes(&double, phase);
        double.run(ROLL_BACK).await;
        assert_eq!(double.run("roll-back demo --cancel").await.code, code, "{phase}");
        assert_eq!(rollback_spec(&double)["cancel"] == true, code == 0, "{phase}");
    }
}

#[tokio::test(start_paused = true)]
async fn roll_back_leaves_no_request_that_an_older_operator_ignores() {
    let double = backed_up();
    assert_eq!(double.run(ROLL_BACK).await.code, 6);
    assert_eq!(rollback_spec(&double)["cancel"], true);

    let double = backed_up();
    double.0.not_installed(Some("etcdrollbacks"));
    assert_eq!(double.run(ROLL_BACK).await.code, 6);
    let metadata = double.get("etcdclusters", "demo").unwrap()["metadata"].to_string();
    assert!(
        double.0.writes() == 2 && !metadata.contains("etcd.taffrail.dev/"),
        "{metadata}"
    );
}

#[tokio::test(start_paused = true)]
async fn roll_back_by_annotations_ignores_the_status_of_an_earlier_one() {
    let double = backed_up();
    double.0.forbid("etcdrollbacks");
    let taken = json!({"metadata": {"annotations": {"etcd.taffrail.dev/roll-back-to": null}}});
    for change in [json!({}), taken, json!({}), json!({})] {
        double.later("etcdclusters", "demo", change);
    }
    let roll_back = |phase: &str, at: &str| json!({"phase": phase, "to": "good", "startedAt": at});
    let restore = |phase: &str| json!({"phase": phase, "object": {"target": target(), "key": "k"}});
    let mut old = cluster("demo", running());
    old["status"]["rollBack"] = roll_back("Done", "2026-11-01T00:00:00Z");
    old["status"]["restore"] = restore("Restored");
    old["status"]["readyReplicas"] = 3.into();
    double.put(OURS, "etcdclusters", old);
    let now = "2026-11-22T12:00:00Z";
    for change in [
        json!({}),
        json!({"rollBack": roll_back("Stopping", now), "restore": restore("Restoring"), "phase": "Restoring"}),
        json!({"rollBack": roll_back("Done", now)}),
        json!({"restore": {"phase": "Restored"}}),
    ] {
        double.later("etcdclusters", "demo", json!({"status": change}));
    }
    let ended = double
        .run("roll-back demo --to good --accept-data-loss demo --wait")
        .await;
    assert_eq!(ended.code, 0, "{}", ended.notes);
    assert!(
        ended.notes.contains("has not started") && ended.notes.contains("demo Restoring"),
        "{}",
        ended.notes
    );
    let annotations = double.get("etcdclusters", "demo").unwrap()["metadata"]["annotations"].clone();
    assert_eq!(annotations, json!({"etcd.taffrail.dev/accept-data-loss": "demo/a1b2"}));
    assert!(ended.out.contains("the old volumes are kept"), "{}", ended.out);
}

#[tokio::test]
async fn defragmentation_progress_is_shown_per_member() {
    let double = world();
    double.later(
        "etcddefragmentations",
        "d",
        json!({"status": {"phase": "Running", "current": {"name": "demo-1"}}}),
    );
    let members = json!([{"name": "demo-1"}, {"name": "demo-0", "skipped": "little to gain"}]);
    double.later(
        "etcddefragmentations",
        "d",
        json!({"status": {"phase": "Succeeded", "members": members, "reclaimedBytes": 4096}}),
    );
    let ended = double.run("defragment demo --name d --wait").await;
    assert_eq!(ended.code, 0, "{}", ended.notes);
    golden("defragmentation.txt", &format!("{}---\n{}", ended.out, ended.notes));
}

#[tokio::test]
async fn moving_the_leader_requires_a_voter_and_a_certificate() {
    let double = world();
    assert_eq!(
        double.run("move-leader demo --to demo-0").await.out,
        "demo-0 is already the leader\n"
    );
    for (line, code, part) in [
        ("move-leader demo --to demo-2", 2, "is a learner"),
        ("move-leader demo --to demo-9", 3, "existing: demo-0, demo-1, demo-2"),
        ("move-leader demo", 3, "the Secret demo-client"),
    ] {
        let ended = double.run(line).await;
        assert_eq!(ended.code, code, "{line}");
        assert!(ended.notes.contains(part), "{line}: {}", ended.notes);
    }
}

fn pod(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "Pod",
           "metadata": {"name": name, "labels": {"etcd.taffrail.dev/cluster": "demo"}},
           "spec": {"containers": [{"name": "etcd"}]}})
}

#[tokio::test]
async fn log_lines_have_the_name_of_the_member() {
    let double = world();
    for (name, text) in [("demo-0", "one\ntwo\n"), ("demo-10", "three\n")] {
        double.put("/api/v1", "pods", pod(name));
        double.0.put_log(&format!("{name}/etcd"), text);
    }
    let ended = double.run("logs demo --since 10m --tail 5").await;
    assert_eq!(
        ended.out, "demo-0   one\ndemo-0   two\ndemo-10  three\n",
        "{}",
        ended.notes
    );
    assert!(
        double
            .0
            .requests()
            .iter()
            .any(|request| request.contains("sinceSeconds=600") && request.contains("tailLines=5"))
    );
    assert_eq!(double.run("logs demo demo-10").await.out, "demo-10  three\n");
    assert_eq!(double.run("logs demo demo-1").await.code, 3);
    double.0.forbid("demo-0/log");
    let ended = double.run("logs demo -f").await;
    assert_eq!((ended.code, ended.out.as_str()), (0, "demo-10  three\n"));
    assert!(ended.notes.contains("not allowed to read the log of demo-0"));
}
