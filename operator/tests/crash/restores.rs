//! Clusters that are restored from a backup, and running clusters that are rolled back to one.

use std::sync::Arc;

use serde_json::{Value, json};

use crate::backups::{META, backup, create_backup_volume, phases, schedule};
use crate::expectations::{Expectation, ensure, members};
use crate::runner::{changing, creating_with, production, to_members};
use crate::session::Session;
use crate::world::{Scenario, Summary, World, run};

const PLAIN: &str = "tls: {client: {mode: Disabled}, peer: {mode: Disabled}}";

/// Creates a cluster and a backup of it, then deletes everything but the backup.
async fn only_a_backup() -> Scenario {
    let ask = |world: &World| {
        create_backup_volume(world);
        backup(world, "");
    };
    let made = to_members(1, "backup", ask, phases(&[("Succeeded", 1)])).await;
    let delete = |world: &World| world.delete("EtcdCluster", "main");
    let gone = |world: &World| ensure(Summary::of(world).members == 0, "members are left");
    made.then(&production(), "deleted cluster", delete, gone).await
}

fn founding(source: &str) -> impl Fn(&World) + Send + Sync {
    move |world| {
        let spec = format!("{{replicas: 3, bootstrap: {{restore: {{source: {source}}}}}, {PLAIN}}}");
        drop(world.create(&format!(
            "{{{META}, kind: EtcdCluster, metadata: {{name: again}}, spec: {spec}}}"
        )));
    }
}

fn restore_of(world: &World, cluster: &'static str) -> Value {
    let cluster = world.get("EtcdCluster", cluster).unwrap_or_default();
    cluster["status"]["restore"].clone()
}

/// Expects this many serving voters. Pods of backups are ignored.
fn served(world: &World, expected: usize) -> Expectation {
    let summary = Summary::of(world);
    let counts = [summary.voters, summary.members, summary.ready_pods];
    let over = world
        .all("Pod")
        .iter()
        .all(|pod| !is_restoring(pod) || pod["status"]["phase"] == "Failed");
    ensure(counts == [expected; 3] && summary.learners == 0 && over, summary)
}

fn is_restoring(pod: &Value) -> bool {
    pod["metadata"]["name"]
        .as_str()
        .is_some_and(|name| name.ends_with("-restore"))
}

/// Expects the data of the only backup and everything written after the restore.
fn has_the_data(world: &World) -> Expectation {
    let state = world.state();
    let stored = state.bucket.values().next().ok_or("no backup")?;
    let last = state.histories.last().ok_or("no cluster")?;
    let held = last.log.starts_with(&stored.log) && !stored.log.is_empty();
    ensure(
        held,
        format!("the backup has {:?}, the cluster {:?}", stored.log, last.log),
    )
}

fn restored(world: &World) -> Expectation {
    served(world, 3)?;
    has_the_data(world)?;
    ensure(
        restore_of(world, "again")["phase"] == "Restored",
        restore_of(world, "again"),
    )
}

pub async fn from_a_backup() -> Scenario {
    let begin = only_a_backup().await;
    begin
        .then(&production(), "restore", founding("{backupName: one}"), restored)
        .await
}

/// Deletes the EtcdBackup too, so that only the store knows of the backup.
pub async fn from_a_folder() -> Scenario {
    let declare = |world: &World| {
        let key = world.state().bucket.keys().next().cloned().unwrap_or_default();
        let (path, _) = taffrail_worker::catalog::split(&key);
        world.delete("EtcdBackup", "one");
        founding(&format!(
            "{{folder: {{path: {path}, target: {{volume: {{claimName: shelf}}}}}}}}"
        ))(world);
    };
    let end = |world: &World| {
        restored(world)?;
        let restore = restore_of(world, "again");
        ensure(
            restore["artifact"]["key"].is_string() && restore["until"]["time"].is_string(),
            restore,
        )
    };
    only_a_backup().await.then(&production(), "folder", declare, end).await
}

pub async fn from_the_store_of_a_schedule() -> Scenario {
    let declare = |world: &World| {
        move_to_schedule(world);
        world.change(
            "EtcdBackupSchedule",
            "often",
            json!({"spec": {"template": {"pod": {"serviceAccountName": "backups"}}}}),
        );
        founding("{scheduleName: often}")(world);
    };
    let end = |world: &World| {
        restored(world)?;
        let restore = restore_of(world, "again");
        ensure(
            restore["pod"]["serviceAccountName"] == "backups" && restore["until"].is_null(),
            restore,
        )
    };
    only_a_backup()
        .await
        .then(&production(), "store of a schedule", declare, end)
        .await
}

