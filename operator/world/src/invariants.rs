//! Invariants that the operator must never violate.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use taffrail_etcd_client::{AccessChange, AlarmKind};

use super::State;
use super::api::{Key, RequiredRight};
use super::etcd::has_quorum;
use super::kubelet::text;

/// State needed to detect violations.
#[derive(Clone, Default)]
pub struct Memory {
    /// UIDs of objects that a test deleted as a user would.
    pub by_user: BTreeSet<String>,
    /// Etcd clusters bootstrapped for each EtcdCluster, by UID.
    founded: BTreeMap<String, Vec<usize>>,
    /// UID of the first volume of each member.
    pub names: BTreeMap<Key, String>,
    /// Last spec of each EtcdCluster, by UID.
    pub specs: BTreeMap<String, Value>,
    /// UIDs of EtcdClusters that have taken over the clients of another cluster.
    pub adopted: BTreeSet<String>,
    /// Changes of members since the member list was last read.
    pub changes_unseen: usize,
    /// UIDs and phases of finished EtcdBackups.
    ended: BTreeMap<String, String>,
    /// Number of pods that an operator deleted.
    pub pods_deleted: usize,
    /// With two operators, each may make a change based on the same member list.
    pub several_operators: bool,
}

/// Called after every write of an operator to the API server.
pub fn after_request(state: &mut State, seen: &RequiredRight) {
    remember(state);
    backups_end_once(state);
    let name = seen.name.as_deref().unwrap_or_default();
    if seen.resource == "etcdclusters" {
        trace_status(
            state,
            &Key::new("EtcdCluster", seen.namespace.as_deref().unwrap_or_default(), name),
        );
    }
    if seen.verb == "delete" && seen.resource == "pods" {
        pod_deleted(
            state,
            &Key::new("Pod", seen.namespace.as_deref().unwrap_or_default(), name),
        );
    }
}

/// Adds status and conditions of a cluster to the trace.
fn trace_status(state: &mut State, key: &Key) {
    let Some(cluster) = state.api.objects.get(key) else {
        return;
    };
    let of = |field: &str| text(cluster, field).to_owned();
    let conditions = super::kubelet::items(cluster, "/status/conditions").iter().map(|one| {
        format!(
            " {}={}:{}",
            text(one, "/type"),
            text(one, "/status"),
            text(one, "/message")
        )
    });
    let line = format!(
        "  {}: {}; {};{}",
        key.name,
        of("/status/phase"),
        of("/status/doing"),
        conditions.collect::<String>()
    );
    state.note(line);
}

pub fn after_tick(state: &mut State) {
    remember(state);
    one_process_per_volume(state);
    one_cluster_at_a_time(state);
}

fn remember(state: &mut State) {
    let clusters = state.api.of_kind("EtcdCluster");
    let specs: Vec<(String, Value)> = clusters
        .map(|(_, one)| (text(one, "/metadata/uid").to_owned(), one["spec"].clone()))
        .collect();
    state.memory.specs.extend(specs);
}

/// Returns the EtcdCluster with this UID unless it is being deleted.
fn living<'a>(state: &'a State, uid: &str) -> Option<&'a Value> {
    let mut clusters = state.api.of_kind("EtcdCluster").map(|(_, one)| one.as_ref());
    clusters.find(|one| text(one, "/metadata/uid") == uid && one["metadata"]["deletionTimestamp"].is_null())
}

/// Returns whether a user requested to replace the data of this cluster by a backup.
fn rolls_back(state: &State, owner: &str) -> bool {
    let phase = living(state, owner).map(|one| text(one, "/status/rollBack/phase").to_owned());
    phase.is_some_and(|phase| !phase.is_empty() && phase != "Done")
}

fn replicas(state: &State, owner: &str) -> Option<usize> {
    living(state, owner)
        .and_then(|one| one["spec"]["replicas"].as_u64())
        .map(|replicas| replicas as usize)
}

