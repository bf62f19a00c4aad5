//! Tests the planner with clusters that take over another one.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use taffrail_crds::AdoptionStatus;

use super::tests::Fixture;
use super::{Phase, Step};

fn adoption(status: Value) -> Option<AdoptionStatus> {
    Some(serde_json::from_value(status).unwrap())
}

fn pod(annotations: Value) -> Option<Pod> {
    let metadata = json!({"name": "demo-adopt", "uid": "pod-a", "annotations": annotations});
    Some(serde_json::from_value(json!({"metadata": metadata, "status": {"phase": "Running"}})).unwrap())
}

/// Three healthy members that are level with the old cluster.
fn level(switch: &str) -> Fixture {
    let mut fixture = Fixture::of(3, 3);
    fixture.change(|cluster| {
        let source = json!({"endpoints": ["http://old:2379"]});
        let bootstrap = json!({"adopt": {"cluster": source, "switch": switch}});
        cluster.spec.bootstrap = serde_json::from_value(bootstrap).unwrap();
        cluster.status.as_mut().unwrap().adoption = adoption(json!({"phase": "Copying"}));
    });
    fixture.observed.adoption = adoption(json!({"phase": "Copying"}));
    fixture.observed.adopter = pod(json!({}));
    fixture
}

fn delete() -> Step {
    Step::DeletePod {
        pod: "demo-adopt".into(),
        uid: "pod-a".into(),
    }
}

#[test]
fn first_member_starts_only_after_the_adopter_runs() {
    let mut fixture = level("Manual");
    fixture.observed.members.truncate(1);
    let first = &mut fixture.observed.members[0];
    (first.pod, first.facts) = (None, Err(taffrail_etcd_client::EtcdError::Unreachable("no".into())));
    first.record.spec.restored_from = Some("http://old:2379".into());
    fixture.change(|cluster| {
        let status = cluster.status.as_mut().unwrap();
        status.cluster_id = None;
        let restore = json!({"phase": "Restored", "cluster": {"endpoints": ["http://old:2379"]}, "startedAt": ""});
        status.restore = serde_json::from_value(restore).unwrap();
    });
    fixture.observed.adopter = None;
    assert_eq!(fixture.step(), Step::StartAdoption);
    fixture.observed.adopter = pod(json!({}));
    fixture.observed.adoption = adoption(json!({"error": "its pod is Pending"}));
    let plan = fixture.plan();
    assert!(
        plan.phase == Phase::Adopting && plan.why.contains("Pending"),
        "{plan:?}"
    );
    fixture.observed.adoption = adoption(json!({}));
    assert!(matches!(fixture.step(), Step::CreatePod { .. }));
}

#[test]
fn clients_are_moved_only_on_request() {
    let plan = level("Manual").plan();
    assert_eq!(plan.step, Step::Wait(Duration::from_secs(5)));
    assert!(plan.why.contains("spec.bootstrap.adopt.switch"), "{plan:?}");
    let mut fixture = level("Automatic");
    let pod_name = "demo-adopt".to_owned();
    assert_eq!(fixture.step(), Step::MoveClients { pod: pod_name });
    fixture.observed.adopter = pod(json!({"etcd.taffrail.dev/switch": "now"}));
    assert!(matches!(fixture.step(), Step::Wait(_)));
}

#[test]
fn progress_is_shown_while_changes_are_copied() {
    let mut fixture = level("Manual");
    fixture.observed.adoption = adoption(json!({
        "phase": "Copying", "revisionsBehind": 1200, "revisionsPerSecond": 300, "secondsLeft": 4,
    }));
    let expected = "1200 revisions behind the old cluster, copying 300 per second, level in 4 s";
    assert_eq!(fixture.plan().why, expected);
}

#[test]
fn pod_serves_clients_until_the_service_leads_to_the_members() {
    let mut fixture = level("Automatic");
    let switched = |at: &str| adoption(json!({"phase": "Switched", "switchedAt": at}));
    fixture.observed.adoption = switched("2026-01-01T00:09:55Z");
    assert!(matches!(fixture.step(), Step::Wait(_)));
    fixture.observed.adoption = switched("2026-01-01T00:09:00Z");
    assert_eq!(fixture.step(), delete());
    fixture.observed.adopter = None;
    fixture.change(|cluster| cluster.status.as_mut().unwrap().adoption = switched("2026-01-01T00:09:00Z"));
    assert_eq!(fixture.plan().phase, Phase::Running);
}

#[test]
fn a_pod_that_has_ended_is_replaced() {
    let mut fixture = level("Manual");
    let ended = fixture.observed.adopter.as_mut().unwrap().status.as_mut().unwrap();
    ended.phase = Some("Failed".into());
    assert_eq!(fixture.step(), delete());
    fixture.observed.adopter = None;
    assert_eq!(fixture.step(), Step::StartAdoption);
}
