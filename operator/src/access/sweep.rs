//! Removes users and roles from etcd whose objects were deleted, or stops managing them if their policy is Retain.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::api::{Api, ListParams};
use kube::runtime::controller::Action;
use taffrail_crds::{DeletionPolicy, EtcdCluster, EtcdRole, EtcdUser, KeptAccess};

use super::{AccessKind, AccessObject, claim, observe};
use crate::error::Error;
use crate::kube::objects::read;
use crate::names::ClusterKey;
use crate::state::context::Context;

/// Requeue interval after a removal failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// Runs beside the reconcile of the cluster, because it waits for other changes of users. Only `status.access` is written.
pub async fn sweep(cluster: Arc<EtcdCluster>, context: Arc<Context>) -> Result<Action, Error> {
    let pause = remove_deleted(&context, &cluster).await?;
    Ok(pause.map_or_else(Action::await_change, Action::requeue))
}

/// Removes users and roles whose objects were deleted, from etcd and from the record. Returns when to run again, or
/// None if the record is empty. Errors of etcd are reported as events and not returned.
async fn remove_deleted(context: &Context, cluster: &EtcdCluster) -> Result<Option<Duration>, Error> {
    let kept = claim::of(cluster);
    if kept.users.is_empty() && kept.roles.is_empty() {
        return Ok(None);
    }
    let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
    let _lock = context.outlets.access_locks.lock_exclusive(&key).await;
    let fresh = read::<EtcdCluster>(&context.client, &key.0, &key.1).await?;
    let Some(cluster) = fresh.filter(|one| !one.spec.paused) else {
        return Ok(None);
    };
    let removed_entries = removed_entries(context, &key, &cluster).await?;
    if removed_entries.is_empty() {
        return Ok(Some(context.settings.resync));
    }
    let removed = remove_all(context, &key, &cluster, &removed_entries).await;
    let mut remaining = claim::of(&cluster);
    for (kind, entry) in &removed {
        remaining = claim::without(remaining, *kind, entry);
    }
    if !removed.is_empty() {
        claim::write(context, &cluster, &remaining).await?;
    }
    Ok(Some(if removed.len() == removed_entries.len() {
        context.settings.resync
    } else {
        RETRY_INTERVAL
    }))
}

type RemovedAccess = (AccessKind, KeptAccess);

/// Returns the recorded users and roles whose objects no longer exist. Reads from the API server, because an object
/// that is missing in a cache may exist.
async fn removed_entries(
    context: &Context,
    key: &ClusterKey,
    cluster: &EtcdCluster,
) -> Result<Vec<RemovedAccess>, Error> {
    let kept = claim::of(cluster);
    let mut removed_entries = Vec::new();
    for (kind, entries) in [(AccessKind::User, kept.users), (AccessKind::Role, kept.roles)] {
        if entries.is_empty() {
            continue;
        }
        let existing = match kind {
            AccessKind::User => uids::<EtcdUser>(context, key).await?,
            AccessKind::Role => uids::<EtcdRole>(context, key).await?,
        };
        removed_entries.extend(
            entries
                .into_iter()
                .filter(|one| !existing.contains(&one.uid))
                .map(|one| (kind, one)),
        );
    }
    Ok(removed_entries)
}

/// Returns the UIDs of all objects, including those that this operator version cannot decode.
async fn uids<K: AccessObject>(context: &Context, (namespace, _): &ClusterKey) -> Result<BTreeSet<String>, Error> {
    let api = Api::<K>::namespaced(context.client.clone(), namespace);
    let all = api.list_metadata(&ListParams::default()).await?.items;
    Ok(all.into_iter().filter_map(|one| one.metadata.uid).collect())
}

/// Returns the users and roles that were removed from etcd or need not be.
async fn remove_all(
    context: &Context,
    key: &ClusterKey,
    cluster: &EtcdCluster,
    removed_entries: &[RemovedAccess],
) -> Vec<RemovedAccess> {
    let target = observe::target_of(context, key, cluster.clone()).await;
    let mut removed = Vec::new();
    if target
        .as_ref()
        .is_err_and(|problem| problem.reason == observe::NOT_OBSERVED_YET)
    {
        return removed;
    }
    for (kind, entry) in removed_entries {
        let result = match (entry.deletion_policy, &target) {
            (DeletionPolicy::Retain, _) => Ok(()),
            (DeletionPolicy::Delete, Ok(target)) => {
                let change = kind.delete(entry.name.clone());
                let result = context.etcd.change_access(&target.session, &change);
                result.await.map_err(|error| error.to_string())
            }
            (DeletionPolicy::Delete, Err(problem)) => Err(problem.message.clone()),
        };
        record_event(context, cluster, (*kind, entry), &result).await;
        if result.is_ok() {
            removed.push((*kind, entry.clone()));
        }
    }
    removed
}

async fn record_event(
    context: &Context,
    cluster: &EtcdCluster,
    (kind, entry): (AccessKind, &KeptAccess),
    result: &Result<(), String>,
) {
    let (word, name, object) = (kind.word(), &entry.name, &entry.object);
    let events = &context.outlets.events;
    match (result, entry.deletion_policy) {
        (Ok(()), DeletionPolicy::Delete) => {
            let note = format!("removed the {word} {name} from etcd, because {object} was deleted");
            events.done(cluster, "AccessRemoved", &note).await;
        }
        (Ok(()), DeletionPolicy::Retain) => {
            let note =
                format!("the {word} {name} stays in etcd and is no longer managed, because {object} was deleted");
            events.done(cluster, "AccessRetained", &note).await;
        }
        (Err(error), _) => {
            let note =
                format!("cannot remove the {word} {name} of the deleted {object} from etcd, will retry: {error}");
            events.warn(cluster, "AccessRemovalFailed", &note).await;
        }
    }
}
