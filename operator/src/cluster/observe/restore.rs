//! Finds the backup or running cluster that a cluster is restored from, and the pod that restores it.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use taffrail_crds::{
    Artifact, BACKUP_OF, BackupPhase, BackupPod, EtcdBackup, EtcdBackupSchedule, EtcdRollback, PointInTime, Restore,
    RestoreFolder, RestoreObject, RestorePhase, RestoreSource, RestoreStatus, SCHEDULE, SourceRef,
};

use super::{Observed, backup_check};
use crate::error::Error;
use crate::kube::owner::is_owned_by;
use crate::problem::Problem;
use crate::state::context::Context;
use crate::work::backup::{schedule_folder, stored_as};
use crate::work::needs;
use crate::work::restore::restore_name;

/// Stores the chosen backup and the restore pod in the observed state. Makes no request unless a restore is pending.
pub async fn observe_restore(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    if needs_choice(observed) {
        let chosen = match choose(context, observed).await? {
            Ok(chosen) => with_required_secrets(context, observed, chosen).await,
            problem => problem,
        };
        let chosen = match chosen {
            Ok(chosen) if observed.cluster_id().is_some() => {
                observed.backup_check = backup_check::observe(context, observed, &chosen).await?;
                observed.backup_check.result().map(|()| chosen)
            }
            chosen => chosen,
        };
        if let (Err(problem), Some(_)) = (&chosen, observed.cluster_id()) {
            observed.problems.push(problem.clone());
        }
        observed.restore_source = Some(chosen);
    }
    if let (Some(_), None, Some(first)) = (
        observed.restore_status(),
        observed.cluster_id(),
        observed.members.first(),
    ) {
        let pods: Api<Pod> = Api::namespaced(context.client.clone(), &observed.names.namespace);
        let uid = first.record.uid();
        let of_member = |pod: &Pod| is_owned_by(&pod.metadata, uid.as_deref());
        let pod = pods.get_opt(&restore_name(first.name())).await?;
        observed.restore_pod = pod.filter(of_member);
    }
    Ok(())
}

/// Returns whether a restore or roll-back is requested for which no backup has been chosen yet, or whose last attempt
/// failed.
fn needs_choice(observed: &Observed) -> bool {
    if observed.confirmed_rollback().is_some() {
        return true;
    }
    let undecided = observed
        .restore_status()
        .is_none_or(|one| one.phase == RestorePhase::Failed || one.failures > 0);
    observed.cluster_id().is_none() && undecided && declared(observed).is_some()
}

/// Returns how to restore by the spec, which matters only until the cluster has started for the first time.
fn declared(observed: &Observed) -> Option<Restore> {
    if observed.confirmed_rollback().is_some() || observed.last_rollback().is_some() {
        return None;
    }
    observed.cluster.spec.bootstrap.as_ref()?.initial_data()
}

async fn choose(context: &Context, observed: &Observed) -> Result<Result<RestoreStatus, Problem>, Error> {
    let how = declared(observed);
    let how = how.as_ref();
    let source = match (observed.confirmed_rollback(), how) {
        (Some(request), _) if request.spec.schedule_name.is_some() => {
            return rollback_from_store(context, observed, request).await;
        }
        (Some(request), _) => RestoreSource {
            backup_name: Some(request.spec.backup_name.clone()),
            ..RestoreSource::default()
        },
        (None, Some(restore)) => restore.source.clone(),
        (None, None) => {
            return Ok(Err(Problem::new(
                "RestoreSourceMissing",
                "no source for the restore is configured",
            )));
        }
    };
    let api: Api<EtcdBackup> = Api::namespaced(context.client.clone(), &observed.names.namespace);
    let found = match source {
        RestoreSource {
            backup_name: Some(name),
            ..
        } => named(&api, &name).await?,
        RestoreSource {
            schedule_name: Some(schedule),
            ..
        } => {
            let of_schedule = ListParams::default().labels(&format!("{SCHEDULE}={schedule}"));
            let backups = api.list(&of_schedule).await?.items;
            let until = how.and_then(|restore| restore.until.as_ref());
            let schedules: Api<EtcdBackupSchedule> = Api::namespaced(context.client.clone(), &observed.names.namespace);
            let found = schedules.get_opt(&schedule).await?;
            // The recorder of an ExternalEtcd takes backups that have no EtcdBackup.
            let is_external = found
                .as_ref()
                .is_some_and(|found| found.spec.template.cluster_ref.is_external());
            let needs_store = is_external || !backups.iter().any(|backup| is_stored_before(backup, until));
            // A backup that is being looked up or taken may be the one that is meant.
            let is_awaited = |backup: &&EtcdBackup| {
                let is_open =
                    artifact(backup).is_none() && backup.status.as_ref().is_none_or(|status| !status.phase.is_over());
                let is_running = backup
                    .status
                    .as_ref()
                    .is_some_and(|status| status.phase == BackupPhase::Running);
                is_open && (stored_as(backup).is_some() || (needs_store && is_running && until.is_none()))
            };
            if let Some(awaited) = backups.iter().find(is_awaited) {
                return Ok(Err(Problem::new(
                    "BackupPending",
                    format!("the EtcdBackup {} is not complete yet", awaited.name_any()),
                )));
            }
            if let Some(found) = found.filter(|_| needs_store) {
                return Ok(Ok(of_store(observed, how, &found)));
            }
            newest(backups, &schedule, until)
        }
        RestoreSource {
            folder: folder @ Some(_),
            ..
        } => {
            let mut chosen = chosen(observed, how);
            chosen.until.get_or_insert_with(PointInTime::latest);
            return Ok(Ok(RestoreStatus { folder, ..chosen }));
        }
        RestoreSource {
            object: None,
            cluster: None,
            ..
        } => Err(Problem::new(
            "RestoreSourceMissing",
            "spec.bootstrap.restore.source is empty: set backupName, scheduleName, folder, object or cluster",
        )),
        RestoreSource { object, cluster, .. } => {
            let chosen = chosen(observed, how);
            return Ok(Ok(RestoreStatus {
                object,
                cluster,
                ..chosen
            }));
        }
    };
    let found = found.and_then(|backup| {
        check_cluster(
            observed,
            &format!("EtcdBackup {}", backup.name_any()),
            &backup.spec.cluster_ref,
        )
        .map(|()| backup)
    });
    Ok(found.map(|backup| of_backup(observed, how, &backup)))
}

