//! Reconciles one EtcdBackup: observe, plan, write the status, apply one step.

use std::sync::Arc;

use kube::ResourceExt;
use kube::api::Api;
use kube::runtime::controller::Action;
use serde_json::json;
use taffrail_crds::{BackupPhase, EtcdBackup, EtcdBackupSchedule, EtcdBackupStatus, STORED_AS};

use super::plan::{BackupPlan, BackupState, BackupStep, WAITING, next_work, plan};
use crate::cluster::status::backups;
use crate::error::Error;
use crate::kube::objects::{merge, read, run_steps, write_status};
use crate::names::{ClusterKey, ObjectNames};
use crate::state::context::Context;
use crate::work::backup::{Inputs, schedule, stored_as};
use crate::work::job::{JobApi, JobKind};
use crate::work::job_result::JobResults;
use crate::work::needs;
use crate::work::recorder::newest_recorder;
use crate::work::result::status_url;
use crate::work::source::BackupSource;

/// Maximum steps per reconcile. Then other backups get their turn.
const STEPS_MAX: usize = 8;

/// Reconciles one EtcdBackup, and updates the summary in its EtcdCluster.
pub async fn reconcile(backup: Arc<EtcdBackup>, context: Arc<Context>) -> Result<Action, Error> {
    run_steps(STEPS_MAX, || run_step(&context, &backup)).await
}

/// Runs one step. Returns when to reconcile again, or None to continue at once.
async fn run_step(context: &Context, backup: &EtcdBackup) -> Result<Option<Action>, Error> {
    let Some(state) = observe(context, backup).await? else {
        return Ok(Some(Action::await_change()));
    };
    if state.cluster.as_ref().is_some_and(|source| source.is_foreign(context)) {
        return Ok(Some(Action::requeue(WAITING)));
    }
    let BackupPlan { status, step } = plan(&state, &context.settings);
    write(context, &state, &status).await?;
    let again = match apply_step(context, &state, &step).await {
        Ok(again) => again,
        Err(error) => {
            context.outlets.refusals.note(key(&state.backup), Some(&error));
            return Err(error);
        }
    };
    context.outlets.refusals.forget(&key(&state.backup));
    if again.is_some() {
        let namespace = state.backup.namespace().unwrap_or_default();
        backups::refresh(context, &namespace, state.backup.spec.cluster_ref.cluster_name()).await?;
        annotate(context, &state.backup, &status).await?;
    }
    Ok(again)
}

/// Key under which errors of this backup are stored. Errors of clusters are stored under their names, which cannot
/// contain a slash.
fn key(backup: &EtcdBackup) -> ClusterKey {
    (
        backup.namespace().unwrap_or_default(),
        format!("etcdbackups/{}", backup.name_any()),
    )
}

async fn observe(context: &Context, backup: &EtcdBackup) -> Result<Option<BackupState>, Error> {
    let namespace = backup.namespace().unwrap_or_default();
    let Some(backup) = read::<EtcdBackup>(&context.client, &namespace, &backup.name_any()).await? else {
        return Ok(None);
    };
    let name = backup.spec.cluster_ref.name.clone();
    let cluster = BackupSource::read(context, &namespace, &backup.spec.cluster_ref).await?;
    let names = ObjectNames {
        cluster: name,
        namespace: namespace.clone(),
        domain: context.settings.cluster_domain.clone(),
    };
    let results = JobResults::of(&context.client, &namespace, &backup.uid().unwrap_or_default()).await?;
    let mut state = BackupState {
        refused: context.outlets.refusals.of(&key(&backup)),
        now: context.now(),
        missing: None,
        recorder: recorder(context, &namespace, &backup).await?,
        backup,
        cluster,
        names,
        results,
    };
    state.missing = missing(context, &state).await?;
    Ok(Some(state))
}

/// Returns the URL of the recorder that can tell which history a snapshot of an ExternalEtcd belongs to.
async fn recorder(context: &Context, namespace: &str, backup: &EtcdBackup) -> Result<Option<String>, Error> {
    let is_needed = backup.spec.cluster_ref.is_external() && next_work(backup) == Some(JobKind::Take);
    let Some(name) = schedule(backup).filter(|_| is_needed) else {
        return Ok(None);
    };
    let Some(schedule) = read::<EtcdBackupSchedule>(&context.client, namespace, name).await? else {
        return Ok(None);
    };
    let of_schedule = JobResults::of(&context.client, namespace, &schedule.uid().unwrap_or_default()).await?;
    Ok(newest_recorder(&of_schedule.pods).and_then(status_url))
}

