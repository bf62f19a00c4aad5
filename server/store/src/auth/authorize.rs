//! What a caller may read and write: the permissions of all its roles, merged when a user or a role changes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use taffrail_proto::authpb::permission::Type;
use taffrail_proto::authpb::{Permission, Role, User};
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest, PutRequest, RequestOp, TxnRequest};

use super::keys::PermittedKeys;
use super::{Auth, AuthError, PermitError, ROOT};
use crate::StoreFailure;

/// What an authenticated caller may do.
#[derive(Clone, Copy)]
pub(crate) enum GrantedAccess<'a> {
    Full,
    Limited(&'a Rights),
}

impl GrantedAccess<'_> {
    pub(crate) fn read(self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        permitted(match self {
            Self::Full => true,
            Self::Limited(rights) => rights.read.contain(key, range_end),
        })
    }

    pub(crate) fn write(self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        permitted(match self {
            Self::Full => true,
            Self::Limited(rights) => rights.write.contain(key, range_end),
        })
    }

    pub(crate) fn is_full(self) -> bool {
        matches!(self, Self::Full)
    }
}

fn permitted(may: bool) -> Result<(), AuthError> {
    if may { Ok(()) } else { Err(AuthError::PermissionDenied) }
}

impl Auth {
    /// Returns what the caller may do, which is everything while authentication is disabled. The checks run in etcd's
    /// order: missing credentials, outdated auth revision, unknown user.
    pub(crate) fn access(&self, caller: &Caller) -> Result<GrantedAccess<'_>, AuthError> {
        if !self.enabled {
            return Ok(GrantedAccess::Full);
        }
        if caller.auth_revision == 0 {
            return Err(AuthError::UserEmpty);
        }
        if caller.auth_revision < self.revision {
            return Err(AuthError::OldRevision);
        }
        match self.users.get(caller.user.as_bytes()) {
            Some(known) if known.rights.is_root => Ok(GrantedAccess::Full),
            Some(known) => Ok(GrantedAccess::Limited(&known.rights)),
            None => Err(AuthError::PermissionDenied),
        }
    }

    /// Permits users that hold the role `root`. As in etcd, the caller's auth revision does not matter.
    pub fn permit_admin(&self, caller: &Caller) -> Result<(), AuthError> {
        if !self.enabled {
            return Ok(());
        }
        if caller.is_anonymous() {
            return Err(AuthError::UserEmpty);
        }
        let known = self.users.get(caller.user.as_bytes()).ok_or(AuthError::UserNotFound)?;
        permitted(known.rights.is_root)
    }

    /// Permits any user that was authenticated after the last change of users and roles.
    pub fn permit_user(&self, caller: &Caller) -> Result<(), AuthError> {
        if self.enabled && caller.is_anonymous() {
            return Err(AuthError::UserEmpty);
        }
        self.access(caller).map(drop)
    }

    /// Permits reading every key from `key` up to `range_end`, which mean the same as in a range request.
    pub fn permit_read(&self, caller: &Caller, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.access(caller)?.read(key, range_end)
    }

    /// Like [`Auth::permit_read`], for puts and deletes.
    pub fn permit_write(&self, caller: &Caller, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        self.access(caller)?.write(key, range_end)
    }
}

pub(crate) struct Rights {
    /// The user holds the role `root`, whatever permissions that role has.
    pub(super) is_root: bool,
    pub(super) read: PermittedKeys,
    pub(super) write: PermittedKeys,
}

impl Rights {
    /// A role without a record allows nothing.
    pub(super) fn of(user: &User, roles: &BTreeMap<Bytes, Role>) -> Self {
        let held = || user.roles.iter().filter_map(|name| roles.get(name.as_bytes()));
        let allowed = |permission_type| {
            PermittedKeys::new(
                held()
                    .flat_map(|role| &role.key_permission)
                    .filter(move |it| allows(it, permission_type)),
            )
        };
        Self {
            is_root: user.roles.iter().any(|name| name == ROOT),
            read: allowed(Type::Read),
            write: allowed(Type::Write),
        }
    }
}

fn allows(permission: &Permission, permission_type: Type) -> bool {
    [permission_type as i32, Type::Readwrite as i32].contains(&permission.perm_type)
}

pub(crate) type Permitted = Result<(), PermitError>;

/// The keys attached to a lease. Empty if the lease does not exist.
pub(crate) type Attached = Result<Vec<Bytes>, StoreFailure>;

pub(crate) struct PermissionCheck<'a, K> {
    access: GrantedAccess<'a>,
    attached: K,
    /// Leases whose keys may all be written. Remembered because a transaction may attach very many keys to one lease.
    writable: RefCell<BTreeSet<i64>>,
}

