use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt;
use serde_json::{Value, json};
use taffrail_crds::{EtcdBackup, EtcdBackupSchedule};

use super::changes::ObservedRecorder;
use super::history::BackupHistory;
use super::plan::{SchedulePlan, ScheduleState, ScheduleStep, plan};
use crate::state::context::OperatorSettings;
use crate::state::neighbours::RestoreSources;
use crate::work::job_result::JobResults;
use crate::work::source::BackupSource;
use taffrail_worker::request::{REQUEST, Request};

fn schedule(spec: Value, status: Value) -> EtcdBackupSchedule {
    let template = json!({"clusterRef": {"name": "a"}, "target": {"volume": {"claimName": "shelf"}}});
    let mut whole = json!({"schedule": "0 * * * *", "template": template});
    whole
        .as_object_mut()
        .unwrap()
        .extend(spec.as_object().cloned().unwrap());
    serde_json::from_value(json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackupSchedule",
        "metadata": {"name": "s", "namespace": "ns", "uid": "87654321-bbbb", "creationTimestamp": "2026-01-01T00:30:00Z"},
        "spec": whole, "status": status}))
    .unwrap()
}

fn state(spec: Value, status: Value, now: &str) -> ScheduleState {
    ScheduleState {
        schedule: schedule(spec, status),
        now: now.parse().unwrap(),
        history: BackupHistory::default(),
        results: JobResults::default(),
        cluster: Some(BackupSource::Managed(crate::testing::cluster().into())),
        restored: RestoreSources::default(),
        sharing: Vec::new(),
        missing: None,
        recorder: ObservedRecorder::default(),
    }
}

fn backup(name: &str, hour: u32, phase: &str) -> EtcdBackup {
    let made = format!("2026-01-01T{hour:02}:00:00Z");
    let artifact = json!({"key": format!("k-{name}"), "takenAt": made});
    serde_json::from_value(json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": name, "namespace": "ns", "uid": format!("{name}-uid-0000"), "creationTimestamp": made},
        "spec": {"clusterRef": {"name": "a"}, "target": {"volume": {"claimName": "shelf"}}},
        "status": {"phase": phase, "completedAt": made, "artifact": artifact}}))
    .unwrap()
}

fn verified(mut backup: EtcdBackup) -> EtcdBackup {
    let status = backup.status.as_mut().unwrap();
    status.verification = serde_json::from_value(json!({"verifiedAt": status.completed_at})).unwrap();
    backup
}

fn planned(state: &ScheduleState) -> SchedulePlan {
    plan(state, &settings())
}

fn settings() -> OperatorSettings {
    OperatorSettings {
        operator_image: Some("operator:1".into()),
        member_image: Some("taffrail:1".into()),
        ..OperatorSettings::default()
    }
}

fn made(plan: &SchedulePlan) -> Option<String> {
    match &plan.step {
        ScheduleStep::Make(backup) => Some(backup.name_any()),
        _ => None,
    }
}

fn condition(plan: &SchedulePlan, kind: &str) -> (String, String) {
    let one = plan.status.conditions.iter().find(|one| one.type_ == kind).unwrap();
    (one.status.clone(), one.reason.clone())
}

const NOON: &str = "2026-01-01T12:00:05Z";
/// Name of the backup that is due at noon: it contains the minutes since 1970.
const AT_NOON: &str = "s-29454480";

#[test]
fn only_the_latest_missed_time_is_made_up() {
    let plan = planned(&state(json!({}), json!(null), NOON));
    assert_eq!(made(&plan).as_deref(), Some(AT_NOON));
    assert_eq!(plan.status.last_schedule_time.as_deref(), Some("2026-01-01T12:00:00Z"));
    assert_eq!(plan.status.next_schedule_time.as_deref(), Some("2026-01-01T13:00:00Z"));
    assert!(
        plan.step_first,
        "the backup must be created before the status reports it"
    );
    let ScheduleStep::Make(backup) = plan.step else {
        panic!()
    };
    assert!(
        backup.owner_references().is_empty(),
        "the backup remains when its schedule is deleted"
    );
    let again = state(json!({}), json!({"lastScheduleTime": "2026-01-01T12:00:00Z"}), NOON);
    assert_eq!(made(&planned(&again)), None);
}

#[test]
fn times_beyond_the_starting_deadline_are_skipped() {
    let late = state(
        json!({"startingDeadlineSeconds": 60}),
        json!(null),
        "2026-01-01T12:02:00Z",
    );
    let plan = planned(&late);
    assert_eq!(
        (made(&plan), condition(&plan, "Scheduled")),
        (None, ("True".into(), "StartingDeadlineExceeded".into()))
    );
    let in_time = state(
        json!({"startingDeadlineSeconds": 60}),
        json!(null),
        "2026-01-01T12:00:59Z",
    );
    assert_eq!(made(&planned(&in_time)).as_deref(), Some(AT_NOON));
}