async fn rollback_from_store(
    context: &Context,
    observed: &Observed,
    request: &EtcdRollback,
) -> Result<Result<RestoreStatus, Problem>, Error> {
    let name = request.spec.schedule_name.as_deref().unwrap_or_default();
    let Some(schedule) = observed.api::<EtcdBackupSchedule>(context).get_opt(name).await? else {
        return Ok(Err(Problem::new(
            "BackupMissing",
            format!("the EtcdBackupSchedule {name} does not exist in this namespace"),
        )));
    };
    let checked = check_cluster(
        observed,
        &format!("EtcdBackupSchedule {name}"),
        &schedule.spec.template.cluster_ref,
    );
    Ok(checked.map(|()| of_store(observed, None, &schedule)))
}

/// Refuses to roll a running cluster back to another cluster's backup, unless the request names that cluster.
fn check_cluster(observed: &Observed, what: &str, source: &SourceRef) -> Result<(), Problem> {
    let Some(request) = observed.confirmed_rollback() else {
        return Ok(());
    };
    let of = source.qualified_name();
    let named = request
        .spec
        .backup_of
        .as_ref()
        .or(observed.cluster.annotations().get(BACKUP_OF));
    if of == observed.names.cluster || named == Some(&of) {
        return Ok(());
    }
    let message = format!(
        "the {what} belongs to the cluster {of}. To use it nevertheless, set spec.backupOf of the \
        EtcdRollback, or the cluster's annotation {BACKUP_OF}={of}"
    );
    Err(Problem::new("BackupOfOtherCluster", message))
}

/// Checks that the Secrets for the restore exist. Otherwise the pod would wait for them without a message in the
/// status.
async fn with_required_secrets(
    context: &Context,
    observed: &Observed,
    chosen: RestoreStatus,
) -> Result<RestoreStatus, Problem> {
    let needs = match (&chosen.stored(), &chosen.cluster) {
        (Some(object), _) => needs::of_target(&object.target, object.identity_secret()),
        (None, Some(cluster)) => needs::of_running_cluster(cluster),
        (None, None) => Vec::new(),
    };
    match needs::missing(&context.client, &observed.names.namespace, &needs).await {
        Ok(Some(problem)) => Err(problem),
        // If the check fails, the pod will report what is missing.
        Ok(None) | Err(_) => Ok(chosen),
    }
}

async fn named(api: &Api<EtcdBackup>, name: &str) -> Result<Result<EtcdBackup, Problem>, Error> {
    Ok(match api.get_opt(name).await? {
        Some(backup) => usable(backup),
        None => {
            let message = format!(
                "the EtcdBackup {name} does not exist in this namespace: name an existing one, or the stored object in \
                source.object"
            );
            Err(Problem::new("BackupMissing", message))
        }
    })
}

