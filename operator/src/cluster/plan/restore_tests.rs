//! Tests the planner with clusters that are restored from or rolled back to a backup.

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use taffrail_crds::{
    ACCEPT_DATA_LOSS, EtcdRollback, LeavingReason, ROLL_BACK_REQUEST, ROLL_BACK_TO, RestorePhase, RestoreStatus,
    RollBackPhase, RollBackStatus,
};

use super::Step;
use super::tests::Fixture;
use crate::cluster::observe::backup_check::BackupCheck;
use crate::problem::Problem;

fn chosen(key: &str) -> RestoreStatus {
    let object = json!({"target": {"volume": {"claimName": "shelf"}}, "key": key});
    serde_json::from_value(json!({"object": object, "startedAt": "2026-01-01T00:00:00Z"})).unwrap()
}

/// A cluster without any objects.
fn unfounded(status: Option<RestoreStatus>) -> Fixture {
    let mut fixture = Fixture::of(0, 3);
    fixture.change(|cluster| {
        let source = json!({"restore": {"source": {"backupName": "one"}}});
        cluster.spec.bootstrap = serde_json::from_value(source).unwrap();
        let status_of_cluster = cluster.status.as_mut().unwrap();
        status_of_cluster.cluster_id = None;
        status_of_cluster.restore = status;
    });
    fixture
}

/// The first member has a volume but no pod.
fn with_volume(status: RestoreStatus) -> Fixture {
    let mut fixture = unfounded(Some(status));
    let first_member = Fixture::of(1, 3).observed.members.remove(0);
    fixture.observed.members.push(first_member);
    let first = &mut fixture.observed.members[0];
    first.record.spec.member_id = None;
    first.pod = None;
    first.facts = Err(taffrail_etcd_client::EtcdError::Unreachable("no".into()));
    fixture
}

fn pod(phase: &str, inits: Value) -> k8s_openapi::api::core::v1::Pod {
    let meta = json!({"name": "demo-0-restore", "uid": "pod-r"});
    let status = json!({"phase": phase, "initContainerStatuses": inits});
    serde_json::from_value(json!({"metadata": meta, "status": status})).unwrap()
}

fn ended(name: &str, code: i32, words: &Value) -> Value {
    json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0,
           "state": {"terminated": {"exitCode": code, "message": words.to_string(), "finishedAt": "2026-01-01T00:09:59Z"}}})
}

fn failed(reason: &str, permanent: bool) -> k8s_openapi::api::core::v1::Pod {
    let words = json!({"became": "failed", "reason": reason, "message": "so it was", "permanent": permanent});
    pod("Failed", json!([ended("fetch", 1, &words)]))
}

#[test]
fn backup_is_resolved_and_recorded_before_the_restore() {
    let mut fixture = unfounded(None);
    assert!(matches!(fixture.step(), Step::Wait(_)));
    fixture.observed.restore_source = Some(Err(Problem::new("BackupMissing", "there is none")));
    let plan = fixture.plan();
    assert!(
        matches!(plan.step, Step::Wait(_)) && plan.why.contains("there is none"),
        "{plan:?}"
    );
    fixture.observed.restore_source = Some(Ok(chosen("a")));
    assert_eq!(fixture.step(), Step::Restore(Box::new(chosen("a"))));
}

#[test]
fn first_volume_is_restored_once_before_the_member_starts() {
    let fixture = unfounded(Some(chosen("a")));
    assert!(matches!(fixture.step(), Step::CreateMember { seed: true, .. }));
    let mut fixture = with_volume(chosen("a"));
    assert_eq!(
        fixture.step(),
        Step::RestoreVolume {
            member: "demo-0".into()
        }
    );
    fixture.observed.restore_pod = Some(pod("Running", json!([])));
    assert!(matches!(fixture.step(), Step::Wait(_)));
    fixture.observed.restore_pod = Some(pod("Succeeded", json!([])));
    let record_result = Step::CompleteRestore {
        member: "demo-0".into(),
        key: "a".into(),
    };
    assert_eq!(fixture.step(), record_result);
    // An earlier attempt restored the volume, but its result was lost.
    let nothing = json!({"became": "fetched", "artifact": null, "snapshot_bytes": 0});
    fixture.observed.restore_pod = Some(pod(
        "Failed",
        json!([ended("fetch", 0, &nothing), ended("restore", 1, &json!(""))]),
    ));
    assert_eq!(fixture.step(), record_result);
    fixture.observed.members[0].record.spec.restored_from = Some("a".into());
    // The operator crashed between updating the EtcdMember and the status.
    assert_eq!(fixture.step(), record_result);
    fixture.change(|cluster| {
        let restore = cluster.status.as_mut().and_then(|status| status.restore.as_mut());
        restore.unwrap().phase = RestorePhase::Restored;
    });
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-0-restore"));
    fixture.observed.restore_pod = None;
    assert_eq!(
        fixture.step(),
        Step::CreatePod {
            member: "demo-0".into()
        }
    );
}