#[test]
fn first_backup_is_immediate_on_request() {
    let plan = planned(&state(json!({"immediate": true}), json!(null), "2026-01-01T00:30:01Z"));
    assert_eq!(plan.status.last_schedule_time.as_deref(), Some("2026-01-01T00:30:00Z"));
    assert!(made(&plan).is_some());
    assert_eq!(
        made(&planned(&state(json!({}), json!(null), "2026-01-01T00:30:01Z"))),
        None
    );
}

#[test]
fn invalid_or_suspended_schedule_creates_nothing() {
    for (spec, reason) in [
        (json!({"schedule": "often"}), "InvalidSchedule"),
        (json!({"timeZone": "Europe/Atlantis"}), "InvalidSchedule"),
        (json!({"suspend": true}), "Suspended"),
    ] {
        let plan = planned(&state(spec, json!(null), NOON));
        assert_eq!(
            (made(&plan), condition(&plan, "Scheduled")),
            (None, ("False".into(), reason.into()))
        );
    }
}

#[test]
fn invalid_schedule_removes_nothing() {
    let mut broken = state(
        json!({"schedule": "often", "successfulBackupsHistoryLimit": 0, "retention": {"last": 1}}),
        json!(null),
        NOON,
    );
    broken.history = BackupHistory::of(vec![backup("old", 1, "Succeeded"), backup("new", 2, "Succeeded")]);
    assert!(matches!(planned(&broken).step, ScheduleStep::Wait(_)));
}

#[test]
fn concurrency_policy_is_respected() {
    let running = |policy: &str| {
        let mut one = state(json!({"concurrencyPolicy": policy}), json!(null), NOON);
        one.history = BackupHistory::of(vec![backup("s-1", 11, "Running")]);
        planned(&one)
    };
    assert_eq!(made(&running("Allow")).as_deref(), Some(AT_NOON));
    let skip = running("Forbid");
    assert!(made(&skip).is_none() && skip.skipped.is_some());
    assert_eq!(skip.status.last_schedule_time.as_deref(), Some("2026-01-01T12:00:00Z"));
    assert!(matches!(running("Replace").step, ScheduleStep::Replace(all) if all[0].name_any() == "s-1"));
}

#[test]
fn backup_of_the_same_time_is_not_concurrent() {
    let mut one = state(json!({}), json!(null), NOON);
    one.history = BackupHistory::of(vec![backup(AT_NOON, 12, "Running")]);
    let plan = planned(&one);
    assert_eq!(made(&plan).as_deref(), Some(AT_NOON));
    assert_eq!(plan.status.active, [AT_NOON]);
}

#[test]
fn first_and_every_nth_backup_is_verified() {
    let is_verified = |status: Value, every: i32| {
        let plan = planned(&state(json!({"verifyEvery": every}), status, NOON));
        let ScheduleStep::Make(backup) = &plan.step else {
            panic!()
        };
        assert_eq!(plan.status.since_verified == 0, backup.spec.verify);
        backup.spec.verify
    };
    let after = |count: i32| json!({"lastScheduleTime": "2026-01-01T11:00:00Z", "sinceVerified": count});
    assert!(is_verified(json!(null), 3));
    assert!(!is_verified(after(0), 3) && !is_verified(after(1), 3) && is_verified(after(2), 3));
    assert!(is_verified(after(0), 1));
}

fn resting(spec: Value, backups: Vec<EtcdBackup>) -> ScheduleState {
    let mut all = json!({"lastScheduleTime": "2026-01-01T12:00:00Z"});
    all["x"] = Value::Null;
    let mut one = state(spec, all, NOON);
    one.history = BackupHistory::of(backups);
    one
}

#[test]
fn history_limit_keeps_backups_in_use() {
    let limits = json!({"successfulBackupsHistoryLimit": 0, "failedBackupsHistoryLimit": 1});
    let mut one = resting(
        limits,
        vec![
            backup("restored", 1, "Succeeded"),
            verified(backup("verified", 2, "Succeeded")),
            backup("old", 3, "Succeeded"),
            backup("gone", 4, "Expired"),
            backup("failed-1", 5, "Failed"),
            backup("newest", 6, "Succeeded"),
            backup("failed-2", 7, "Unusable"),
            backup("running", 8, "Running"),
        ],
    );
    one.restored.backups = vec!["restored".into()];
    let ScheduleStep::Forget(all) = planned(&one).step else {
        panic!()
    };
    let mut names: Vec<_> = all.iter().map(ResourceExt::name_any).collect();
    names.sort();
    assert_eq!(names, ["failed-1", "gone", "old"]);
}

