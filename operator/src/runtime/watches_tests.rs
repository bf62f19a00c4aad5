use kube::core::DeserializeGuard;
use kube::runtime::reflector;

use k8s_openapi::api::batch::v1::Job;

use super::*;
use crate::testing::cluster;

fn meta_of<K>(meta: Value) -> PartialObjectMeta<K> {
    let mut object: PartialObjectMeta<K> = object(json!({"metadata": meta}));
    object.metadata.namespace = Some("ns".into());
    object
}

fn found(references: impl IntoIterator<Item = ObjectRef<Guarded<EtcdCluster>>>) -> Vec<String> {
    references.into_iter().map(|one| one.name).collect()
}

#[test]
fn changed_objects_trigger_their_cluster() {
    let owner = json!([{"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster", "name": "a", "uid": "u"}]);
    let table = [
        (json!({"name": "x", "ownerReferences": owner}), vec!["a"]),
        (json!({"name": "x", "labels": {CLUSTER: "b"}}), vec!["b"]),
        (json!({"name": "x"}), vec![]),
    ];
    for (meta, expected) in table {
        assert_eq!(found(owner_or_cluster::<Secret>(&meta_of(meta))), expected);
    }
}

#[test]
fn referenced_secret_triggers_its_clusters() {
    let (store, mut writer) = reflector::store::<Guarded<EtcdCluster>>();
    let mut naming = cluster();
    naming.spec.tls.client.secrets = serde_json::from_value(json!({"server": "s", "client": "c"})).unwrap();
    naming.spec.auth = serde_json::from_value(json!({"enabled": true, "rootSecretRef": {"name": "r"}})).unwrap();
    writer.apply_watcher_event(&watcher::Event::Apply(DeserializeGuard(Ok(naming))));
    for (name, expected) in [("s", vec!["a"]), ("c", vec!["a"]), ("r", vec!["a"]), ("other", vec![])] {
        assert_eq!(
            found(using_secret(store.clone())(&meta_of(json!({"name": name})))),
            expected,
            "{name}"
        );
    }
}

fn object<K: serde::de::DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).unwrap()
}

#[test]
fn secrets_and_roles_trigger_referencing_users() {
    let head = |kind: &str, name: &str, spec: Value| {
        json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": kind,
            "metadata": {"name": name, "namespace": "ns"}, "spec": spec})
    };
    let cluster_ref = json!({"name": "a"});
    let user: EtcdUser = object(head(
        "EtcdUser",
        "web",
        json!({"clusterRef": cluster_ref, "passwordSecretRef": {"name": "s"}, "roles": ["app"]}),
    ));
    assert!(takes_password_from(&user, &("ns".into(), "s".into())));
    assert!(!takes_password_from(&user, &("other".into(), "s".into())));
    let role = |name: &str, cluster: &str| -> EtcdRole {
        object(head(
            "EtcdRole",
            "r",
            json!({"clusterRef": {"name": cluster}, "roleName": name}),
        ))
    };
    assert!(has_role(&user, &role("app", "a")));
    assert!(!has_role(&user, &role("app", "b")) && !has_role(&user, &role("r", "a")));
}

#[test]
fn cluster_triggers_users_only_on_relevant_changes() {
    let (dependencies, key) = (ClusterDependencies::default(), ("ns".to_owned(), "a".to_owned()));
    let mut cluster = crate::testing::cluster();
    assert!(dependencies.is_new(&key, &cluster));
    cluster.status = object(json!({"leader": "a-0"}));
    assert!(!dependencies.is_new(&key, &cluster));
    cluster.status = object(json!({"leader": "a-0", "authEnabled": true}));
    assert!(dependencies.is_new(&key, &cluster));
}

#[test]
fn jobs_and_backups_trigger_their_owners() {
    let owners = json!([{"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdBackup", "name": "b", "uid": "u"}]);
    let job: PartialObjectMeta<Job> = meta_of(json!({"name": "x", "ownerReferences": owners}));
    assert_eq!(owner::<EtcdBackup, _>(&job).unwrap().name, "b");
    assert!(owner::<EtcdBackupSchedule, _>(&job).is_none());
    let backup = meta_of(json!({"name": "x", "labels": {SCHEDULE: "nightly"}}));
    assert_eq!(schedule_of(&backup).unwrap().name, "nightly");
}

#[test]
fn progress_of_the_recorder_alone_starts_no_reconcile() {
    let hash = |version: &str, cron: &str, status: Value| {
        let template = json!({"clusterRef": {"name": "demo"}, "target": {"s3": {"bucket": "b"}}});
        let schedule = json!({"metadata": {"name": "s", "resourceVersion": version},
            "spec": {"schedule": cron, "template": template}, "status": status});
        hash_without_progress(&kube::core::DeserializeGuard(Ok(
            serde_json::from_value(schedule).unwrap()
        )))
        .unwrap()
    };
    let before = hash("1", "@daily", json!({}));
    assert_eq!(before, hash("2", "@daily", json!({"changes": {"revision": 9}})));
    assert_ne!(before, hash("2", "@hourly", json!({})));
    assert_ne!(before, hash("2", "@daily", json!({"lastBackup": "b"})));
}

#[test]
fn a_restored_cluster_triggers_its_schedules() {
    let (store, mut writer) = kube::runtime::reflector::store();
    let mut cluster = crate::testing::cluster();
    for (name, of) in [("own", cluster.name_any()), ("foreign", "other".into())] {
        let template = json!({"clusterRef": {"name": of}, "target": {"s3": {"bucket": "b"}}});
        let spec = json!({"schedule": "@daily", "template": template});
        let schedule = object(json!({"metadata": {"name": name, "namespace": cluster.namespace()}, "spec": spec}));
        writer.apply_watcher_event(&watcher::Event::Apply(kube::core::DeserializeGuard(Ok(schedule))));
    }
    let triggered = of_changed_cluster(store, |one: &EtcdBackupSchedule| &one.spec.template.cluster_ref.name);
    let mut names_after = |status: Value| {
        cluster.status = object(status);
        let found = triggered(&kube::core::DeserializeGuard(Ok(cluster.clone())));
        Vec::from_iter(found.into_iter().map(|one| one.name))
    };
    assert_eq!(names_after(json!({"clusterId": "1"})), ["own"]);
    assert!(names_after(json!({"clusterId": "1", "leader": "a-0"})).is_empty());
    assert_eq!(names_after(json!({"clusterId": "2"})), ["own"]);
}
