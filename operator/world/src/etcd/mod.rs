//! Members that follow the rules of etcd: bootstrap, joining, quorum, learners, removal and versions. Each etcd cluster
//! is one [`History`] with its log and member list. Every volume stores how much of the log it has.

mod access;
mod calls;
mod changes;
mod external;
mod handshake;
mod network;
mod outside;
mod raft;
mod start;

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use taffrail_etcd_client::{Alarm, AlarmKind, Permission};

pub use access::change;
pub use calls::FakeEtcd;
pub use external::External;
pub use raft::{has_quorum, tick};
pub use start::{lost_data_error, start};

use super::State;
use super::kubelet::{items, text};

/// An etcd cluster since its bootstrap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    pub cluster_id: u64,
    /// UID of the EtcdCluster whose member bootstrapped it.
    pub owner: String,
    pub members: BTreeMap<u64, Member>,
    pub removed: BTreeSet<u64>,
    /// IDs of the writes of clients, in ascending order.
    pub log: Vec<u64>,
    /// Number of acknowledged writes.
    pub acknowledged: usize,
    /// Writes that came from a backup. They count for the revision, but not for the raft index.
    pub restored_entries: usize,
    pub revision_bump: i64,
    pub leader: Option<u64>,
    pub term: u64,
    /// Minor version of the cluster.
    pub minor: Option<u64>,
    /// Target of a downgrade.
    pub downgrade: Option<u64>,
    pub alarms: BTreeSet<Alarm>,
    pub auth: bool,
    pub root_password: Option<String>,
    /// All users but root.
    pub users: BTreeMap<String, User>,
    pub roles: BTreeMap<String, BTreeSet<Permission>>,
    /// Bytes allocated and in use per member, if a test set them.
    pub sizes: BTreeMap<u64, (i64, i64)>,
    /// Bytes in use after a compaction.
    pub live_bytes: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct User {
    /// None for users that authenticate with a certificate.
    pub password: Option<String>,
    pub roles: BTreeSet<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// Empty until the member has started once.
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    pub is_learner: bool,
    /// Ticks during which the member was connected to the leader.
    pub fed_ticks: u32,
    /// Entries that the member has acknowledged to the present leader.
    pub matched: usize,
    /// That of the data directory with which the member first ran.
    pub incarnation: Option<u64>,
    /// Version that the member last reported.
    pub minor: Option<u64>,
}

impl History {
    pub fn voters(&self) -> impl Iterator<Item = (u64, &Member)> {
        self.members
            .iter()
            .filter(|(_, member)| !member.is_learner)
            .map(|(id, member)| (*id, member))
    }

    /// Returns the bytes that a member has allocated and uses.
    pub fn size(&self, id: u64) -> (i64, i64) {
        self.sizes.get(&id).copied().unwrap_or((20_480, 20_480))
    }

    pub fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }
}

/// Returns the UID of the EtcdCluster that an object belongs to, from its label or its chain of owners.
pub fn owner(state: &State, object: &Value) -> String {
    if let Some(label) = object["metadata"]["labels"][taffrail_crds::CLUSTER_UID].as_str() {
        return label.to_owned();
    }
    let Some(owner) = items(object, "/metadata/ownerReferences").first() else {
        return String::new();
    };
    let uid = text(owner, "/uid");
    let mut objects = state.api.objects.values();
    match objects.find(|one| text(one, "/metadata/uid") == uid) {
        Some(above) if text(owner, "/kind") != "EtcdCluster" => self::owner(state, above),
        _ => uid.to_owned(),
    }
}

/// Result of the readiness probe: the process runs, is in the member list and knows a leader.
pub fn is_ready(state: &State, pod_uid: &str) -> bool {
    if let Some(ready) = &state.ready_outside {
        return ready.contains(pod_uid);
    }
    let process = &state.processes[pod_uid];
    let history = &state.histories[process.history];
    let in_touch = history
        .leader
        .is_some_and(|leader| network::in_touch(state, process, leader));
    // Check `data_corruption` of /readyz: with this alarm no member is ready, whichever member it names.
    let corrupt = history.alarms.iter().any(|alarm| alarm.kind == AlarmKind::Corrupt);
    // Check `non_learner` of /readyz.
    let votes = history
        .members
        .get(&process.member_id)
        .is_some_and(|member| !member.is_learner);
    in_touch && !corrupt && votes
}

/// FNV-1a. IDs are derived from URLs.
pub fn hash(parts: &[String]) -> u64 {
    let bytes = parts.iter().flat_map(|part| part.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    })
}
