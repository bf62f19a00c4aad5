//! Decides when to prune old backups from the store, and reads the result. Pure.

use kube::ResourceExt;
use taffrail_crds::{BackupPhase, EtcdBackup};

use super::history::{key, phase};
use super::plan::{ScheduleStatusBuilder, ScheduleStep};
use crate::kube::conditions::{RETAINED, unset};
use crate::names::key_of;
use crate::work::backup::schedule_folder;
use crate::work::job::JobKind;
use crate::work::job_result::JobState;
use crate::work::prune::{AFTER, Pruning};
use crate::work::source::BackupSource;
use taffrail_worker::request::Outcome;

impl ScheduleStatusBuilder<'_> {
    /// Plans one prune Job after each successful backup. The Job stays until the next one, as a sign that it is done.
    pub(super) fn prune(&mut self) -> Option<ScheduleStep> {
        let step = self.prune_or_list();
        if self.state.schedule.spec.retention.is_none() {
            unset(&mut self.status.conditions, RETAINED);
        }
        step
    }

    fn prune_or_list(&mut self) -> Option<ScheduleStep> {
        let retention = self.state.schedule.spec.retention.as_ref();
        if retention.is_none() && self.state.schedule.spec.record_changes.is_none() {
            return None;
        }
        if let Some(step) = self.pruned() {
            return Some(step);
        }
        let unfinished = self.state.results.unfinished().next().is_some();
        // Prune only after the newest backup was successful, so that old backups stay while new ones fail.
        let newest = self
            .state
            .history
            .newest_completed()
            .filter(|one| phase(one) == BackupPhase::Succeeded)?;
        if unfinished || self.has_pruned_after(newest) {
            return self.sweep(newest);
        }
        if self.is_being_restored_from() {
            let message =
                "no backups are deleted while a cluster is being restored or rolled back from this schedule's store";
            self.set(RETAINED, false, "RestoreInProgress", message);
            return None;
        }
        let image = match self.state.missing.clone().map_or(self.settings.operator_image(), Err) {
            Ok(image) => image,
            Err(problem) => {
                self.set(RETAINED, false, problem.reason, &problem.message);
                return None;
            }
        };
        let pruning = Pruning {
            schedule: &self.state.schedule,
            retention,
            cluster_uid: self.state.cluster.as_ref().and_then(BackupSource::owner)?,
            keep: self.keep(),
            unusable: self.unusable(),
            pull_secrets: self
                .state
                .cluster
                .as_ref()
                .map(BackupSource::pull_secrets)
                .unwrap_or_default(),
            after: newest,
        };
        Some(ScheduleStep::Prune(Box::new(pruning.job(image))))
    }

    fn is_being_restored_from(&self) -> bool {
        let (namespace, name) = key_of(&self.state.schedule);
        let own = schedule_folder(&namespace, &self.state.schedule.spec.template.cluster_ref.name, &name);
        self.state
            .restored
            .folders
            .iter()
            .any(|folder| *folder == name || format!("{own}/").starts_with(&format!("{folder}/")))
    }

    fn has_pruned_after(&self, backup: &EtcdBackup) -> bool {
        self.state
            .results
            .jobs
            .iter()
            .any(|job| Some(job.annotations().get(AFTER)) == Some(backup.uid().as_ref()))
    }

    fn unusable(&self) -> Vec<String> {
        let all = self.state.history.all().iter();
        let unusable = all.filter(|one| phase(one) == BackupPhase::Unusable);
        unusable.filter_map(key).map(String::from).collect()
    }

    fn keep(&self) -> Vec<String> {
        let history = &self.state.history;
        let own = [history.newest_good(), history.newest_verified()];
        let own = own.into_iter().flatten().filter_map(key).map(String::from);
        let named = history
            .all()
            .iter()
            .filter(|one| self.state.restored.backups.contains(&one.name_any()));
        let named = named.filter_map(key).map(String::from);
        let mut all: Vec<String> = own
            .chain(named)
            .chain(self.state.restored.keys.iter().cloned())
            .collect();
        all.sort();
        all.dedup();
        all
    }

    /// Reads the result of the last prune Job.
    fn pruned(&mut self) -> Option<ScheduleStep> {
        match self.state.results.latest_round(JobKind::Prune).state_of(JobKind::Prune) {
            JobState::Done(outcome) => match *outcome {
                Outcome::Pruned {
                    keys,
                    count,
                    kept,
                    refused,
                    held,
                    ..
                } => {
                    let mut note = format!("deleted {count} backups from the store, kept {kept}");
                    if held > 0 {
                        note +=
                            &format!(", and left {held} alone that another Kubernetes with the same objects may need");
                    }
                    match refused {
                        0 => self.set(RETAINED, true, "Pruned", &note),
                        _ => {
                            let note = format!(
                                "{note}. The store did not allow to delete {refused} more: the permission is missing, or a \
                                 policy of the store protects them"
                            );
                            self.set(RETAINED, false, "AccessDenied", &note);
                        }
                    }
                    self.expired(&keys)
                }
                _ => None,
            },
            JobState::Failed { reason, message, .. } => {
                self.set(RETAINED, false, &reason, &message);
                None
            }
            _ => None,
        }
    }

    fn expired(&self, keys: &[String]) -> Option<ScheduleStep> {
        let gone = |one: &&EtcdBackup| {
            matches!(phase(one), BackupPhase::Succeeded | BackupPhase::Unusable)
                && key(one).is_some_and(|key| keys.iter().any(|gone| gone == key))
        };
        let all: Vec<EtcdBackup> = self.state.history.all().iter().filter(gone).cloned().collect();
        (!all.is_empty()).then_some(ScheduleStep::Expire(all))
    }

    /// Plans the deletion of older prune Jobs.
    fn sweep(&self, newest: &EtcdBackup) -> Option<ScheduleStep> {
        let alive: Vec<_> = self.state.results.unfinished().map(|job| job.uid()).collect();
        let old = self.state.results.jobs.iter().filter(|job| {
            job.annotations().get(AFTER) != newest.uid().as_ref()
                && job.metadata.deletion_timestamp.is_none()
                && !alive.contains(&job.uid())
                && alive.is_empty()
        });
        let old: Vec<_> = old
            .filter_map(|job| Some((job.metadata.name.clone()?, job.uid()?)))
            .collect();
        (!old.is_empty()).then_some(ScheduleStep::Sweep(old))
    }
}
