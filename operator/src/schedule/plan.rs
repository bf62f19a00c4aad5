//! Decides the next step for a schedule, and its status. Pure.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use taffrail_crds::{ConcurrencyPolicy, EtcdBackup, EtcdBackupSchedule, EtcdBackupScheduleStatus};

use super::changes::ObservedRecorder;
use super::history::{BackupHistory, verified_at};
use super::resources::{backup, backup_name};
use crate::cron::Timetable;
use crate::kube::conditions::{CHANGES_RECORDED, SCHEDULED, SHARED, set, stamp, unset};
use crate::problem::Problem;
use crate::state::context::OperatorSettings;
use crate::state::neighbours::RestoreSources;
use crate::work::job_result::JobResults;
use crate::work::source::BackupSource;

/// Maximum time between two reconciles of a schedule, because the status of old backups may change.
const PAUSE_MAX: Duration = Duration::from_secs(300);
const WORKING: Duration = Duration::from_secs(15);
/// While all changes are stored. After a little more than a minute, the time in the status is due for an update.
const RECORDING: Duration = Duration::from_secs(62);

/// Everything that the planner decides from.
#[derive(Clone)]
pub struct ScheduleState {
    pub schedule: EtcdBackupSchedule,
    pub now: Timestamp,
    pub history: BackupHistory,
    /// Jobs that prune old backups, and their pods.
    pub results: JobResults,
    pub cluster: Option<BackupSource>,
    /// Backups that clusters of this namespace are being restored from.
    pub restored: RestoreSources,
    /// Other schedules with the same target.
    pub sharing: Vec<String>,
    /// An object that the prune Job or the recorder of changes needs and that is missing.
    pub missing: Option<Problem>,
    pub recorder: ObservedRecorder,
}

#[derive(Clone, Debug, PartialEq)]
pub enum ScheduleStep {
    Wait(Duration),
    Make(Box<EtcdBackup>),
    /// Mark these unfinished backups as replaced.
    Replace(Vec<EtcdBackup>),
    Prune(Box<Job>),
    /// Create the Deployment that records changes.
    Record(Box<Deployment>),
    /// Delete it, by name and UID.
    StopRecording(String, String),
    /// Mark these backups as deleted from the store by retention.
    Expire(Vec<EtcdBackup>),
    /// Delete EtcdBackups beyond the history limits.
    Forget(Vec<EtcdBackup>),
    /// Delete old prune Jobs, by name and UID.
    Sweep(Vec<(String, String)>),
}

impl ScheduleStep {
    pub fn deletes_backups(&self) -> bool {
        matches!(self, Self::Prune(_) | Self::Forget(_))
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct SchedulePlan {
    pub status: EtcdBackupScheduleStatus,
    pub step: ScheduleStep,
    /// Apply the step before the status is written, because the status reports its result.
    pub step_first: bool,
    /// Event note about a skipped backup.
    pub skipped: Option<String>,
}

pub fn plan(state: &ScheduleState, settings: &OperatorSettings) -> SchedulePlan {
    let mut builder = ScheduleStatusBuilder {
        state,
        settings,
        status: state.schedule.status.clone().unwrap_or_default(),
    };
    builder.facts();
    let spec = &state.schedule.spec;
    match Timetable::new(&spec.schedule, spec.time_zone.as_deref()) {
        // With an invalid schedule nothing is created or deleted, because the intention is unknown.
        Err(error) => builder.invalid(&error.to_string()),
        Ok(table) => builder.scheduled(&table),
    }
}

/// The observed state, and the status under construction.
pub(super) struct ScheduleStatusBuilder<'a> {
    pub state: &'a ScheduleState,
    pub settings: &'a OperatorSettings,
    pub status: EtcdBackupScheduleStatus,
}

enum Due {
    Now(Timestamp),
    /// Its starting deadline has passed.
    Missed(Timestamp),
    Later,
}

impl ScheduleStatusBuilder<'_> {
    /// Updates the facts about existing backups. Times of deleted backups stay.
    fn facts(&mut self) {
        let history = &self.state.history;
        self.status.observed_generation = self.state.schedule.metadata.generation;
        self.status.active = history.active().map(ResourceExt::name_any).collect();
        if let Some(good) = history.newest_good() {
            self.status.last_backup = Some(good.name_any());
            let done = good.status.as_ref().and_then(|status| status.completed_at.clone());
            self.status.last_successful_time = done.max(self.status.last_successful_time.take());
        }
        let verified = history.all().iter().filter_map(verified_at).max();
        self.status.last_verified_time = verified.map(stamp).max(self.status.last_verified_time.take());
        match self.state.sharing.is_empty() {
            true => unset(&mut self.status.conditions, SHARED),
            false => {
                let others = self.state.sharing.join(", ");
                let message = format!(
                    "other schedules use the same target: {others}. Each deletes only its own backups, but separate \
                    prefixes are easier to manage"
                );
                self.set(SHARED, true, "UsedByOtherSchedules", &message);
            }
        }
    }

