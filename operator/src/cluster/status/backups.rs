//! Summarizes the backups of a cluster in `EtcdCluster.status.backup`.

use jiff::Timestamp;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use taffrail_crds::{BACKED_UP, BackupPhase, BackupSummary, EtcdBackup, EtcdBackupSchedule, EtcdCluster, SourceRef};

use super::change;
use crate::cron::Timetable;
use crate::error::Error;
use crate::kube::conditions::stamp;
use crate::state::context::Context;
use crate::state::metrics::BackupFigures;
use crate::work::backup::requested_at;

/// Computes the summary and writes it if it changed. Does nothing if the cluster was deleted. Fails with code 409 if the
/// cluster's status has changed in the meantime.
pub async fn refresh(context: &Context, namespace: &str, cluster: &str) -> Result<(), Error> {
    // An ExternalEtcd has no such name. Its own controller updates its summary.
    if cluster.is_empty() {
        return Ok(());
    }
    let clusters = Api::<EtcdCluster>::namespaced(context.client.clone(), namespace);
    let Some(found) = clusters.get_opt(cluster).await? else {
        return Ok(());
    };
    let before = found.status.as_ref().and_then(|status| status.backup.as_ref());
    let now = observe(
        context,
        namespace,
        &SourceRef::cluster(cluster),
        found.spec.replicas == 0,
        before,
    )
    .await?;
    if before == now.as_ref() {
        return Ok(());
    }
    change(context, &found, |status| status.backup = now).await.map(drop)
}

/// Computes the summary, and updates the metrics.
pub async fn observe(
    context: &Context,
    namespace: &str,
    source: &SourceRef,
    is_hibernated: bool,
    before: Option<&BackupSummary>,
) -> Result<Option<BackupSummary>, Error> {
    let (client, cluster) = (&context.client, &source.name);
    // A namespace may have a thousand clusters, so those of the others are not read.
    let (mut backups, mut schedules) = (Vec::new(), Vec::<EtcdBackupSchedule>::new());
    for labels in [format!("{BACKED_UP}={cluster}"), format!("!{BACKED_UP}")] {
        let api = Api::<EtcdBackup>::namespaced(client.clone(), namespace);
        backups.extend(api.list(&ListParams::default().labels(&labels)).await?);
    }
    let neighbours = context.outlets.neighbours.read(context, namespace, |_| true).await?;
    for name in neighbours.schedules_of.get(cluster).into_iter().flatten() {
        schedules.extend(Api::namespaced(client.clone(), namespace).get_opt(name).await?);
    }
    backups.retain(|one| one.spec.cluster_ref == *source);
    schedules.retain(|one| one.spec.template.cluster_ref == *source);
    // No backup of a hibernated cluster is due.
    for schedule in &mut schedules {
        schedule.spec.suspend |= is_hibernated;
    }
    let now = summary(&backups, &schedules, before, context.now());
    context
        .outlets
        .metrics
        .set_backups(namespace, &source.qualified_name(), &figures(&backups, now.as_ref()));
    Ok(now)
}

fn phase(backup: &EtcdBackup) -> BackupPhase {
    backup
        .status
        .as_ref()
        .map_or(BackupPhase::Pending, |status| status.phase)
}

fn completed(backup: &EtcdBackup) -> Option<String> {
    backup.status.as_ref()?.completed_at.clone()
}

fn newest(backups: &[EtcdBackup], so: impl Fn(BackupPhase) -> bool) -> Option<&EtcdBackup> {
    let so = backups.iter().filter(|one| so(phase(one)));
    so.max_by_key(|one| (requested_at(one), one.name_any()))
}