impl<'a, K> PermissionCheck<'a, K>
where
    K: Fn(i64) -> Attached,
{
    /// `attached` is not called for a caller with full access.
    pub(crate) fn new(access: GrantedAccess<'a>, attached: K) -> Self {
        Self {
            access,
            attached,
            writable: RefCell::default(),
        }
    }

    pub(crate) fn put(&self, request: &PutRequest) -> Permitted {
        self.access.write(&request.key, b"")?;
        if request.lease != 0 {
            self.lease(request.lease, true)?;
        }
        if request.prev_kv {
            self.access.read(&request.key, b"")?;
        }
        Ok(())
    }

    pub(crate) fn delete_range(&self, request: &DeleteRangeRequest) -> Permitted {
        self.access.write(&request.key, &request.range_end)?;
        if request.prev_kv {
            self.access.read(&request.key, &request.range_end)?;
        }
        Ok(())
    }

    pub(crate) fn txn(&self, request: &TxnRequest) -> Permitted {
        for compare in &request.compare {
            self.access.read(&compare.key, &compare.range_end)?;
        }
        let mut ops = request.success.iter().chain(&request.failure);
        ops.try_for_each(|op| self.op(op))
    }

    fn op(&self, op: &RequestOp) -> Permitted {
        match &op.request {
            Some(Request::RequestRange(range)) => Ok(self.access.read(&range.key, &range.range_end)?),
            Some(Request::RequestPut(put)) => self.put(put),
            Some(Request::RequestDeleteRange(delete)) => self.delete_range(delete),
            Some(Request::RequestTxn(nested)) => self.txn(nested),
            None => Ok(()),
        }
    }

    /// Checks every key attached to the lease.
    pub(crate) fn lease(&self, id: i64, write: bool) -> Permitted {
        if self.access.is_full() || self.writable.borrow().contains(&id) {
            return Ok(());
        }
        for key in (self.attached)(id)? {
            match write {
                true => self.access.write(&key, b"")?,
                false => self.access.read(&key, b"")?,
            }
        }
        if write {
            self.writable.borrow_mut().insert(id);
        }
        Ok(())
    }
}

/// An authenticated user, and the auth revision at which it was authenticated. The default is an anonymous caller, who
/// sent no credentials.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Caller {
    pub user: String,
    pub auth_revision: u64,
}

impl Caller {
    /// The user that the member acts as when it revokes an expired lease. This is as in etcd, because an anonymous
    /// caller may not revoke. The user `root` can neither be deleted nor lose its role while authentication is enabled.
    pub fn root(auth_revision: u64) -> Self {
        Self {
            user: ROOT.to_owned(),
            auth_revision,
        }
    }

    /// Returns the caller that a log entry names.
    pub(crate) fn of(request: &InternalRaftRequest) -> Self {
        request.header.as_ref().map_or_else(Self::default, |header| Self {
            user: header.username.clone(),
            auth_revision: header.auth_revision,
        })
    }

    pub(crate) fn is_anonymous(&self) -> bool {
        self.user.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn role(name: &'static str, permissions: &[(i32, &'static str)]) -> (Bytes, Role) {
        let key_permission = permissions.iter().map(|(perm_type, key)| Permission {
            perm_type: *perm_type,
            key: Bytes::from(*key),
            range_end: Bytes::new(),
        });
        let role = Role {
            name: name.into(),
            key_permission: key_permission.collect(),
        };
        (role.name.clone(), role)
    }

    fn user(roles: &[&str]) -> User {
        User {
            roles: roles.iter().map(|&role| role.to_owned()).collect(),
            ..User::default()
        }
    }

    #[test]
    fn readwrite_permits_both_and_an_unknown_kind_neither() {
        let roles = [role("one", &[(0, "r"), (1, "w"), (3, "n")]), role("two", &[(2, "b")])].into();
        let rights = Rights::of(&user(&["one", "two", "gone"]), &roles);
        for (key, read, write) in [
            ("r", true, false),
            ("w", false, true),
            ("b", true, true),
            ("n", false, false),
        ] {
            assert_eq!(rights.read.contain(key.as_bytes(), b""), read, "read {key}");
            assert_eq!(rights.write.contain(key.as_bytes(), b""), write, "write {key}");
        }
        assert!(!rights.is_root);
    }

    #[test]
    fn the_role_root_needs_no_record() {
        assert!(Rights::of(&user(&["a", "root"]), &BTreeMap::new()).is_root);
    }
}
