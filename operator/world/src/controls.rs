//! Disturbances that tests can cause.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use super::{Data, Key, World};

/// Active disturbances. Pods and nodes are identified by name.
#[derive(Clone, Default)]
pub struct Controls {
    pub nodes_down: BTreeSet<String>,
    pub unschedulable: BTreeSet<String>,
    pub unpullable_images: BTreeSet<String>,
    /// The process exits as soon as it is started.
    pub crashing: BTreeSet<String>,
    /// Members with one of these images exit at their start.
    pub crashing_images: BTreeSet<String>,
    /// Members with one of these flags, written without the leading dashes, exit at their start.
    pub unknown_flags: BTreeSet<String>,
    /// The volumes of members cannot leave the node that used them last.
    pub local_volumes: bool,
    /// Deployments of recorders get pods. The bucket then changes with every tick.
    pub runs_recorders: bool,
    /// Pods with one of these priority classes are refused, also in a dry run.
    pub missing_priority_classes: BTreeSet<String>,
    /// Requests of the operator that fail with status 500, such as `list pods` or `patch etcdclusters/status`.
    pub failing_requests: BTreeSet<String>,
    /// The process runs but is disconnected from the network.
    pub isolated: BTreeSet<String>,
    /// Only the operator cannot reach members.
    pub operator_cut_off: Option<Cut>,
    /// The data of these members differ from those of the others.
    pub differing: BTreeSet<String>,
    /// The new member does not catch up before this tick.
    pub slow_until: BTreeMap<String, u64>,
    /// The leader does not answer the operator while another member restarts.
    pub busy_leader: bool,
    /// Requests to expand volumes are ignored.
    pub no_growth: bool,
    /// Volume claims stay unbound.
    pub no_volumes: bool,
    /// Clients write nothing.
    pub no_writes: bool,
    /// Pods of backups fail with this reason. The flag says whether the failure is permanent.
    pub work_fails: Option<(String, bool)>,
    /// The store fails for the next pod that uses it.
    pub store_fails_once: bool,
    /// Pods with a priority class are refused, because there is none.
    pub no_priority_classes: bool,
    /// All new pods are refused, as by a full quota.
    pub no_pods: bool,
    /// The operator's Role is enforced. A rejected request is a violation.
    pub only_what_is_granted: bool,
}

impl Controls {
    pub fn next_failure(&mut self) -> Option<(String, bool)> {
        let once = std::mem::take(&mut self.store_fails_once).then(|| ("StoreUnavailable".into(), false));
        self.work_fails.clone().or(once)
    }
}

/// How connections between the operator and the members fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cut {
    /// Packets are lost: every call runs into its timeout.
    Dropped,
    /// Connections are refused immediately.
    Refused,
}

impl World {
    /// Changes the active disturbances.
    pub fn control(&self, change: impl FnOnce(&mut Controls)) {
        change(&mut self.state().controls);
    }

    /// The process exits once. The kubelet starts it again.
    pub fn crash(&self, pod: &str) {
        let mut state = self.state();
        state.processes.retain(|_, process| process.pod.name != pod);
        state.note(format!("test: {pod} crashes"));
    }

    /// The node of the pod fails with everything that runs on it. Returns its name.
    pub fn fail_node_of(&self, pod: &str) -> String {
        let mut state = self.state();
        let node = state.api.objects[&Key::new("Pod", "default", pod)]["spec"]["nodeName"]
            .as_str()
            .expect("a node")
            .to_owned();
        state.controls.nodes_down.insert(node.clone());
        state.note(format!("test: {node} fails"));
        node
    }

    /// Like [`Self::fail_node_of`], and Kubernetes evicts the node's pods. They stay Terminating until it is mended.
    pub fn lose_node_of(&self, pod: &str) -> String {
        let node = self.fail_node_of(pod);
        for pod in self.all("Pod").iter().filter(|pod| pod["spec"]["nodeName"] == node) {
            self.state().processes.remove(super::text(pod, "/metadata/uid"));
            self.delete("Pod", super::text(pod, "/metadata/name"));
        }
        node
    }

    /// Adds a node to `node-1`, `node-2` and `node-3`.
    pub fn add_node(&self, node: &str, labels: &[(&str, &str)]) {
        self.create(&json!({"kind": "Node", "metadata": {"name": node}}).to_string());
        self.label_node(node, &[&[("kubernetes.io/hostname", node)], labels].concat());
    }

    pub fn label_node(&self, node: &str, labels: &[(&str, &str)]) {
        let labels: BTreeMap<_, _> = labels.iter().copied().collect();
        self.change("Node", node, json!({"metadata": {"labels": labels}}));
    }

    pub fn mend_node(&self, node: &str) {
        self.state().controls.nodes_down.remove(node);
    }

