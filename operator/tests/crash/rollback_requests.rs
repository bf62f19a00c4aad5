//! An EtcdRollback runs at most once, and only while it is still meant.

use serde_json::{Value, json};
use taffrail_crds::{ACCEPT_DATA_LOSS, EtcdRollback, RECOVER_FROM, ROLL_BACK_REQUEST, ROLL_BACK_TO};

use crate::roll_backs::{backed_up, roll_back, without_room};
use crate::runner::{changing, creating};
use crate::session::{Session, has_phase, is_rolled_back, status};
use crate::world::{Key, World, run};

/// Requests a rollback to the backup `one`. Returns the manifest.
fn request(world: &World, name: &str) -> String {
    let cluster = serde_json::from_value(world.get("EtcdCluster", "main").unwrap_or_default()).expect("a cluster");
    let mut request = EtcdRollback::for_cluster(name, &cluster, "one", None);
    request.metadata.labels = None;
    let manifest = json!(request).to_string();
    world.create(&manifest);
    manifest
}

async fn expect(session: &Session, name: &str, phase: &str, reason: &str) {
    let state = |world: &World| world.get("EtcdRollback", name).unwrap_or_default()["status"].clone();
    let is_reached = |world: &World| state(world)["phase"] == phase && state(world)["reason"] == reason;
    assert!(
        session.reaches(is_reached).await,
        "{name} is not {phase}, {reason}: {}\n{}",
        state(session),
        session.trace()
    );
}

fn fail_store(world: &World, permanent: bool) {
    world.control(|rules| rules.work_fails = Some(("StoreUnavailable".into(), permanent)));
}

/// Lets the store work for longer than a retry takes.
async fn expect_no_further_rollback(session: &Session) {
    let before = (session.etcd_clusters(), session.status("main")["rollBack"].clone());
    session.control(|rules| rules.work_fails = None);
    session.minutes(3).await;
    assert_eq!(
        (session.etcd_clusters(), session.status("main")["rollBack"].clone()),
        before
    );
}

fn set_status(world: &World, kind: &'static str, name: &str, status: &Value) {
    let key = Key::new(kind, "default", name);
    world
        .state()
        .api
        .merge(&key, &json!({"status": status}), true)
        .expect("the object exists");
}

/// Restores the namespace without status. Only the backup gets its status back.
fn restore_namespace(world: &World) {
    let mut backup = world.get("EtcdBackup", "one").unwrap_or_default();
    world.lose_and_restore_namespace();
    if world.get("EtcdBackup", "one").is_none() {
        backup["metadata"] = json!({"name": "one"});
        world.create(&backup.to_string());
    }
    set_status(world, "EtcdBackup", "one", &backup["status"]);
}

#[test]
#[ignore = "slow"]
fn request_does_not_run_after_its_end_even_if_it_is_recreated() {
    run(async {
        let waiting = backed_up(creating(1)).await;
        fail_store(&waiting, false);
        let manifest = request(&waiting, "back");
        expect(&waiting, "back", "Pending", "BackupCheckFailed").await;
        let pending = waiting.get("EtcdRollback", "back").unwrap()["status"].clone();
        type End = (&'static str, &'static str, fn(&World));
        let ends: [End; 5] = [
            ("Succeeded", "RolledBack", |world| {
                world.control(|rules| rules.work_fails = None)
            }),
            ("Failed", "BackupCheckFailed", |world| fail_store(world, true)),
            ("Failed", "DeadlineExceeded", |world| {
                world.state().now += jiff::SignedDuration::from_hours(1)
            }),
            ("Cancelled", "Cancelled", |world| {
                world.change("EtcdRollback", "back", json!({"spec": {"cancel": true}}))
            }),
            ("Cancelled", "Superseded", |world| {
                fail_store(world, true);
                request(world, "another");
            }),
        ];
        for (phase, reason, cause) in ends {
            let session = waiting.fork();
            cause(&session);
            expect(&session, "back", phase, reason).await;
            session.minutes(1).await;
            expect_no_further_rollback(&session).await;
            for restored_status in [None, Some(&pending)] {
                session.delete("EtcdRollback", "back");
                session.create(&manifest);
                if let Some(status) = restored_status {
                    set_status(&session, "EtcdRollback", "back", status);
                }
                expect(&session, "back", "Failed", "RequestRepeated").await;
            }
            assert_eq!(session.etcd_clusters(), 1 + usize::from(phase == "Succeeded"));
            assert_eq!(session.complaints("main"), "", "{reason}");
        }
    });
}

