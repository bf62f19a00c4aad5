//! The operator's client of etcd members. It uses only etcd's public API, so that the operator can run any etcd.
//!
//! Input: a member's endpoint and credentials. Output: the response, or why there is none. Invariant: a write that may
//! have had an effect is never repeated here. The caller must observe the state first.

mod access;
mod calls;
mod channels;
mod client;
mod convert;
mod data;
mod http;
mod refusal;

use std::collections::BTreeSet;
use std::time::Duration;

use async_trait::async_trait;
use taffrail_proto::agreements::{ADOPTION_IDS, DISK_IS_FULL};

pub use access::{AccessChange, Permission, PermissionKind};
pub use channels::Connecting;
pub use client::MemberClient;
pub use data::{DataError, KeyCount, SnapshotDownload};

/// Endpoint of one member.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Endpoint {
    /// URL with the address to connect to, for example `https://10.244.0.7:2379`.
    pub url: String,
    /// The name that the member's certificate must have.
    pub server_name: String,
}

impl Endpoint {
    /// An endpoint without TLS.
    pub fn plain(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            server_name: String::new(),
        }
    }
}

/// Credentials for members.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct ClientCredentials {
    pub tls: Option<ClientTls>,
    /// User name and password, from which the client gets auth tokens.
    pub user: Option<(String, String)>,
}

/// Where requests are sent, and the credentials for them. A request goes to one endpoint after the other until one
/// answers.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct EtcdSession {
    pub credentials: ClientCredentials,
    pub endpoints: Vec<Endpoint>,
}

impl EtcdSession {
    pub fn new(credentials: &ClientCredentials, endpoints: &[Endpoint]) -> Self {
        Self {
            credentials: credentials.clone(),
            endpoints: endpoints.to_vec(),
        }
    }

    /// Returns a session with the same credentials and only this member.
    pub fn at(&self, member: &Endpoint) -> Self {
        Self::new(&self.credentials, std::slice::from_ref(member))
    }

    /// Returns the first endpoint.
    pub fn member(&self) -> EtcdResult<&Endpoint> {
        let no_member = || EtcdError::Unreachable("there is no member to call".into());
        self.endpoints.first().ok_or_else(no_member)
    }
}

/// A session without credentials.
impl<const N: usize> From<[Endpoint; N]> for EtcdSession {
    fn from(endpoints: [Endpoint; N]) -> Self {
        Self::new(&ClientCredentials::default(), &endpoints)
    }
}

/// Client certificate and trusted CAs in PEM format.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct ClientTls {
    pub authorities: String,
    pub certificate: String,
    pub key: String,
}

impl ClientTls {
    /// Returns whether only the server has a certificate.
    pub fn is_anonymous(&self) -> bool {
        self.certificate.is_empty() && self.key.is_empty()
    }
}

/// The status that one member reports. Reading it needs no quorum.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct MemberFacts {
    pub member_id: u64,
    pub cluster_id: u64,
    /// The etcd version that the member reports, for example `3.6.17`.
    pub version: String,
    /// 0 if the member knows no leader.
    pub leader_id: u64,
    pub is_learner: bool,
    pub raft_term: u64,
    /// Index of the last entry in its log.
    pub raft_index: u64,
    pub raft_applied_index: u64,
    pub revision: i64,
    pub db_size_bytes: i64,
    pub db_size_in_use_bytes: i64,
    /// The field `errors` of Status: `etcdserver: no leader`, alarms.
    pub errors: Vec<String>,
    /// The cluster version, which determines the usable features. Empty if the member does not report it.
    pub storage_version: String,
}

impl MemberFacts {
    /// Returns whether the two follow different leaders. Outside of an election, that means a split brain.
    pub fn disagrees_with(&self, other: &Self) -> bool {
        self.leader_id != other.leader_id && self.leader_id != 0 && other.leader_id != 0
    }

    pub fn is_disk_full(&self) -> bool {
        self.errors.iter().any(|error| error == DISK_IS_FULL)
    }

    /// Returns the members with corrupt data. Status reports their alarms as `memberID:NUMBER alarm:CORRUPT`.
    /// The number of spaces differs between builds of etcd, and it leaves out the member 0.
    pub fn corrupt(&self) -> impl Iterator<Item = u64> {
        self.errors
            .iter()
            .filter_map(|error| match error.trim().strip_suffix("alarm:CORRUPT")?.trim() {
                "" => Some(0),
                member => member.strip_prefix("memberID:")?.parse().ok(),
            })
    }
}

