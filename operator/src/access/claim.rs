//! Decides which Kubernetes object owns a user or role name in etcd. Pure.

use std::collections::BTreeSet;

use kube::ResourceExt;
use taffrail_crds::{ACCESS_MAX, ADOPT, AccessRecord, EtcdCluster, KeptAccess};

use super::{AccessKind, AccessObject};
use crate::cluster::status;
use crate::error::Error;
use crate::problem::Problem;
use crate::state::context::Context;

/// Other objects of the same kind in the namespace.
#[derive(Clone, Debug, Default)]
pub struct OtherClaims {
    /// UIDs of all existing objects, including those that cannot be decoded.
    pub uids: BTreeSet<String>,
    /// The oldest object that declares the same name in the same cluster.
    pub oldest: Option<KeptAccess>,
}

impl OtherClaims {
    /// `readable`: the objects that could be decoded.
    pub fn of<K: AccessObject>(object: &K, uids: BTreeSet<String>, readable: &[K]) -> Self {
        let same = |one: &&K| {
            one.is_not_deleted()
                && one.cluster_name() == object.cluster_name()
                && one.name_in_etcd() == object.name_in_etcd()
        };
        let age = |one: &&K| (one.creation_timestamp(), one.uid());
        let oldest = readable.iter().filter(same).min_by_key(age);
        Self {
            uids,
            oldest: oldest.map(AccessObject::entry),
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameClaim {
    /// The record names this object as the owner.
    Held,
    /// This record must be stored before the object owns the name.
    Write(AccessRecord),
    Refused(Problem),
}

/// Decides from the record alone. Returns None if the object is not the recorded owner, so that other objects must be
/// considered.
pub fn held_claim(record: &AccessRecord, kind: AccessKind, requested: &KeptAccess) -> Option<NameClaim> {
    let holder = holder(record, kind, &requested.name)?;
    match (holder.uid == requested.uid, holder == requested) {
        (true, true) => Some(NameClaim::Held),
        (true, false) => Some(NameClaim::Write(with(record.clone(), kind, requested.clone()))),
        (false, _) => None,
    }
}

/// Decides on a name that the object does not own yet. `there`: the name exists in etcd. `may_adopt`: the object may
/// take it over in that case.
pub fn claim(
    record: &AccessRecord,
    kind: AccessKind,
    requested: &KeptAccess,
    others: &OtherClaims,
    (exists, may_adopt): (bool, bool),
) -> NameClaim {
    let (word, name) = (kind.word(), &requested.name);
    let refused = |reason, message| NameClaim::Refused(Problem::new(reason, message));
    if let Some(holder) = holder(record, kind, name) {
        return match others.uids.contains(&holder.uid) {
            true => refused(
                "NameConflict",
                format!("{} already manages the {word} {name}", holder.object),
            ),
            false => refused(
                "AwaitingCleanup",
                format!(
                    "waiting until the {word} {name} of the deleted {} is removed",
                    holder.object
                ),
            ),
        };
    }
    if let Some(older) = others.oldest.as_ref().filter(|one| one.uid != requested.uid) {
        let message = format!("{} is older and declares the same {word} {name}", older.object);
        return refused("NameConflict", message);
    }
    if exists && !may_adopt {
        let message = format!(
            "etcd already has a {word} {name} that no object manages. Delete it in etcd, or set the annotation \
            {ADOPT}=true to let this object take it over and change it to match the spec"
        );
        return refused("AlreadyExists", message);
    }
    if entries(record, kind).len() >= ACCESS_MAX {
        return refused(
            "LimitReached",
            format!("this cluster already has {ACCESS_MAX} {word}s, the maximum"),
        );
    }
    NameClaim::Write(with(record.clone(), kind, requested.clone()))
}

#[cfg(test)]
#[path = "claim_tests.rs"]
mod tests;

pub fn of(cluster: &EtcdCluster) -> AccessRecord {
    let status = cluster.status.as_ref();
    status.and_then(|status| status.access.clone()).unwrap_or_default()
}

pub fn entries(record: &AccessRecord, kind: AccessKind) -> &[KeptAccess] {
    match kind {
        AccessKind::User => &record.users,
        AccessKind::Role => &record.roles,
    }
}

/// Returns the owner of a name.
pub fn holder<'a>(record: &'a AccessRecord, kind: AccessKind, name: &str) -> Option<&'a KeptAccess> {
    entries(record, kind).iter().find(|one| one.name == name)
}

/// Returns the record with this entry, which replaces any other of the same name.
pub fn with(mut record: AccessRecord, kind: AccessKind, entry: KeptAccess) -> AccessRecord {
    let all = entries_mut(&mut record, kind);
    all.retain(|one| one.name != entry.name);
    all.push(entry);
    all.sort_by(|one, other| one.name.cmp(&other.name));
    record
}

pub fn without(mut record: AccessRecord, kind: AccessKind, gone: &KeptAccess) -> AccessRecord {
    entries_mut(&mut record, kind).retain(|one| (&one.name, &one.uid) != (&gone.name, &gone.uid));
    record
}

fn entries_mut(record: &mut AccessRecord, kind: AccessKind) -> &mut Vec<KeptAccess> {
    match kind {
        AccessKind::User => &mut record.users,
        AccessKind::Role => &mut record.roles,
    }
}

/// Stores the record. Fails with a conflict if the cluster has changed since it was read.
pub async fn write(context: &Context, cluster: &EtcdCluster, record: &AccessRecord) -> Result<(), Error> {
    status::change(context, cluster, |status| status.access = Some(record.clone()))
        .await
        .map(drop)
}
