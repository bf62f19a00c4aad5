//! Types that enter and leave the store: log entries, and the result of applying them.

use bytes::Bytes;
use prost::Message;
use taffrail_proto::etcdserverpb::{
    AlarmResponse, CompactionResponse, DeleteRangeResponse, InternalRaftRequest, LeaseGrantResponse,
    LeaseRevokeResponse, PutResponse, TxnResponse,
};
use taffrail_proto::mvccpb::Event;

use crate::{ApplyError, UnreadTxn};

/// A position in the raft log. It is stored in the same batch as the data produced by the log up to this entry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub term: u64,
    pub index: u64,
}

impl Position {
    pub const fn new(term: u64, index: u64) -> Self {
        Position { term, index }
    }
}

/// One committed log entry.
#[derive(Debug, Clone)]
pub struct Entry {
    pub position: Position,
    pub content: Content,
}

impl Entry {
    /// Returns an entry that contains the encoded request.
    pub fn request(position: Position, request: impl Into<InternalRaftRequest>) -> Self {
        let content = Content::Request(request.into().encode_to_vec().into());
        Entry { position, content }
    }
}

/// What a log entry carries.
#[derive(Debug, Clone)]
pub enum Content {
    /// The first entry of a new leader. It changes only the position.
    Blank,
    /// An encoded `InternalRaftRequest`.
    Request(Bytes),
    /// The membership record of the consensus layer. The store keeps it without interpreting it.
    Membership(Bytes),
}

/// The result of applying one entry.
#[derive(Debug, Clone)]
pub struct Applied {
    pub position: Position,
    /// The store's revision after this entry.
    pub revision: i64,
    pub answer: ApplyResult,
    /// Changes of keys in order of (main, sub) revision, all with the same main revision. `prev_kv` is always set if
    /// there was a previous version. `kv` of a deletion has only key and mod_revision.
    pub events: Vec<Event>,
}

/// A refused request is an answer, not a failure of the store: every member refuses it in the same way.
pub type ApplyResult = Result<Response, ApplyError>;

/// The answer to a request. Its header has only the revision; the member that serves the client adds the rest.
#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    /// For entries that no client waits for: blank, membership, attributes, versions.
    Nothing,
    Put(PutResponse),
    DeleteRange(DeleteRangeResponse),
    Txn(TxnResponse),
    UnreadTxn(Box<UnreadTxn>),
    Compaction(CompactionResponse),
    LeaseGrant(LeaseGrantResponse),
    /// `id` is the ID of the lease.
    LeaseRevoke {
        id: i64,
        answer: LeaseRevokeResponse,
    },
    LeaseCheckpoint,
    Alarm(AlarmResponse),
    /// Users, roles or the enabled flag now match the request. The wire messages have only a header.
    Auth,
    /// The user may receive the token, which is valid from `auth_revision` on. `index` is that of the entry. `password`
    /// is the hash at this entry: the token must become invalid when the hash changes, and later entries may change it.
    Authenticated {
        user: String,
        password: Bytes,
        auth_revision: u64,
        simple_token: String,
        index: u64,
    },
}
