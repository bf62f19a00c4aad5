//! Reconciles one EtcdUser or EtcdRole. Changes in etcd are made under a lock that keeps removals out.

use std::collections::BTreeSet;
use std::sync::Arc;

use kube::api::{Api, ListParams};
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use kube::{Resource, ResourceExt};
use taffrail_crds::EtcdCluster;

use super::claim::{self, NameClaim, OtherClaims, claim, held_claim};
use super::observe::{self, ClusterEra, EtcdTarget};
use super::status::{self, AccessOutcome};
use super::{AccessKind, AccessObject, AccessPlan};
use crate::error::Error;
use crate::kube::objects::{read, run_steps};
use crate::names::ClusterKey;
use crate::problem::Problem;
use crate::state::context::Context;

/// Steps per reconcile: claim the name, apply the changes, confirm. Then other objects get their turn.
const STEPS_MAX: usize = 6;
/// etcd's administrator, which the EtcdCluster manages.
const ROOT: &str = "root";

enum ClaimStep {
    Again,
    Report(AccessOutcome),
}

/// Applies one EtcdUser or EtcdRole. Errors of etcd are reported in the condition and not returned.
pub async fn reconcile<K: AccessObject>(object: Arc<K>, context: Arc<Context>) -> Result<Action, Error> {
    run_steps(STEPS_MAX, || run_step(&context, object.as_ref())).await
}

/// Runs one step. Returns when to reconcile again, or None to continue at once.
async fn run_step<K: AccessObject>(context: &Context, object: &K) -> Result<Option<Action>, Error> {
    let namespace = object.namespace().unwrap_or_default();
    let Some(object) = read::<K>(&context.client, &namespace, &object.name_any()).await? else {
        return Ok(Some(Action::await_change()));
    };
    let (outcome, failed) = match apply(context, &object).await {
        Ok(ClaimStep::Again) => return Ok(None),
        Ok(ClaimStep::Report(outcome)) => (outcome, None),
        Err(Error::Etcd(error)) => (AccessOutcome::Unready(observe::problem_of(&error)), None),
        Err(error) => match error.refusal() {
            Some(problem) => (AccessOutcome::Unready(problem), Some(error)),
            None => return Err(error),
        },
    };
    status::write(context, &object, &outcome).await?;
    match failed {
        Some(error) => Err(error),
        None => Ok(Some(Action::requeue(outcome.requeue_after(context.settings.resync)))),
    }
}

async fn apply<K: AccessObject>(context: &Context, object: &K) -> Result<ClaimStep, Error> {
    if object.name_in_etcd() == ROOT {
        let message = format!("the {} root is managed by spec.auth of the EtcdCluster", K::KIND.word());
        return Ok(ClaimStep::Report(AccessOutcome::Unready(Problem::new(
            "ManagedByCluster",
            message,
        ))));
    }
    let target = match observe::target(context, &key_of(object)).await? {
        Ok(target) => target,
        Err(problem) => return Ok(ClaimStep::Report(AccessOutcome::Unready(problem))),
    };
    match claim_name(context, &target, object).await? {
        NameClaim::Held => apply_owned(context, &target, object).await,
        NameClaim::Refused(problem) => Ok(ClaimStep::Report(AccessOutcome::Unready(problem))),
        NameClaim::Write(record) => {
            claim::write(context, &target.cluster, &record).await?;
            Ok(ClaimStep::Again)
        }
    }
}

async fn claim_name<K: AccessObject>(context: &Context, target: &EtcdTarget, object: &K) -> Result<NameClaim, Error> {
    let (record, entry) = (claim::of(&target.cluster), object.entry());
    if let Some(claim) = held_claim(&record, K::KIND, &entry) {
        return Ok(claim);
    }
    let others = others(context, object).await?;
    let exists = match K::KIND {
        AccessKind::User => context.etcd.user(&target.session, &entry.name).await?.is_some(),
        AccessKind::Role => context.etcd.role(&target.session, &entry.name).await?.is_some(),
    };
    Ok(claim(&record, K::KIND, &entry, &others, (exists, object.may_adopt())))
}

