//! Specs that cannot be realized. A condition says why, and the cluster recovers once the cause is removed.

use serde_json::{Value, json};
use taffrail_e2e::certificates::Authority;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Namespace};

async fn create(spec: Value) -> Cluster {
    Cluster::create(Namespace::with_operator().await, Image::Taffrail, spec).await
}

/// Waits until a condition has this status, a reason, and a message with these texts.
async fn wait_for_message(cluster: &Cluster, kind: &str, value: &str, texts: &[&str]) {
    let what = format!("the message of {kind} contains {texts:?}");
    let status = cluster.wait_until(&what, |status| {
        let mut conditions = status.conditions.iter().filter(|one| one.type_ == kind);
        conditions.any(|one| texts.iter().all(|text| one.message.contains(text)))
    });
    let condition = status.await.conditions.into_iter().find(|one| one.type_ == kind);
    let condition = condition.expect("the status has the condition");
    assert!(
        condition.status == value && !condition.reason.is_empty(),
        "{condition:?}"
    );
}

async fn missing_image() {
    let cluster = create(json!({"image": "taffrail/nowhere:1", "replicas": 1})).await;
    wait_for_message(&cluster, "Ready", "False", &["safe-0", "Image"]).await;
    cluster.update(json!({"image": Image::Taffrail.name()})).await;
    cluster.wait_until_settled().await;
}

async fn more_cpu_than_any_node_has() {
    let resources = json!({"requests": {"cpu": "900"}});
    let cluster = create(json!({"replicas": 1, "podTemplate": {"resources": resources}})).await;
    wait_for_message(&cluster, "Ready", "False", &["cannot be scheduled"]).await;
    cluster.update(json!({"podTemplate": {"resources": null}})).await;
    cluster.wait_until_settled().await;
}

async fn quota_of_pods() {
    let namespace = Namespace::with_operator().await;
    namespace.kubectl("create quota few --hard=pods=2").await;
    let cluster = Cluster::create(namespace, Image::Taffrail, json!({})).await;
    wait_for_message(&cluster, "Degraded", "True", &["exceeded quota"]).await;
    cluster.namespace.kubectl("delete quota few").await;
    cluster.wait_until_settled().await;
}

async fn missing_certificates() {
    let secrets = json!({"server": "given-server", "client": "given-client"});
    let cluster = create(json!({"replicas": 1, "tls": {"client": {"mode": "Secrets", "secrets": secrets}}})).await;
    wait_for_message(&cluster, "CertificatesValid", "False", &["given-server"]).await;
    apply_certificate(&cluster, "given-server", "nonsense", "nonsense", "nonsense").await;
    wait_for_message(&cluster, "CertificatesValid", "False", &["given-server"]).await;
    let authority = Authority::new("given");
    let members = format!("*.safe-peers.{}.svc.cluster.local", cluster.namespace.name());
    let server = authority.issue("etcd", &[&members, "safe-client"]);
    let client = authority.issue("somebody", &[]);
    apply_certificate(&cluster, "given-server", &authority.pem(), &server.cert, &server.key).await;
    apply_certificate(&cluster, "given-client", &authority.pem(), &client.cert, &client.key).await;
    cluster.wait_until_settled().await;
}

async fn apply_certificate(cluster: &Cluster, name: &str, ca: &str, cert: &str, key: &str) {
    let files = json!({"ca.crt": ca, "tls.crt": cert, "tls.key": key});
    cluster.namespace.apply_secret(name, files).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_specs_are_reported_can_be_corrected_and_affect_no_other_cluster() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let pods = test.cluster.pod_uids().await;
    test.during("others_have_trouble", async {
        tokio::join!(
            missing_image(),
            more_cpu_than_any_node_has(),
            quota_of_pods(),
            missing_certificates()
        )
    })
    .await;
    assert_eq!(test.cluster.pod_uids().await, pods);
    test.finish().await;
}