/// Velero restores the EtcdBackup without its status.
pub async fn from_a_recreated_backup() -> Scenario {
    let recreate = |world: &World| {
        let mut backup = world.get("EtcdBackup", "one").unwrap_or_default();
        world.delete("EtcdBackup", "one");
        backup["spec"]["pod"]["httpsProxy"] = json!("http://proxy:3128");
        let metadata = json!({"name": "one", "annotations": backup["metadata"]["annotations"]});
        world.create(&format!(
            "{{{META}, kind: EtcdBackup, metadata: {metadata}, spec: {}}}",
            backup["spec"]
        ));
        founding("{backupName: one}")(world);
    };
    let end = |world: &World| {
        restored(world)?;
        let restore = restore_of(world, "again");
        ensure(
            restore["pod"]["httpsProxy"] == "http://proxy:3128" && world.state().bucket.len() == 1,
            restore,
        )
    };
    only_a_backup()
        .await
        .then(&production(), "recreated backup", recreate, end)
        .await
}

/// The schedule makes its backup after the cluster was declared.
pub async fn of_a_schedule() -> Scenario {
    let waits = |world: &World| {
        let cluster = world.get("EtcdCluster", "again").unwrap_or_default();
        ensure(
            cluster["status"]["doing"]
                .as_str()
                .is_some_and(|doing| doing.contains("often")),
            &cluster["status"],
        )
    };
    let begin = to_members(1, "", |_: &World| {}, |world: &World| served(world, 1)).await;
    let waiting = begin
        .then(&production(), "early", founding("{scheduleName: often}"), waits)
        .await;
    let make = |world: &World| {
        create_backup_volume(world);
        schedule(world, "0 0 1 7 *", "immediate: true,");
    };
    let end = |world: &World| {
        let members = Summary::of(world).members;
        ensure(
            members == 4 && restore_of(world, "again")["phase"] == "Restored",
            restore_of(world, "again"),
        )?;
        ensure(Summary::of(world).ready_pods == 4, Summary::of(world))
    };
    waiting.then(&production(), "schedule", make, end).await
}

/// A running cluster is taken over. The simulation checks that clients do not reach the new one too early.
pub async fn adopted() -> Scenario {
    let adopt = "bootstrap: {adopt: {cluster: {endpoints: ['http://old:2379']}, switch: Automatic}}";
    let mut scenario = creating_with(3, &format!("{adopt}, {PLAIN}"));
    scenario.goal = Arc::new(|world| {
        members(3)(world)?;
        let cluster = world.get("EtcdCluster", "main").unwrap_or_default();
        ensure(cluster["status"]["phase"] == "Running", &cluster["status"])?;
        let service = world.get("Service", "main-client").unwrap_or_default();
        let selector = &service["spec"]["selector"];
        ensure(selector["etcd.taffrail.dev/role"] == "voter", selector)
    });
    scenario
}

fn given_up(world: &World) -> Expectation {
    let reported = restore_of(world, "again");
    let says = reported["phase"] == "Failed" && reported["reason"] == "Missing";
    ensure(says && Summary::of(world).ready_pods == 0, reported)
}

/// The first member and its volume remain, and no empty cluster is founded.
pub async fn failing() -> Scenario {
    let begin = only_a_backup().await;
    let found = |world: &World| {
        world.control(|rules| rules.work_fails = Some(("Missing".into(), true)));
        founding("{backupName: one}")(world);
    };
    let mut scenario = begin.then(&production(), "failing restore", found, given_up).await;
    scenario.passes_max = 400;
    scenario
}

/// The store is unavailable for longer than the longest pause between two attempts.
pub async fn store_away() -> Scenario {
    let begin = only_a_backup().await;
    let found = |world: &World| {
        world.control(|rules| rules.work_fails = Some(("Stalled".into(), false)));
        founding("{backupName: one}")(world);
    };
    let tried = |world: &World| {
        let reported = restore_of(world, "again");
        let failures = reported["failures"].as_i64().unwrap_or_default();
        ensure(failures >= 7 && Summary::of(world).pods <= 1, reported)
    };
    let mut away = begin.then(&production(), "store away", found, tried).await;
    away.passes_max = 600;
    let mend = |world: &World| world.control(|rules| rules.work_fails = None);
    away.then(&production(), "store back", mend, restored).await
}