#[test]
fn request_for_an_earlier_cluster_id_is_refused() {
    run(async {
        let session = backed_up(creating(1)).await;
        let manifest = request(&session, "first");
        expect(&session, "first", "Running", "Restoring").await;
        // Too late to have an effect.
        session.change("EtcdRollback", "first", json!({"spec": {"cancel": true}}));
        expect(&session, "first", "Succeeded", "RolledBack").await;
        session.create(&manifest.replace("first", "second"));
        expect(&session, "second", "Failed", "ClusterChanged").await;
    });
}

#[test]
fn restored_namespace_with_the_same_cluster_id_repeats_no_request() {
    run(async {
        let session = backed_up(creating(1)).await;
        roll_back(&session, "main", "one");
        session.until("the rollback", is_rolled_back("main")).await;
        session.annotate("main", json!({RECOVER_FROM: "main-1", ACCEPT_DATA_LOSS: "main"}));
        session.ticks(3).await;
        let (manifest, id) = (request(&session, "back"), session.status("main")["clusterId"].clone());
        for name in session.names("EtcdRollback") {
            session.delete("EtcdRollback", &name);
        }
        restore_namespace(&session);
        session
            .until("the start", has_phase("EtcdCluster", "main", "Running"))
            .await;
        assert_eq!(session.status("main")["clusterId"], id);
        session.create(&manifest);
        expect(&session, "back", "Failed", "ClusterChanged").await;
        roll_back(&session, "main", "one");
        expect_no_further_rollback(&session).await;
        session.annotate("main", json!({RECOVER_FROM: "main-1"}));
        session.ruin_volume("data-main-1");
        session.minutes(3).await;
        assert!(session.complaints("main").contains("belongs to an earlier loss"));
        assert_eq!(session.status("main")["recovery"], Value::Null);
    });
}

#[test]
fn refused_annotations_do_not_run_when_the_store_works_again() {
    run(async {
        let session = backed_up(creating(1)).await;
        let confirmation = format!("main/{}", session.status("main")["clusterId"].as_str().unwrap());
        let annotations = json!({ROLL_BACK_TO: "one", ACCEPT_DATA_LOSS: confirmation});
        fail_store(&session, true);
        session.annotate("main", annotations.clone());
        session.ticks(1).await;
        let name = session.names("EtcdRollback").remove(0);
        expect(&session, &name, "Failed", "BackupCheckFailed").await;
        session.delete("EtcdRollback", &name);
        session.annotate("main", annotations);
        expect_no_further_rollback(&session).await;
        session.annotate("main", json!({ROLL_BACK_REQUEST: "again"}));
        assert!(session.reaches(is_rolled_back("main")).await);
        let cluster = session.get("EtcdCluster", "main").unwrap();
        assert_eq!(cluster["metadata"]["annotations"][ROLL_BACK_REQUEST], Value::Null);
    });
}

#[test]
fn annotations_that_an_earlier_operator_ignored_have_expired() {
    run(async {
        let session = backed_up(creating(1)).await;
        roll_back(&session, "main", "one");
        let fields = json!({"f:metadata": {"f:annotations": {format!("f:{ROLL_BACK_TO}"): {}}}});
        session
            .state()
            .api
            .edit(&Key::new("EtcdCluster", "default", "main"), |cluster| {
                cluster["metadata"]["managedFields"] = json!([{"time": "2025-12-01T00:00:00Z", "fieldsV1": fields}]);
            });
        expect_no_further_rollback(&session).await;
        expect(
            &session,
            &session.names("EtcdRollback")[0],
            "Failed",
            "DeadlineExceeded",
        )
        .await;
    });
}

