use serde_json::{Value, json};
use taffrail_crds::{DeletionPolicy, EtcdUser};

use super::*;

fn entry(name: &str, object: &str) -> KeptAccess {
    KeptAccess {
        name: name.into(),
        object: object.into(),
        uid: format!("uid-{object}"),
        deletion_policy: DeletionPolicy::Delete,
    }
}

fn kept(users: &[KeptAccess]) -> AccessRecord {
    AccessRecord {
        users: users.to_vec(),
        roles: Vec::new(),
    }
}

fn others(uids: &[&str], oldest: Option<KeptAccess>) -> OtherClaims {
    OtherClaims {
        uids: uids.iter().map(|uid| (*uid).to_owned()).collect(),
        oldest,
    }
}

fn reason(claim: &NameClaim) -> &'static str {
    match claim {
        NameClaim::Refused(problem) => problem.reason,
        NameClaim::Held => "held",
        NameClaim::Write(_) => "write",
    }
}

#[test]
fn name_belongs_to_the_recorded_object_or_the_oldest() {
    let (own_entry, other) = (entry("web", "a"), entry("web", "b"));
    let table = [
        (
            vec![],
            others(&["uid-a"], Some(own_entry.clone())),
            (false, false),
            "write",
        ),
        (
            vec![],
            others(&["uid-a"], Some(own_entry.clone())),
            (true, false),
            "AlreadyExists",
        ),
        (
            vec![],
            others(&["uid-a"], Some(own_entry.clone())),
            (true, true),
            "write",
        ),
        (
            vec![],
            others(&["uid-a", "uid-b"], Some(other.clone())),
            (false, true),
            "NameConflict",
        ),
        (
            vec![other.clone()],
            others(&["uid-a", "uid-b"], Some(own_entry.clone())),
            (true, true),
            "NameConflict",
        ),
        (
            vec![other.clone()],
            others(&["uid-a"], Some(own_entry.clone())),
            (true, true),
            "AwaitingCleanup",
        ),
    ];
    for (users, others, existing, expected) in table {
        let claim = claim(&kept(&users), AccessKind::User, &own_entry, &others, existing);
        assert_eq!(reason(&claim), expected, "{users:?} {others:?} {existing:?}");
    }
}

#[test]
fn user_and_role_may_share_a_name() {
    let (own_entry, users) = (entry("web", "a"), kept(&[entry("web", "b")]));
    let NameClaim::Write(record) = claim(
        &users,
        AccessKind::Role,
        &own_entry,
        &others(&["uid-a"], None),
        (false, false),
    ) else {
        panic!("refused");
    };
    assert_eq!((record.users.len(), record.roles), (1, vec![own_entry]));
}

#[test]
fn changed_deletion_policy_is_recorded_first() {
    let mut own_entry = entry("web", "a");
    let users = kept(&[own_entry.clone()]);
    assert_eq!(held_claim(&users, AccessKind::User, &own_entry), Some(NameClaim::Held));
    own_entry.deletion_policy = DeletionPolicy::Retain;
    let written = NameClaim::Write(kept(&[own_entry.clone()]));
    assert_eq!(held_claim(&users, AccessKind::User, &own_entry), Some(written));
    assert_eq!(held_claim(&users, AccessKind::User, &entry("web", "b")), None);
}

#[test]
fn full_record_rejects_new_entries() {
    let users: Vec<_> = (0..ACCESS_MAX).map(|n| entry(&format!("u{n}"), "x")).collect();
    let claim = claim(
        &kept(&users),
        AccessKind::User,
        &entry("web", "a"),
        &others(&["uid-a"], None),
        (false, false),
    );
    assert_eq!(reason(&claim), "LimitReached");
}

fn user(name: &str, cluster: &str, made: &str, in_etcd: Value) -> EtcdUser {
    let meta = json!({"name": name, "namespace": "ns", "uid": name, "creationTimestamp": made});
    let spec = json!({"clusterRef": {"name": cluster}, "userName": in_etcd, "noPassword": true});
    let head = "etcd.taffrail.dev/v1alpha1";
    serde_json::from_value(json!({"apiVersion": head, "kind": "EtcdUser", "metadata": meta, "spec": spec})).unwrap()
}

#[test]
fn oldest_object_is_searched_by_name_and_cluster() {
    let (old, new) = ("2026-01-01T00:00:00Z", "2026-01-02T00:00:00Z");
    let all = [
        user("web", "a", new, Value::Null),
        user("elder", "a", old, json!("web")),
        user("elsewhere", "b", old, json!("web")),
        user("other", "a", old, Value::Null),
    ];
    let oldest = |of: &EtcdUser| OtherClaims::of(of, BTreeSet::new(), &all).oldest.unwrap().object;
    assert_eq!((oldest(&all[0]), oldest(&all[3])), ("elder".into(), "other".into()));
}