#[test]
fn failed_restore_is_recorded_before_its_pod_is_deleted() {
    let mut fixture = with_volume(chosen("a"));
    fixture.observed.restore_pod = Some(failed("Stalled", false));
    let Step::Restore(noted) = fixture.step() else {
        panic!("not noted")
    };
    assert_eq!((noted.phase, noted.failures), (RestorePhase::Restoring, 1));
    assert_eq!(noted.reason.as_deref(), Some("Stalled"));
    fixture.change(|cluster| cluster.status.as_mut().unwrap().restore = Some(*noted));
    assert!(matches!(fixture.step(), Step::DeletePod { .. }));
    fixture.observed.restore_pod = None;
    let plan = fixture.plan();
    assert!(
        matches!(plan.step, Step::Wait(_)) && plan.why.contains("Stalled"),
        "{plan:?}"
    );
    fixture.observed.now = "2026-01-01T00:10:30Z".parse().unwrap();
    assert!(matches!(fixture.step(), Step::RestoreVolume { .. }));
}

#[test]
fn only_permanent_failures_stop_a_restore_until_the_spec_changes() {
    for (permanent, phase) in [(true, RestorePhase::Failed), (false, RestorePhase::Restoring)] {
        let begun = RestoreStatus {
            failures: 50,
            ..chosen("a")
        };
        let mut fixture = with_volume(begun);
        fixture.observed.restore_pod = Some(failed("ChecksumMismatch", permanent));
        let Step::Restore(noted) = fixture.step() else {
            panic!("not noted")
        };
        assert_eq!(noted.phase, phase);
        fixture.change(|cluster| cluster.status.as_mut().unwrap().restore = Some(*noted));
        fixture.observed.restore_pod = None;
        fixture.observed.restore_source = Some(Ok(chosen("a")));
        assert!(matches!(fixture.step(), Step::Wait(_)));
        fixture.observed.now = "2026-01-01T00:15:01Z".parse().unwrap();
        assert_eq!(matches!(fixture.step(), Step::RestoreVolume { .. }), !permanent);
        fixture.observed.restore_source = Some(Ok(chosen("b")));
        assert!(matches!(fixture.step(), Step::Restore(next) if next.source() == "b" && next.failures == 0));
    }
}

#[test]
fn bootstrapped_cluster_is_never_restored() {
    let mut fixture = Fixture::of(3, 3);
    fixture.change(|cluster| cluster.status.as_mut().unwrap().restore = Some(chosen("a")));
    fixture.observed.restore_source = Some(Ok(chosen("b")));
    assert_eq!(fixture.step(), Step::Nothing);
}

fn request_roll_back(fixture: &mut Fixture) {
    fixture.observed.rollback = Some(EtcdRollback::for_cluster(
        "back",
        &fixture.observed.cluster,
        "one",
        None,
    ));
}

fn check_pod(phase: &str) -> Pod {
    let meta = json!({"name": "demo-check-backup", "uid": "check-uid"});
    serde_json::from_value(json!({"metadata": meta, "status": {"phase": phase}})).unwrap()
}