pub async fn given_up_and_changed() -> Scenario {
    let failed = failing().await;
    let change = |world: &World| {
        world.control(|rules| rules.work_fails = None);
        let key = world.state().bucket.keys().next().cloned().expect("a backup");
        let object = json!({"target": {"volume": {"claimName": "shelf"}}, "key": key});
        let source = json!({"backupName": null, "object": object});
        world.change(
            "EtcdCluster",
            "again",
            json!({"spec": {"bootstrap": {"restore": {"source": source}}}}),
        );
    };
    failed.then(&production(), "changed", change, restored).await
}

/// The first member loses its volume later. It is replaced without another restore.
pub async fn once() -> Scenario {
    let begun = from_a_backup().await;
    let lose = |world: &World| {
        world.delete_claim("data-again-0");
        world.delete("Pod", "again-0");
    };
    let end = |world: &World| {
        restored(world)?;
        let fresh = world
            .all("EtcdMember")
            .iter()
            .all(|one| one["spec"]["restoredFrom"].is_null());
        ensure(fresh, "the first member was replaced")
    };
    begun.then(&production(), "lost first volume", lose, end).await
}

async fn backed_up(replicas: usize) -> Scenario {
    let ask = |world: &World| {
        create_backup_volume(world);
        backup(world, "");
    };
    to_members(replicas, "backup", ask, phases(&[("Succeeded", 1)])).await
}

fn go_back(to: &'static str) -> impl Fn(&World) + Send + Sync + 'static {
    move |world| {
        let consent = json!({"etcd.taffrail.dev/roll-back-to": to, "etcd.taffrail.dev/accept-data-loss": "main"});
        world.change("EtcdCluster", "main", json!({"metadata": {"annotations": consent}}));
    }
}

fn went_back(replicas: usize) -> impl Fn(&World) -> Expectation + Send + Sync + 'static {
    move |world| {
        served(world, replicas)?;
        has_the_data(world)?;
        let kept = Summary::of(world).claims_kept;
        ensure(kept == replicas, format!("{kept} volumes are kept aside"))?;
        let cluster = world.get("EtcdCluster", "main").unwrap_or_default();
        let used = cluster["metadata"]["annotations"]["etcd.taffrail.dev/roll-back-to"].is_null();
        ensure(
            used && cluster["status"]["rollBack"]["phase"] == "Done",
            &cluster["status"]["rollBack"],
        )
    }
}

pub async fn rolled_back() -> Scenario {
    let begin = backed_up(3).await;
    begin
        .then(&production(), "roll-back", go_back("one"), went_back(3))
        .await
}

/// A GitOps tool applies the same request again and again.
pub async fn asked_again() -> Scenario {
    let begin = rolled_back().await;
    let end = |world: &World| {
        served(world, 3)?;
        ensure(Summary::of(world).histories == 2, Summary::of(world))
    };
    begin.then(&production(), "asked again", go_back("one"), end).await
}

pub async fn rolled_back_from_ruins() -> Scenario {
    let begin = backed_up(1).await;
    let ruin = |world: &World| {
        world.ruin_volume("data-main-0");
        go_back("one")(world);
    };
    begin
        .then(&production(), "roll-back of ruins", ruin, went_back(1))
        .await
}

/// The backup contains an old root password. In the end root has the declared one.
pub async fn rolled_back_with_a_password() -> Scenario {
    let old = crate::security::password().await;
    let ask = |world: &World| {
        create_backup_volume(world);
        backup(world, "");
    };
    let made = old
        .then(&production(), "backup", ask, phases(&[("Succeeded", 1)]))
        .await;
    let change = |world: &World| world.change("Secret", "root", json!({"stringData": {"password": "new"}}));
    let changed = made
        .then(&production(), "another password", change, has_password("new"))
        .await;
    let end = |world: &World| {
        went_back(3)(world)?;
        has_password("new")(world)
    };
    changed.then(&production(), "roll-back", go_back("one"), end).await
}