fn prune(step: &ScheduleStep) -> Request {
    let ScheduleStep::Prune(job) = step else {
        panic!("{step:?}")
    };
    let container = &job.spec.as_ref().unwrap().template.spec.as_ref().unwrap().containers[0];
    let rejected = container.env.iter().flatten().find(|one| one.name == REQUEST).unwrap();
    serde_json::from_str(rejected.value.as_deref().unwrap()).unwrap()
}

#[test]
fn pruning_runs_once_after_a_success() {
    let newest = backup("new", 3, "Succeeded");
    let all = vec![
        verified(backup("old", 1, "Succeeded")),
        backup("bad", 2, "Failed"),
        newest.clone(),
    ];
    let mut one = resting(json!({"retention": {"last": 1}}), all);
    one.restored.keys = vec!["k-elsewhere".into()];
    let ScheduleStep::Prune(job) = planned(&one).step else {
        panic!()
    };
    let Request::Prune(request) = prune(&ScheduleStep::Prune(job.clone())) else {
        panic!()
    };
    assert_eq!(request.keep, ["k-elsewhere", "k-new", "k-old"]);
    assert_eq!(
        (request.schedule.as_str(), request.cluster_uid.as_str()),
        ("ns/s", "uid-a")
    );
    one.results.jobs = vec![*job];
    assert!(!matches!(planned(&one).step, ScheduleStep::Prune(_)), "one at a time");
}

#[test]
fn failed_backup_triggers_no_pruning() {
    for phase in ["Failed", "Unusable"] {
        let all = vec![backup("old", 1, "Succeeded"), backup("new", 2, phase)];
        let plan = planned(&resting(json!({"retention": {"last": 1}}), all));
        assert!(!matches!(plan.step, ScheduleStep::Prune(_)), "{phase}");
    }
    let mut gone = resting(json!({"retention": {"last": 1}}), vec![backup("new", 2, "Succeeded")]);
    gone.cluster = None;
    assert!(
        !matches!(planned(&gone).step, ScheduleStep::Prune(_)),
        "without its cluster every backup is kept"
    );
}

#[test]
fn pruned_backups_are_marked_as_expired() {
    let newest = backup("new", 3, "Succeeded");
    let mut one = resting(
        json!({"retention": {"last": 1}}),
        vec![backup("old", 1, "Succeeded"), newest],
    );
    let ScheduleStep::Prune(mut job) = planned(&one).step else {
        panic!()
    };
    job.status = serde_json::from_value(json!({"conditions": [{"type": "Complete", "status": "True"}]})).unwrap();
    let labels = job.metadata.labels.clone();
    let outcome = json!({"became": "pruned", "keys": ["k-old"], "count": 1, "kept": 1}).to_string();
    let container = json!({"name": "prune", "ready": false, "restartCount": 0, "image": "", "imageID": "",
        "state": {"terminated": {"exitCode": 0, "message": outcome}}});
    let pod = json!({"metadata": {"name": "p", "labels": labels}, "status": {"containerStatuses": [container]}});
    one.results.jobs = vec![*job];
    one.results.pods = vec![serde_json::from_value(pod).unwrap()];
    let plan = planned(&one);
    assert!(
        matches!(&plan.step, ScheduleStep::Expire(all) if all[0].name_any() == "old" && all.len() == 1),
        "{:?}",
        plan.step
    );
    assert_eq!(condition(&plan, "RetentionApplied"), ("True".into(), "Pruned".into()));

    let terminated = one.results.pods[0]
        .status
        .as_mut()
        .unwrap()
        .container_statuses
        .as_mut()
        .unwrap()[0]
        .state
        .as_mut();
    terminated.unwrap().terminated.as_mut().unwrap().message =
        Some(json!({"became": "pruned", "keys": ["k-old"], "count": 1, "kept": 1, "refused": 2}).to_string());
    let plan = planned(&one);
    assert!(matches!(plan.step, ScheduleStep::Expire(_)), "{:?}", plan.step);
    assert_eq!(
        condition(&plan, "RetentionApplied"),
        ("False".into(), "AccessDenied".into())
    );
}

#[test]
fn schedules_with_the_same_target_are_reported() {
    let mut one = state(json!({}), json!(null), NOON);
    one.sharing = vec!["other".into()];
    assert_eq!(condition(&planned(&one), "TargetShared").0, "True");
}

