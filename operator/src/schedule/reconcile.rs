//! Reconciles one EtcdBackupSchedule: observe, plan, write the status, apply one step.

use std::sync::Arc;
use std::time::Duration;

use jiff::SignedDuration;
use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use kube::runtime::controller::Action;
use taffrail_crds::{BackupPhase, Encryption, EtcdBackup, EtcdBackupSchedule, EtcdBackupStatus, SCHEDULE};

use super::changes;
use super::history::BackupHistory;
use super::plan::{SchedulePlan, ScheduleState, ScheduleStep, plan};
use crate::cluster::ownership::FOREIGN_INTERVAL;
use crate::cluster::status::backups;
use crate::error::Error;
use crate::kube::conditions::{CHANGES_RECORDED, COMPLETE, SCHEDULED, set, stamp};
use crate::kube::objects::{create, create_owned, delete, read, run_steps, write_status};
use crate::state::context::Context;
use crate::state::neighbours::{Reading, location};
use crate::state::recorders::schedule_key;
use crate::work::job::JobApi;
use crate::work::job_result::JobResults;
use crate::work::needs::{self, Need};
use crate::work::source::BackupSource;

/// Maximum steps per reconcile. Then other schedules get their turn.
const STEPS_MAX: usize = 12;

/// Creates backups that are due, cleans up old ones, and updates the summary in the EtcdCluster.
pub async fn reconcile(schedule: Arc<EtcdBackupSchedule>, context: Arc<Context>) -> Result<Action, Error> {
    run_steps(STEPS_MAX, || run_step(&context, &schedule)).await
}

/// Runs one step. Returns when to reconcile again, or None to continue at once.
async fn run_step(context: &Context, schedule: &EtcdBackupSchedule) -> Result<Option<Action>, Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let Some(schedule) = read(&context.client, &namespace, &schedule.name_any()).await? else {
        return Ok(Some(Action::await_change()));
    };
    let mut state = observe(context, schedule, SignedDuration::MAX).await?;
    if state.cluster.as_ref().is_some_and(|source| source.is_foreign(context)) {
        return Ok(Some(Action::requeue(FOREIGN_INTERVAL)));
    }
    let mut planned = plan(&state, &context.settings);
    if planned.step.deletes_backups() {
        // A cluster may be about to be restored from one of them.
        state = observe(context, state.schedule, SignedDuration::ZERO).await?;
        planned = plan(&state, &context.settings);
    }
    show_recorded(context, &state, &planned);
    let again = if planned.step_first {
        let again = apply_and_report(context, &state, &planned).await?;
        write(context, &state, &planned).await?;
        again
    } else {
        write(context, &state, &planned).await?;
        apply_and_report(context, &state, &planned).await?
    };
    if again.is_some() {
        backups::refresh(
            context,
            &namespace,
            state.schedule.spec.template.cluster_ref.cluster_name(),
        )
        .await?;
    }
    Ok(again)
}

/// Updates the metric for the alert TaffrailChangesNotStored.
fn show_recorded(context: &Context, state: &ScheduleState, planned: &SchedulePlan) {
    let is_running = state.cluster.as_ref().is_some_and(|source| !source.is_hibernated());
    // The status is updated less often than the recorder's answer.
    let now = state.recorder.stored.as_ref().and_then(|stored| stored.as_ref().ok());
    let complete_until = now
        .map(|page| &page.changes)
        .or(planned.status.changes.as_ref())
        .and_then(changes::complete_until);
    let complete_until = complete_until.or_else(|| Some(state.schedule.creation_timestamp()?.0));
    let complete_until = complete_until.filter(|_| is_running && state.schedule.spec.record_changes.is_some());
    let (cluster, name) = schedule_key(&state.schedule);
    context
        .outlets
        .metrics
        .set_recorded_changes(cluster, &name, complete_until);
}