/// Accepts a backup that is stored and was not found to be bad.
fn usable(backup: EtcdBackup) -> Result<EtcdBackup, Problem> {
    let name = backup.name_any();
    let status = backup.status.clone().unwrap_or_default();
    let (reason, what) = match status.phase {
        BackupPhase::Succeeded | BackupPhase::Verifying if status.artifact.is_some() => return Ok(backup),
        BackupPhase::Unusable => ("BackupUnusable", "failed its verification"),
        BackupPhase::Failed => ("BackupFailed", "has failed"),
        BackupPhase::Expired => (
            "BackupExpired",
            "was deleted from the object store by its schedule's retention",
        ),
        _ => ("BackupPending", "is not complete yet"),
    };
    Err(Problem::new(reason, format!("the EtcdBackup {name} {what}")))
}

fn artifact(backup: &EtcdBackup) -> Option<&Artifact> {
    backup.status.as_ref()?.artifact.as_ref()
}

/// Returns the newest backup, or the newest one from before a point in time.
fn newest(backups: Vec<EtcdBackup>, schedule: &str, until: Option<&PointInTime>) -> Result<EtcdBackup, Problem> {
    let good = backups
        .into_iter()
        .filter(|backup| is_stored_before(backup, until))
        .filter_map(|backup| usable(backup).ok());
    let newest = good.max_by_key(|one| artifact(one).map(|artifact| artifact.taken_at.clone()));
    let none = || {
        let before = if until.is_some() {
            " from before the wanted point in time"
        } else {
            ""
        };
        let message = format!(
            "the EtcdBackupSchedule {schedule} has no usable EtcdBackup{before} in this namespace: to restore from \
             its store, use source.folder"
        );
        Problem::new("BackupMissing", message)
    };
    newest.ok_or_else(none)
}

fn is_stored_before(backup: &EtcdBackup, until: Option<&PointInTime>) -> bool {
    let is_expired = backup
        .status
        .as_ref()
        .is_some_and(|status| status.phase == BackupPhase::Expired);
    !is_expired && artifact(backup).is_some_and(|artifact| until.is_none_or(|until| artifact.is_before(until)))
}

fn of_store(observed: &Observed, how: Option<&Restore>, schedule: &EtcdBackupSchedule) -> RestoreStatus {
    let template = &schedule.spec.template;
    let folder = RestoreFolder {
        target: template.target.clone(),
        path: schedule_folder(
            &observed.names.namespace,
            &template.cluster_ref.name,
            &schedule.name_any(),
        ),
        history: observed
            .confirmed_rollback()
            .and_then(|request| request.spec.history.clone()),
        encryption: template.encryption.clone(),
    };
    RestoreStatus {
        folder: Some(folder),
        pod: restore_pod(how, &template.pod),
        ..chosen(observed, how)
    }
}

/// A restore reaches the store as the backup did. Labels and annotations select workload identities and network policies.
fn restore_pod(how: Option<&Restore>, of_backup: &BackupPod) -> BackupPod {
    let inherited = of_backup.clone();
    let Some(own) = how.map(|how| how.pod.clone()) else {
        return inherited;
    };
    BackupPod {
        service_account_name: own.service_account_name.or(inherited.service_account_name),
        https_proxy: own.https_proxy.or(inherited.https_proxy),
        no_proxy: own.no_proxy.or(inherited.no_proxy),
        labels: inherited.labels.into_iter().chain(own.labels).collect(),
        annotations: inherited.annotations.into_iter().chain(own.annotations).collect(),
        ..own
    }
}

fn of_backup(observed: &Observed, how: Option<&Restore>, backup: &EtcdBackup) -> RestoreStatus {
    let artifact = backup.status.as_ref().and_then(|status| status.artifact.clone());
    let object = RestoreObject {
        target: backup.spec.target.clone(),
        key: artifact
            .as_ref()
            .map(|artifact| artifact.key.clone())
            .unwrap_or_default(),
        encryption: backup.spec.encryption.clone(),
    };
    let chosen = chosen(observed, how);
    RestoreStatus {
        object: Some(object),
        backup_name: Some(backup.name_any()),
        artifact,
        pod: restore_pod(how, &backup.spec.pod),
        ..chosen
    }
}

/// Returns the status of a restore that begins now, without its source.
fn chosen(observed: &Observed, how: Option<&Restore>) -> RestoreStatus {
    RestoreStatus {
        phase: RestorePhase::Restoring,
        object: None,
        folder: None,
        cluster: None,
        backup_name: None,
        artifact: None,
        until: match observed.confirmed_rollback() {
            Some(request) => request.spec.until.clone(),
            None => how.and_then(|how| how.until.clone()),
        },
        bump_revision: how.map_or(taffrail_crds::DEFAULT_BUMP, |how| how.bump_revision),
        mark_compacted: how.is_none_or(|how| how.mark_compacted),
        pod: how.map(|how| how.pod.clone()).unwrap_or_default(),
        roll_back: observed.confirmed_rollback().is_some(),
        failures: 0,
        failed_generation: None,
        reason: None,
        message: None,
        started_at: observed.now.to_string(),
        failed_at: None,
        finished_at: None,
    }
}
