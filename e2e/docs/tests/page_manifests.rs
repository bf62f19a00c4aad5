//! The types of the CRDs accept every manifest on the pages for users.

use serde_json::{Value, json};
use taffrail_crds::{
    EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdDefragmentation, EtcdMember, EtcdRole, EtcdRollback, EtcdUser,
    ExternalEtcd,
};
use taffrail_e2e_docs::{Manifest, manifests, user_pages};

fn all() -> Vec<Manifest> {
    user_pages().iter().flat_map(manifests).collect()
}

fn read(value: &Value) -> Result<(), String> {
    fn one<K: serde::de::DeserializeOwned>(value: &Value) -> Result<(), String> {
        serde_json::from_value::<K>(value.clone())
            .map(drop)
            .map_err(|error| error.to_string())
    }
    match value["kind"].as_str() {
        Some("EtcdCluster") => one::<EtcdCluster>(value),
        Some("EtcdMember") => one::<EtcdMember>(value),
        Some("EtcdBackup") => one::<EtcdBackup>(value),
        Some("EtcdBackupSchedule") => one::<EtcdBackupSchedule>(value),
        Some("EtcdDefragmentation") => one::<EtcdDefragmentation>(value),
        Some("EtcdRollback") => one::<EtcdRollback>(value),
        Some("ExternalEtcd") => one::<ExternalEtcd>(value),
        Some("EtcdUser") => one::<EtcdUser>(value),
        Some("EtcdRole") => one::<EtcdRole>(value),
        // Other kinds are checked by the API server.
        _ => Ok(()),
    }
}

#[test]
fn complete_manifests_are_valid() {
    let whole: Vec<_> = all().into_iter().filter(Manifest::is_ours).collect();
    assert!(whole.len() > 5, "{}", whole.len());
    for manifest in whole {
        read(&manifest.value).unwrap_or_else(|error| panic!("{}: {error}", manifest.location));
    }
}

#[test]
fn manifests_of_a_newer_release_can_be_read() {
    for manifest in all().into_iter().filter(Manifest::is_ours) {
        let newer = with_unknown_fields(&manifest.value);
        read(&newer).unwrap_or_else(|error| panic!("{}: {error}", manifest.location));
    }
}

/// Adds a field that this release does not know to every object inside.
fn with_unknown_fields(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(name, value)| (name.clone(), with_unknown_fields(value)));
            fields.chain([("addedLater".to_owned(), "x".into())]).collect()
        }
        Value::Array(items) => items.iter().map(with_unknown_fields).collect(),
        other => other.clone(),
    }
}

#[test]
fn manifest_fragments_are_valid() {
    for fragment in all().into_iter().filter(Manifest::is_fragment) {
        let tried = candidates(&fragment.value);
        let refusals: Vec<_> = tried.iter().filter_map(|value| read(value).err()).collect();
        assert!(refusals.len() < tried.len(), "{}: {refusals:#?}", fragment.location);
    }
}

/// Returns the objects that a fragment may belong to.
fn candidates(fragment: &Value) -> Vec<Value> {
    let object = |kind: &str, spec: Value| json!({"kind": kind, "apiVersion": "etcd.taffrail.dev/v1alpha1", "metadata": {}, "spec": spec});
    let spec = if fragment["spec"].is_object() {
        &fragment["spec"]
    } else {
        fragment
    };
    let with = |mut least: Value| {
        let (into, from) = (least.as_object_mut(), spec.as_object());
        into.into_iter()
            .for_each(|into| into.extend(from.cloned().unwrap_or_default()));
        least
    };
    let backup = json!({"clusterRef": {"name": "a"}, "target": {}});
    vec![
        object("EtcdCluster", spec.clone()),
        object("EtcdBackup", with(backup.clone())),
        object(
            "EtcdBackupSchedule",
            with(json!({"schedule": "@daily", "template": backup})),
        ),
        object("EtcdDefragmentation", with(json!({"clusterRef": {"name": "a"}}))),
        object("EtcdBackup", json!({"clusterRef": {"name": "a"}, "target": spec})),
    ]
}
