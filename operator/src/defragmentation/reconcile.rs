//! Reconciles one EtcdDefragmentation.

use std::sync::Arc;
use std::time::Duration;

use kube::ResourceExt;
use kube::runtime::controller::Action;
use taffrail_crds::{DefragmentationPhase, EtcdDefragmentation, EtcdDefragmentationStatus};

use super::observe::{ClusterView, observe};
use super::plan::{
    DefragmentationPlan, DefragmentationResult, DefragmentationState, DefragmentationStep, after, first_of, plan,
};
use crate::cluster::observe::{Observed, defragmentations};
use crate::error::Error;
use crate::kube::objects::{read, run_steps, write_status};
use crate::state::context::Context;
use taffrail_etcd_client::{Endpoint, EtcdError};

/// Maximum steps per reconcile: two per member, the leadership transfer and the end. Then others get their turn.
const STEPS_MAX: usize = 24;
/// Requeue interval after a member could not be reached.
const UNREACHABLE_RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Reconciles one defragmentation. Errors of members are recorded in the status and not returned.
pub async fn reconcile(task: Arc<EtcdDefragmentation>, context: Arc<Context>) -> Result<Action, Error> {
    run_steps(STEPS_MAX, || run_step(&context, &task)).await
}

/// Runs one step. Returns when to reconcile again, or None to continue at once.
async fn run_step(context: &Context, task: &EtcdDefragmentation) -> Result<Option<Action>, Error> {
    let Some(state) = observe_task(context, task).await? else {
        return Ok(Some(Action::await_change()));
    };
    let planned = plan(&state);
    write(context, &state.task, &planned.status).await?;
    if state.task.status.as_ref() != Some(&planned.status) {
        record_events(context, &state, &planned.status).await;
        // Read the object again before the next write, which needs the new resource version.
        let waits = matches!(planned.step, DefragmentationStep::Over | DefragmentationStep::Wait(_));
        return Ok(waits.then(|| pause(&planned)));
    }
    apply_step(context, &state, &planned).await
}

fn pause(planned: &DefragmentationPlan) -> Action {
    match planned.step {
        DefragmentationStep::Wait(pause) => Action::requeue(pause),
        _ => Action::await_change(),
    }
}

/// Observes the state. Returns None if the object is being deleted or is complete.
async fn observe_task(context: &Context, task: &EtcdDefragmentation) -> Result<Option<DefragmentationState>, Error> {
    let namespace = task.namespace().unwrap_or_default();
    let fresh = read::<EtcdDefragmentation>(&context.client, &namespace, &task.name_any()).await?;
    let Some(task) = fresh.filter(|one| !one.is_over()) else {
        return Ok(None);
    };
    let name = task.spec.cluster_ref.name.clone();
    let all = defragmentations(context, &namespace, &name).await?;
    let before = first_of(&all, &name).filter(|one| one.uid() != task.uid());
    Ok(Some(DefragmentationState {
        now: context.now(),
        before: before.map(ResourceExt::name_any),
        view: observe(context, &namespace, &name).await?,
        task,
    }))
}

async fn apply_step(
    context: &Context,
    state: &DefragmentationState,
    planned: &DefragmentationPlan,
) -> Result<Option<Action>, Error> {
    match (&planned.step, &state.view) {
        (DefragmentationStep::MoveLeader { from, to, why }, ClusterView::Observed(cluster)) => {
            let moved = context.etcd.move_leader(&cluster.session().at(from), *to).await;
            context.outlets.events.done(&state.task, "MoveLeader", why).await;
            // The next step observes the new leader.
            Ok(moved.err().map(|_| Action::requeue(UNREACHABLE_RETRY_INTERVAL)))
        }
        (DefragmentationStep::Defragment { at, .. }, ClusterView::Observed(cluster)) => {
            defragment(context, state, planned, cluster, at).await
        }
        (DefragmentationStep::GoOn, _) => Ok(None),
        _ => Ok(Some(pause(planned))),
    }
}

async fn defragment(
    context: &Context,
    state: &DefragmentationState,
    planned: &DefragmentationPlan,
    cluster: &Observed,
    at: &Endpoint,
) -> Result<Option<Action>, Error> {
    let began = context.now();
    let after_bytes = defragment_member(context, state, cluster, at).await;
    let outcome = DefragmentationResult {
        began,
        ended: context.now(),
        after_bytes,
    };
    let Some(status) = after(state, &planned.status, outcome) else {
        return Ok(Some(Action::requeue(UNREACHABLE_RETRY_INTERVAL)));
    };
    write(context, &state.task, &status).await?;
    record_events(context, state, &status).await;
    Ok(None)
}

/// Defragments a member and returns its database size afterwards, in bytes.
async fn defragment_member(
    context: &Context,
    state: &DefragmentationState,
    cluster: &Observed,
    at: &Endpoint,
) -> Result<i64, EtcdError> {
    let patience = Duration::from_secs(u64::try_from(state.task.spec.timeout_seconds).unwrap_or(1));
    let session = cluster.session().at(at);
    context.etcd.defragment(&session, patience).await?;
    Ok(context.etcd.facts(&session).await?.db_size_bytes)
}

/// Records events for members that have been completed since the object was read, and for the end.
async fn record_events(context: &Context, state: &DefragmentationState, status: &EtcdDefragmentationStatus) {
    let before = state.task.status.clone().unwrap_or_default();
    let (events, metrics) = (&context.outlets.events, &context.outlets.metrics);
    for member in status.members.iter().skip(before.members.len()) {
        let name = &member.name;
        match (&member.skipped, &member.error) {
            (Some(why), _) => {
                let note = format!("skipped {name}: {why}");
                events.done(&state.task, "MemberSkipped", &note).await;
            }
            (_, Some(error)) => {
                events
                    .warn(&state.task, "MemberFailed", &format!("{name}: {error}"))
                    .await
            }
            _ => {
                let (before, after) = (member.before_bytes, member.after_bytes);
                let note = format!("defragmented {name}: {before} bytes before, {after} after");
                events.done(&state.task, "MemberDefragmented", &note).await;
            }
        }
    }
    let (namespace, cluster) = (
        state.task.namespace().unwrap_or_default(),
        &state.task.spec.cluster_ref.name,
    );
    metrics.reclaimed(&namespace, cluster, status.reclaimed_bytes - before.reclaimed_bytes);
    if before.phase != status.phase && status.phase != DefragmentationPhase::Running {
        let message = status.message.as_deref().unwrap_or_default();
        match status.phase {
            DefragmentationPhase::Succeeded => events.done(&state.task, "Defragmented", message).await,
            DefragmentationPhase::Failed => events.warn(&state.task, "DefragmentationFailed", message).await,
            _ => return,
        }
        metrics.defragmented(&namespace, cluster, status.phase == DefragmentationPhase::Succeeded);
    }
}

/// Updates the status if it changed. Fails with a conflict if the object has changed since it was read.
async fn write(context: &Context, task: &EtcdDefragmentation, status: &EtcdDefragmentationStatus) -> Result<(), Error> {
    if task.status.as_ref() == Some(status) {
        return Ok(());
    }
    write_status(&context.client, task, task.status.as_ref(), status).await?;
    Ok(())
}