/// Applies the step. Reports a rejection by the API server in the status, because otherwise nobody would notice the
/// missing backups.
async fn apply_and_report(
    context: &Context,
    state: &ScheduleState,
    planned: &SchedulePlan,
) -> Result<Option<Action>, Error> {
    let acted = apply_step(context, state, &planned.step).await;
    if let Some(problem) = acted.as_ref().err().and_then(Error::refusal) {
        let mut status = state.schedule.status.clone().unwrap_or_default();
        let at = (state.now, state.schedule.metadata.generation);
        let kind = match planned.step {
            ScheduleStep::Record(_) => CHANGES_RECORDED,
            _ => SCHEDULED,
        };
        set(
            &mut status.conditions,
            kind,
            false,
            (problem.reason, &problem.message),
            at,
        );
        let rejected = SchedulePlan {
            status,
            ..planned.clone()
        };
        write(context, state, &rejected).await?;
        context
            .outlets
            .events
            .warn(&state.schedule, problem.reason, &problem.message)
            .await;
    }
    acted
}

async fn observe(
    context: &Context,
    schedule: EtcdBackupSchedule,
    age_max: SignedDuration,
) -> Result<ScheduleState, Error> {
    let namespace = schedule.namespace().unwrap_or_default();
    let client = &context.client;
    let params = ListParams::default().labels(&format!("{SCHEDULE}={}", schedule.name_any()));
    let backups = Api::<EtcdBackup>::namespaced(client.clone(), &namespace)
        .list(&params)
        .await?;
    let asked_at = context.now();
    let suffices = |reading: &Reading| asked_at.duration_since(reading.at) <= age_max && reading.has(&schedule);
    let neighbours = context.outlets.neighbours.read(context, &namespace, suffices).await?;
    let results = JobResults::of(client, &namespace, &schedule.uid().unwrap_or_default()).await?;
    let cluster = BackupSource::read(context, &namespace, &schedule.spec.template.cluster_ref).await?;
    let needed = needs(&schedule, cluster.as_ref());
    Ok(ScheduleState {
        missing: needs::missing(client, &namespace, &needed).await?,
        recorder: changes::observe(context, &schedule, &results.pods).await?,
        now: context.now(),
        history: BackupHistory::of(backups.items),
        results,
        cluster,
        restored: neighbours.restored.clone(),
        sharing: sharing(&schedule, &neighbours),
        schedule,
    })
}

/// Returns what the pods of this schedule need. Those of its backups are checked with each backup.
fn needs(schedule: &EtcdBackupSchedule, cluster: Option<&BackupSource>) -> Vec<Need> {
    let spec = &schedule.spec;
    let identity = spec.template.encryption.as_ref().and_then(Encryption::identity_secret);
    match (&spec.record_changes, &spec.retention) {
        (None, None) => Vec::new(),
        (None, Some(_)) => needs::of_target(&spec.template.target, None),
        (Some(_), _) => {
            let of_target = needs::of_target(&spec.template.target, identity);
            let of_client = cluster.map(BackupSource::needs);
            of_target.into_iter().chain(of_client.into_iter().flatten()).collect()
        }
    }
}

fn sharing(schedule: &EtcdBackupSchedule, neighbours: &Reading) -> Vec<String> {
    let (uid, location) = (schedule.uid(), location(&schedule.spec.template.target));
    let all = neighbours.schedules.iter();
    let same = all.filter(|(_, other, target)| *other != uid && *target == location);
    let mut names: Vec<String> = same.map(|(name, ..)| name.clone()).collect();
    names.sort();
    names
}

