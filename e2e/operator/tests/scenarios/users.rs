//! Users and roles of a cluster with authentication, from creation to deletion.

use kube::api::{Patch, PatchParams};
use serde_json::{Value, json};
use taffrail_crds::{EtcdRole, EtcdUser};
use taffrail_e2e_kubernetes::{Cluster, Image, Namespace, wait};

/// The manifests of this page are applied literally, except for the name of the cluster.
const PAGE: &str = include_str!("../../../../docs/operations/users.md");

/// Returns the manifests in their order: Secret and EtcdCluster, then EtcdRole, Secret and EtcdUser of an application
/// with a password, then the EtcdUser of an application with a certificate.
fn documented_manifests() -> Vec<String> {
    let blocks = PAGE
        .split("```yaml\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let manifests = blocks.flat_map(|block| block.split("---\n"));
    manifests.map(|manifest| manifest.replace("demo", "safe")).collect()
}

/// Runs etcdctl with the certificate of applications and as this user. Returns whether it succeeds.
async fn can(cluster: &Cluster, user: &str, command: &str) -> bool {
    cluster.try_etcdctl(&format!("--user {user} {command}")).await.is_ok()
}

async fn wait_until_can(cluster: &Cluster, user: &str, command: &str, expected: bool) {
    let what = format!(
        "etcdctl {command} {} for {user}",
        if expected { "succeeds" } else { "fails" }
    );
    wait::until(&what, async || {
        (can(cluster, user, command).await == expected).then_some(())
    })
    .await;
}

/// Waits until the condition Ready of the user has this reason.
async fn wait_for_reason(cluster: &Cluster, reason: &str) {
    let api = cluster.namespace.api::<EtcdUser>();
    wait::until(
        &format!("the user's condition Ready has the reason {reason}"),
        async || {
            let conditions = api.get("web").await.ok()?.status?.conditions;
            conditions
                .into_iter()
                .find(|one| one.type_ == "Ready" && one.reason == reason)
        },
    )
    .await;
}

async fn set_permissions(cluster: &Cluster, permissions: Value) {
    let patch = Patch::Merge(json!({"spec": {"permissions": permissions}}));
    let api = cluster.namespace.api::<EtcdRole>();
    api.patch("app", &PatchParams::default(), &patch).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn users_have_the_permissions_of_their_roles() {
    let namespace = Namespace::with_operator().await;
    let spec = json!({"replicas": 1, "auth": {"enabled": true, "rootSecretRef": {"name": "root"}}});
    let cluster = Cluster::create(namespace, Image::Taffrail, spec).await;
    let namespace = &cluster.namespace;
    namespace.apply_secret("root", json!({"password": "one"})).await;
    let page: [String; 6] = documented_manifests().try_into().expect("the page has six manifests");
    let [_, _, role, password, user, user_with_certificate] = page;
    namespace.apply(&user).await;
    cluster.wait_until_settled().await;
    cluster.wait_for_condition("AuthReady", "True").await;

    wait_for_reason(&cluster, "SecretMissing").await;
    namespace.apply(&password).await;
    wait_for_reason(&cluster, "RoleMissing").await;
    namespace.apply(&role).await;
    wait_for_reason(&cluster, "Synced").await;
    namespace.apply(&user_with_certificate).await;
    assert!(can(&cluster, "web:a-long-one", "put /app/k v").await);
    assert!(can(&cluster, "web:a-long-one", "get /shared/settings").await);
    assert!(!can(&cluster, "web:a-long-one", "put /shared/settings v").await);
    assert!(!can(&cluster, "web:a-long-one", "get /other").await);
    wait::until("the user with a certificate can read", async || {
        cluster.try_etcdctl("get /app/k").await.ok()
    })
    .await;
    assert!(cluster.try_etcdctl("get /other").await.is_err());

    set_permissions(&cluster, json!([{"type": "Read", "key": "/app/", "prefix": true}])).await;
    wait_until_can(&cluster, "web:a-long-one", "put /app/k v", false).await;
    assert!(can(&cluster, "web:a-long-one", "get /app/k").await);

    namespace.apply_secret("web", json!({"password": "second"})).await;
    wait_until_can(&cluster, "web:second", "get /app/k", true).await;
    assert!(!can(&cluster, "web:a-long-one", "get /app/k").await);

    // A role that was revoked manually is granted again at the next reconcile of the user.
    assert!(can(&cluster, "root:one", "user revoke-role web app").await);
    assert!(!can(&cluster, "web:second", "get /app/k").await);
    namespace.kubectl("annotate etcduser web reconcile=now").await;
    wait_until_can(&cluster, "web:second", "get /app/k", true).await;

    namespace.kubectl("delete etcduser web").await;
    wait_until_can(&cluster, "web:second", "get /app/k", false).await;
    wait::until("the user is deleted in etcd", async || {
        let users = cluster.try_etcdctl("--user root:one user list").await.ok()?;
        (!users.contains("web")).then_some(())
    })
    .await;
    let managed = cluster.status().await.access.unwrap_or_default();
    assert_eq!((managed.users.len(), managed.roles.len()), (1, 1));
}
