use std::sync::{Arc, Mutex};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::json;
use taffrail_crds::EtcdCluster;

use super::*;
use crate::cluster::observe::Objects;
use crate::names::ObjectNames;
use crate::state::context::{OperatorSettings, Outlets};
use crate::testing::{ApiServer, FakeAuth, cluster};
use taffrail_pki::{CertificateUse, Leaf, Pair, check, create_authority, issue};

const DAY: SignedDuration = SignedDuration::from_hours(24);

/// An API server, a clock and a cluster.
struct World {
    api_server: ApiServer,
    clock: Arc<Mutex<Timestamp>>,
    cluster: EtcdCluster,
}

impl World {
    fn new(tls: serde_json::Value) -> Self {
        let mut cluster = cluster();
        cluster.spec.tls = serde_json::from_value(tls).unwrap();
        let clock = Arc::new(Mutex::new("2026-01-01T00:00:00Z".parse().unwrap()));
        Self {
            api_server: ApiServer::default(),
            clock,
            cluster,
        }
    }

    fn context(&self) -> Context {
        let clock = self.clock.clone();
        Context {
            client: self.api_server.client("ns"),
            etcd: Arc::new(FakeAuth::default()),
            clock: Arc::new(move || *clock.lock().unwrap()),
            settings: Arc::new(OperatorSettings::default()),
            outlets: Outlets::default(),
        }
    }

    fn now(&self) -> Timestamp {
        *self.clock.lock().unwrap()
    }

    fn pass(&self, days: i64) {
        let mut clock = self.clock.lock().unwrap();
        *clock += DAY * i32::try_from(days).unwrap();
    }

    fn observed(&self) -> Observed {
        let names = ObjectNames::of(&self.cluster, "cluster.local");
        Observed::of(Arc::new(self.cluster.clone()), names, self.now(), Objects::default())
    }

    async fn reconcile(&self) -> Certificates {
        reconcile(&self.context(), &self.observed()).await.unwrap()
    }

    fn pair(&self, secret: &str) -> Pair {
        let data = self.api_server.secret(secret);
        Pair {
            certificate: data["tls.crt"].clone(),
            key: data["tls.key"].clone(),
        }
    }

    fn authorities(&self, secret: &str) -> String {
        self.api_server.secret(secret)["ca.crt"].clone()
    }
}

fn reasons(certificates: &Certificates) -> Vec<&'static str> {
    certificates.problems.iter().map(|problem| problem.reason).collect()
}

#[tokio::test]
async fn clients_and_peers_trust_the_issued_certificates() {
    let world = World::new(json!({}));
    let all = world.reconcile().await;
    assert_eq!(reasons(&all), [""; 0]);
    let hosts = vec![
        "a-7.a-peers.ns.svc.cluster.local".to_owned(),
        "a-client.ns".into(),
        "127.0.0.1".into(),
    ];
    let (ca, now) = (world.authorities("a-client"), world.now());
    check(&world.pair("a-server"), &ca, &CertificateUse::Server(hosts), now).unwrap();
    for who in ["a-client", "a-operator"] {
        check(
            &world.pair(who),
            &world.authorities("a-server"),
            &CertificateUse::Client,
            now,
        )
        .unwrap();
        assert!(
            check(
                &world.pair(who),
                &world.authorities("a-peer"),
                &CertificateUse::Client,
                now
            )
            .is_err(),
            "no peer"
        );
    }
    check(
        &world.pair("a-peer"),
        &world.authorities("a-peer"),
        &CertificateUse::Client,
        now,
    )
    .unwrap();
    assert_eq!(
        world.api_server.secret("a-client")["endpoints"],
        "https://a-client.ns.svc.cluster.local:2379"
    );
    let names: Vec<_> = all.statuses.iter().map(|status| status.name.as_str()).collect();
    assert_eq!(names, ["client-ca", "server", "operator", "client", "peer-ca", "peer"]);
    assert_eq!(
        all.operator_tls.unwrap().certificate,
        world.pair("a-operator").certificate
    );
}

