//! Backups of an etcd that the operator does not manage.

use serde_json::{Value, json};

use crate::backups::{META, create_backup_volume, phases};
use crate::expectations::ensure;
use crate::runner::to_members;
use crate::session::Session;
use crate::world::{Scenario, World, items, run};

fn answer_as(world: &World, ids: &[u64]) {
    world.state().external.endpoints = ["http://a:2379", "http://b:2379"]
        .map(String::from)
        .into_iter()
        .zip(ids.iter().copied())
        .collect();
}

/// It has the name of the EtcdCluster in the scenarios.
fn declare(world: &World, schedule: &str) {
    answer_as(world, &[0xc1, 0xc1]);
    create_backup_volume(world);
    let spec = "{endpoints: ['http://a:2379', 'http://b:2379'], image: 'etcd:3.5.21'}";
    world.create(&format!(
        "{{{META}, kind: ExternalEtcd, metadata: {{name: main}}, spec: {spec}}}"
    ));
    let template = "{clusterRef: {kind: ExternalEtcd, name: main}, target: {volume: {claimName: shelf}}}";
    world.create(&format!(
        "{{{META}, kind: EtcdBackupSchedule, metadata: {{name: often}}, spec: {{{schedule}, template: {template}}}}}"
    ));
}

fn reason(world: &World, kind: &str) -> Value {
    let external = world.get("ExternalEtcd", "main").unwrap_or_default();
    let found = items(&external, "/status/conditions")
        .iter()
        .find(|condition| condition["type"] == kind);
    found.map(|condition| condition["reason"].clone()).unwrap_or_default()
}

pub async fn backed_up() -> Scenario {
    let ask = |world: &World| declare(world, "schedule: '0 0 1 7 *', immediate: true, verifyEvery: 1");
    let end = |world: &World| {
        phases(&[("Succeeded", 1)])(world)?;
        ensure(reason(world, "BackupReady") == "BackedUp", reason(world, "BackupReady"))?;
        ensure(
            crate::session::status(world, "main")["backup"].is_null(),
            "the EtcdCluster of that name has no backup",
        )?;
        ensure(
            json!(world.all("Job")).to_string().contains("etcd:3.5.21"),
            "spec.image verifies",
        )
    };
    to_members(1, "external etcd", ask, end).await
}

#[test]
fn another_cluster_is_backed_up_only_on_request_and_prunes_nothing_of_the_first() {
    run(async {
        let session = Session::begin(World::new());
        declare(&session, "schedule: '* * * * *', retention: {last: 1}");
        session
            .until("a backup", |world| reason(world, "BackupReady") == "BackedUp")
            .await;
        let keys = || session.state().bucket.keys().cloned().collect::<Vec<_>>();
        let before = keys();
        for (ids, expected) in [
            (&[][..], "NoMemberAvailable"),
            (&[0xc1, 0xc2], "MixedClusters"),
            (&[0xc2, 0xc2], "ClusterIdChanged"),
        ] {
            answer_as(&session, ids);
            session.minutes(2).await;
            assert_eq!((reason(&session, "Ready"), keys()), (json!(expected), before.clone()));
        }
        session.change("ExternalEtcd", "main", json!({"spec": {"clusterId": "c2"}}));
        session.minutes(3).await;
        assert!(keys().starts_with(&before) && keys() != before, "{:?}", keys());
    });
}

#[test]
fn changing_data_cause_one_write_a_minute_and_the_recorder_outlives_an_outage() {
    run(async {
        let session = Session::begin(World::new());
        session.control(|controls| controls.runs_recorders = true);
        declare(&session, "schedule: '0 0 1 7 *', recordChanges: {}");
        session.minutes(1).await;
        let writes = session.state().writes;
        let recorder = session.get("Deployment", "often-changes").unwrap();
        session.minutes(5).await;
        assert!((1..=5).contains(&(session.state().writes - writes)));
        answer_as(&session, &[]);
        session.minutes(2).await;
        assert_eq!(session.get("Deployment", "often-changes"), Some(recorder));
    });
}

#[test]
fn retention_waits_while_a_cluster_chooses_from_the_folder() {
    run(async {
        let session = Session::begin(World::new());
        declare(&session, "schedule: '* * * * *', retention: {last: 1}");
        let folder = "{path: default/main, history: typo, target: {volume: {claimName: shelf}}}";
        let spec = format!("{{replicas: 1, bootstrap: {{restore: {{source: {{folder: {folder}}}}}}}}}");
        session.create(&format!(
            "{{{META}, kind: EtcdCluster, metadata: {{name: standby}}, spec: {spec}}}"
        ));
        session
            .until("three backups", |world| world.state().bucket.len() == 3)
            .await;
        session.delete("EtcdCluster", "standby");
        session
            .until("retention", |world| world.state().bucket.len() == 1)
            .await;
    });
}
