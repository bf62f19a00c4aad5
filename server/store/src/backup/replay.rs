//! Applies an entry of etcd's log with the result that it had in etcd (etcdserver/apply).
//!
//! The log records requests, not their results, and does not say which release wrote it. Where all releases agree and
//! the applier has another rule, the request is adapted. Where releases differ, or the store cannot represent the
//! result, the replay stops.

use std::collections::BTreeSet;

use bytes::Bytes;
use prost::Message;
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{AuthRoleGrantPermissionRequest, InternalRaftRequest, TxnRequest};

use super::member::MigrateError;
use super::wal::{EtcdContent, EtcdEntry};
use crate::{Applied, Applier, ApplyError, Auth, Caller, Content, Entry, Lease, ROOT, StoreFailure, View};

/// What is known about the etcd that wrote the log.
pub(super) struct EtcdRules {
    pub lease_ttl_min_s: i64,
    /// The patch releases of 3.4 and 3.5 changed several rules of authorization.
    pub may_predate_3_6: bool,
}

impl EtcdRules {
    /// `before` is the state before this entry.
    pub fn apply(&self, entry: EtcdEntry, before: &View, applier: &mut Applier) -> Result<(), MigrateError> {
        let EtcdEntry { position, content } = entry;
        let stop = |why: String| MigrateError::Entry {
            index: position.index,
            why,
        };
        let request = match content {
            EtcdContent::Request(bytes) => decode_change(bytes).map_err(stop)?,
            EtcdContent::Configuration(_) => None,
        };
        let Some(mut request) = request else {
            applier.apply(&[Entry {
                position,
                content: Content::Blank,
            }])?;
            return Ok(());
        };
        self.adapt(&mut request, before)?;
        let applied = applier.apply(&[Entry::request(position, request.clone())])?;
        let doubt = applied
            .iter()
            .find_map(|applied| self.doubt(&request, before.auth(), applied));
        doubt.map_or(Ok(()), |why| Err(stop(why.to_owned())))
    }

    fn adapt(&self, request: &mut InternalRaftRequest, before: &View) -> Result<(), StoreFailure> {
        if let Some(grant) = &mut request.lease_grant {
            grant.ttl = grant.ttl.max(self.lease_ttl_min_s);
        }
        // Once these are in its log, etcd applies them for any caller.
        let is_unchecked = match &request.lease_revoke {
            Some(revoke) => before.lease_keys(revoke.id)?.is_empty(),
            None => request.lease_grant.is_some() || request.compaction.is_some() || request.alarm.is_some(),
        };
        if is_unchecked {
            let header = request.header.get_or_insert_default();
            (header.username, header.auth_revision) = (ROOT.to_owned(), before.auth().revision());
        }
        Ok(())
    }

    /// Returns why etcd may have come to another result.
    fn doubt<'a>(&self, request: &InternalRaftRequest, auth: &Auth, applied: &'a Applied) -> Option<&'a str> {
        const PERMISSIONS: &str = "releases of etcd differ in whether they permit it";
        let caller = Caller::of(request);
        match (&applied.answer, &request.txn) {
            (Err(ApplyError::Malformed(why)), _) => Some(why),
            (Err(ApplyError::Auth(_)), _) if self.may_predate_3_6 => Some(PERMISSIONS),
            (Err(ApplyError::Auth(_)), Some(txn)) => passes_common_checks(txn, auth, &caller).then_some(PERMISSIONS),
            (Err(ApplyError::Compacted(_) | ApplyError::FutureRevision(_)), Some(_)) => {
                Some("a read in this transaction fails, and some releases of etcd apply its writes when they restart")
            }
            (Err(ApplyError::NoSpace(_)), Some(txn))
                if !operations(txn).any(|op| matches!(op, Request::RequestPut(_))) =>
            {
                Some("releases of etcd differ in whether NOSPACE blocks a nested transaction")
            }
            (Err(_), _) => None,
            (Ok(_), Some(_)) => changes_a_key_twice(applied).then_some("this transaction changes a key twice"),
            (Ok(_), None) if request.lease_revoke.is_some() => {
                (self.may_predate_3_6 && auth.permit_user(&caller).is_err()).then_some(PERMISSIONS)
            }
            (Ok(_), None) => {
                let grant = request.auth_role_grant_permission.as_ref()?;
                duplicates_permission(grant, auth).then_some("etcd may store this permission twice")
            }
        }
    }
}

/// Returns the operations of both branches, without those of nested transactions.
fn operations(txn: &TxnRequest) -> impl Iterator<Item = &Request> {
    txn.success
        .iter()
        .chain(&txn.failure)
        .filter_map(|op| op.request.as_ref())
}

