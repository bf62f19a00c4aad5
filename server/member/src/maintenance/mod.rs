//! Background tasks that keep a member healthy: space reclaim, automatic compaction, quota, disk space, corruption
//! checks, and monitoring of the storage engine.

mod compactor;
pub(crate) mod corruption;
mod deletions;
mod disk;
pub(crate) mod quota;
mod reclaim;
mod storage;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::time::Duration;

use taffrail_store::DiskRoom;
use tokio::sync::{Mutex, Semaphore, watch};

use crate::backup::BACKUPS_MAX;
use crate::{AutoCompaction, Member};

pub use deletions::DiskReservation;

/// How often a member checks whether it can disarm an alarm.
const DISARM_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Maintenance {
    /// Allows one reclaim at a time. Holds the newest compaction that is complete.
    reclaiming: Mutex<i64>,
    /// Bytes in use when this member last hit its quota; `u64::MAX` if it never did.
    full_at_bytes: AtomicU64,
    /// The free disk space at the last check.
    disk_room: watch::Sender<DiskRoom>,
    /// The disk, not the quota, was the reason for the last NOSPACE alarm that this member raised.
    alarmed_for_disk: AtomicBool,
    deletions: deletions::Deletions,
    failure: watch::Sender<Option<String>>,
    /// One permit per concurrent backup.
    pub backups: Arc<Semaphore>,
}

impl Maintenance {
    pub fn new() -> Self {
        Maintenance {
            reclaiming: Mutex::new(-1),
            full_at_bytes: AtomicU64::new(u64::MAX),
            disk_room: watch::Sender::new(DiskRoom::Enough),
            alarmed_for_disk: AtomicBool::new(false),
            deletions: deletions::Deletions::default(),
            failure: watch::Sender::new(None),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
        }
    }

    /// Reports that the store has failed, so that the process stops.
    fn fail(&self, cause: impl ToString) {
        self.failure.send_replace(Some(cause.to_string()));
    }

    /// Resolves with the cause once the store has failed.
    pub async fn failed(&self) -> String {
        let mut failure = self.failure.subscribe();
        match failure.wait_for(Option::is_some).await {
            Ok(cause) => cause.clone().unwrap_or_default(),
            Err(_) => std::future::pending().await,
        }
    }
}

pub(crate) fn spawn(member: &Member) {
    tokio::spawn(reclaim::run(member.clone()));
    tokio::spawn(disarm_alarms(member.clone()));
    tokio::spawn(disk::monitor_disk(member.clone()));
    storage::spawn(member);
    corruption::spawn(member);
    match member.config().auto_compaction {
        AutoCompaction::Off => {}
        AutoCompaction::Periodic(period) => drop(tokio::spawn(compactor::periodic(member.clone(), period))),
        AutoCompaction::Revision(keep) => drop(tokio::spawn(compactor::by_revision(member.clone(), keep))),
    }
}

/// Number of consecutive checks that must find space. An administrator who has freed space disarms the alarm by hand
/// and expects it to be still active, so it is disarmed automatically only after a delay.
const DISARM_CHECKS: u32 = 5;

async fn disarm_alarms(member: Member) {
    let mut has_alarms = member.0.listener.has_alarms.subscribe();
    while has_alarms.wait_for(|has_alarms| *has_alarms).await.is_ok() {
        let mut checks_with_space = 0;
        while *has_alarms.borrow() {
            tokio::time::sleep(DISARM_INTERVAL).await;
            let room = member.has_disarmable_alarm() && member.has_space();
            checks_with_space = if room { checks_with_space + 1 } else { 0 };
            if checks_with_space >= DISARM_CHECKS {
                member.disarm_space_alarms().await;
            }
        }
    }
}
