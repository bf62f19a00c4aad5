//! A simple model of authorization, which checks every permission for every key that matters.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use taffrail_proto::authpb::Permission;
use taffrail_proto::authpb::permission::Type;

use crate::request::Request;

pub const ROOT: &str = "root";

#[derive(Debug, Default)]
pub struct Model {
    pub users: BTreeMap<String, BTreeSet<String>>,
    pub roles: BTreeMap<String, Vec<Permission>>,
    /// The keys of each lease.
    pub attached: BTreeMap<i64, BTreeSet<Bytes>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    User(String),
    Anonymous,
    InvalidToken,
}

impl Model {
    /// Returns the text with which the request is refused because of its caller, without etcd's prefix.
    pub fn refusal(&self, caller: &Caller, request: &Request) -> Option<&'static str> {
        let user = match caller {
            Caller::InvalidToken => return Some("invalid auth token"),
            Caller::Anonymous if *request == Request::AuthStatus => return None,
            Caller::Anonymous => return Some("user name is empty"),
            Caller::User(user) => user,
        };
        (!self.allows(user, request)).then_some("permission denied")
    }

    fn allows(&self, user: &str, request: &Request) -> bool {
        if self.users[user].contains(ROOT) {
            return true;
        }
        let may = |kind, key: &Bytes, end: &Bytes| self.may(user, kind, key, end);
        let (read, write) = (Type::Read, Type::Write);
        match request {
            Request::Range { key, end } | Request::Watch { key, end } => may(read, key, end),
            Request::Put { key, lease, prev_kv } => {
                let nothing = Bytes::new();
                let attached = self.attached.get(lease);
                may(write, key, &nothing)
                    && (!prev_kv || may(read, key, &nothing))
                    && attached.is_none_or(|keys| keys.iter().all(|key| may(write, key, &nothing)))
            }
            Request::Delete { key, end, prev_kv } => may(write, key, end) && (!prev_kv || may(read, key, end)),
            Request::Txn { compares, ops } => {
                compares.iter().all(|(key, end)| may(read, key, end)) && ops.iter().all(|op| self.allows(user, op))
            }
            Request::Revoke(lease) | Request::KeepAlive(lease) => self.may_all(user, write, *lease),
            Request::TimeToLive(lease, keys) => !keys || self.may_all(user, read, *lease),
            Request::Leases => self.attached.keys().all(|lease| self.may_all(user, read, *lease)),
            Request::Status | Request::Alarms | Request::Members | Request::AuthStatus => true,
            Request::HashKv
            | Request::Hash
            | Request::Users
            | Request::Roles
            | Request::MoveLeader
            | Request::AddUser => false,
            Request::User(name) => name == user,
            Request::Role(role) => self.users[user].contains(role),
        }
    }

    fn may_all(&self, user: &str, kind: Type, lease: i64) -> bool {
        let keys = self.attached.get(&lease).into_iter().flatten();
        keys.into_iter().all(|key| self.may(user, kind, key, &Bytes::new()))
    }

    /// Checks only the ends of permissions and the keys after them, because nothing changes between two ends.
    fn may(&self, user: &str, kind: Type, key: &Bytes, end: &Bytes) -> bool {
        let roles = self.users[user].iter().filter_map(|role| self.roles.get(role));
        let is_kind = |permission: &&Permission| [kind, Type::Readwrite].contains(&permission.perm_type());
        let permissions: Vec<&Permission> = roles.flatten().filter(is_kind).collect();
        let ends = permissions
            .iter()
            .flat_map(|p| [p.key.clone(), after(&p.key), p.range_end.clone()]);
        let mut points = ends.chain([key.clone()]).filter(|point| lies_in(point, key, end));
        points.all(|point| permissions.iter().any(|p| lies_in(&point, &p.key, &p.range_end)))
    }
}

/// Returns the next key.
fn after(key: &Bytes) -> Bytes {
    [key, &b"\0"[..]].concat().into()
}

fn lies_in(point: &Bytes, key: &Bytes, end: &Bytes) -> bool {
    match end.as_ref() {
        b"" => point == key,
        b"\0" => point >= key,
        end => point >= key && point.as_ref() < end,
    }
}
