use kube::ResourceExt;
use serde_json::{Value, json};
use taffrail_crds::{Artifact, BackupPhase, EtcdBackup, Verification};

use super::plan::{BackupPlan, BackupState, BackupStep, plan};
use crate::names::ObjectNames;
use crate::problem::Problem;
use crate::state::context::OperatorSettings;
use crate::work::job_result::JobResults;
use taffrail_worker::request::{Outcome, REQUEST, Request};

const MADE: &str = "2026-11-22T04:15:00Z";

fn backup(spec: Value, status: Value) -> EtcdBackup {
    let mut whole = json!({"clusterRef": {"name": "a"}, "target": {"volume": {"claimName": "shelf"}}});
    whole
        .as_object_mut()
        .unwrap()
        .extend(spec.as_object().cloned().unwrap());
    serde_json::from_value(json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackup",
        "metadata": {"name": "one", "namespace": "ns", "uid": "12345678-aaaa", "creationTimestamp": MADE},
        "spec": whole, "status": status}))
    .unwrap()
}

fn state(spec: Value, status: Value) -> BackupState {
    let mut cluster = crate::testing::cluster();
    let available = json!({"type": "Available", "status": "True", "reason": "x", "message": "",
        "lastTransitionTime": MADE});
    let members = json!([{"name": "a-0", "role": "leader", "healthy": true, "endpoint": "https://a-0:2379"}]);
    cluster.status = serde_json::from_value(json!({"conditions": [available], "members": members})).unwrap();
    BackupState {
        names: ObjectNames::of(&cluster, "cluster.local"),
        cluster: Some(crate::work::source::BackupSource::Managed(cluster.into())),
        recorder: None,
        backup: backup(spec, status),
        now: "2026-11-22T04:16:00Z".parse().unwrap(),
        results: JobResults::default(),
        missing: None,
        refused: None,
    }
}

fn planned(state: &BackupState) -> BackupPlan {
    let settings = OperatorSettings {
        member_image: Some("member:1".into()),
        operator_image: Some("operator:1".into()),
        ..OperatorSettings::default()
    };
    plan(state, &settings)
}

/// Adds a pod that reported this outcome, and its Job, finished or not.
fn report(state: &mut BackupState, work: &str, outcome: &Outcome) {
    let failed = matches!(outcome, Outcome::Failed { .. });
    let labels = json!({"etcd.taffrail.dev/work": work, "etcd.taffrail.dev/round": "1"});
    let kind = if failed { "Failed" } else { "Complete" };
    let job = json!({"metadata": {"name": "j", "labels": labels},
        "status": {"failed": 1, "conditions": [{"type": kind, "status": "True", "reason": "Over"}]}});
    let end = json!({"exitCode": i32::from(failed), "message": serde_json::to_string(outcome).unwrap()});
    let container = json!({"name": work, "ready": false, "restartCount": 0, "image": "", "imageID": "",
        "state": {"terminated": end}});
    let pod = json!({"metadata": {"name": "p", "labels": labels}, "status": {"containerStatuses": [container]}});
    state.results.jobs.push(serde_json::from_value(job).unwrap());
    state.results.pods.push(serde_json::from_value(pod).unwrap());
}

fn artifact() -> Artifact {
    Artifact {
        key: "ns/a/manual/x.snap.zst".into(),
        etcd_version: "3.6.17".into(),
        revision: 7,
        ..Artifact::default()
    }
}

fn failure(reason: &str) -> Outcome {
    Outcome::Failed {
        reason: reason.into(),
        message: "so it is".into(),
        permanent: false,
    }
}

fn request(step: &BackupStep, container: usize) -> Request {
    let BackupStep::Make(job) = step else {
        panic!("{step:?}")
    };
    let pod = job.spec.as_ref().unwrap().template.spec.as_ref().unwrap();
    let all: Vec<_> = pod.init_containers.iter().flatten().chain(&pod.containers).collect();
    let variables = all[container].env.as_ref().unwrap();
    let variable = variables.iter().find(|one| one.name == REQUEST).unwrap();
    serde_json::from_str(variable.value.as_deref().unwrap()).unwrap()
}