#[tokio::test]
async fn unchanged_certificates_are_not_written() {
    let world = World::new(json!({}));
    world.reconcile().await;
    let writes = world.api_server.writes();
    world.reconcile().await;
    assert_eq!(world.api_server.writes(), writes);
}

#[tokio::test]
async fn crash_at_any_write_leads_to_the_same_secrets() {
    for crash in 0..6 {
        let world = World::new(json!({}));
        world.api_server.fail_after(Some(crash));
        assert!(
            reasons(&world.reconcile().await).contains(&"CertificateUpdateFailed"),
            "{crash}"
        );
        let authority = world
            .api_server
            .has_secret("a-client-ca")
            .then(|| world.pair("a-client-ca"));
        world.api_server.fail_after(None);
        assert_eq!(reasons(&world.reconcile().await), [""; 0]);
        assert!(
            authority.is_none_or(|before| before == world.pair("a-client-ca")),
            "an authority is created once"
        );
        check(
            &world.pair("a-server"),
            &world.authorities("a-client"),
            &CertificateUse::Client,
            world.now(),
        )
        .unwrap();
    }
}

#[tokio::test]
async fn leaves_are_renewed_after_two_thirds_without_a_new_authority() {
    let world = World::new(json!({}));
    world.reconcile().await;
    let (leaf, authority) = (world.pair("a-server"), world.pair("a-client-ca"));
    world.pass(59);
    world.reconcile().await;
    assert_eq!(world.pair("a-server"), leaf);
    world.pass(2);
    world.reconcile().await;
    assert_ne!(world.pair("a-server"), leaf);
    assert_eq!(world.pair("a-client-ca"), authority);
}

#[tokio::test]
async fn foreign_secrets_are_reported_and_left_alone() {
    for name in ["a-client-ca", "a-server", "a-peer", "a-operator", "a-client"] {
        let world = World::new(json!({}));
        world.api_server.put_secret(name, &[("tls.crt", "theirs")]);
        let all = world.reconcile().await;
        assert_eq!(reasons(&all), ["NameTaken"], "{name}");
        assert_eq!(world.api_server.secret(name)["tls.crt"], "theirs");
    }
}

#[tokio::test]
async fn connection_secret_has_endpoints_without_tls() {
    let world = World::new(json!({"client": {"mode": "Disabled"}, "peer": {"mode": "Disabled"}}));
    let all = world.reconcile().await;
    assert!(all.are_mountable && all.operator_tls.is_none() && all.problems.is_empty());
    let secret = world.api_server.secret("a-client");
    assert_eq!(secret.keys().collect::<Vec<_>>(), ["endpoints"]);
}

fn provided() -> World {
    let client = json!({"mode": "Secrets", "secrets": {"server": "s", "client": "c"}});
    World::new(json!({"client": client, "peer": {"mode": "Disabled"}}))
}

fn put(world: &World, secret: &str, ca: &Pair, leaf: &Leaf, by: &Pair) {
    let pair = issue(by, leaf, world.now()).unwrap();
    let data = [
        ("ca.crt", &ca.certificate),
        ("tls.crt", &pair.certificate),
        ("tls.key", &pair.key),
    ];
    world
        .api_server
        .put_secret(secret, &data.map(|(key, value)| (key, value.as_str())));
}

