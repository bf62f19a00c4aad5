//! The operator continues what the operator of an earlier release has begun.
//!
//! `released/VERSION.jsonl.zst` has one state per line, recorded after a write of that release's operator
//! in its own simulation. The cluster `main` has three members. Its rollout changes the version and an option, its restore
//! reads the backup `one`, and its rollback goes from that restored cluster to the backup `two`.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::roll_backs::roll_back;
use crate::session::{Session, status};
use crate::world::{Summary, World, items, run, text};

fn states(release: &str) -> Vec<Value> {
    let path = format!(
        "{}/tests/crash/released/{release}.jsonl.zst",
        env!("CARGO_MANIFEST_DIR")
    );
    let lines = zstd::decode_all(std::fs::File::open(path).expect("the file exists")).expect("zstd");
    let states = serde_json::Deserializer::from_slice(&lines).into_iter();
    states.collect::<Result<_, _>>().expect("JSON")
}

fn is_settled(world: &World) -> bool {
    let status = status(world, "main");
    status["phase"] == "Running"
        && status["doing"].is_null()
        && status["readyReplicas"] == 3
        && status["updatedReplicas"] == 3
}

async fn continues(state: &Value) {
    let operation = text(state, "/operation");
    // The backup, the etcd clusters that ever ran, and the members that were ever created.
    let (backup, clusters, members) = match operation {
        "rollout" => (None, 1, 3),
        "restore" => (Some("one"), 2, 3),
        _ => (Some("two"), 3, 6),
    };
    let session = Session::begin(World::recorded(state));
    session.control(|rules| rules.only_what_is_granted = true);
    session.ticks(1).await;
    let has_settled = session
        .reaches(|world| is_settled(world) && world.state().histories.len() >= clusters)
        .await;
    if operation == "rollback" {
        // The request is still in Git.
        roll_back(&session, "main", "two");
    }
    session.ticks(3).await;
    let context = format!("{operation}, {}\n{}", state["phase"], session.trace());
    assert!(has_settled && is_settled(&session), "{context}");
    assert_eq!(session.violations(), [""; 0], "{context}");
    let (status, summary) = (session.status("main"), Summary::of(&session));
    assert_eq!(
        (summary.histories, summary.voters, summary.claims_kept),
        (clusters, 3, members - 3),
        "{context}"
    );
    assert_eq!(status["nextSerial"], members, "a member was replaced: {context}");
    assert_eq!(status["version"], "3.7.4", "{context}");
    assert_eq!(status["restore"]["backupName"].as_str(), backup, "{context}");
    let world = session.state();
    let log = &world.histories[clusters - 1].log;
    if backup.is_some() {
        assert!(
            log.starts_with(&world.bucket[text(&status, "/restore/object/key")].log),
            "{context}"
        );
    }
    if let Some(recorded) = items(state, "/histories").get(clusters - 1) {
        let written: Vec<u64> = items(recorded, "/log").iter().filter_map(Value::as_u64).collect();
        assert!(log.starts_with(&written), "{context}");
    }
}

async fn continues_all(release: &str) {
    let states = states(release);
    let operations: BTreeSet<_> = states.iter().map(|state| text(state, "/operation")).collect();
    assert_eq!(operations, ["restore", "rollback", "rollout"].into());
    for state in &states {
        continues(state).await;
    }
}

#[test]
#[ignore = "slow"]
fn operations_of_1016fcd_are_continued() {
    run(continues_all("1016fcd"));
}

#[test]
#[ignore = "slow"]
fn operations_of_4504205_are_continued() {
    run(continues_all("4504205"));
}