/// The pod of a voter must not be deleted if that costs the quorum, or while the pod of another voter terminates.
fn pod_deleted(state: &mut State, key: &Key) {
    // Every new cluster replaces the pod that bootstrapped it.
    let args = state
        .api
        .objects
        .get(key)
        .map(|pod| pod["spec"]["containers"][0]["args"].to_string());
    state.memory.pods_deleted += usize::from(!args.is_some_and(|args| args.contains("--initial-cluster-state=new")));
    let Some(pod) = state.api.objects.get(key) else { return };
    let Some(process) = state.processes.get(text(pod, "/metadata/uid")) else {
        return;
    };
    let history = &state.histories[process.history];
    let is_voter = |id: u64| history.members.get(&id).is_some_and(|member| !member.is_learner);
    if !is_voter(process.member_id) || replicas(state, &history.owner).is_none_or(|replicas| replicas == 0) {
        return;
    }
    let deleted = |pod: &Key| {
        state
            .api
            .objects
            .get(pod)
            .is_none_or(|pod| !pod["metadata"]["deletionTimestamp"].is_null())
    };
    let voters = state
        .processes
        .values()
        .filter(|one| one.history == process.history && is_voter(one.member_id));
    let (leaving, staying): (Vec<_>, Vec<_>) = voters.partition(|one| deleted(&one.pod));
    // A confirmed recovery also stops members that still have a quorum on reverted disks.
    let is_fenced = pod["metadata"]["labels"][taffrail_crds::ROLE] == "fenced";
    if is_fenced || rolls_back(state, &history.owner) {
        return;
    }
    let had_quorum = has_quorum(state, process.history);
    let several = history.voters().count() > 2;
    if had_quorum && several && staying.len() < history.quorum() {
        let what = format!(
            "the pod {} is deleted: {} voters are left, {} are needed",
            key.name,
            staying.len(),
            history.quorum()
        );
        state.violated(what);
    } else if had_quorum && leaving.len() > 1 {
        state.violated(format!(
            "the pod {} is deleted while the pod of another voter terminates",
            key.name
        ));
    }
}

/// A volume claim was removed.
pub fn claim_removed(state: &mut State, key: &Key, claim: &Value) {
    remember(state);
    let uid = text(claim, "/metadata/uid");
    if state.memory.by_user.contains(uid) {
        return;
    }
    let owner = claim["metadata"]["labels"][taffrail_crds::CLUSTER_UID]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let is_alive = living(state, &owner).is_some();
    let retention = state
        .memory
        .specs
        .get(&owner)
        .map(|spec| spec["storage"]["retention"].clone())
        .unwrap_or_default();
    let policy = if is_alive {
        &retention["whenScaled"]
    } else {
        &retention["whenDeleted"]
    };
    if policy == "Retain" {
        state.violated(format!(
            "the claim {} is deleted although it must be retained",
            key.name
        ));
    }
    let Some(data) = state.disks.get(uid).and_then(|disk| disk.data.clone()) else {
        return;
    };
    let listed = state.histories[data.history].members.contains_key(&data.member_id);
    let current = state.histories.iter().rposition(|history| history.owner == owner) == Some(data.history);
    if is_alive && listed && current {
        state.violated(format!(
            "the claim {} is deleted while its member is in the member list",
            key.name
        ));
    }
}

/// The phase of a finished backup changes only to Expired.
fn backups_end_once(state: &mut State) {
    let over = ["Succeeded", "Failed", "Unusable", "Expired"];
    let phases: Vec<(Key, String, String)> = state
        .api
        .of_kind("EtcdBackup")
        .map(|(key, one)| {
            (
                key.clone(),
                text(one, "/metadata/uid").to_owned(),
                text(one, "/status/phase").to_owned(),
            )
        })
        .collect();
    for (key, uid, phase) in phases {
        let before = state.memory.ended.get(&uid).cloned();
        if before
            .as_ref()
            .is_some_and(|before| *before != phase && phase != "Expired")
        {
            state.violated(format!(
                "the phase of the EtcdBackup {} changed from {before:?} to {phase}",
                key.name
            ));
        }
        if over.contains(&phase.as_str()) {
            state.memory.ended.insert(uid, phase);
        }
    }
}

