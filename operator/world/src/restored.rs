//! Restores a namespace like a backup tool such as Velero.

use serde_json::{Value, json};

use super::World;
use super::api::{Key, kind_named};

/// Kinds in the order in which they are restored.
const KINDS: [&str; 10] = [
    "PersistentVolumeClaim",
    "Secret",
    "Pod",
    "EtcdCluster",
    "EtcdMember",
    "EtcdRollback",
    "ExternalEtcd",
    "EtcdBackupSchedule",
    "PodDisruptionBudget",
    "Service",
];

impl World {
    /// Deletes everything in the namespace and creates it again, without UIDs, owners and status, on new volumes with
    /// the old data.
    pub fn lose_and_restore_namespace(&self) {
        let mut state = self.state();
        let saved = KINDS.map(|kind| {
            state
                .api
                .of_kind(kind)
                .map(|(_, object)| Value::clone(object))
                .collect::<Vec<_>>()
        });
        let lost: Vec<Key> = state
            .api
            .objects
            .keys()
            .filter(|key| key.namespace == "default")
            .cloned()
            .collect();
        for key in lost {
            let uid = state.api.objects[&key]["metadata"]["uid"].as_str().map(str::to_owned);
            state.memory.by_user.extend(uid);
            state.api.forget(&key);
        }
        state.processes.clear();
        state.memory.names.clear();
        for object in saved.into_iter().flatten() {
            let kind = kind_named(object["kind"].as_str().expect("a kind"));
            state
                .api
                .create(kind, "default", restored(object))
                .expect("it was valid before");
        }
    }
}

fn restored(mut object: Value) -> Value {
    let kept = ["name", "labels", "annotations"].map(|field| (field.to_owned(), object["metadata"][field].take()));
    object["metadata"] = kept.into_iter().filter(|(_, value)| !value.is_null()).collect();
    match object["kind"].as_str() {
        Some("PersistentVolumeClaim") => {
            let snapshot = json!({"kind": "VolumeSnapshot", "name": object["metadata"]["name"]});
            object["spec"]["volumeName"] = Value::Null;
            object["spec"]["dataSource"] = snapshot;
        }
        Some("Pod") => object["spec"]["nodeName"] = Value::Null,
        Some("EtcdCluster") => object["spec"]["bootstrap"] = json!({"existingVolumes": "Adopt"}),
        _ => {}
    }
    object
}