#[tokio::test]
async fn problems_of_provided_secrets_are_reported() {
    const LIFE: Duration = Duration::from_secs(90 * 86_400);
    let good = Leaf::server("x", ["*.a-peers.ns.svc.cluster.local".to_owned()], LIFE);
    let named = Leaf::server("x", ["a-1.a-peers.ns.svc.cluster.local".to_owned()], LIFE);
    let only_client = Leaf {
        serves: false,
        ..good.clone()
    };
    let root = Leaf::client("root", LIFE);
    let world = provided();
    assert_eq!(reasons(&world.reconcile().await), ["SecretMissing", "SecretMissing"]);
    let ca = create_authority("ca", world.now(), LIFE * 2).unwrap();
    let other = create_authority("other", world.now(), LIFE * 2).unwrap();
    put(&world, "c", &ca, &root, &ca);
    world.api_server.put_secret("s", &[("tls.crt", "x")]);
    assert_eq!(reasons(&world.reconcile().await), ["SecretIncomplete"]);
    world
        .api_server
        .put_secret("s", &[("tls.crt", "x"), ("tls.key", "y"), ("ca.crt", &ca.certificate)]);
    assert_eq!(reasons(&world.reconcile().await), ["CertificateUnreadable"]);
    let table = [
        (&named, &ca, &ca, &["CertificateWrongNames"][..]),
        (&only_client, &ca, &ca, &["CertificateWrongUsage"]),
        (&good, &ca, &other, &["CertificateNotTrusted"]),
        (&good, &other, &ca, &["CertificateNotTrusted"]),
        (&good, &ca, &ca, &[]),
    ];
    for (leaf, trusted, by, expected) in table {
        put(&world, "s", trusted, leaf, by);
        let all = world.reconcile().await;
        assert_eq!(reasons(&all), expected);
        assert_eq!(
            all.are_mountable && all.operator_tls.is_some(),
            expected.is_empty(),
            "an invalid certificate is never published"
        );
    }
    assert_eq!(world.pair("a-client"), world.pair("c"));
    world.pass(91);
    assert!(reasons(&world.reconcile().await).contains(&"CertificateExpired"));
}

#[tokio::test]
async fn certificates_of_cert_manager_are_requested_and_awaited() {
    let issuer = json!({"mode": "CertManager", "certManager": {"issuerRef": {"name": "i"}}});
    let world = World::new(json!({"client": issuer, "peer": {"mode": "Disabled"}}));
    world.api_server.not_installed(Some("cert-manager.io"));
    assert_eq!(reasons(&world.reconcile().await), ["CertManagerNotInstalled"]);
    world.api_server.not_installed(None);
    assert_eq!(reasons(&world.reconcile().await), ["CertificatesPending"; 3]);
    let path = |name: &str| format!("/apis/cert-manager.io/v1/namespaces/ns/certificates/{name}-issued");
    let operator = world.api_server.object(&path("a-operator")).unwrap();
    assert_eq!(operator["spec"]["commonName"], "root");
    let labels = &operator["spec"]["secretTemplate"]["labels"];
    assert_eq!(
        labels[taffrail_crds::CLUSTER],
        "a",
        "a renewal triggers a reconcile of the cluster"
    );
    assert_eq!(operator["metadata"]["ownerReferences"][0]["uid"], "uid-a");
    let life = Duration::from_secs(90 * 86_400);
    let ca = create_authority("ca", world.now(), life * 2).unwrap();
    let server = Leaf::server("a", ["*.a-peers.ns.svc.cluster.local".to_owned()], life);
    put(&world, "a-server-issued", &ca, &server, &ca);
    put(&world, "a-operator-issued", &ca, &Leaf::client("root", life), &ca);
    put(&world, "a-client-issued", &ca, &Leaf::client("a-client", life), &ca);
    let all = world.reconcile().await;
    assert_eq!(reasons(&all), [""; 0]);
    assert_eq!(world.pair("a-server"), world.pair("a-server-issued"));
    assert_eq!(world.pair("a-client"), world.pair("a-client-issued"));
}

#[tokio::test]
async fn new_authority_is_reported_unless_it_is_the_first() {
    let mut world = World::new(json!({}));
    let mut context = world.context();
    context.outlets.events = crate::kube::events::EventRecorder::new(context.client.clone(), "test".into());
    let secret = ObjectNames::of(&world.cluster, "cluster.local").authority_secret(Surface::Client);
    for expected in [0, 1] {
        let certificates = reconcile(&context, &world.observed()).await.unwrap();
        world.cluster.status.get_or_insert_default().certificates = certificates.statuses;
        let requests = world.api_server.requests();
        assert_eq!(
            requests.iter().filter(|request| request.contains("/events")).count(),
            expected
        );
        world.api_server.remove_secret(&secret);
    }
}
