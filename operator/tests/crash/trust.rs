//! Changes of the source or the CA of certificates, and the lifetime of CAs.

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::ByteString;
use serde_json::{Value, json};
use taffrail_etcd_client::{ClientTls, Endpoint, Etcd};
use taffrail_pki::{Leaf, bundle, create_authority, facts, issue};

use crate::expectations::{rotated, updated};
use crate::runner::{changing, creating_with, production};
use crate::session::{Session, status};
use crate::world::{FakeEtcd, FaultInjector, Scenario, Summary, World, run};

const LIFE: Duration = Duration::from_secs(90 * 86_400);
const DOMAIN: &str = "main-peers.default.svc.cluster.local";
/// It reads CA files only at start.
pub const STOCK: &str = "image: 'registry.k8s.io/etcd:v3.6.5', version: 3.6.5";

fn entry(world: &World, secret: &str, key: &str) -> String {
    let value = world.get("Secret", secret).unwrap_or_default()["data"][key].clone();
    String::from_utf8(serde_json::from_value::<ByteString>(value).unwrap_or_default().0).expect("text")
}

/// Puts certificates of a new CA into the Secrets `main-ROLE-SUFFIX`.
fn provide(world: &World, suffix: &str) {
    let now = world.state().now;
    let authority = create_authority(suffix, now, LIFE).expect("a CA");
    let member = Leaf::server("main", [format!("*.{DOMAIN}")], LIFE);
    let (root, application) = (Leaf::client("root", LIFE), Leaf::client("application", LIFE));
    for (role, leaf) in [
        ("server", &member),
        ("peer", &member),
        ("operator", &root),
        ("client", &application),
    ] {
        let (name, pair) = (
            format!("main-{role}-{suffix}"),
            issue(&authority, leaf, now).expect("a certificate"),
        );
        if world.get("Secret", &name).is_some() {
            world.delete("Secret", &name);
        }
        world.secret(
            &name,
            &[
                ("ca.crt", &authority.certificate),
                ("tls.crt", &pair.certificate),
                ("tls.key", &pair.key),
            ],
        );
    }
}

/// Sets the mode of both surfaces. Certificates that others issue get a new CA.
pub fn set_mode(world: &World, mode: &str) {
    let source = |server: &str| {
        let secrets = (mode == "Secrets").then(|| json!({"server": server, "client": "main-client-own"}));
        let issuer = (mode == "CertManager").then(|| json!({"issuerRef": {"name": "own"}}));
        json!({"mode": mode, "secrets": secrets, "certManager": issuer})
    };
    match mode {
        "Secrets" => provide(world, "own"),
        "CertManager" => provide(world, "issued"),
        _ => {}
    }
    changing(json!({"tls": {"client": source("main-server-own"), "peer": source("main-peer-own")}}))(world);
}

fn cluster(rest: &str) -> Scenario {
    let mut scenario = creating_with(3, rest);
    scenario.passes_max = 400;
    scenario.begin.state().settings.authority_overlap = Duration::from_secs(60);
    scenario
}

fn is_settled(world: &World) -> bool {
    let status = status(world, "main");
    let mut certificates = status["certificates"].as_array().into_iter().flatten();
    updated(world).is_ok()
        && status["phase"] == "Running"
        && certificates.all(|certificate| certificate["rotation"].is_null())
}

fn application(world: &World) -> ClientTls {
    let [authorities, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|key| entry(world, "main-client", key));
    ClientTls {
        authorities,
        certificate,
        key,
    }
}

fn uses_tls(pod: &Value) -> bool {
    pod["metadata"]["annotations"]["etcd.taffrail.dev/client-scheme"] == "https"
}

