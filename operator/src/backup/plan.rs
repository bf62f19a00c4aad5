//! Decides the next step for an EtcdBackup, and its status. Pure.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt;
use taffrail_crds::{Artifact, BackupPhase, EtcdBackup, EtcdBackupStatus};

use super::members::{external_members, members};
use crate::kube::conditions::{COMPLETE, VERIFIED, set, stamp};
use crate::kube::pods::ended_at;
use crate::names::ObjectNames;
use crate::problem::Problem;
use crate::state::context::OperatorSettings;
use crate::work::backup::{Inputs, stored_as};
use crate::work::job::JobKind;
use crate::work::job_result::{JobResults, JobState};
use crate::work::source::BackupSource;
use taffrail_worker::request::Outcome;

/// Jobs that end without a known result before the backup fails.
pub(super) const ROUNDS_MAX: u32 = 3;
pub(super) const WAITING: Duration = Duration::from_secs(10);
pub(super) const WORKING: Duration = Duration::from_secs(30);
/// Kubernetes takes less time to complete a Job after the last container of its pod has ended.
const COMPLETION_MAX: SignedDuration = SignedDuration::from_secs(60);

/// Everything that the planner decides from.
#[derive(Clone)]
pub struct BackupState {
    pub backup: EtcdBackup,
    pub cluster: Option<BackupSource>,
    /// URL of the schedule's recorder, for an ExternalEtcd.
    pub recorder: Option<String>,
    pub names: ObjectNames,
    pub now: Timestamp,
    pub results: JobResults,
    /// An object that the next Job needs and that is missing.
    pub missing: Option<Problem>,
    /// The API server's rejection of the last step.
    pub refused: Option<Problem>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum BackupStep {
    Nothing,
    /// Plan again at once.
    Again,
    Wait(Duration),
    Make(Box<Job>),
    /// Name and UID of Jobs that are no longer needed.
    Stop(Vec<(String, String)>),
}

#[derive(Clone, Debug, PartialEq)]
pub struct BackupPlan {
    pub status: EtcdBackupStatus,
    pub step: BackupStep,
}

/// The next work, or None if the backup is complete.
pub fn next_work(backup: &EtcdBackup) -> Option<JobKind> {
    match backup
        .status
        .as_ref()
        .map_or(BackupPhase::Pending, |status| status.phase)
    {
        BackupPhase::Pending | BackupPhase::Running => Some(JobKind::Take),
        BackupPhase::Verifying => Some(JobKind::Verify),
        _ => None,
    }
}

pub fn plan(state: &BackupState, settings: &OperatorSettings) -> BackupPlan {
    let builder = BackupStatusBuilder {
        state,
        settings,
        status: state.backup.status.clone().unwrap_or_default(),
    };
    match next_work(&state.backup) {
        None => builder.finish(),
        Some(JobKind::Verify) => builder.verify(),
        Some(_) => builder.take(),
    }
}

/// The observed state, and the status under construction.
pub(super) struct BackupStatusBuilder<'a> {
    pub state: &'a BackupState,
    pub settings: &'a OperatorSettings,
    pub status: EtcdBackupStatus,
}