async fn apply_step(context: &Context, state: &ScheduleState, step: &ScheduleStep) -> Result<Option<Action>, Error> {
    let namespace = state.schedule.namespace().unwrap_or_default();
    let jobs = JobApi::of(&context.client, &namespace);
    let backups = Api::<EtcdBackup>::namespaced(context.client.clone(), &namespace);
    let deployments = Api::<Deployment>::namespaced(context.client.clone(), &namespace);
    match step {
        ScheduleStep::Wait(pause) => return Ok(Some(Action::requeue((*pause).max(Duration::from_secs(1))))),
        // The name identifies the backup, so an existing object of this name is the same.
        ScheduleStep::Make(backup) => drop(create(&backups, backup).await?),
        ScheduleStep::Replace(all) => {
            for one in all {
                replace(context, one).await?;
            }
        }
        ScheduleStep::Prune(job) => jobs.make(job, &context.settings).await?,
        ScheduleStep::Record(deployment) => {
            create_owned(&deployments, "Deployment", deployment).await?;
        }
        ScheduleStep::StopRecording(name, uid) => delete(&deployments, name, uid, None).await?,
        ScheduleStep::Expire(all) => {
            for one in all {
                expire(context, one).await?;
            }
        }
        ScheduleStep::Forget(all) => {
            for one in all {
                delete(
                    &backups,
                    &one.name_any(),
                    &one.uid().unwrap_or_default(),
                    one.resource_version(),
                )
                .await?;
            }
        }
        ScheduleStep::Sweep(all) => jobs.stop(all).await?,
    }
    Ok(None)
}

async fn replace(context: &Context, backup: &EtcdBackup) -> Result<(), Error> {
    let message = "the next backup was due before this one was complete: schedule backups less often, or speed them up";
    let mut status = backup.status.clone().unwrap_or_default();
    status.completed_at = Some(stamp(context.now()));
    let at = (context.now(), backup.metadata.generation);
    set(&mut status.conditions, COMPLETE, false, ("Replaced", message), at);
    set_phase(context, backup, status, (BackupPhase::Failed, "Replaced", message)).await?;
    context.outlets.events.warn(backup, "BackupReplaced", message).await;
    Ok(())
}

async fn expire(context: &Context, backup: &EtcdBackup) -> Result<(), Error> {
    let message = "deleted from the object store by the schedule's retention";
    let mut status = backup.status.clone().unwrap_or_default();
    let at = (context.now(), backup.metadata.generation);
    set(&mut status.conditions, COMPLETE, false, ("Expired", message), at);
    set_phase(context, backup, status, (BackupPhase::Expired, "Expired", message)).await?;
    context.outlets.events.done(backup, "BackupExpired", message).await;
    Ok(())
}

async fn set_phase(
    context: &Context,
    backup: &EtcdBackup,
    mut status: EtcdBackupStatus,
    (phase, reason, message): (BackupPhase, &str, &str),
) -> Result<(), Error> {
    status.phase = phase;
    status.reason = Some(reason.into());
    status.message = Some(message.into());
    match write_status(&context.client, backup, backup.status.as_ref(), &status).await {
        Err(kube::Error::Api(status)) if status.code == 404 => Ok(()),
        other => Ok(other.map(drop)?),
    }
}

async fn write(context: &Context, state: &ScheduleState, planned: &SchedulePlan) -> Result<(), Error> {
    let status = &planned.status;
    if state.schedule.status.as_ref() == Some(status) {
        return Ok(());
    }
    write_status(&context.client, &state.schedule, state.schedule.status.as_ref(), status).await?;
    if let Some(note) = &planned.skipped {
        context
            .outlets
            .events
            .warn(&state.schedule, "BackupSkipped", note)
            .await;
    }
    report_shared_target(context, state).await;
    Ok(())
}

/// Records an event when the shared target is first noticed.
async fn report_shared_target(context: &Context, state: &ScheduleState) {
    let kind = crate::kube::conditions::SHARED;
    let known = state
        .schedule
        .status
        .iter()
        .flat_map(|status| &status.conditions)
        .any(|one| one.type_ == kind);
    if !state.sharing.is_empty() && !known {
        let note = format!("other schedules use the same target: {}", state.sharing.join(", "));
        context
            .outlets
            .events
            .warn(&state.schedule, "TargetShared", &note)
            .await;
    }
}
