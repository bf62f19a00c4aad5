//! Handles a disk that is filling up. If the store cannot write its tables, the member stops, and then nobody can free
//! space by compacting or deleting. So while a little space is left, the member trims the raft log and raises the
//! NOSPACE alarm.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use taffrail_store::DiskRoom;
use tokio::time::Instant;

use crate::Member;

/// Pause before the alarm is raised again if there was no leader or a client disarmed it.
const PAUSE: Duration = Duration::from_secs(1);
/// Minimum time between two trims of the log. A follower that lacks a trimmed entry needs a full snapshot.
const TRIM_INTERVAL: Duration = Duration::from_secs(60);

/// Every member checks its own disk, because a follower may never get a client request that would trigger the check.
pub(super) async fn monitor_disk(member: Member) {
    let mut room = member.0.maintenance.disk_room.subscribe();
    let mut trimmed: Option<(DiskRoom, Instant)> = None;
    loop {
        let Ok(now) = room.wait_for(|room| *room != DiskRoom::Enough).await.map(|room| *room) else {
            return;
        };
        if now == DiskRoom::Full && !member.has_space_alarm() {
            raise_alarm(&member).await;
        }
        if trimmed.is_none_or(|(room, at)| room != now || at.elapsed() >= TRIM_INTERVAL) {
            member.0.node.trim_log().await;
            trimmed = Some((now, Instant::now()));
        }
        // Fast writes can fill the remaining space within a second.
        let is_full_now = room.wait_for(|room| *room == DiskRoom::Full && now != DiskRoom::Full);
        let _ = tokio::time::timeout(PAUSE, is_full_now).await;
    }
}

async fn raise_alarm(member: &Member) {
    tracing::warn!(
        "the disk is nearly full, raising the NOSPACE alarm: writes are rejected until space is free; enlarge the \
        volume, or delete keys and compact"
    );
    member.0.maintenance.alarmed_for_disk.store(true, Relaxed);
    if let Err(error) = member.raise_space_alarm().await {
        tracing::warn!(%error, "cannot raise the NOSPACE alarm, will retry");
    }
}

impl Member {
    /// Returns whether the disk is full, which explains a NOSPACE alarm below the quota. Trimming the raft log often
    /// frees some space at once, but the alarm lasts longer.
    pub(crate) fn is_disk_full(&self) -> bool {
        let maintenance = &self.0.maintenance;
        *maintenance.disk_room.borrow() == DiskRoom::Full
            || maintenance.alarmed_for_disk.load(Relaxed) && self.has_space_alarm()
    }
}