fn has_password(password: &'static str) -> impl Fn(&World) -> Expectation + Send + Sync + 'static {
    move |world| {
        let state = world.state();
        let last = state.histories.last().ok_or("no cluster")?;
        ensure(
            last.auth && last.root_password.as_deref() == Some(password),
            &last.root_password,
        )
    }
}

/// The backup does not exist: the cluster keeps running and reports it.
pub async fn refused() -> Scenario {
    let begin = backed_up(1).await;
    let ask = |world: &World| {
        go_back("two")(world);
        changing(json!({"options": {"heartbeat-interval": "200"}}))(world);
    };
    let end = |world: &World| {
        served(world, 1)?;
        let cluster = world.get("EtcdCluster", "main").unwrap_or_default();
        let reported = cluster["status"]["conditions"]
            .to_string()
            .contains("the EtcdBackup two does not exist");
        ensure(reported && cluster["status"]["rollBack"].is_null(), &cluster["status"])
    };
    begin.then(&production(), "roll-back to nothing", ask, end).await
}

/// The stored backup is damaged: the cluster keeps running and reports it.
pub async fn damaged() -> Scenario {
    let begin = backed_up(3).await;
    let ask = |world: &World| {
        world.control(|rules| rules.work_fails = Some(("ChecksumMismatch".into(), true)));
        go_back("one")(world);
    };
    let end = |world: &World| {
        served(world, 3)?;
        let cluster = world.get("EtcdCluster", "main").unwrap_or_default();
        let conditions = cluster["status"]["conditions"].to_string();
        let reported = conditions.contains("the cluster is not rolled back: ChecksumMismatch");
        ensure(reported && cluster["status"]["rollBack"].is_null(), &cluster["status"])
    };
    begin
        .then(&production(), "roll-back to a damaged backup", ask, end)
        .await
}

/// Leaves a schedule whose only backup has no EtcdBackup.
fn move_to_schedule(world: &World) {
    world.delete("EtcdBackup", "one");
    let (key, stored) = world.state().bucket.pop_first().expect("there is a backup");
    world.state().bucket.insert(key.replace("/manual/", "/often/"), stored);
    schedule(world, "0 0 1 7 *", "");
}

fn roll_back_by_schedule(world: &World, revision: usize) {
    let cluster = serde_json::from_value(world.get("EtcdCluster", "main").unwrap_or_default()).expect("a cluster");
    let mut request = taffrail_crds::EtcdRollback::for_cluster("back", &cluster, "", revision.to_string().parse().ok());
    request.spec.schedule_name = Some("often".into());
    world.create(&json!(request).to_string());
}

pub async fn rolled_back_from_the_store() -> Scenario {
    let ask = |world: &World| {
        move_to_schedule(world);
        let revision = world.state().bucket.values().map(|backup| backup.log.len()).sum();
        roll_back_by_schedule(world, revision);
    };
    backed_up(1)
        .await
        .then(&production(), "rollback from the store", ask, went_back(1))
        .await
}

#[test]
fn a_moment_that_the_store_lacks_stops_no_member() {
    run(async {
        let session = Session::after(backed_up(1).await).await;
        move_to_schedule(&session);
        roll_back_by_schedule(&session, 1_000_000);
        session
            .until(
                "the refusal",
                crate::session::has_phase("EtcdRollback", "back", "Failed"),
            )
            .await;
        assert!(
            session
                .get("EtcdRollback", "back")
                .unwrap()
                .to_string()
                .contains("nearest earlier")
        );
        assert!(session.status("main")["rollBack"].is_null());
    });
}

#[test]
#[ignore = "slow"]
fn a_newer_choice_does_not_replace_a_finished_restore() {
    run(async { crate::world::two_operators(&of_a_schedule().await, &production(), 0..8).await });
}

/// Velero has restored two EtcdBackups, and only the older one has found its result yet.
#[test]
fn a_restore_by_schedule_waits_for_recreated_backups() {
    run(async {
        let session = Session::after(only_a_backup().await).await;
        let labels = json!({taffrail_crds::SCHEDULE: "often"});
        session.change("EtcdBackup", "one", json!({"metadata": {"labels": labels}}));
        let metadata = json!({"name": "two", "labels": labels, "annotations": {taffrail_crds::STORED_AS: "two/key"}});
        let spec = "{clusterRef: {name: main}, target: {volume: {claimName: later}}}";
        session.create(&format!(
            "{{{META}, kind: EtcdBackup, metadata: {metadata}, spec: {spec}}}"
        ));
        founding("{scheduleName: often}")(&session);
        session.ticks(5).await;
        assert!(
            session.status("again")["doing"]
                .to_string()
                .contains("two is not complete")
        );
    });
}