/// Another object was removed.
pub fn gone(state: &mut State, key: &Key, object: &Value) {
    let uid = text(object, "/metadata/uid");
    let over = state.memory.ended.contains_key(uid);
    if key.kind == "EtcdBackup" && !over && !state.memory.by_user.contains(uid) {
        state.violated(format!("the EtcdBackup {} is deleted before it finished", key.name));
    }
    if key.kind != "EtcdMember" || state.memory.by_user.contains(text(object, "/metadata/uid")) {
        return;
    }
    let url = text(object, "/spec/peerUrl").to_owned();
    let owner = super::etcd::owner(state, object);
    let Some(history) = state.histories.iter().rev().find(|history| history.owner == owner) else {
        return;
    };
    let listed = history.members.values().any(|member| member.peer_urls.contains(&url));
    let given_up = living(state, &owner).is_some_and(|one| one["status"]["rollBack"].is_object())
        && text(object, "/spec/leaving/reason") == "RolledBack";
    if listed && living(state, &owner).is_some() && !given_up {
        state.violated(format!(
            "the EtcdMember {} is removed while it is in the member list",
            key.name
        ));
    }
}

/// A member starts: it must always use its first volume.
pub fn started(state: &mut State, pod: &Key, volume: &str) {
    let first = state
        .memory
        .names
        .entry(pod.clone())
        .or_insert_with(|| volume.to_owned())
        .clone();
    if first != volume {
        state.violated(format!("{} starts with a different volume than before", pod.name));
    }
}

/// A member bootstraps a cluster, which must happen only once per EtcdCluster.
pub fn founded(state: &mut State, history: usize, pod: &Key) {
    let owner = state.histories[history].owner.clone();
    state.note(format!("etcd: {} bootstraps a cluster", pod.name));
    let all = state.memory.founded.entry(owner).or_default();
    all.push(history);
    if all.len() > 1 {
        state.violated(format!("{} bootstraps a second cluster", pod.name));
    }
    let owner = state.histories[history].owner.clone();
    let to_restore = |spec: &Value| spec["bootstrap"]["restore"].is_object() || spec["bootstrap"]["adopt"].is_object();
    if state.memory.specs.get(&owner).is_some_and(to_restore) {
        state.violated(format!(
            "{} bootstraps an empty cluster instead of restoring one",
            pod.name
        ));
    }
}

/// A volume is restored from a backup: once, unless a user requested a rollback, and never while members run.
pub fn restored(state: &mut State, history: usize, pod: &Key) {
    let owner = state.histories[history].owner.clone();
    state.note(format!("etcd: {} restores a cluster", pod.name));
    let rolled_back = living(state, &owner).is_some_and(|one| one["status"]["rollBack"].is_object());
    let all = state.memory.founded.entry(owner.clone()).or_default();
    all.push(history);
    if all.len() > 1 && !rolled_back {
        state.violated(format!("{} restores over a bootstrapped cluster", pod.name));
    }
    let runs = |process: &super::Process| state.histories[process.history].owner == owner;
    if state.processes.values().any(runs) {
        state.violated(format!("{} restores while members run", pod.name));
    }
}

/// A member is started with `--force-new-cluster`.
pub fn forced(state: &mut State, old: usize, new: usize) {
    let lost = state.histories[old]
        .acknowledged
        .saturating_sub(state.histories[new].acknowledged);
    state.note(format!(
        "etcd: a new cluster was forced, {lost} acknowledged writes are lost"
    ));
    if has_quorum(state, old) {
        state.violated("a new cluster is forced while there is a quorum");
    }
    if state.processes.values().any(|process| process.history == old) {
        state.violated("a new cluster is forced while other members run");
    }
}

/// A serving member may be removed from the member list only if the declared number of serving members remains.
pub fn removing(state: &mut State, history: usize, id: u64, serving: &[u64]) {
    let one = &state.histories[history];
    let is_corrupt = one.alarms.iter().any(|alarm| alarm.kind == AlarmKind::Corrupt);
    let declared = replicas(state, &one.owner);
    let process = state
        .processes
        .values()
        .find(|process| process.history == history && process.member_id == id);
    let pod = process.and_then(|process| state.api.objects.get(&process.pod));
    let is_ending = pod.is_none_or(|pod| !pod["metadata"]["deletionTimestamp"].is_null());
    // Without a spare node, a complete cluster of at least three may make room for a replacement.
    let lacks_room = state
        .api
        .of_kind("Pod")
        .any(|(_, pod)| pod["spec"]["nodeName"].is_null() && pod["status"].to_string().contains("anti-affinity"));
    let makes_room = lacks_room && declared.is_some_and(|declared| serving.len() >= declared.max(3));
    if !is_corrupt
        && !is_ending
        && !makes_room
        && serving.contains(&id)
        && declared.is_some_and(|declared| serving.len() - 1 < declared)
    {
        let left = serving.len() - 1;
        state.violated(format!(
            "{id:x} is removed although it serves: {left} of {declared:?} members remain"
        ));
    }
}