#[test]
fn object_key_depends_only_on_the_backup() {
    let plan = planned(&state(json!({}), json!(null)));
    assert_eq!(plan.status.phase, BackupPhase::Running);
    let Request::Take(take) = request(&plan.step, 0) else {
        panic!("{:?}", plan.step)
    };
    assert_eq!(take.key, "ns/a/manual/20261122T041500Z-12345678");
    assert_eq!(
        (take.members[0].url.as_str(), take.origin.backup_uid.as_str()),
        ("https://a-0:2379", "12345678-aaaa")
    );
    assert_eq!(take.members[0].server_name, "a-0.a-peers.ns.svc.cluster.local");
    let BackupStep::Make(job) = plan.step else { panic!() };
    assert_eq!(job.name_any(), "one-12345678-take-1");
}

#[test]
fn obstacles_are_reported_until_a_timeout() {
    let mut waiting = state(json!({}), json!(null));
    waiting.missing = Some(Problem::new("SecretMissing", "no keys"));
    let plan = planned(&waiting);
    assert_eq!(
        (plan.status.phase, plan.status.reason.as_deref()),
        (BackupPhase::Pending, Some("SecretMissing"))
    );
    assert!(matches!(plan.step, BackupStep::Wait(_)));
    waiting.now = "2026-11-22T05:15:00Z".parse().unwrap();
    let plan = planned(&waiting);
    assert_eq!(
        (plan.status.phase, plan.status.reason.as_deref()),
        (BackupPhase::Failed, Some("SecretMissing"))
    );
    let mut nobody = state(json!({}), json!(null));
    nobody.cluster = None;
    assert_eq!(planned(&nobody).status.reason.as_deref(), Some("ClusterMissing"));
}

#[test]
fn missing_operator_image_is_reported() {
    let outcome = plan(&state(json!({}), json!(null)), &OperatorSettings::default());
    assert_eq!(outcome.status.reason.as_deref(), Some("NoOperatorImage"));
}

#[test]
fn rejected_requests_are_reported_and_retried() {
    let mut refused = state(json!({}), json!(null));
    refused.refused = Some(Problem::new("RequestRejected", "jobs.batch is forbidden"));
    let plan = planned(&refused);
    assert_eq!(
        (plan.status.phase, plan.status.reason.as_deref()),
        (BackupPhase::Pending, Some("RequestRejected"))
    );
    assert!(matches!(plan.step, BackupStep::Make(_)));
}

#[test]
fn backup_result_comes_from_its_pod() {
    let mut good = state(json!({}), json!({"phase": "Running"}));
    report(&mut good, "take", &Outcome::Taken { artifact: artifact() });
    let plan = planned(&good);
    assert_eq!(
        (plan.status.phase, plan.step),
        (BackupPhase::Succeeded, BackupStep::Nothing)
    );
    assert_eq!(plan.status.artifact, Some(artifact()));
    let mut bad = state(json!({}), json!({"phase": "Running"}));
    report(&mut bad, "take", &failure("NoSuchBucket"));
    let plan = planned(&bad);
    assert_eq!(
        (plan.status.phase, plan.status.reason.as_deref()),
        (BackupPhase::Failed, Some("NoSuchBucket"))
    );
    assert_eq!(plan.status.message.as_deref(), Some("so it is"));
}

#[test]
fn finished_backup_is_not_restarted() {
    for phase in ["Succeeded", "Failed", "Unusable", "Expired"] {
        let plan = planned(&state(json!({"verify": true}), json!({"phase": phase})));
        assert_eq!(plan.step, BackupStep::Nothing, "{phase}");
        assert_eq!(serde_json::to_value(plan.status.phase).unwrap(), phase);
    }
}

fn verifying() -> BackupState {
    state(
        json!({"verify": true}),
        json!({"phase": "Verifying", "artifact": artifact(), "completedAt": MADE}),
    )
}