async fn missing(context: &Context, state: &BackupState) -> Result<Option<crate::problem::Problem>, Error> {
    let Some(work) = next_work(&state.backup) else {
        return Ok(None);
    };
    let inputs = Inputs {
        backup: &state.backup,
        cluster: state.cluster.as_ref(),
        recorder: None,
        settings: &context.settings,
    };
    Ok(needs::missing(&context.client, &state.names.namespace, &inputs.needs(work)).await?)
}

async fn apply_step(context: &Context, state: &BackupState, step: &BackupStep) -> Result<Option<Action>, Error> {
    let jobs = JobApi::of(&context.client, &state.names.namespace);
    match step {
        BackupStep::Nothing => Ok(Some(Action::await_change())),
        BackupStep::Again => Ok(None),
        BackupStep::Wait(pause) => Ok(Some(Action::requeue(*pause))),
        BackupStep::Make(job) => jobs.make(job, &context.settings).await.map(|()| None),
        BackupStep::Stop(all) => jobs.stop(all).await.map(|()| None),
    }
}

/// Updates the status if it changed. After a conflict, the next reconcile computes it again.
async fn write(context: &Context, state: &BackupState, status: &EtcdBackupStatus) -> Result<(), Error> {
    let before = state.backup.status.clone().unwrap_or_default();
    if before == *status && state.backup.status.is_some() {
        return Ok(());
    }
    write_status(&context.client, &state.backup, state.backup.status.as_ref(), status).await?;
    record_event(context, &state.backup, before.phase, status).await;
    Ok(())
}

/// Copies the key of the stored object to an annotation, for tools that restore objects without their status.
async fn annotate(context: &Context, backup: &EtcdBackup, status: &EtcdBackupStatus) -> Result<(), Error> {
    let Some(artifact) = status.artifact.as_ref().filter(|_| stored_as(backup).is_none()) else {
        return Ok(());
    };
    let name = backup.name_any();
    // The UID keeps the annotation off a new EtcdBackup with the same name.
    let patch =
        json!({"metadata": {"uid": backup.uid(), "annotations": {STORED_AS: format!("{name}/{}", artifact.key)}}});
    let api: Api<EtcdBackup> = Api::namespaced(context.client.clone(), &backup.namespace().unwrap_or_default());
    merge(&api, &name, patch).await
}

/// Records an event for a new phase. Called only after a successful update, so that each phase gets one event.
async fn record_event(context: &Context, backup: &EtcdBackup, before: BackupPhase, status: &EtcdBackupStatus) {
    if before == status.phase {
        return;
    }
    let note = status.message.clone().unwrap_or_default();
    let (events, cluster) = (&context.outlets.events, &backup.spec.cluster_ref.qualified_name());
    let failed = |reason: &str| {
        let namespace = backup.namespace().unwrap_or_default();
        context.outlets.metrics.backup_failed(&namespace, cluster, reason);
    };
    match status.phase {
        BackupPhase::Pending | BackupPhase::Expired => {}
        BackupPhase::Running => events.done(backup, "BackupStarted", &note).await,
        BackupPhase::Verifying => events.done(backup, "BackupSucceeded", &note).await,
        BackupPhase::Succeeded => match status.reason.as_deref() {
            Some("Verified") => events.done(backup, "BackupVerified", &note).await,
            Some("NotVerified") => {
                failed("NotVerified");
                events.warn(backup, "BackupNotVerified", &note).await;
            }
            _ => events.done(backup, "BackupSucceeded", &note).await,
        },
        BackupPhase::Failed | BackupPhase::Unusable => {
            let reason = status.reason.as_deref().unwrap_or("Failed");
            failed(reason);
            let word = if status.phase == BackupPhase::Failed {
                "BackupFailed"
            } else {
                "BackupUnusable"
            };
            events.warn(backup, word, &format!("{reason}: {note}")).await;
        }
    }
}