/// Returns how many running members accept the credentials, and how many refuse them.
async fn handshakes(world: &World, tls: &ClientTls) -> (usize, usize) {
    let etcd = FakeEtcd {
        world: world.clone(),
        fault_injector: Arc::new(FaultInjector::without_crash("application")),
    };
    let (mut accepted, mut refused) = (0, 0);
    for pod in world.all("Pod").into_iter().filter(uses_tls) {
        let Some(address) = pod["status"]["podIP"].as_str() else {
            continue;
        };
        let endpoint = Endpoint {
            url: format!("https://{address}:2379"),
            server_name: format!("member.{DOMAIN}"),
        };
        match etcd.trusts(tls, &endpoint).await {
            Ok(true) => accepted += 1,
            Ok(false) => refused += 1,
            Err(_) => {}
        }
    }
    (accepted, refused)
}

/// Runs until `is_done`. Meanwhile the cluster keeps its quorum, and no member refuses an application, even one that
/// is late to read its Secret.
async fn without_outage(session: &Session, what: &str, is_done: impl Fn(&World) -> bool) {
    let is_secure = || entry(session, "main-client", "endpoints").starts_with("https");
    for _ in 0..400 {
        let (stale, was_secure) = (application(session), is_secure());
        session.ticks(1).await;
        let state = || format!("{what}: {}\n{}", session.complaints("main"), session.trace());
        for tls in [application(session), stale].iter().filter(|_| was_secure) {
            assert_eq!(handshakes(session, tls).await.1, 0, "{}", state());
        }
        let is_accepted = session.all("Pod").iter().all(|pod| uses_tls(pod) == is_secure());
        assert!(was_secure == is_secure() || is_accepted, "{}", state());
        assert!(Summary::of(session).ready_pods >= 2, "{}", state());
        assert_ne!(session.status("main")["phase"], "Unreachable", "{}", state());
        if is_done(session) {
            return assert_eq!(session.violations(), [""; 0], "{}", state());
        }
    }
    panic!("{what} does not end: {}\n{}", session.status("main"), session.trace());
}

/// Asserts that members and applications trust the CAs of this mode, and no others.
async fn assert_source(session: &Session, mode: &str) {
    let (client, peer) = match mode {
        "Operator" => ("main-client-ca", "main-peer-ca"),
        "Secrets" => ("main-server-own", "main-peer-own"),
        "CertManager" => ("main-server-issued", "main-peer-issued"),
        _ => return assert_eq!(application(session).certificate, ""),
    };
    for (secret, source) in [("main-client", client), ("main-server", client), ("main-peer", peer)] {
        assert_eq!(
            entry(session, secret, "ca.crt"),
            entry(session, source, "ca.crt"),
            "{mode}"
        );
    }
    assert_eq!(handshakes(session, &application(session)).await, (3, 0));
}

