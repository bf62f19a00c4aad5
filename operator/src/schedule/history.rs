//! The EtcdBackups of a schedule: which are usable, and which can be deleted. Pure.

use jiff::Timestamp;
use kube::ResourceExt;
use taffrail_crds::{BackupPhase, EtcdBackup};

use crate::work::backup::requested_at;

/// The EtcdBackups of one schedule, oldest first.
#[derive(Clone, Default)]
pub struct BackupHistory(Vec<EtcdBackup>);

pub fn phase(backup: &EtcdBackup) -> BackupPhase {
    backup
        .status
        .as_ref()
        .map_or(BackupPhase::Pending, |status| status.phase)
}

/// Returns the time of the backup's data, or the creation time while that is unknown.
pub fn taken_at(backup: &EtcdBackup) -> Timestamp {
    let artifact = backup.status.as_ref().and_then(|status| status.artifact.as_ref());
    let taken = artifact.and_then(|artifact| artifact.taken_at.parse().ok());
    taken
        .or_else(|| backup.creation_timestamp().map(|time| time.0))
        .unwrap_or_default()
}

pub fn verified_at(backup: &EtcdBackup) -> Option<Timestamp> {
    let verification = backup.status.as_ref()?.verification.as_ref()?;
    verification.verified_at.as_ref()?.parse().ok()
}

pub fn key(backup: &EtcdBackup) -> Option<&str> {
    let artifact = backup.status.as_ref()?.artifact.as_ref()?;
    Some(artifact.key.as_str())
}

impl BackupHistory {
    pub fn of(mut backups: Vec<EtcdBackup>) -> Self {
        backups.retain(|one| one.metadata.deletion_timestamp.is_none());
        backups.sort_by_key(|one| (requested_at(one), one.name_any()));
        Self(backups)
    }

    pub fn all(&self) -> &[EtcdBackup] {
        &self.0
    }

    pub fn active(&self) -> impl Iterator<Item = &EtcdBackup> {
        self.0.iter().filter(|one| !phase(one).is_over())
    }

    fn good(&self) -> impl Iterator<Item = &EtcdBackup> {
        self.0.iter().filter(|one| phase(one) == BackupPhase::Succeeded)
    }

    /// Returns whether a good backup has its later changes in this folder.
    pub fn is_base_of(&self, changes: &str) -> bool {
        let folder = |one: &EtcdBackup| one.status.as_ref()?.artifact.as_ref()?.changes.clone();
        self.good().any(|one| folder(one).as_deref() == Some(changes))
    }

    /// The newest successful backup.
    pub fn newest_good(&self) -> Option<&EtcdBackup> {
        self.good().max_by_key(|one| taken_at(one))
    }

    pub fn newest_verified(&self) -> Option<&EtcdBackup> {
        self.good()
            .filter(|one| verified_at(one).is_some())
            .max_by_key(|one| taken_at(one))
    }

    /// The newest completed backup, whatever its result.
    pub fn newest_completed(&self) -> Option<&EtcdBackup> {
        self.0.iter().rfind(|one| phase(one).is_over())
    }

    /// Returns the backups beyond the history limits. Never returns the newest good one, the newest verified one, one
    /// in progress or one that is being restored.
    pub fn beyond_limits(&self, successful: i32, failed: i32, restored: &[String]) -> Vec<&EtcdBackup> {
        let needed: Vec<String> = [self.newest_good(), self.newest_verified()]
            .into_iter()
            .flatten()
            .map(ResourceExt::name_any)
            .chain(restored.iter().cloned())
            .collect();
        let beyond = |limit: i32, so: fn(BackupPhase) -> bool| {
            let all: Vec<&EtcdBackup> = self.0.iter().filter(|one| so(phase(one))).collect();
            let more = all.len().saturating_sub(usize::try_from(limit).unwrap_or(0));
            let oldest: Vec<&EtcdBackup> = all.into_iter().take(more).collect();
            oldest
        };
        let good = |phase| matches!(phase, BackupPhase::Succeeded | BackupPhase::Expired);
        let bad = |phase| matches!(phase, BackupPhase::Failed | BackupPhase::Unusable);
        let mut all = beyond(successful, good);
        all.extend(beyond(failed, bad));
        all.retain(|one| !needed.contains(&one.name_any()));
        all
    }
}