#[test]
fn rollback_after_a_failed_one_has_its_own_status() {
    run(async {
        let session = backed_up(creating(1)).await;
        without_room(&session).await;
        expect(&session, &session.names("EtcdRollback")[0], "Failed", "StorageFull").await;
        let before = session.status("main")["rollBack"]["startedAt"].clone();
        request(&session, "again");
        expect(&session, "again", "Succeeded", "RolledBack").await;
        assert_ne!(session.status("main")["rollBack"]["startedAt"], before);
    });
}

#[test]
fn rollback_starts_without_a_quorum_although_claims_are_deleted() {
    run(async {
        let session = backed_up(creating(3)).await;
        session.delete_claim("data-main-0");
        session.delete_claim("data-main-1");
        session.delete("Pod", "main-1");
        session.ruin_volume("data-main-2");
        request(&session, "back");
        expect(&session, "back", "Succeeded", "RolledBack").await;
    });
}

#[test]
fn namespace_restored_at_any_moment_of_a_rollback_does_not_start_empty() {
    run(async {
        let original = backed_up(creating(1)).await;
        let stored = original.state().bucket.values().next().unwrap().log.clone();
        request(&original, "back");
        let asks = |world: &World| {
            status(world, "main")["doing"]
                .to_string()
                .contains("To start from a backup")
        };
        let runs = has_phase("EtcdCluster", "main", "Running");
        let mut asked = 0;
        for _ in (0..50).take_while(|_| !is_rolled_back("main")(&original)) {
            original.ticks(1).await;
            let session = original.fork();
            restore_namespace(&session);
            session.until("a result", |world| asks(world) || runs(world)).await;
            if asks(&session) {
                asked += 1;
                for member in session.names("EtcdMember") {
                    assert!(
                        session
                            .complaints("main")
                            .contains(&format!("delete etcdmember {member}"))
                    );
                    session.delete("EtcdMember", &member);
                }
                changing(json!({"bootstrap": {"restore": {"source": {"backupName": "one"}}}}))(&session);
                assert!(session.reaches(&runs).await, "{}", session.trace());
            }
            let has_data = session
                .state()
                .histories
                .iter()
                .all(|history| history.log.starts_with(&stored));
            assert!(has_data && !stored.is_empty(), "{}", session.trace());
        }
        assert!(asked > 0);
    });
}

#[test]
fn rollback_completes_although_the_new_claim_is_deleted() {
    run(async {
        let session = backed_up(creating(1)).await;
        request(&session, "back");
        session
            .until("the restore", |world| world.get("Pod", "main-1-restore").is_some())
            .await;
        session.delete_claim("data-main-1");
        expect(&session, "back", "Succeeded", "RolledBack").await;
    });
}

#[test]
fn status_names_the_way_out_if_the_restored_volume_comes_back_empty() {
    run(async {
        let session = backed_up(creating(1)).await;
        request(&session, "back");
        session
            .until("the restore", |world| world.state().histories.len() == 2)
            .await;
        session.empty_volume("data-main-1");
        let command = "kubectl delete pvc/data-main-1 pod/main-1";
        assert!(
            session.reaches(|_| session.complaints("main").contains(command)).await,
            "{}",
            session.trace()
        );
        session.delete_claim("data-main-1");
        session.delete("Pod", "main-1");
        expect(&session, "back", "Succeeded", "RolledBack").await;
    });
}

#[test]
fn pod_on_a_lost_node_does_not_block_a_rollback() {
    run(async {
        let session = backed_up(creating(3)).await;
        session.lose_node_of("main-1");
        request(&session, "back");
        expect(&session, "back", "Succeeded", "RolledBack").await;
    });
}