/// etcd's member list, read with a quorum.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct MemberList {
    pub cluster_id: u64,
    pub members: Vec<ListedMember>,
}

impl MemberList {
    pub fn find(&self, peer_url: &str) -> Option<&ListedMember> {
        self.members
            .iter()
            .find(|one| one.peer_urls.iter().any(|url| url == peer_url))
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ListedMember {
    pub id: u64,
    /// Empty until the member has started once.
    pub name: String,
    pub peer_urls: Vec<String>,
    pub client_urls: Vec<String>,
    pub is_learner: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum AlarmKind {
    NoSpace,
    Corrupt,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Alarm {
    pub member_id: u64,
    pub kind: AlarmKind,
}

impl Alarm {
    /// Returns whether `taffrail adopt` has raised this, so that the cluster refuses writes.
    pub fn is_of_adoption(&self) -> bool {
        ADOPTION_IDS.contains(&self.member_id)
    }

    /// Returns whether etcd found that data differ between members but could not tell which member is wrong.
    pub fn is_unattributed(&self) -> bool {
        self.kind == AlarmKind::Corrupt && self.member_id == 0
    }
}

/// Hash of all keys and their history at one revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DataHash {
    pub hash: u32,
    /// Hashes are only comparable if this value is the same.
    pub compact_revision: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Downgrade {
    Validate,
    Enable,
    Cancel,
}

/// Why a call to a member failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EtcdError {
    /// There was no connection, or it broke. The call may have had an effect.
    #[error("cannot be reached: {0}")]
    Unreachable(String),
    /// There was no response in time. The call may have had an effect.
    #[error("did not answer within {0} s")]
    TimedOut(u64),
    /// The member's certificate or the client's was not accepted.
    #[error("TLS: {0}")]
    Tls(String),
    /// There is no leader, or it has no quorum.
    #[error("no quorum: {0}")]
    NoQuorum(String),
    /// The user, password, token or permission was refused.
    #[error("access denied: {0}")]
    Denied(String),
    /// There is no such member. Counts as success when removing it.
    #[error("no such member")]
    MemberNotFound,
    /// The member list already contains the peer URL.
    #[error("the peer URL is already in etcd's member list")]
    PeerUrlExists,
    /// There is a learner already, and etcd allows only one.
    #[error("there is already a learner")]
    TooManyLearners,
    #[error("the learner is not yet in sync with the leader")]
    LearnerNotReady,
    /// The member is already a voter. Counts as success when promoting it.
    #[error("it is already a voter")]
    NotLearner,
    /// etcd refused the change because it would endanger the quorum, or because a member has just started.
    #[error("etcd refuses: {0}")]
    Unhealthy(String),
    /// Any other error, with etcd's text.
    #[error("{0}")]
    Refused(String),
}

pub type EtcdResult<T> = Result<T, EtcdError>;

/// The etcd API as the operator uses it. For a call that concerns one member, the session has only that endpoint. The
/// default implementations are for test doubles that implement only a part of the API.
#[async_trait]
pub trait Etcd: Send + Sync {
    /// Maintenance.Status of one member.
    async fn facts(&self, session: &EtcdSession) -> EtcdResult<MemberFacts>;
    /// Cluster.MemberList, linearizable.
    async fn member_list(&self, _session: &EtcdSession) -> EtcdResult<MemberList> {
        unsupported()
    }
    /// Cluster.MemberList as one member knows it, which may be outdated. Learners refuse it.
    async fn listed(&self, _session: &EtcdSession) -> EtcdResult<MemberList> {
        unsupported()
    }
    /// Cluster.MemberAdd as a learner. Returns the member ID.
    async fn add_learner(&self, _session: &EtcdSession, _peer_url: &str) -> EtcdResult<u64> {
        unsupported()
    }
    async fn promote(&self, _session: &EtcdSession, _member_id: u64) -> EtcdResult<()> {
        unsupported()
    }
    async fn remove(&self, _session: &EtcdSession, _member_id: u64) -> EtcdResult<()> {
        unsupported()
    }
    /// Maintenance.MoveLeader. Only the leader accepts it.
    async fn move_leader(&self, _session: &EtcdSession, _to_member_id: u64) -> EtcdResult<()> {
        unsupported()
    }
    async fn alarms(&self, _session: &EtcdSession) -> EtcdResult<Vec<Alarm>> {
        unsupported()
    }
    async fn disarm(&self, _session: &EtcdSession, _alarm: Alarm) -> EtcdResult<()> {
        unsupported()
    }
    /// Maintenance.Downgrade. `version` has the form `3.5.0`.
    async fn downgrade(&self, _session: &EtcdSession, _action: Downgrade, _version: &str) -> EtcdResult<()> {
        unsupported()
    }
    /// The cluster version from `/version` of one member, for example `3.6.0`.
    async fn cluster_version(&self, _session: &EtcdSession) -> EtcdResult<String> {
        unsupported()
    }
    /// `/readyz` on the metrics port (plain HTTP, `http://ADDRESS:2381`). The error contains the failed checks.
    async fn ready(&self, _metrics_url: &str) -> EtcdResult<()> {
        unsupported()
    }
    /// Returns the members that the member with this metrics URL is connected to.
    async fn connected_peers(&self, _metrics_url: &str) -> EtcdResult<BTreeSet<u64>> {
        unsupported()
    }
    /// Returns the page `/status` of a pod that adopts a cluster or stores changes, which is JSON.
    async fn status_page(&self, _status_url: &str) -> EtcdResult<String> {
        unsupported()
    }
    /// Maintenance.HashKV of one member. Learners refuse it.
    async fn data_hash(&self, _session: &EtcdSession, _revision: i64) -> EtcdResult<DataHash> {
        unsupported()
    }
    /// Returns whether authentication is enabled.
    async fn auth_enabled(&self, session: &EtcdSession) -> EtcdResult<bool>;
    /// Ensures that the user root exists, with the role root and this password.
    async fn set_root(&self, session: &EtcdSession, password: &str) -> EtcdResult<()>;
    async fn enable_auth(&self, session: &EtcdSession) -> EtcdResult<()>;
    async fn disable_auth(&self, session: &EtcdSession) -> EtcdResult<()>;
    /// Returns whether etcd accepts the user name and password (Auth.Authenticate).
    async fn authenticates(&self, session: &EtcdSession, name: &str, password: &str) -> EtcdResult<bool>;
    /// Returns whether the endpoint accepts a TLS connection with `tls`. The rotation of CAs depends on it. `url` may
    /// be a client or a peer URL.
    async fn trusts(&self, _tls: &ClientTls, _at: &Endpoint) -> EtcdResult<bool> {
        unsupported()
    }
    /// Maintenance.Defragment of one member. A stock etcd answers nothing else in the meantime. `patience` replaces the
    /// usual deadline.
    async fn defragment(&self, _session: &EtcdSession, _patience: Duration) -> EtcdResult<()> {
        unsupported()
    }
    /// KV.Compact. Succeeds as well if the revision was compacted before.
    async fn compact(&self, _session: &EtcdSession, _revision: i64) -> EtcdResult<()> {
        unsupported()
    }
    /// Returns the roles of a user, or None if the user does not exist.
    async fn user(&self, session: &EtcdSession, name: &str) -> EtcdResult<Option<BTreeSet<String>>>;
    /// Returns the permissions of a role, or None if the role does not exist.
    async fn role(&self, _session: &EtcdSession, _name: &str) -> EtcdResult<Option<BTreeSet<Permission>>> {
        unsupported()
    }
    /// Changes users and roles. Removing what does not exist succeeds; adding what exists fails.
    async fn change_access(&self, _session: &EtcdSession, _change: &AccessChange) -> EtcdResult<()> {
        unsupported()
    }
}

fn unsupported<T>() -> EtcdResult<T> {
    Err(EtcdError::Refused("not supported".into()))
}

#[cfg(test)]
mod tests {
    #[test]
    fn corrupt_members_are_found_however_etcd_prints_them() {
        let errors = [
            "memberID:1 alarm:CORRUPT ",
            "memberID:2  alarm:CORRUPT",
            "alarm:CORRUPT",
            "memberID:3 alarm:NOSPACE",
        ];
        let facts = super::MemberFacts {
            errors: errors.map(String::from).into(),
            ..Default::default()
        };
        assert_eq!(facts.corrupt().collect::<Vec<_>>(), [1, 2, 0]);
    }
}