fn recording(deployment: Option<Deployment>, stored: Value) -> ScheduleState {
    let mut state = state(
        json!({"recordChanges": {}}),
        json!({"lastScheduleTime": "2026-01-01T12:00:00Z", "baseMadeFor": "ns/a/s/changes/c1"}),
        NOON,
    );
    let cluster = cluster_of(&mut state);
    cluster.status = serde_json::from_value(json!({"clusterId": "c1"})).unwrap();
    state.recorder = ObservedRecorder {
        deployment,
        stored: Some(Ok(serde_json::from_value(stored).unwrap())),
    };
    state
}

fn cluster_of(state: &mut ScheduleState) -> &mut taffrail_crds::EtcdCluster {
    let Some(BackupSource::Managed(cluster)) = &mut state.cluster else {
        panic!("there is no EtcdCluster")
    };
    cluster
}

fn planned_deployment(state: &ScheduleState) -> Deployment {
    match planned(state).step {
        ScheduleStep::Record(deployment) => *deployment,
        other => panic!("{other:?}"),
    }
}

#[test]
fn changes_are_recorded_by_one_container() {
    let made = planned_deployment(&recording(None, json!({})));
    assert_eq!(made.name_any(), "s-changes");
    let pod = made.spec.template.spec.unwrap();
    let images: Vec<_> = pod.containers.iter().map(|one| one.image.as_deref().unwrap()).collect();
    assert_eq!((images, pod.init_containers.is_none()), (vec!["operator:1"], true));
    let request = pod.containers[0].env.as_ref().unwrap()[0].value.clone().unwrap();
    let Ok(Request::StoreChanges(request)) = serde_json::from_str(&request) else {
        panic!("{request}")
    };
    assert_eq!(request.key, "ns/a/s/changes/c1");
    assert_eq!((&*request.cluster_id, &*request.interval), ("c1", "500ms"));
    assert_eq!(request.cluster.url, "https://a-client.ns.svc.cluster.local:2379");
    let mounts = pod.containers[0].volume_mounts.as_ref().unwrap();
    assert!(mounts.iter().any(|one| one.mount_path == "/etc/taffrail/client"));
}

#[test]
fn recorder_is_replaced_if_it_differs_and_stopped_if_it_is_not_needed() {
    let mut made = planned_deployment(&recording(None, json!({})));
    made.metadata.uid = Some("d-uid".into());
    let is_stopped = |state: &ScheduleState| matches!(planned(state).step, ScheduleStep::StopRecording(..));
    let same = recording(Some(made), json!({}));
    assert!(!is_stopped(&same));
    let mut changed = same.clone();
    // After a lost quorum was recovered, revisions mean other changes.
    let recovered = json!({"clusterId": "c1", "recovery": {"survivor": "a-0", "phase": "Done",
        "started": "2026-01-01T11:00:00Z"}});
    cluster_of(&mut changed).status = serde_json::from_value(recovered).unwrap();
    assert!(is_stopped(&changed));
    let mut declined = same.clone();
    declined.schedule.spec.record_changes = None;
    assert!(is_stopped(&declined));
    let mut hibernated = same;
    cluster_of(&mut hibernated).spec.replicas = 0;
    assert!(is_stopped(&hibernated));
}

#[test]
fn a_new_history_gets_a_backup_at_once() {
    let mut state = recording(None, json!({}));
    state.schedule.status.as_mut().unwrap().base_made_for = Some("ns/a/s/changes/c0".into());
    state.recorder.deployment = Some(planned_deployment(&state));
    let plan = planned(&state);
    assert_eq!(made(&plan), Some(AT_NOON.into()));
    state.schedule.status = Some(plan.status);
    assert_eq!(made(&planned(&state)), None, "one attempt; the next one is scheduled");
}

#[test]
fn status_shows_until_when_changes_are_stored() {
    let reported = |complete_until: &str| {
        let deployment = Some(planned_deployment(&recording(None, json!({}))));
        recording(deployment, json!({"revision": 7, "completeUntil": complete_until}))
    };
    let with_base = |complete_until: &str| {
        let mut state = reported(complete_until);
        let mut base = backup("base", 1, "Succeeded");
        base.status.as_mut().unwrap().artifact.as_mut().unwrap().changes = Some("ns/a/s/changes/c1".into());
        state.history = BackupHistory::of(vec![base]);
        planned(&state)
    };
    let useless = planned(&reported("2026-01-01T12:00:01Z"));
    assert_eq!(
        condition(&useless, "ChangesRecorded"),
        ("False".into(), "NoBackup".into())
    );
    let level = with_base("2026-01-01T12:00:01Z");
    assert_eq!(condition(&level, "ChangesRecorded"), ("True".into(), "UpToDate".into()));
    assert_eq!(level.status.changes.unwrap().revision, 7);
    let behind = with_base("2026-01-01T11:59:00Z");
    assert_eq!(condition(&behind, "ChangesRecorded"), ("False".into(), "Behind".into()));
}
