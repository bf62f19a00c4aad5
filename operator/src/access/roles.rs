//! Compares a role in etcd with its EtcdRole, and plans the changes.

use std::collections::{BTreeMap, BTreeSet};

use taffrail_crds::{EtcdRole, RolePermission, RolePermissionType};

use super::observe::EtcdTarget;
use super::{AccessFields, AccessKind, AccessObject, AccessPlan};
use crate::error::Error;
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_etcd_client::{AccessChange, Permission, PermissionKind};

/// As a key, etcd's name for the first of all keys. As a range end, etcd's name for "no end".
const ZERO: &[u8] = &[0];

/// Key and range end in etcd's format.
type PermissionRange = (Vec<u8>, Vec<u8>);

impl AccessObject for EtcdRole {
    const KIND: AccessKind = AccessKind::Role;
    type State = Option<BTreeSet<Permission>>;

    fn fields(&self) -> AccessFields<'_> {
        AccessFields {
            cluster_ref: &self.spec.cluster_ref,
            given_name: &self.spec.role_name,
            deletion_policy: self.spec.deletion_policy,
            status: &self.status,
        }
    }

    async fn read(context: &Context, target: &EtcdTarget, role: &Self) -> Result<Self::State, Error> {
        let name = role.name_in_etcd();
        Ok(context.etcd.role(&target.session, &name).await?)
    }

    fn plan(role: &Self, found: &Self::State, _: bool) -> AccessPlan {
        match desired(&role.spec.permissions) {
            Ok(desired) => AccessPlan {
                changes: changes(&role.name_in_etcd(), &desired, found.as_ref()),
                made: true,
                ..AccessPlan::default()
            },
            Err(problem) => AccessPlan {
                problem: Some(problem),
                ..AccessPlan::default()
            },
        }
    }
}

fn changes(
    name: &str,
    desired: &BTreeMap<PermissionRange, PermissionKind>,
    found: Option<&BTreeSet<Permission>>,
) -> Vec<AccessChange> {
    let role = name.to_owned();
    let make = found.is_none().then(|| AccessChange::AddRole { name: role.clone() });
    let existing = found.into_iter().flatten();
    let existing: BTreeMap<PermissionRange, PermissionKind> = existing
        .map(|one| ((one.key.clone(), one.range_end.clone()), one.kind))
        .collect();
    let excess = existing.keys().filter(|range| !desired.contains_key(*range));
    let revoke = excess.map(|(key, range_end)| AccessChange::Revoke {
        role: role.clone(),
        key: key.clone(),
        range_end: range_end.clone(),
    });
    let lacking = desired
        .iter()
        .filter(|(range, kind)| existing.get(*range) != Some(*kind));
    // etcd has one permission per range, so granting another kind replaces the old one.
    let grant = lacking.map(|((key, range_end), kind)| AccessChange::Grant {
        role: role.clone(),
        permission: Permission {
            key: key.clone(),
            range_end: range_end.clone(),
            kind: *kind,
        },
    });
    make.into_iter().chain(revoke).chain(grant).collect()
}

