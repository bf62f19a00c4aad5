//! Requests that need different permissions.

use bytes::Bytes;
use taffrail_e2e::requests::{With, delete_range, op, put, range, version_is, watch_range};
use taffrail_e2e::{Client, users};
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use taffrail_proto::etcdserverpb::request_op::Request as Op;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use tonic::Status;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Range {
        key: Bytes,
        end: Bytes,
    },
    Put {
        key: Bytes,
        lease: i64,
        prev_kv: bool,
    },
    Delete {
        key: Bytes,
        end: Bytes,
        prev_kv: bool,
    },
    /// The comparisons always hold.
    Txn {
        compares: Vec<(Bytes, Bytes)>,
        ops: Vec<Request>,
    },
    Watch {
        key: Bytes,
        end: Bytes,
    },
    Revoke(i64),
    KeepAlive(i64),
    TimeToLive(i64, bool),
    Leases,
    Status,
    Alarms,
    Members,
    HashKv,
    Hash,
    MoveLeader,
    AuthStatus,
    AddUser,
    Users,
    Roles,
    User(String),
    Role(String),
}

/// The result without anything that differs between two members.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    Ok,
    Refused(tonic::Code, String),
}

impl Outcome {
    /// Returns the error text without etcd's prefix.
    pub fn refusal(&self) -> Option<&str> {
        match self {
            Outcome::Ok => None,
            Outcome::Refused(_, text) => Some(text.split_once("etcdserver: ").map_or(text, |(_, text)| text)),
        }
    }
}

fn outcome<T>(result: Result<T, Status>) -> Outcome {
    match result {
        Ok(_) => Outcome::Ok,
        Err(status) => Outcome::Refused(status.code(), status.message().to_owned()),
    }
}

impl Request {
    pub async fn send(&self, client: &Client) -> Outcome {
        let (mut lease, mut maintenance, mut auth) = (client.lease(), client.maintenance(), client.auth());
        match self {
            Request::Range { .. } | Request::Put { .. } | Request::Delete { .. } | Request::Txn { .. } => {
                let mut kv = client.kv();
                match self.op() {
                    Op::RequestRange(range) => outcome(kv.range(range).await),
                    Op::RequestPut(put) => outcome(kv.put(put).await),
                    Op::RequestDeleteRange(delete) => outcome(kv.delete_range(delete).await),
                    Op::RequestTxn(txn) => outcome(kv.txn(txn).await),
                }
            }
            Request::Watch { key, end } => watch(client, key, end).await,
            Request::Revoke(id) => outcome(lease.lease_revoke(pb::LeaseRevokeRequest { id: *id }).await),
            Request::KeepAlive(id) => outcome(client.try_keep_alive(*id).await),
            Request::TimeToLive(id, keys) => {
                let request = pb::LeaseTimeToLiveRequest { id: *id, keys: *keys };
                outcome(lease.lease_time_to_live(request).await)
            }
            Request::Leases => outcome(lease.lease_leases(pb::LeaseLeasesRequest {}).await),
            Request::Members => outcome(client.cluster().member_list(pb::MemberListRequest::default()).await),
            Request::Status => outcome(maintenance.status(pb::StatusRequest {}).await),
            Request::Alarms => outcome(maintenance.alarm(pb::AlarmRequest::default()).await),
            Request::HashKv => outcome(maintenance.hash_kv(pb::HashKvRequest::default()).await),
            Request::Hash => outcome(maintenance.hash(pb::HashRequest {}).await),
            Request::MoveLeader => outcome(maintenance.move_leader(pb::MoveLeaderRequest::default()).await),
            Request::AuthStatus => outcome(auth.auth_status(pb::AuthStatusRequest {}).await),
            // It exists already.
            Request::AddUser => outcome(auth.user_add(users::user("root", "root")).await),
            Request::Users => outcome(auth.user_list(pb::AuthUserListRequest {}).await),
            Request::Roles => outcome(auth.role_list(pb::AuthRoleListRequest {}).await),
            Request::User(name) => outcome(auth.user_get(pb::AuthUserGetRequest { name: name.clone() }).await),
            Request::Role(role) => outcome(auth.role_get(pb::AuthRoleGetRequest { role: role.clone() }).await),
        }
    }

    fn op(&self) -> Op {
        match self {
            Request::Range { key, end } => Op::RequestRange(range(key.clone(), end.clone())),
            Request::Put { key, lease, prev_kv } => Op::RequestPut(put(key.clone(), "v").with(|put| {
                put.lease = *lease;
                put.prev_kv = *prev_kv;
            })),
            Request::Delete { key, end, prev_kv } => {
                let delete = delete_range(key.clone(), end.clone());
                Op::RequestDeleteRange(delete.with(|delete| delete.prev_kv = *prev_kv))
            }
            Request::Txn { compares, ops } => Op::RequestTxn(pb::TxnRequest {
                compare: compares.iter().map(|(key, end)| always(key, end)).collect(),
                success: ops.iter().map(|request| op(request.op())).collect(),
                failure: Vec::new(),
            }),
            other => unreachable!("{other:?} is no operation on keys"),
        }
    }
}

/// A comparison that holds for all keys, even those that do not exist.
fn always(key: &Bytes, end: &Bytes) -> pb::Compare {
    version_is(key.clone(), 0).with(|compare| {
        compare.result = CompareResult::Greater.into();
        compare.range_end = end.clone();
        compare.target_union = Some(TargetUnion::Version(-1));
    })
}

async fn watch(client: &Client, key: &Bytes, end: &Bytes) -> Outcome {
    let mut stream = client.watch().await;
    stream.send(RequestUnion::CreateRequest(watch_range(key.clone(), end.clone(), 0)));
    let created = stream.next().await;
    assert!(created.created);
    match created.canceled {
        // The stream stays open, so there is a text but no code.
        true => Outcome::Refused(tonic::Code::Ok, created.cancel_reason),
        false => Outcome::Ok,
    }
}
