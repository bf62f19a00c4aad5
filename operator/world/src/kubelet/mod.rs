//! Simulates the rest of Kubernetes: garbage collector, volumes, scheduler and kubelets.

pub mod adopter;
mod copy;
mod flags;
mod garbage;
mod pods;
mod recorder;
mod restore;
mod scheduler;
mod status;
mod volumes;
mod work;

use serde_json::{Value, json};

pub use flags::Flags;
pub use scheduler::has_labels;
pub use status::report;
pub use volumes::{Data, Disk};

use super::{Key, State, kind_named};

pub const NODES: [&str; 3] = ["node-1", "node-2", "node-3"];

/// A running member.
#[derive(Clone, Debug)]
pub struct Process {
    pub pod: Key,
    pub flags: Flags,
    pub ip: String,
    /// UID of its volume claim.
    pub disk: String,
    pub history: usize,
    pub member_id: u64,
    /// For example `3.6.17`.
    pub version: String,
    /// The image is stock etcd, not Taffrail.
    pub is_stock: bool,
    /// Clients wait until the process has had a leader once.
    pub accepts_clients: bool,
    /// Tick at which it was started.
    pub since: u64,
    /// PEM, read once at the start.
    pub client_authorities: Option<String>,
    pub peer_authorities: Option<String>,
}

impl Process {
    pub fn minor(&self) -> u64 {
        flags::minor(&self.version)
    }
}

/// Creates the initial objects of the Kubernetes cluster.
pub fn create_initial_objects(state: &mut State) {
    let mut create = |object: Value| {
        let kind = kind_named(object["kind"].as_str().expect("kind"));
        state.api.create(kind, "", object).expect("created");
    };
    for node in NODES {
        create(json!({"kind": "Node", "metadata": {"name": node, "labels": {"kubernetes.io/hostname": node}}}));
    }
    create(json!({"kind": "Namespace", "metadata": {"name": "default"}}));
    for (name, grows) in [("standard", true), ("other", true), ("fixed", false)] {
        let default = (name == "standard").to_string();
        let meta = json!({"name": name, "annotations": {"storageclass.kubernetes.io/is-default-class": default}});
        create(
            json!({"kind": "StorageClass", "metadata": meta, "provisioner": "fake", "allowVolumeExpansion": grows,
                      "reclaimPolicy": "Delete"}),
        );
    }
}

/// Advances Kubernetes by one tick, before the members.
pub fn tick(state: &mut State) {
    garbage::collect(state);
    volumes::tick(state);
    pods::end(state);
    volumes::protect(state);
    scheduler::schedule(state);
    pods::start(state);
    recorder::tick(state);
    copy::tick(state);
    adopter::tick(state);
}

pub fn text<'a>(object: &'a Value, pointer: &str) -> &'a str {
    object.pointer(pointer).and_then(Value::as_str).unwrap_or_default()
}

pub fn items<'a>(object: &'a Value, pointer: &str) -> &'a [Value] {
    object
        .pointer(pointer)
        .and_then(Value::as_array)
        .map(Vec::as_slice)
        .unwrap_or_default()
}

/// Returns the names of the volume claims of a pod.
pub(super) fn claims_of(pod: &Value) -> Vec<&str> {
    items(pod, "/spec/volumes")
        .iter()
        .map(|volume| text(volume, "/persistentVolumeClaim/claimName"))
        .filter(|name| !name.is_empty())
        .collect()
}
