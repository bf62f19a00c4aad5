//! Failures and warnings before a step is planned.

use std::sync::Arc;

use serde_json::json;
use taffrail_operator::state::context::EventRecorder;

use crate::expectations::members;
use crate::runner::{changing, creating_with, production};
use crate::session::{Session, has_phase};
use crate::trust::{STOCK, set_mode};
use crate::world::{FaultInjector, OperatorInstance, World, run};

/// Lets an operator that records events reconcile twice, and returns the texts of the warnings with this reason.
async fn warnings(world: &World, reason: &str) -> Vec<String> {
    let mut operator = OperatorInstance::begin(world, FaultInjector::without_crash("recording"), &production());
    let context = Arc::make_mut(&mut operator.context);
    context.outlets.events = EventRecorder::new(context.client.clone(), "test".into());
    operator.pass(world).await;
    operator.pass(world).await;
    let events = world.all("Event").into_iter();
    let warnings = events.filter(|event| event["type"] == "Warning" && event["reason"] == reason);
    warnings.map(|event| event["note"].to_string()).collect()
}

async fn with_cert_manager_and_password() -> Session {
    let scenario = creating_with(3, "auth: {enabled: true, rootSecretRef: {name: root}}");
    scenario.begin.secret("root", &[("password", "secret")]);
    let session = Session::begin(scenario.disturbed());
    set_mode(&session, "CertManager");
    session
        .until("the start", has_phase("EtcdCluster", "main", "Running"))
        .await;
    session
}

fn fail(world: &World, request: &str) {
    world.control(|controls| controls.failing_requests = [request.to_owned()].into());
}

#[test]
#[ignore = "slow"]
fn failed_preparation_is_reported_while_lost_pods_return() {
    let secret = json!({"connectionSecrets": [{"name": "more", "keys": {"ca": "ca.crt"}}]});
    let validity = json!({"tls": {"client": {"validityDays": 30}}});
    let retention = json!({"storage": {"retention": {"whenDeleted": "Delete"}}});
    let upgrade = json!({"image": "taffrail:next", "updates": {"backupSchedule": "often"}});
    let table = [
        ("get services", json!({}), "UpdateFailed"),
        ("patch persistentvolumeclaims", retention, "UpdateFailed"),
        ("get secrets", json!({}), "AuthConfigurationFailed"),
        ("create secrets", secret, "CertificateUpdateFailed"),
        ("patch certificates", validity, "CertificateUpdateFailed"),
        ("get etcdbackups", upgrade, "ObservationFailed"),
    ];
    run(async {
        let running = with_cert_manager_and_password().await;
        for (request, change, reason) in table {
            let session = running.fork();
            session.ticks(1).await;
            fail(&session, request);
            changing(change)(&session);
            assert!(!warnings(&session, reason).await.is_empty(), "{request}");
            session.delete("Pod", "main-1");
            session.minutes(1).await;
            assert_eq!(members(3)(&session), Ok(()), "{request}");
            assert!(
                session.status("main")["leader"].is_string(),
                "{request}: members are queried"
            );
            let complaints = session.complaints("main");
            assert!(complaints.contains("failed calling webhook"), "{request}: {complaints}");
            assert!(
                !complaints.contains("has no EtcdBackupSchedule"),
                "unread is not absent"
            );
        }
    });
}

#[test]
fn unchanged_certificates_do_not_need_cert_manager() {
    run(async {
        let session = with_cert_manager_and_password().await;
        fail(&session, "patch certificates");
        session.ticks(2).await;
        assert_eq!(session.complaints("main"), "");
    });
}

#[test]
fn only_events_with_the_same_text_are_merged() {
    run(async {
        let session = Session::after(creating_with(1, "")).await;
        fail(&session, "get services");
        assert_eq!(
            warnings(&session, "UpdateFailed").await.len(),
            2,
            "one for each Service"
        );
    });
}

#[test]
fn new_authority_over_old_volumes_causes_a_warning() {
    run(async {
        let session = Session::after(creating_with(1, "")).await;
        session.delete("EtcdCluster", "main");
        session.delete("Secret", "main-client-ca");
        session.minutes(1).await;
        (creating_with(1, "bootstrap: {existingVolumes: Adopt}").disturb)(&session);
        assert_eq!(warnings(&session, "CertificateAuthorityReplaced").await.len(), 1);
    });
}

#[test]
fn leaving_stock_etcd_causes_a_warning() {
    run(async {
        let session = Session::after(creating_with(1, STOCK)).await;
        assert_eq!(warnings(&session, "DataFormatChanging").await.len(), 0);
        changing(json!({"image": null}))(&session);
        assert_eq!(warnings(&session, "DataFormatChanging").await.len(), 1);
    });
}