#[test]
#[ignore = "slow"]
fn every_change_of_mode_or_authority_keeps_members_and_applications_connected() {
    run(async {
        let session = Session::after(cluster(STOCK)).await;
        // Every ordered pair of modes.
        let modes = "Secrets Secrets CertManager CertManager Operator CertManager Secrets Disabled CertManager Disabled \
            Operator Disabled Secrets Operator";
        for (index, mode) in modes.split(' ').enumerate() {
            set_mode(&session, mode);
            without_outage(&session, &format!("change {index} to {mode}"), is_settled).await;
            assert_source(&session, mode).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn change_of_mode_can_be_redirected_in_each_stage() {
    run(async {
        let session = Session::after(cluster("")).await;
        set_mode(&session, "Secrets");
        for step in ["Bundled", "Signed"] {
            let is_reached = |world: &World| entry(world, "main-server", "rotation-step") == step;
            without_outage(&session, step, is_reached).await;
            for mode in ["Operator", "CertManager"] {
                let session = session.fork();
                set_mode(&session, mode);
                without_outage(&session, mode, is_settled).await;
                assert_source(&session, mode).await;
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn rotated_or_deleted_authorities_are_replaced_without_an_outage() {
    run(async {
        let session = Session::after(cluster(STOCK)).await;
        let authorities = ["main-client-ca", "main-peer-ca"];
        for is_deleted in [false, true] {
            let before = authorities.map(|secret| entry(&session, secret, "tls.crt"));
            changing(json!({"tls": {"client": {"caRotation": "1"}, "peer": {"caRotation": "1"}}}))(&session);
            for secret in authorities.iter().chain(&["main-operator"]).filter(|_| is_deleted) {
                session.delete("Secret", secret);
            }
            without_outage(&session, "the rotation", is_settled).await;
            assert_source(&session, "Operator").await;
            for (secret, old) in authorities.iter().zip(before) {
                assert!(!bundle::contains(&entry(&session, secret, "ca.crt"), &old));
            }
        }
    });
}

#[test]
#[ignore = "slow"]
fn peer_certificate_that_is_deleted_with_its_authority_costs_no_quorum() {
    run(async {
        for (image, mode) in [
            ("", "Operator"),
            ("", "Disabled"),
            (STOCK, "Operator"),
            (STOCK, "Disabled"),
        ] {
            let session = Session::after(cluster(image)).await;
            changing(json!({"tls": {"peer": {"mode": mode}}}))(&session);
            session.delete("Secret", "main-peer-ca");
            session.delete("Secret", "main-peer");
            if image != STOCK {
                without_outage(&session, mode, is_settled).await;
                continue;
            }
            session.minutes(4).await;
            assert_eq!(Summary::of(&session).ready_pods, 3);
            assert!(
                session
                    .complaints("main")
                    .contains("kubectl delete pod main-0 main-1 main-2")
            );
            for pod in session.names("Pod") {
                session.delete("Pod", &pod);
            }
            session.expect("members restart", || is_settled(&session)).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn applications_keep_their_certificate_while_a_member_cannot_be_asked() {
    run(async {
        let session = Session::after(cluster("")).await;
        let before = application(&session).certificate;
        session.control(|controls| controls.operator_cut_off = Some(crate::world::Cut::Refused));
        set_mode(&session, "CertManager");
        session.minutes(11).await;
        assert_eq!(application(&session).certificate, before);
        assert!(session.complaints("main").contains("the change of the CA waits"));
    });
}

pub async fn provided_secrets() -> Scenario {
    let is_done = |world: &World| updated(world).and(rotated(world));
    let change = |world: &World| set_mode(world, "Secrets");
    cluster("")
        .then(&production(), "provided Secrets", change, is_done)
        .await
}

#[test]
fn authorities_outlive_the_cluster_if_a_volume_does() {
    run(async {
        let running = Session::after(cluster("")).await;
        for (policy, is_one_kept, remains) in [
            ("Retain", false, true),
            ("Delete", true, true),
            ("Delete", false, false),
        ] {
            let session = running.fork();
            let copied = application(&session);
            changing(json!({"storage": {"retention": {"whenDeleted": policy}}}))(&session);
            if is_one_kept {
                let metadata = json!({"name": "kept", "labels": {taffrail_crds::CLUSTER: "main"},
                    "annotations": {taffrail_crds::KEPT: "BeforeQuorumRecovery"}});
                let spec = session.all("PersistentVolumeClaim")[0]["spec"].clone();
                let claim =
                    json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec});
                session.create(&claim.to_string());
            }
            session.ticks(1).await;
            session.delete("EtcdCluster", "main");
            session.minutes(1).await;
            let expected: &[&str] = if remains {
                &["main-client-ca", "main-peer-ca"]
            } else {
                &[]
            };
            assert_eq!(session.names("Secret"), expected, "{policy}");
            if policy == "Retain" {
                (cluster("bootstrap: {existingVolumes: Adopt}").disturb)(&session);
                assert!(session.reaches(is_settled).await);
                assert_eq!(handshakes(&session, &copied).await, (3, 0));
            }
        }
    });
}

#[test]
fn certificates_are_reissued_when_their_validity_changes() {
    run(async {
        let session = Session::after(creating_with(1, "")).await;
        for days in [400, 30] {
            changing(json!({"tls": {"client": {"validityDays": days}}}))(&session);
            session.reconcile().await;
            let end = facts(&application(&session).certificate).unwrap().not_after;
            assert_eq!(end.duration_since(session.state().now).as_hours(), days * 24);
        }
    });
}
