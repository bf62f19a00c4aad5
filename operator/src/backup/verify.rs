//! Decides the next step in the verification of a stored backup. Pure.

use taffrail_crds::{Artifact, BackupPhase, Verification};

use super::plan::{BackupPlan, BackupStatusBuilder, BackupStep, ROUNDS_MAX, WAITING, WORKING};
use crate::kube::conditions::VERIFIED;
use crate::work::job::JobKind;
use crate::work::job_result::JobState;
use taffrail_worker::request::Outcome;

/// Failures that are the snapshot's fault. Any other failure says nothing about the snapshot.
const UNUSABLE: [&str; 8] = [
    "DataMismatch",
    "ChecksumMismatch",
    "Truncated",
    "NotASnapshot",
    "DecryptionFailed",
    "NotFound",
    "ManifestMismatch",
    "RestoreFailed",
];

impl BackupStatusBuilder<'_> {
    pub(super) fn verify(mut self) -> BackupPlan {
        let Some(artifact) = self.status.artifact.clone() else {
            return self.failed(
                "ArtifactUnknown",
                "status.artifact is missing, so the stored backup is unknown: create another backup",
            );
        };
        match self.state.results.state_of(JobKind::Verify) {
            JobState::Done(outcome) => match *outcome {
                Outcome::Checked { verification } => self.checked(verification),
                other => self.unverified(
                    "UnexpectedResult",
                    &format!("the pod reported an unexpected result: {other:?}"),
                ),
            },
            JobState::Failed { reason, message, .. } => self.not_verified(&reason, &message),
            JobState::Running { why, .. } => {
                let why = why.unwrap_or_else(|| "the backup is being restored to a temporary member".into());
                self.set(VERIFIED, false, "Verifying", &why);
                self.with_step(BackupStep::Wait(WORKING))
            }
            JobState::ResultLost { round } if round >= ROUNDS_MAX => {
                self.unverified("ResultLost", "the pods were deleted before they could report a result")
            }
            JobState::ResultLost { round } => self.start_verification(&artifact, round + 1),
            JobState::None => self.start_verification(&artifact, 1),
        }
    }

    fn start_verification(mut self, artifact: &Artifact, round: u32) -> BackupPlan {
        let found = self
            .check_prerequisites(Ok(()))
            .and_then(|(image, ())| self.inputs().verify(&image, artifact, round));
        let (problem, step) = match found {
            Err(problem) => (Some(problem), BackupStep::Wait(WAITING)),
            Ok(job) => (self.state.refused.clone(), BackupStep::Make(Box::new(job))),
        };
        let stored = self.status.completed_at.as_ref().and_then(|text| text.parse().ok());
        match problem {
            Some(problem) if self.is_overdue(stored) => self.unverified(problem.reason, &problem.message),
            Some(problem) => {
                self.set(VERIFIED, false, problem.reason, &problem.message);
                self.with_step(step)
            }
            None => self.with_step(step),
        }
    }

    fn checked(mut self, verification: Verification) -> BackupPlan {
        let good = verification.verified_at.is_some();
        let said = verification.message.clone();
        self.status.verification = Some(verification);
        if !good {
            let said = said
                .unwrap_or_else(|| "the restored data differ from the cluster's data at the time of the backup".into());
            return self.unusable("DataMismatch", &said);
        }
        let said =
            said.unwrap_or_else(|| "the restored data match the cluster's data at the time of the backup".into());
        self.set(VERIFIED, true, "Verified", &said);
        self.succeeded("Verified", &said)
    }

    fn not_verified(self, reason: &str, message: &str) -> BackupPlan {
        match UNUSABLE.contains(&reason) {
            true => self.unusable(reason, message),
            false => self.unverified(reason, message),
        }
    }

    /// Completes the backup as stored but not verified.
    pub(super) fn unverified(mut self, reason: &str, message: &str) -> BackupPlan {
        self.set_verification_message(message);
        self.set(VERIFIED, false, reason, message);
        self.succeeded("NotVerified", message)
    }

    fn unusable(mut self, reason: &str, message: &str) -> BackupPlan {
        self.set_verification_message(message);
        self.set(VERIFIED, false, reason, message);
        let message = format!("{message}. The stored object is kept, but do not rely on it: create another backup now");
        self.set_incomplete(BackupPhase::Unusable, reason, &message);
        self.finish()
    }

    fn set_verification_message(&mut self, message: &str) {
        let said = self.status.verification.get_or_insert_default();
        said.message = Some(message.into());
    }
}
