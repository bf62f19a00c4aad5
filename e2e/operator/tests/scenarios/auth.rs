//! Authentication is enabled and disabled, and root's password changes, while clients work.

use serde_json::{Value, json};
use taffrail_e2e::certificates::{Authority, CertificateAndKey};
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Namespace, is_ready, wait};

fn credentials(password: &str) -> Value {
    json!({"username": "root", "password": password})
}

/// Returns whether the password is right. Tries again after any error but that of a wrong one.
async fn root_can_log_in(cluster: &Cluster, password: &str) -> bool {
    let list = format!("--user root:{password} user list");
    wait::until("a member checks root's password", async || {
        let Err(error) = cluster.try_etcdctl(&list).await else {
            return Some(true);
        };
        println!("logging in as root: {error}");
        error.to_string().contains("authentication failed").then_some(false)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn authentication_can_be_enabled_and_disabled_and_passwords_can_change() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let cluster = &test.cluster;
    // Clients log in as the common name of their certificate.
    cluster.etcdctl("user add safe-client --no-password").await;
    cluster.etcdctl("user grant-role safe-client root").await;
    cluster.namespace.apply_secret("root", credentials("one")).await;
    test.during("authentication_on", async {
        cluster
            .update(json!({"auth": {"enabled": true, "rootSecretRef": {"name": "root"}}}))
            .await;
        cluster
            .wait_until("authentication is enabled", |status| status.auth_enabled)
            .await;
        cluster.wait_for_condition("AuthReady", "True").await;
    })
    .await;
    assert!(root_can_log_in(cluster, "one").await);
    assert!(!root_can_log_in(cluster, "another").await);
    test.during("password_changed", async {
        cluster.namespace.apply_secret("root", credentials("two")).await;
        let changed = async || root_can_log_in(cluster, "two").await.then_some(());
        wait::until("root can log in with the new password", changed).await;
    })
    .await;
    assert!(!root_can_log_in(cluster, "one").await);
    test.during("authentication_off", async {
        cluster.update(json!({"auth": {"enabled": false}})).await;
        cluster
            .wait_until("authentication is disabled", |status| !status.auth_enabled)
            .await;
        cluster.wait_for_condition("AuthReady", "True").await;
    })
    .await;
    test.finish().await;
}

async fn apply_certificate(namespace: &Namespace, name: &str, authority: &Authority, pair: &CertificateAndKey) {
    let files = json!({"ca.crt": authority.pem(), "tls.crt": pair.cert, "tls.key": pair.key});
    namespace.apply_secret(name, files).await;
}

/// Applications and the operator share a certificate that is not root's, so the operator needs root's password.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_provided_certificates_and_authentication_starts_and_grows() {
    let namespace = Namespace::with_operator().await;
    let authority = Authority::new("corporate");
    let service = format!("safe-client.{}.svc", namespace.name());
    let members = format!("*.safe-peers.{}.svc", namespace.name());
    let (long_service, long_members) = (format!("{service}.cluster.local"), format!("{members}.cluster.local"));
    let names = [
        &*service,
        &long_service,
        &members,
        &long_members,
        "safe-client",
        "localhost",
        "127.0.0.1",
    ];
    apply_certificate(
        &namespace,
        "corp-server",
        &authority,
        &authority.issue("server", &names),
    )
    .await;
    let app = authority.issue("app", &[]);
    apply_certificate(&namespace, "corp-app", &authority, &app).await;
    namespace.apply_secret("root", credentials("one")).await;
    let secrets = json!({"server": "corp-server", "client": "corp-app"});
    let spec = json!({
        "replicas": 1,
        "tls": {"client": {"mode": "Secrets", "secrets": secrets}},
        "auth": {"enabled": true, "rootSecretRef": {"name": "root"}},
    });
    let cluster = Cluster::start(namespace, Image::Taffrail, spec).await;
    cluster.wait_for_condition("AuthReady", "True").await;
    cluster.update(json!({"replicas": 3})).await;
    cluster.wait_until_settled().await;
    let users = cluster
        .etcdctl_with_secret("corp-app", "--user root:one user list")
        .await;
    assert_eq!(users.unwrap().trim(), "root");

    // The operator needs this Secret, but a restarted member does not.
    cluster.namespace.kubectl("delete secret corp-app").await;
    let member = cluster.follower().await;
    let before = cluster.pod_uid(&member).await;
    cluster.namespace.kubectl(&format!("delete pod {member}")).await;
    wait::until("the new pod is ready", async || {
        let pod = cluster.pod(&member).await?;
        (pod.metadata.uid != before && is_ready(&pod)).then_some(())
    })
    .await;
    apply_certificate(&cluster.namespace, "corp-app", &authority, &app).await;
    cluster.wait_until_settled().await;
}