    /// Corrupts the data on the volume: the process exits when it is started.
    pub fn ruin_volume(&self, claim: &str) {
        self.with_disk(claim, |disk| disk.corrupt = true);
        self.stop_on(claim);
    }

    /// Empties the volume. Its claim remains.
    pub fn empty_volume(&self, claim: &str) {
        self.revert_volume(claim, None);
    }

    /// Returns the contents of the volume, for [`Self::revert_volume`].
    pub fn snapshot_volume(&self, claim: &str) -> Option<Data> {
        let state = self.state();
        let disk = state.disks.values().find(|disk| disk.claim.name == claim && !disk.gone);
        disk.expect("a volume").data.clone()
    }

    /// Stops the member and puts earlier contents back on its volume. The claim and the pod remain.
    pub fn revert_volume(&self, claim: &str, mut snapshot: Option<Data>) {
        if let Some(data) = &mut snapshot {
            data.entries = data.entries.min(self.state().histories[data.history].log.len());
        }
        self.stop_on(claim);
        self.with_disk(claim, |disk| disk.data = snapshot);
    }

    /// Deletes the claim as a user would. The volume is deleted as soon as no pod uses it.
    pub fn delete_claim(&self, claim: &str) {
        let mut state = self.state();
        let key = Key::new("PersistentVolumeClaim", "default", claim);
        let uid = state.api.objects[&key]["metadata"]["uid"]
            .as_str()
            .expect("a UID")
            .to_owned();
        state.memory.by_user.insert(uid);
        state.note(format!("test: deletes {claim}"));
        state.api.delete(&key, &Default::default()).expect("deleted");
    }

    /// Deletes an object as a user would.
    pub fn delete(&self, kind: &'static str, name: &str) {
        let mut state = self.state();
        let key = Key::new(kind, "default", name);
        let uid = state.api.objects[&key]["metadata"]["uid"]
            .as_str()
            .expect("a UID")
            .to_owned();
        state.memory.by_user.insert(uid);
        state.note(format!("test: deletes {kind} {name}"));
        state.api.delete(&key, &Default::default()).expect("deleted");
    }

    /// Raises an alarm for this member.
    pub fn alarm(&self, pod: &str, kind: taffrail_etcd_client::AlarmKind) {
        let mut state = self.state();
        let process = state
            .processes
            .values()
            .find(|process| process.pod.name == pod)
            .expect("it runs");
        let (history, member_id) = (process.history, process.member_id);
        state.histories[history]
            .alarms
            .insert(taffrail_etcd_client::Alarm { member_id, kind });
    }

    /// Raises a CORRUPT alarm without a member ID, as etcd does if it cannot tell which member is wrong.
    pub fn alarm_of_nobody(&self) {
        let mut state = self.state();
        let kind = taffrail_etcd_client::AlarmKind::Corrupt;
        let history = state.histories.last_mut().expect("a cluster");
        history
            .alarms
            .insert(taffrail_etcd_client::Alarm { member_id: 0, kind });
    }

    /// Sets the bytes that every member has allocated and uses, and the bytes in use after a compaction.
    pub fn fill(&self, allocated: i64, in_use: i64, live: i64) {
        let mut state = self.state();
        let history = state.histories.last_mut().expect("a cluster");
        history.sizes = history.members.keys().map(|id| (*id, (allocated, in_use))).collect();
        history.live_bytes = live;
    }

    /// Changes users or roles as a person with etcdctl would.
    pub fn change_access(&self, change: taffrail_etcd_client::AccessChange) {
        let mut state = self.state();
        state.note(format!("test: {}", change.words()));
        let history = state.histories.last_mut().expect("a cluster");
        super::etcd::change(history, change).expect("etcd takes it");
    }

    /// Creates a Secret.
    pub fn secret(&self, name: &str, data: &[(&str, &str)]) {
        let data: serde_json::Map<_, _> = data
            .iter()
            .map(|(key, text)| ((*key).to_owned(), json!(text)))
            .collect();
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        self.create(&secret.to_string());
    }

    fn with_disk(&self, claim: &str, change: impl FnOnce(&mut super::Disk)) {
        let mut state = self.state();
        state.note(format!("test: harms {claim}"));
        let disk = state
            .disks
            .values_mut()
            .find(|disk| disk.claim.name == claim && !disk.gone)
            .expect("a volume");
        change(disk);
    }

    fn stop_on(&self, claim: &str) {
        let mut state = self.state();
        let uid = state
            .disks
            .iter()
            .find(|(_, disk)| disk.claim.name == claim && !disk.gone)
            .map(|(uid, _)| uid.clone());
        state.processes.retain(|_, process| Some(&process.disk) != uid.as_ref());
    }
}
