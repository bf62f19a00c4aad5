use std::sync::Arc;

use jiff::Timestamp;
use serde_json::json;

use taffrail_etcd_client::{ClientCredentials, Endpoint};

use super::*;
use crate::state::context::{OperatorSettings, Outlets};
use crate::testing::{ApiServer, FakeAuth, cluster};

struct World {
    api_server: ApiServer,
    etcd: Arc<FakeAuth>,
    cluster: EtcdCluster,
}

impl World {
    fn new(auth: serde_json::Value, certificate_is_root: bool) -> Self {
        let mut cluster = cluster();
        cluster.spec.auth = serde_json::from_value(auth).unwrap();
        cluster.status.get_or_insert_default().cluster_id = Some("c1".into());
        let etcd = Arc::new(FakeAuth::default());
        etcd.state().certificate_is_root = certificate_is_root;
        Self {
            api_server: ApiServer::default(),
            etcd,
            cluster,
        }
    }

    fn password(&self, password: &str) {
        self.api_server.put_secret("root", &[("password", password)]);
    }

    async fn reconcile(&self) -> Result<AuthState, AuthReconcileError> {
        let context = Context {
            client: self.api_server.client("ns"),
            etcd: self.etcd.clone(),
            clock: Arc::new(Timestamp::now),
            settings: Arc::new(OperatorSettings::default()),
            outlets: Outlets::default(),
        };
        let member = Endpoint {
            url: "https://a-0:2379".into(),
            server_name: "a-0".into(),
        };
        reconcile(
            &context,
            &self.cluster,
            EtcdSession::new(&ClientCredentials::default(), &[member]),
        )
        .await
    }

    fn reasons(state: &AuthState) -> Vec<&'static str> {
        state.problems.iter().map(|problem| problem.reason).collect()
    }
}

fn on() -> serde_json::Value {
    json!({"enabled": true, "rootSecretRef": {"name": "root"}})
}

#[tokio::test]
async fn authentication_is_enabled_with_the_declared_password_and_disabled() {
    for by_certificate in [true, false] {
        let mut world = World::new(on(), by_certificate);
        world.password("secret\n");
        let state = world.reconcile().await.unwrap();
        assert!(state.enabled && state.problems.is_empty());
        assert_eq!(state.user, (!by_certificate).then(|| root("secret".into())));
        assert_eq!(world.etcd.state().password.as_deref(), Some("secret"));
        world.cluster.spec.auth = serde_json::from_value(json!({"enabled": false})).unwrap();
        let state = world.reconcile().await.unwrap();
        assert_eq!((state, world.etcd.state().enabled), (AuthState::default(), false));
    }
}

#[tokio::test]
async fn a_crash_between_any_two_calls_converges() {
    for by_certificate in [true, false] {
        for crash in 0..8 {
            for first_write in [false, true] {
                let world = World::new(on(), by_certificate);
                world.password("old");
                if !first_write {
                    world.reconcile().await.unwrap();
                    world.password("new");
                }
                world.etcd.state().calls_left = Some(crash);
                let _ = world.reconcile().await;
                world.etcd.state().calls_left = None;
                converged(&world, if first_write { "old" } else { "new" }).await;
            }
        }
    }
}

#[tokio::test]
async fn a_crash_between_any_two_writes_converges() {
    for by_certificate in [true, false] {
        for crash in 0..3 {
            let world = World::new(on(), by_certificate);
            world.password("old");
            world.reconcile().await.unwrap();
            world.password("new");
            world.api_server.fail_after(Some(world.api_server.writes() + crash));
            let _ = world.reconcile().await;
            world.api_server.fail_after(None);
            converged(&world, "new").await;
        }
    }
}

async fn converged(world: &World, password: &str) {
    let state = world.reconcile().await.unwrap();
    assert!(state.enabled && state.problems.is_empty(), "{state:?}");
    assert_eq!(world.etcd.state().password.as_deref(), Some(password));
    let applied = world.api_server.secret("a-root-applied");
    let pairs = [("cluster", "c1"), ("password", password)];
    assert_eq!(
        applied,
        pairs.map(|(key, text)| (key.to_owned(), text.to_owned())).into()
    );
    let calls = world.etcd.state().changes;
    world.reconcile().await.unwrap();
    assert_eq!(
        world.etcd.state().changes,
        calls,
        "nothing is changed in the desired state"
    );
}

#[tokio::test]
async fn restored_cluster_gets_the_declared_password() {
    let mut world = World::new(on(), true);
    world.password("new");
    world.reconcile().await.unwrap();
    world.etcd.state().password = Some("of the backup".into());
    world.reconcile().await.unwrap();
    assert_eq!(
        world.etcd.state().password.as_deref(),
        Some("of the backup"),
        "not declared"
    );
    world.cluster.status.as_mut().unwrap().cluster_id = Some("c2".into());
    world.reconcile().await.unwrap();
    assert_eq!(world.etcd.state().password.as_deref(), Some("new"));
}

#[tokio::test]
async fn authentication_waits_for_the_cluster_id_and_is_checked_after_a_restore() {
    let mut world = World::new(on(), true);
    world.password("new");
    world.cluster.status.as_mut().unwrap().cluster_id = None;
    assert!(!world.reconcile().await.unwrap().enabled);
    let mut restored = World::new(serde_json::Value::Null, false);
    restored.etcd.state().enabled = true;
    restored.etcd.state().password = Some("of the backup".into());
    assert_eq!(restored.reconcile().await.unwrap(), AuthState::default());
    let status = json!({"object": {"target": {"volume": {"claimName": "a"}}, "key": "b"}});
    restored.cluster.status.as_mut().unwrap().restore = serde_json::from_value(status).unwrap();
    assert_eq!(
        World::reasons(&restored.reconcile().await.unwrap()),
        ["RootPasswordRefused"]
    );
}

#[tokio::test]
async fn invalid_password_secret_changes_nothing() {
    let world = World::new(on(), true);
    assert_eq!(World::reasons(&world.reconcile().await.unwrap()), ["RootSecretMissing"]);
    let table = [
        (vec![], "RootPasswordMissing"),
        (vec![("password", "\n")], "RootPasswordMissing"),
        (vec![("username", "admin"), ("password", "x")], "RootUsernameWrong"),
    ];
    for (data, reason) in table {
        world.api_server.put_secret("root", &data);
        let state = world.reconcile().await.unwrap();
        assert_eq!(World::reasons(&state), [reason]);
        assert_eq!((state.enabled, world.etcd.state().changes), (false, 0));
    }
}

#[tokio::test]
async fn password_changed_in_etcd_is_requested_and_then_used() {
    let world = World::new(on(), false);
    world.password("ours");
    world.reconcile().await.unwrap();
    world.etcd.state().password = Some("theirs".into());
    assert_eq!(
        World::reasons(&world.reconcile().await.unwrap()),
        ["RootPasswordRefused"]
    );
    world.password("theirs");
    converged(&world, "theirs").await;
}

#[tokio::test]
async fn without_a_declaration_nothing_is_changed() {
    let world = World::new(json!(null), true);
    assert_eq!(world.reconcile().await.unwrap(), AuthState::default());
    assert_eq!(world.etcd.state().changes, 0);
}