fn desired(permissions: &[RolePermission]) -> Result<BTreeMap<PermissionRange, PermissionKind>, Problem> {
    let mut all = BTreeMap::new();
    for permission in permissions {
        let range = range(permission);
        let (key, end) = &range;
        if !end.is_empty() && end != ZERO && end <= key {
            let message = format!(
                "rangeEnd of the permission on {} must be greater than its key",
                key.escape_ascii()
            );
            return Err(Problem::new("InvalidPermission", message));
        }
        let message = format!(
            "two permissions have the same range, which starts at {}",
            key.escape_ascii()
        );
        if all.insert(range, kind(permission.r#type)).is_some() {
            return Err(Problem::new("DuplicatePermission", message));
        }
    }
    Ok(all)
}

fn kind(declared: RolePermissionType) -> PermissionKind {
    match declared {
        RolePermissionType::Read => PermissionKind::Read,
        RolePermissionType::Write => PermissionKind::Write,
        RolePermissionType::ReadWrite => PermissionKind::ReadWrite,
    }
}

/// Returns the range that etcdctl would use, also with `--prefix`.
fn range(permission: &RolePermission) -> PermissionRange {
    let key = permission.key.as_bytes().to_vec();
    match (&permission.range_end, permission.prefix) {
        (_, true) if key.is_empty() => (ZERO.into(), ZERO.into()),
        (_, true) => (key.clone(), after_prefix(&key)),
        (Some(end), false) => (key, end.as_bytes().to_vec()),
        (None, false) => (key, Vec::new()),
    }
}

/// Returns the first key after all keys with this prefix.
fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end;
        }
    }
    ZERO.into()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn ranges(permissions: Value) -> Result<BTreeMap<PermissionRange, PermissionKind>, &'static str> {
        let permissions: Vec<RolePermission> = serde_json::from_value(permissions).unwrap();
        desired(&permissions).map_err(|problem| problem.reason)
    }

    fn words(desired: &BTreeMap<PermissionRange, PermissionKind>, found: Option<&BTreeSet<Permission>>) -> Vec<String> {
        changes("app", desired, found).iter().map(AccessChange::words).collect()
    }

    #[test]
    fn key_ranges_match_etcdctl() {
        let table = [
            (json!({"type": "Read", "key": "a"}), "a", &b""[..]),
            (json!({"type": "Read", "key": "a", "rangeEnd": "c"}), "a", b"c"),
            (
                json!({"type": "Read", "key": "/app/", "prefix": true}),
                "/app/",
                b"/app0",
            ),
            (json!({"type": "Read", "key": "", "prefix": true}), "\0", b"\0"),
            (json!({"type": "Read", "key": "a", "rangeEnd": "\0"}), "a", b"\0"),
        ];
        for (permission, key, end) in table {
            let all = ranges(json!([permission])).unwrap();
            let range = (key.as_bytes().to_vec(), end.to_vec());
            assert!(all.contains_key(&range), "{all:?}");
        }
        assert_eq!(after_prefix(&[b'a', 0xff]), b"b");
        assert_eq!(after_prefix(&[0xff, 0xff]), ZERO);
    }

    #[test]
    fn invalid_and_duplicate_ranges_are_reported() {
        let backwards = json!([{"type": "Read", "key": "b", "rangeEnd": "a"}]);
        assert_eq!(ranges(backwards), Err("InvalidPermission"));
        let twice = json!([{"type": "Read", "key": "a"}, {"type": "Write", "key": "a"}]);
        assert_eq!(ranges(twice), Err("DuplicatePermission"));
        let same =
            json!([{"type": "Read", "key": "", "prefix": true}, {"type": "Write", "key": "\0", "rangeEnd": "\0"}]);
        assert_eq!(ranges(same), Err("DuplicatePermission"));
    }

    #[test]
    fn excess_permissions_are_revoked_before_missing_ones_are_granted() {
        let desired = ranges(json!([{"type": "Read", "key": "a"}, {"type": "Write", "key": "b"}])).unwrap();
        let all = [
            "created role app",
            "granted role app Read on a",
            "granted role app Write on b",
        ];
        assert_eq!(words(&desired, None), all);
        let permission = |key: &str, kind| Permission {
            key: key.into(),
            range_end: Vec::new(),
            kind,
        };
        let found = [
            permission("b", PermissionKind::ReadWrite),
            permission("c", PermissionKind::Read),
        ];
        let found = BTreeSet::from(found);
        let all = [
            "revoked the permission of role app on c",
            "granted role app Read on a",
            "granted role app Write on b",
        ];
        assert_eq!(words(&desired, Some(&found)), all);
        let kept: BTreeSet<Permission> = [
            permission("a", PermissionKind::Read),
            permission("b", PermissionKind::Write),
        ]
        .into();
        assert!(words(&desired, Some(&kept)).is_empty());
    }
}