impl BackupStatusBuilder<'_> {
    pub(super) fn inputs(&self) -> Inputs<'_> {
        Inputs {
            backup: &self.state.backup,
            cluster: self.state.cluster.as_ref(),
            recorder: self.state.recorder.as_deref(),
            settings: self.settings,
        }
    }

    fn take(mut self) -> BackupPlan {
        match self.state.results.state_of(JobKind::Take) {
            JobState::Done(outcome) => match *outcome {
                Outcome::Taken { artifact } => self.snapshot_stored(artifact),
                other => self.failed(
                    "UnexpectedResult",
                    &format!("the pod reported an unexpected result: {other:?}"),
                ),
            },
            JobState::Failed {
                attempts,
                reason,
                message,
            } => {
                self.status.attempts = attempts;
                self.failed(&reason, &message)
            }
            JobState::Running { attempts, why } => {
                self.status.attempts = attempts;
                self.running(why.as_deref());
                self.with_step(BackupStep::Wait(WORKING))
            }
            JobState::ResultLost { round } if round >= ROUNDS_MAX => self.failed(
                "ResultLost",
                "the pods were deleted before they could report a result: create another backup",
            ),
            JobState::ResultLost { round } => self.begin(round + 1),
            JobState::None => self.begin(1),
        }
    }

    fn begin(mut self, round: u32) -> BackupPlan {
        let (reference, source) = (&self.state.backup.spec.cluster_ref, self.state.cluster.as_ref());
        let found = if reference.is_external() {
            external_members(source.and_then(BackupSource::external), &reference.name)
        } else {
            members(
                source.and_then(BackupSource::managed),
                &reference.name,
                &self.state.names,
            )
        };
        let job = match stored_as(&self.state.backup) {
            Some(key) => self
                .check_prerequisites(Ok(key))
                .map(|(image, key)| self.inputs().lookup(&image, key, round)),
            None => self
                .check_prerequisites(found)
                .map(|(image, members)| self.inputs().take(&image, members, round)),
        };
        match job {
            Err(problem) => self.pending(&problem),
            Ok(job) => match self.state.refused.clone() {
                Some(problem) => self.refused(&problem, job),
                None => {
                    self.running(None);
                    self.with_step(BackupStep::Make(Box::new(job)))
                }
            },
        }
    }

    pub(super) fn check_prerequisites<T>(&self, found: Result<T, Problem>) -> Result<(String, T), Problem> {
        let found = found?;
        if let Some(problem) = &self.state.missing {
            return Err(problem.clone());
        }
        Ok((self.settings.operator_image()?.to_owned(), found))
    }

    fn pending(mut self, problem: &Problem) -> BackupPlan {
        let since = self.state.backup.creation_timestamp().map(|time| time.0);
        if self.is_overdue(since) {
            let deadline = self.state.backup.spec.deadline_seconds;
            let message = format!(
                "{}. The backup was given up after {deadline} s: create another one",
                problem.message
            );
            return self.failed(problem.reason, &message);
        }
        self.set_incomplete(BackupPhase::Pending, problem.reason, &problem.message);
        self.with_step(BackupStep::Wait(WAITING))
    }

    /// Tries to create the Job again, because the cause of the rejection may be gone.
    fn refused(mut self, problem: &Problem, job: Job) -> BackupPlan {
        let since = self.state.backup.creation_timestamp().map(|time| time.0);
        if self.is_overdue(since) {
            return self.failed(problem.reason, &problem.message);
        }
        self.set_incomplete(BackupPhase::Pending, problem.reason, &problem.message);
        self.with_step(BackupStep::Make(Box::new(job)))
    }

    pub(super) fn is_overdue(&self, since: Option<Timestamp>) -> bool {
        let waited = since.map_or(0, |since| self.state.now.as_second() - since.as_second());
        waited >= self.state.backup.spec.deadline_seconds
    }

    fn running(&mut self, why: Option<&str>) {
        self.status.started_at.get_or_insert_with(|| stamp(self.state.now));
        self.set_incomplete(
            BackupPhase::Running,
            "Running",
            why.unwrap_or("a pod is taking and storing the snapshot"),
        );
    }

    fn snapshot_stored(mut self, artifact: Artifact) -> BackupPlan {
        self.status.attempts = self.status.attempts.max(1);
        self.status.started_at.get_or_insert_with(|| stamp(self.state.now));
        self.status.completed_at = Some(stamp(self.state.now));
        if stored_as(&self.state.backup).is_some() {
            // Otherwise an old backup would count as a recent one.
            self.status.started_at = Some(artifact.taken_at.clone());
            self.status.completed_at = Some(artifact.taken_at.clone());
        }
        let unreadable = artifact.encrypted && !self.has_identity();
        let stored = format!("stored revision {} in {}", artifact.revision, artifact.uri);
        self.status.artifact = Some(artifact);
        self.set(COMPLETE, true, "Stored", &stored);
        match self.state.backup.spec.verify {
            false => self.succeeded("Stored", &stored),
            true if unreadable => self.unverified(
                "DecryptionKeyMissing",
                "the backup is encrypted and the operator has no key: set encryption.identitySecretRef to have it \
                verified",
            ),
            true => {
                self.set(
                    VERIFIED,
                    false,
                    "Verifying",
                    "the backup is being restored to a temporary member",
                );
                self.phase(BackupPhase::Verifying, "Verifying", &stored);
                self.with_step(BackupStep::Again)
            }
        }
    }

    fn has_identity(&self) -> bool {
        let encryption = self.state.backup.spec.encryption.as_ref();
        encryption.is_some_and(|encryption| encryption.identity_secret().is_some())
    }

    pub(super) fn succeeded(mut self, reason: &str, message: &str) -> BackupPlan {
        self.phase(BackupPhase::Succeeded, reason, message);
        self.finish()
    }

    pub(super) fn failed(mut self, reason: &str, message: &str) -> BackupPlan {
        self.status.completed_at = Some(stamp(self.state.now));
        self.set_incomplete(BackupPhase::Failed, reason, message);
        self.finish()
    }

    /// Ends the plan. Unfinished Jobs of a failed backup are stopped, and those whose pods go on for long after our own
    /// containers have ended, because somebody has added one that never ends. Completed Jobs stay for people to inspect.
    pub(super) fn finish(self) -> BackupPlan {
        let named = |job: &Job| Some((job.metadata.name.clone()?, job.metadata.uid.clone()?));
        let alive: Vec<_> = self.state.results.unfinished().filter_map(named).collect();
        let ended = self.state.results.pods.iter().filter_map(ended_at).max();
        let has_sidecar = ended.is_some_and(|at| self.state.now.duration_since(at) > COMPLETION_MAX);
        let step = match self.status.phase {
            _ if alive.is_empty() => BackupStep::Nothing,
            BackupPhase::Failed => BackupStep::Stop(alive),
            _ if has_sidecar => BackupStep::Stop(alive),
            _ => BackupStep::Wait(WORKING),
        };
        self.with_step(step)
    }

    pub(super) fn with_step(self, step: BackupStep) -> BackupPlan {
        BackupPlan {
            status: self.status,
            step,
        }
    }

    /// Sets a phase in which there is no usable backup.
    pub(super) fn set_incomplete(&mut self, phase: BackupPhase, reason: &str, message: &str) {
        self.set(COMPLETE, false, reason, message);
        self.phase(phase, reason, message);
    }

    fn phase(&mut self, phase: BackupPhase, reason: &str, message: &str) {
        self.status.phase = phase;
        self.status.reason = Some(reason.into());
        self.status.message = Some(message.into());
    }

    pub(super) fn set(&mut self, kind: &str, status: bool, reason: &str, message: &str) {
        let at = (self.state.now, self.state.backup.metadata.generation);
        set(&mut self.status.conditions, kind, status, (reason, message), at);
    }
}