    fn invalid(mut self, why: &str) -> SchedulePlan {
        self.status.next_schedule_time = None;
        self.set(SCHEDULED, false, "InvalidSchedule", why);
        self.with_step(ScheduleStep::Wait(PAUSE_MAX))
    }

    fn scheduled(mut self, table: &Timetable) -> SchedulePlan {
        if self.state.schedule.spec.suspend {
            self.status.next_schedule_time = None;
            self.set(
                SCHEDULED,
                false,
                "Suspended",
                "spec.suspend is true: no backups are created",
            );
            return self.clean_up(None);
        }
        if self.state.cluster.as_ref().is_some_and(BackupSource::is_hibernated) {
            self.status.next_schedule_time = None;
            self.set(
                SCHEDULED,
                false,
                "ClusterHibernated",
                "no backups are created while the cluster is hibernated",
            );
            return self.clean_up(None);
        }
        let next = table.next(self.state.now);
        self.status.next_schedule_time = next.map(stamp);
        match self.due(table) {
            Due::Now(time) => self.make(time),
            Due::Missed(time) => {
                let note = format!(
                    "the backup of {time} was skipped, because it could not start within spec.startingDeadlineSeconds"
                );
                self.set(SCHEDULED, true, "StartingDeadlineExceeded", &note);
                self.clean_up(next)
            }
            Due::Later => {
                self.set(SCHEDULED, true, "Scheduled", "waiting for the next scheduled backup");
                self.clean_up(next)
            }
        }
    }

    /// Returns whether a backup is due. If several times were missed, only the last one counts.
    fn due(&self, table: &Timetable) -> Due {
        let spec = &self.state.schedule.spec;
        let created = self
            .state
            .schedule
            .creation_timestamp()
            .map_or(self.state.now, |time| time.0);
        let before = self
            .status
            .last_schedule_time
            .as_ref()
            .and_then(|text| text.parse().ok());
        if spec.immediate && before.is_none() {
            return Due::Now(created);
        }
        let Some(last) = table.last(before.unwrap_or(created), self.state.now) else {
            return Due::Later;
        };
        let waited = self.state.now.as_second() - last.as_second();
        match spec.starting_deadline_seconds {
            Some(deadline) if waited > deadline => Due::Missed(last),
            _ => Due::Now(last),
        }
    }

    /// Returns the folder of the recorded changes if there is no backup that they could be applied to.
    pub(super) fn lacks_base(&self) -> Option<String> {
        let schedule = &self.state.schedule;
        schedule.spec.record_changes.as_ref()?;
        // The recorder of an ExternalEtcd takes that backup itself.
        let running = self
            .state
            .cluster
            .as_ref()
            .filter(|source| source.managed().is_some() && !source.is_hibernated())?;
        let folder = running.changes_folder(&schedule.name_any())?;
        (!self.state.history.is_base_of(&folder)).then_some(folder)
    }