async fn others<K: AccessObject>(context: &Context, object: &K) -> Result<OtherClaims, Error> {
    let namespace = object.namespace().unwrap_or_default();
    let api = Api::<DeserializeGuard<K>>::namespaced(context.client.clone(), &namespace);
    let all = api.list(&ListParams::default()).await?.items;
    let uids: BTreeSet<String> = all.iter().filter_map(|one| one.meta().uid.clone()).collect();
    let readable: Vec<K> = all.into_iter().filter_map(|one| one.0.ok()).collect();
    Ok(OtherClaims::of(object, uids, &readable))
}

/// Applies the object, which owns the name by now.
async fn apply_owned<K: AccessObject>(context: &Context, target: &EtcdTarget, object: &K) -> Result<ClaimStep, Error> {
    let last = object.last_status().cloned().unwrap_or_default();
    let before = ClusterEra {
        cluster_id: last.cluster_id.unwrap_or_default(),
        recovery: last.recovery,
    };
    let found = K::read(context, target, object).await?;
    let plan = K::plan(object, &found, before != target.era);
    if !plan.changes.is_empty() && !apply_changes(context, target, object, &plan).await? {
        return Ok(ClaimStep::Again);
    }
    let outcome = AccessOutcome::of(target, &plan);
    if plan.changes.is_empty() {
        return Ok(ClaimStep::Report(outcome));
    }
    // Update the status before the state is read again, so that the next step does not apply the same change as new.
    status::write(context, object, &outcome).await?;
    Ok(ClaimStep::Again)
}

/// Returns the namespace and name of the object's cluster.
fn key_of<K: AccessObject>(object: &K) -> ClusterKey {
    (object.namespace().unwrap_or_default(), object.cluster_name().to_owned())
}

/// Applies the changes. Returns false if another object has taken over the name in the meantime.
pub async fn apply_changes<K: AccessObject>(
    context: &Context,
    target: &EtcdTarget,
    object: &K,
    plan: &AccessPlan,
) -> Result<bool, Error> {
    let _lock = context.outlets.access_locks.lock_shared(&target.key).await;
    if !is_still_owner(context, target, object).await? {
        return Ok(false);
    }
    let mut applied = Vec::new();
    let mut failed = None;
    for change in &plan.changes {
        match context.etcd.change_access(&target.session, change).await {
            Ok(()) => applied.push(change.words()),
            Err(error) => {
                failed = Some(error);
                break;
            }
        }
    }
    report(context, target, object, plan, &applied).await;
    failed.map_or(Ok(true), |error| Err(error.into()))
}

/// Returns whether the record still names this object as the owner. Removals from the record take the same lock.
async fn is_still_owner<K: AccessObject>(context: &Context, target: &EtcdTarget, object: &K) -> Result<bool, Error> {
    let Some(cluster) = read::<EtcdCluster>(&context.client, &target.key.0, &target.key.1).await? else {
        return Ok(false);
    };
    let entry = object.entry();
    let record = claim::of(&cluster);
    let same = cluster.uid() == target.cluster.uid();
    Ok(same && claim::holder(&record, K::KIND, &entry.name).is_some_and(|holder| holder.uid == entry.uid))
}

async fn report<K: AccessObject>(
    context: &Context,
    target: &EtcdTarget,
    object: &K,
    plan: &AccessPlan,
    applied: &[String],
) {
    if applied.is_empty() {
        return;
    }
    let drifted = !plan.declared_anew && status::was_applied(object, target);
    let note = applied.join("; ");
    let (events, (namespace, cluster)) = (&context.outlets.events, &target.key);
    tracing::info!(
        namespace,
        cluster,
        kind = K::KIND.word(),
        object = object.name_any(),
        drifted,
        note,
        "access"
    );
    match drifted {
        true => {
            let note = format!("reverted a change made outside Kubernetes: {note}");
            events.warn(object, "DriftReverted", &note).await;
        }
        false => events.done(object, "AccessChanged", &note).await,
    }
    context
        .outlets
        .metrics
        .access_changed(namespace, cluster, K::KIND.word(), drifted);
}