/// A call changed the member list.
pub fn roster_changed(state: &mut State, history: usize, what: &str) {
    state.note(format!("etcd: {what}"));
    state.memory.changes_unseen += 1;
    if state.memory.changes_unseen > 1 && !state.memory.several_operators {
        state.violated(format!(
            "a second change without reading the member list in between: {what}"
        ));
    }
    let count = state.histories[history].members.len();
    let most = replicas(state, &state.histories[history].owner).map(|replicas| replicas + 1);
    if what.starts_with("added") && most.is_some_and(|most| count > most) {
        state.violated(format!(
            "{what}: {count} members, at most one more than declared is allowed"
        ));
    }
}

/// A member does not answer during a defragmentation, so that all others must be available.
pub fn defragmented(state: &mut State, history: usize, id: u64) {
    let one = &state.histories[history];
    let voters = one.voters().count();
    if voters > 1 && one.leader == Some(id) {
        state.violated(format!("{id:x} is defragmented while it is the leader"));
    }
    let one = &state.histories[history];
    let runs = |id: u64| {
        let mut all = state.processes.values();
        all.any(|process| process.history == history && process.member_id == id)
    };
    let away = one.voters().filter(|(other, _)| !runs(*other)).count();
    if away > 0 && !state.memory.several_operators {
        state.violated(format!("{id:x} is defragmented while {away} members are unavailable"));
    }
}

/// Users and roles must be recorded in the status before they are changed in etcd. Otherwise their deletion would go
/// unnoticed.
pub fn access_changed(state: &mut State, change: &AccessChange) {
    let (kind, name) = match change {
        AccessChange::AddUser { name, .. }
        | AccessChange::DeleteUser { name }
        | AccessChange::ChangePassword { name, .. }
        | AccessChange::GrantRole { user: name, .. }
        | AccessChange::RevokeRole { user: name, .. } => ("users", name),
        AccessChange::AddRole { name }
        | AccessChange::DeleteRole { name }
        | AccessChange::Grant { role: name, .. }
        | AccessChange::Revoke { role: name, .. } => ("roles", name),
    };
    if !is_kept(state, kind, name) && !state.memory.several_operators {
        state.violated(format!(
            "{}, but the status does not list it as managed",
            change.words()
        ));
    }
}

/// Checks all clusters, since simulations have only one.
fn is_kept(state: &State, kind: &str, name: &str) -> bool {
    let clusters = state.api.of_kind("EtcdCluster");
    let entries = clusters.flat_map(|(_, one)| super::kubelet::items(one, &format!("/status/access/{kind}")));
    entries.into_iter().any(|one| text(one, "/name") == name)
}

fn one_process_per_volume(state: &mut State) {
    let mut seen = BTreeMap::new();
    let mut twice = Vec::new();
    for process in state.processes.values() {
        if let Some(other) = seen.insert(&process.disk, &process.pod.name) {
            twice.push(format!("{} and {other} run on the same volume", process.pod.name));
        }
    }
    twice.into_iter().for_each(|what| state.violated(what));
}

/// Only one etcd cluster per EtcdCluster may have a quorum.
fn one_cluster_at_a_time(state: &mut State) {
    let alive: Vec<String> = (0..state.histories.len())
        .filter(|one| has_quorum(state, *one))
        .map(|one| state.histories[one].owner.clone())
        .collect();
    let distinct: BTreeSet<&String> = alive.iter().collect();
    if distinct.len() < alive.len() {
        state.violated("two etcd clusters have a quorum for one EtcdCluster");
    }
}
