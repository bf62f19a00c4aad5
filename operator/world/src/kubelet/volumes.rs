//! Volumes: created empty for a claim and deleted with it.

use serde_json::{Value, json};

use super::garbage::release;
use super::{claims_of, text};
use crate::api::Key;
use crate::{State, invariants};

const PROTECTION: &str = "kubernetes.io/pvc-protection";

/// A volume. It is kept after its claim was deleted, so that tests can inspect its data.
#[derive(Clone, Debug)]
pub struct Disk {
    pub claim: Key,
    pub data: Option<Data>,
    pub corrupt: bool,
    pub gone: bool,
    /// The node that used it last. A local volume cannot leave it.
    pub node: Option<String>,
}

/// Data of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Data {
    pub history: usize,
    pub member_id: u64,
    /// Number of log entries on this volume.
    pub entries: usize,
    /// The last raft term that the member has seen.
    pub term: u64,
    /// Differs between two data directories of the same member.
    pub incarnation: u64,
    /// The member learned that it was removed from the cluster and never runs again.
    pub removed: bool,
}

/// Binds claims, expands volumes and marks the volumes of removed claims as deleted.
pub fn tick(state: &mut State) {
    forget(state);
    let claims: Vec<Key> = state
        .api
        .of_kind("PersistentVolumeClaim")
        .map(|(key, _)| key.clone())
        .collect();
    for key in claims {
        default_class(state, &key);
        let claim = state.api.objects[&key].clone();
        if claim["status"]["phase"] == "Pending" && !state.controls.no_volumes && class_exists(state, &claim) {
            bind(state, &key, &claim);
        } else if claim["status"]["phase"] == "Bound" && !state.controls.no_growth {
            let requested = claim["spec"]["resources"]["requests"]["storage"].clone();
            state
                .api
                .edit(&key, |claim| claim["status"]["capacity"]["storage"] = requested);
        }
    }
}

fn default_class(state: &mut State, key: &Key) {
    state.api.edit(key, |claim| {
        if claim["spec"]["storageClassName"].is_null() {
            claim["spec"]["storageClassName"] = json!("standard");
        }
    });
}

fn class_exists(state: &State, claim: &Value) -> bool {
    state
        .api
        .objects
        .contains_key(&Key::new("StorageClass", "", text(claim, "/spec/storageClassName")))
}

fn bind(state: &mut State, key: &Key, claim: &Value) {
    let uid = text(claim, "/metadata/uid").to_owned();
    let capacity = claim["spec"]["resources"]["requests"]["storage"].clone();
    let source = &claim["spec"]["dataSource"];
    // The source is a claim, or a snapshot of a claim that may be gone.
    let is_snapshot = source["kind"] == "VolumeSnapshot";
    let data = source["name"].as_str().and_then(|from| {
        let mut disks = state.disks.values().rev();
        let source = disks.find(|disk| disk.claim.name == from && (is_snapshot || !disk.gone));
        source.and_then(|disk| disk.data.clone())
    });
    state.disks.insert(
        uid.clone(),
        Disk {
            claim: key.clone(),
            data,
            corrupt: false,
            gone: false,
            node: None,
        },
    );
    state.api.edit(key, |claim| {
        claim["spec"]["volumeName"] = json!(format!("pv-{uid}"));
        claim["status"] =
            json!({"phase": "Bound", "accessModes": ["ReadWriteOnce"], "capacity": {"storage": capacity}});
    });
}

/// A claim is not removed while a pod uses it.
pub fn protect(state: &mut State) {
    let in_use: Vec<Key> = state
        .api
        .of_kind("Pod")
        .flat_map(|(key, pod)| {
            let ended = matches!(text(pod, "/status/phase"), "Succeeded" | "Failed");
            let claims = if ended { Vec::new() } else { claims_of(pod) };
            claims
                .into_iter()
                .map(|name| Key::new("PersistentVolumeClaim", &key.namespace, name))
                .collect::<Vec<_>>()
        })
        .collect();
    let deleted = |claim: &Value| !claim["metadata"]["deletionTimestamp"].is_null();
    let free: Vec<Key> = state
        .api
        .of_kind("PersistentVolumeClaim")
        .filter(|(key, claim)| deleted(claim) && !in_use.contains(key))
        .map(|(key, _)| key.clone())
        .collect();
    free.iter().for_each(|key| release(state, key, PROTECTION));
    forget(state);
}

/// Processes removed objects and marks the volumes of removed claims as deleted.
pub fn forget(state: &mut State) {
    for (key, object) in std::mem::take(&mut state.api.removed) {
        if key.kind == "PersistentVolumeClaim" {
            invariants::claim_removed(state, &key, &object);
            if let Some(disk) = state.disks.get_mut(text(&object, "/metadata/uid")) {
                disk.gone = true;
            }
        }
        if key.kind == "Secret" {
            state.deleted_secrets.insert(key.clone(), object.clone());
        }
        invariants::gone(state, &key, &object);
    }
}