/// Returns whether the checks that all releases make permit the transaction. Some releases do not check nested
/// transactions, the lease and `prev_kv` of a put, or, when they restart, reads.
fn passes_common_checks(txn: &TxnRequest, auth: &Auth, caller: &Caller) -> bool {
    let compares = txn
        .compare
        .iter()
        .map(|compare| auth.permit_read(caller, &compare.key, &compare.range_end));
    let writes = operations(txn).map(|op| match op {
        Request::RequestPut(put) => auth.permit_write(caller, &put.key, b""),
        Request::RequestDeleteRange(delete) => auth.permit_write(caller, &delete.key, &delete.range_end),
        Request::RequestRange(_) | Request::RequestTxn(_) => Ok(()),
    });
    compares.chain(writes).all(|permitted| permitted.is_ok())
}

fn changes_a_key_twice(applied: &Applied) -> bool {
    let mut seen = BTreeSet::new();
    applied
        .events
        .iter()
        .flat_map(|event| &event.kv)
        .any(|kv| !seen.insert(&kv.key))
}

/// etcd replaces a permission only if it is the first with its key, and its sort is not stable.
fn duplicates_permission(grant: &AuthRoleGrantPermissionRequest, auth: &Auth) -> bool {
    auth.role(&grant.name)
        .zip(grant.perm.as_ref())
        .is_some_and(|(role, granted)| {
            let same_key = || role.key_permission.iter().filter(|held| held.key == granted.key);
            same_key().count() > 1 && same_key().any(|held| held.range_end == granted.range_end)
        })
}

/// Returns None for a request that changes nothing that is taken over. A new kind does not compile until it is named.
fn decode_change(bytes: Bytes) -> Result<Option<InternalRaftRequest>, String> {
    if bytes.is_empty() || is_v2_request(&bytes) {
        return Ok(None);
    }
    let request = InternalRaftRequest::decode(bytes).map_err(|why| why.to_string())?;
    let InternalRaftRequest {
        header: _,
        id: _,
        put: _,
        delete_range: _,
        txn: _,
        compaction: _,
        lease_grant,
        lease_revoke: _,
        lease_checkpoint: _,
        alarm: _,
        auth_enable: _,
        auth_disable: _,
        auth_user_add,
        auth_user_delete: _,
        auth_user_change_password,
        auth_user_grant_role: _,
        auth_user_revoke_role: _,
        auth_role_add: _,
        auth_role_delete: _,
        auth_role_grant_permission: _,
        auth_role_revoke_permission: _,
        range,
        authenticate,
        auth_status,
        auth_user_get,
        auth_user_list,
        auth_role_get,
        auth_role_list,
        cluster_version_set,
        cluster_member_attr_set,
        downgrade_info_set,
        downgrade_version_test,
    } = &request;
    let added = auth_user_add.iter().map(|add| (&add.password, &add.hashed_password));
    let changed = auth_user_change_password
        .iter()
        .map(|change| (&change.password, &change.hashed_password));
    if added
        .chain(changed)
        .any(|(plain, hashed)| !plain.is_empty() && hashed.is_empty())
    {
        return Err("it carries a password that etcd 3.4 hashes when it starts".to_owned());
    }
    let is_query = range.is_some()
        || authenticate.is_some()
        || auth_status.is_some()
        || auth_user_get.is_some()
        || auth_user_list.is_some()
        || auth_role_get.is_some()
        || auth_role_list.is_some();
    let is_about_old_members = cluster_version_set.is_some()
        || cluster_member_attr_set.is_some()
        || downgrade_info_set.is_some()
        || downgrade_version_test.is_some();
    let is_refused = lease_grant.is_some_and(|grant| grant.ttl > Lease::TTL_MAX_S);
    Ok((!is_query && !is_about_old_members && !is_refused).then_some(request))
}

/// Returns whether this is a request of the v2 API. etcd up to 3.5 logs them for members and versions, either bare or
/// as field 2 of the envelope.
fn is_v2_request(bytes: &Bytes) -> bool {
    #[derive(Clone, PartialEq, prost::Message)]
    struct V2Envelope {
        #[prost(bytes = "bytes", optional, tag = "2")]
        old: Option<Bytes>,
    }
    V2Envelope::decode(bytes.clone()).is_ok_and(|envelope| envelope.old.is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_of_the_v2_api_are_recognised() {
        // ID 7, method "PUT", path "/0/members": as etcd 3.4 logs a member's name.
        let old = Bytes::from_static(b"\x08\x07\x12\x03PUT\x1a\x0a/0/members");
        assert!(matches!(decode_change(old), Ok(None)));
        let put = InternalRaftRequest::from(taffrail_proto::etcdserverpb::PutRequest::default());
        assert!(matches!(decode_change(put.encode_to_vec().into()), Ok(Some(_))));
    }
}