#[test]
fn backup_is_verified_by_an_isolated_member() {
    let mut stored = state(json!({"verify": true}), json!({"phase": "Running"}));
    report(&mut stored, "take", &Outcome::Taken { artifact: artifact() });
    assert_eq!(planned(&stored).status.phase, BackupPhase::Verifying);
    let plan = planned(&verifying());
    let Request::Fetch(fetch) = request(&plan.step, 0) else {
        panic!()
    };
    assert_eq!(
        (fetch.artifact, fetch.key.as_str()),
        (Some(artifact()), "ns/a/manual/x.snap.zst")
    );
    assert!(matches!(request(&plan.step, 3), Request::Check(check) if check.url == "http://127.0.0.1:2379"));
    let BackupStep::Make(job) = plan.step else { panic!() };
    let pod = job.spec.unwrap().template.spec.unwrap();
    let member = &pod.init_containers.unwrap()[2];
    assert_eq!(member.restart_policy.as_deref(), Some("Always"));
    let flags = member.args.clone().unwrap();
    let listens = flags.iter().filter(|flag| flag.starts_with("--listen"));
    assert!(
        listens.clone().count() == 2 && listens.clone().all(|flag| flag.contains("//127.0.0.1:")),
        "{flags:?}"
    );
    assert_eq!(pod.automount_service_account_token, Some(false));
}

#[test]
fn only_snapshot_errors_make_a_backup_unusable() {
    for (reason, phase) in [
        ("DataMismatch", BackupPhase::Unusable),
        ("ChecksumMismatch", BackupPhase::Unusable),
        ("StorageFull", BackupPhase::Succeeded),
        ("AccessDenied", BackupPhase::Succeeded),
    ] {
        let mut checked = verifying();
        report(&mut checked, "verify", &failure(reason));
        let plan = planned(&checked);
        assert_eq!(plan.status.phase, phase, "{reason}");
        let verified = plan
            .status
            .conditions
            .iter()
            .find(|one| one.type_ == "Verified")
            .unwrap();
        assert_eq!((verified.status.as_str(), verified.reason.as_str()), ("False", reason));
        assert!(plan.status.verification.unwrap().verified_at.is_none());
    }
    let mut good = verifying();
    let verification = Verification {
        verified_at: Some(MADE.into()),
        ..Verification::default()
    };
    report(&mut good, "verify", &Outcome::Checked { verification });
    let plan = planned(&good);
    assert_eq!(
        (plan.status.phase, plan.status.reason.as_deref()),
        (BackupPhase::Succeeded, Some("Verified"))
    );
}

#[test]
fn backup_without_a_private_key_succeeds_unverified() {
    let recipients = json!({"verify": true, "encryption": {"recipients": ["age1x"]}});
    let mut stored = state(recipients, json!({"phase": "Running"}));
    let encrypted = Artifact {
        encrypted: true,
        ..artifact()
    };
    report(&mut stored, "take", &Outcome::Taken { artifact: encrypted });
    let plan = planned(&stored);
    assert_eq!(plan.status.phase, BackupPhase::Succeeded);
    assert!(
        plan.status
            .conditions
            .iter()
            .any(|one| one.type_ == "Verified" && one.reason == "DecryptionKeyMissing")
    );
}

#[test]
fn job_without_a_result_is_retried_a_few_times() {
    let over = |round: u32| {
        let labels = json!({"etcd.taffrail.dev/work": "take", "etcd.taffrail.dev/round": round.to_string()});
        let status = json!({"conditions": [{"type": "Complete", "status": "True"}]});
        serde_json::from_value(json!({"metadata": {"name": "j", "labels": labels}, "status": status})).unwrap()
    };
    let mut unheard = state(json!({}), json!({"phase": "Running"}));
    unheard.results.jobs = vec![over(1)];
    let BackupStep::Make(job) = planned(&unheard).step else {
        panic!()
    };
    assert_eq!(job.name_any(), "one-12345678-take-2");
    unheard.results.jobs = vec![over(3)];
    assert_eq!(planned(&unheard).status.reason.as_deref(), Some("ResultLost"));
}

#[test]
fn replaced_backup_deletes_its_job() {
    let mut replaced = state(json!({}), json!({"phase": "Failed", "reason": "Replaced"}));
    let job = json!({"metadata": {"name": "j", "uid": "u"}, "status": {"active": 1}});
    replaced.results.jobs = vec![serde_json::from_value(job).unwrap()];
    assert_eq!(
        planned(&replaced).step,
        BackupStep::Stop(vec![("j".into(), "u".into())])
    );
}