    fn make(mut self, time: Timestamp) -> SchedulePlan {
        let schedule = &self.state.schedule;
        let name = backup_name(&schedule.name_any(), time);
        // An existing backup of this name was created for this time by an operator that stopped before it updated the
        // status.
        let others: Vec<EtcdBackup> = self
            .state
            .history
            .active()
            .filter(|one| one.name_any() != name)
            .cloned()
            .collect();
        match schedule.spec.concurrency_policy {
            ConcurrencyPolicy::Forbid if !others.is_empty() => return self.skip(time, &others),
            ConcurrencyPolicy::Replace if !others.is_empty() => return self.with_step(ScheduleStep::Replace(others)),
            _ => {}
        }
        let verify = self.is_to_be_verified();
        let made = backup(schedule, time, verify);
        self.status.since_verified = if made.spec.verify {
            0
        } else {
            self.status.since_verified.saturating_add(1)
        };
        self.status.last_schedule_time = Some(stamp(time));
        self.status.base_made_for = self.lacks_base().or(self.status.base_made_for);
        if !self.status.active.contains(&name) {
            self.status.active.push(name);
        }
        self.set(SCHEDULED, true, "Scheduled", "waiting for the next scheduled backup");
        SchedulePlan {
            step_first: true,
            ..self.with_step(ScheduleStep::Make(Box::new(made)))
        }
    }

    /// Returns whether this backup is to be verified: the first, and every Nth after it.
    fn is_to_be_verified(&self) -> bool {
        let every = self.state.schedule.spec.verify_every;
        let first = self.status.last_schedule_time.is_none();
        every > 0 && (first || self.status.since_verified.saturating_add(1) >= every)
    }

    fn skip(mut self, time: Timestamp, others: &[EtcdBackup]) -> SchedulePlan {
        let names: Vec<String> = others.iter().map(ResourceExt::name_any).collect();
        let note = format!(
            "the backup of {time} was skipped, because {} is still in progress",
            names.join(", ")
        );
        self.status.last_schedule_time = Some(stamp(time));
        self.set(SCHEDULED, true, "PreviousBackupRunning", &note);
        SchedulePlan {
            skipped: Some(note),
            ..self.with_step(ScheduleStep::Wait(WORKING))
        }
    }

    /// Nothing is due by the timetable, so changes are recorded, with a backup to apply them to, and old backups are cleaned
    /// up.
    fn clean_up(mut self, next: Option<Timestamp>) -> SchedulePlan {
        let record = self.record();
        let is_recording = record.is_none() && self.state.recorder.deployment.is_some();
        let lacking = self.lacks_base();
        let is_new = lacking.is_some() && lacking != self.status.base_made_for;
        if is_recording && is_new && !self.state.schedule.spec.suspend {
            let now = self.state.now;
            return self.make(now);
        }
        let prune = self.prune();
        self.update_recoverable(matches!(prune, Some(ScheduleStep::Prune(_))));
        let step = record
            .or(prune)
            .or_else(|| self.delete_old())
            .unwrap_or_else(|| ScheduleStep::Wait(self.pause(next)));
        self.with_step(step)
    }

    fn pause(&self, next: Option<Timestamp>) -> Duration {
        let is_busy = !self.status.active.is_empty() || self.state.results.unfinished().next().is_some();
        let recorded = self.status.conditions.iter().find(|one| one.type_ == CHANGES_RECORDED);
        let longest = match recorded {
            _ if is_busy => WORKING,
            Some(condition) if condition.status == "True" => RECORDING,
            _ if self.state.schedule.spec.record_changes.is_some() => WORKING,
            _ => PAUSE_MAX,
        };
        let until = next
            .map(|next| next.duration_since(self.state.now))
            .and_then(|span| Duration::try_from(span).ok());
        until.map_or(longest, |until| until.min(longest))
    }

    fn delete_old(&self) -> Option<ScheduleStep> {
        let spec = &self.state.schedule.spec;
        let (successful, failed) = (spec.successful_backups_history_limit, spec.failed_backups_history_limit);
        let all = self
            .state
            .history
            .beyond_limits(successful, failed, &self.state.restored.backups);
        (!all.is_empty()).then(|| ScheduleStep::Forget(all.into_iter().cloned().collect()))
    }

    pub(super) fn set(&mut self, kind: &str, status: bool, reason: &str, message: &str) {
        let at = (self.state.now, self.state.schedule.metadata.generation);
        set(&mut self.status.conditions, kind, status, (reason, message), at);
    }

    fn with_step(self, step: ScheduleStep) -> SchedulePlan {
        SchedulePlan {
            status: self.status,
            step,
            step_first: false,
            skipped: None,
        }
    }
}