/// Returns None if the cluster has neither schedules nor backups. Times of deleted backups stay.
pub fn summary(
    backups: &[EtcdBackup],
    schedules: &[EtcdBackupSchedule],
    before: Option<&BackupSummary>,
    now: Timestamp,
) -> Option<BackupSummary> {
    if backups.is_empty() && schedules.is_empty() {
        return None;
    }
    let before = before.cloned().unwrap_or_default();
    let good = newest(backups, |phase| phase == BackupPhase::Succeeded);
    let bad = newest(backups, |phase| {
        matches!(phase, BackupPhase::Failed | BackupPhase::Unusable)
    });
    let verified = backups.iter().filter_map(|one| {
        let verification = one.status.as_ref()?.verification.as_ref()?;
        verification.verified_at.clone()
    });
    let artifact = good.and_then(|one| one.status.as_ref()?.artifact.as_ref());
    let mut summary = BackupSummary {
        last_successful_backup: good.and_then(completed).max(before.last_successful_backup),
        last_verified_backup: verified.max().max(before.last_verified_backup),
        last_backup_name: good.map(ResourceExt::name_any).or(before.last_backup_name),
        last_revision: artifact.map(|one| one.revision).or(before.last_revision),
        last_failed_backup: bad.and_then(completed).max(before.last_failed_backup),
        last_failure: bad.and_then(failure).or(before.last_failure),
        ..BackupSummary::default()
    };
    let (ready, reason, message) = verdict(backups, schedules, &summary, now);
    (summary.ready, summary.reason, summary.message) = (ready, reason.into(), message);
    Some(summary)
}

fn failure(backup: &EtcdBackup) -> Option<String> {
    let status = backup.status.as_ref()?;
    let (reason, message) = (status.reason.clone()?, status.message.clone().unwrap_or_default());
    Some(format!("{}: {reason}: {message}", backup.name_any()))
}

type Verdict = (bool, &'static str, String);

fn verdict(
    backups: &[EtcdBackup],
    schedules: &[EtcdBackupSchedule],
    summary: &BackupSummary,
    now: Timestamp,
) -> Verdict {
    let last = newest(backups, BackupPhase::is_over);
    match last.map(|one| (one, phase(one))) {
        Some((one, BackupPhase::Failed)) => {
            return (false, "BackupFailed", failure(one).unwrap_or_default());
        }
        Some((one, BackupPhase::Unusable)) => {
            return (false, "BackupUnusable", failure(one).unwrap_or_default());
        }
        _ => {}
    }
    if let Some(verdict) = schedules.iter().find_map(|one| schedule_problem(one, summary, now)) {
        return verdict;
    }
    match &summary.last_successful_backup {
        Some(time) => (
            true,
            "BackedUp",
            format!("the newest good backup was completed at {time}"),
        ),
        None => (false, "NoBackup", "there is no backup yet".into()),
    }
}

/// Returns what is wrong with the backups of this schedule.
fn schedule_problem(schedule: &EtcdBackupSchedule, summary: &BackupSummary, now: Timestamp) -> Option<Verdict> {
    let (name, spec) = (schedule.name_any(), &schedule.spec);
    let table = match Timetable::new(&spec.schedule, spec.time_zone.as_deref()) {
        Ok(table) => table,
        Err(error) => return Some((false, "InvalidSchedule", format!("EtcdBackupSchedule {name}: {error}"))),
    };
    if spec.suspend {
        return None;
    }
    let made = schedule
        .status
        .as_ref()
        .and_then(|status| status.last_successful_time.clone());
    let since = made.as_ref().and_then(|text| text.parse().ok());
    let since: Timestamp = since.or(schedule.creation_timestamp().map(|time| time.0))?;
    // One run may fail. The times between runs differ, for example over weekends.
    let second_run = table.next(since).and_then(|next| table.next(next));
    let late = second_run.is_some_and(|run| now > run);
    let last = summary.last_successful_backup.as_deref().unwrap_or("never");
    let message = || {
        format!(
            "EtcdBackupSchedule {name} has made no good backup since {}. The cluster's newest good backup: {last}",
            stamp(since)
        )
    };
    late.then(|| (false, "Overdue", message()))
}

fn figures(backups: &[EtcdBackup], summary: Option<&BackupSummary>) -> BackupFigures {
    let seconds = |text: Option<&String>| {
        let time: Option<Timestamp> = text.and_then(|text| text.parse().ok());
        time.map(Timestamp::as_second)
    };
    let good = newest(backups, |phase| phase == BackupPhase::Succeeded).and_then(|one| one.status.as_ref());
    let took =
        good.and_then(|status| Some(seconds(status.completed_at.as_ref())? - seconds(status.started_at.as_ref())?));
    BackupFigures {
        last_success: seconds(summary.and_then(|one| one.last_successful_backup.as_ref())),
        last_verified: seconds(summary.and_then(|one| one.last_verified_backup.as_ref())),
        last_size_bytes: good.and_then(|status| Some(status.artifact.as_ref()?.size_bytes)),
        duration: took,
    }
}

#[cfg(test)]
#[path = "backups_tests.rs"]
mod tests;