#[test]
fn backup_is_checked_before_any_member_stops() {
    let mut fixture = Fixture::of(3, 3);
    fixture.observed.restore_source = Some(Ok(chosen("a")));
    request_roll_back(&mut fixture);
    assert!(matches!(fixture.step(), Step::CheckBackup(backup) if backup.source() == "a"));
    fixture.observed.backup_check = BackupCheck::Running;
    assert_eq!(fixture.step(), Step::Nothing);
    fixture.observed.backup_check = BackupCheck::Outdated(check_pod("Failed"));
    assert!(matches!(fixture.step(), Step::DeletePod { uid, .. } if uid == "check-uid"));
    fixture.observed.backup_check = BackupCheck::Passed(check_pod("Succeeded"));
    assert!(matches!(fixture.step(), Step::RollBack { .. }));
}

#[test]
fn roll_back_requires_confirmation_and_an_existing_backup() {
    let mut fixture = Fixture::of(3, 3);
    fixture.observed.restore_source = Some(Ok(chosen("a")));
    fixture.observed.backup_check = BackupCheck::Passed(check_pod("Succeeded"));
    assert_eq!(fixture.step(), Step::Nothing);
    request_roll_back(&mut fixture);
    assert!(matches!(fixture.step(), Step::RollBack { restore: Some(_), .. }));
    fixture.observed.restore_source = Some(Err(Problem::new("BackupMissing", "there is none")));
    assert_eq!(fixture.step(), Step::Nothing);
}

#[test]
fn annotations_are_a_request_only_if_confirmed_and_new() {
    for (to, confirmation, token, is_new) in [
        ("c", "demo", None, true),
        ("c", "another", None, false),
        ("c", "demo/ff", None, false),
        ("a", "demo", None, false),
        ("a", "demo/c1", None, true),
        ("a", "demo", Some("8"), true),
        ("a", "demo", Some("7"), false),
        ("c", "demo", Some("7"), true),
        ("d", "demo/c1", None, false),
    ] {
        let mut fixture = Fixture::of(3, 3);
        fixture.change(|cluster| {
            let status = cluster.status.as_mut().unwrap();
            status.cluster_id = Some("c1".into());
            status.handled_requests = ["a", "b by 7", "d for c1"]
                .map(|text| format!("roll back to {text}"))
                .into();
            let pairs = [
                (ROLL_BACK_TO, Some(to)),
                (ACCEPT_DATA_LOSS, Some(confirmation)),
                (ROLL_BACK_REQUEST, token),
            ];
            let pairs = pairs
                .into_iter()
                .filter_map(|(key, value)| Some((key.to_owned(), value?.to_owned())));
            cluster.metadata.annotations = Some(pairs.collect());
        });
        let request = fixture.observed.new_roll_back_request();
        assert_eq!(request.is_some(), is_new, "{to} {confirmation} {token:?}");
    }
}

#[test]
fn roll_back_stops_all_members_then_removes_them() {
    let mut fixture = Fixture::of(3, 3);
    let under_way = |phase| RollBackStatus {
        phase,
        to: "one".into(),
        object_uid: None,
        until: None,
        request: None,
        started_at: String::new(),
        finished_at: None,
    };
    fixture.change(|cluster| {
        let status = cluster.status.as_mut().unwrap();
        status.restore = Some(chosen("a"));
        status.roll_back = Some(under_way(RollBackPhase::Stopping));
    });
    assert!(matches!(fixture.step(), Step::DeletePod { pod, .. } if pod == "demo-0"));
    fixture.observed.members.iter_mut().for_each(|member| member.pod = None);
    assert!(
        matches!(fixture.step(), Step::RollBack { roll_back, .. } if roll_back.phase == RollBackPhase::KeepingAside)
    );
    fixture.change(|cluster| {
        cluster.status.as_mut().unwrap().roll_back = Some(under_way(RollBackPhase::KeepingAside));
    });
    assert!(
        matches!(fixture.step(), Step::StartMemberRemoval { leaving, .. } if leaving.reason == LeavingReason::RolledBack)
    );
    fixture.observed.members.clear();
    assert!(matches!(fixture.step(), Step::RollBack { roll_back, .. } if roll_back.phase == RollBackPhase::Done));
    // Without the restore in the status an empty cluster would be founded.
    fixture.change(|cluster| cluster.status.as_mut().unwrap().restore = None);
    assert!(matches!(fixture.step(), Step::Wait(_)));
}
