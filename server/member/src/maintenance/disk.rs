//! Handles a disk that is filling up. If the store cannot write its tables, the member stops, and then nobody can free
//! space by compacting or deleting. So while a little space is left, the member trims the raft log and raises the
//! NOSPACE alarm.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use taffrail_store::DiskRoom;

use crate::Member;

/// Pause before the alarm is raised again if there was no leader or a client disarmed it.
const PAUSE: Duration = Duration::from_secs(1);

/// Every member checks its own disk, because a follower may never get a client request that would trigger the check.
pub(super) async fn monitor_disk(member: Member) {
    let mut room = member.0.maintenance.disk_room.subscribe();
    let mut before = DiskRoom::Enough;
    loop {
        let now = *room.borrow_and_update();
        if before == DiskRoom::Enough && now != before {
            tracing::info!("the disk is nearly full, purging old entries of the raft log");
        }
        before = now;
        member.0.node.set_disk_short(now != DiskRoom::Enough);
        if now == DiskRoom::Full && !member.has_space_alarm() {
            raise_alarm(&member).await;
        }
        let changed = room.wait_for(|room| *room != now);
        if now == DiskRoom::Full {
            let _ = tokio::time::timeout(PAUSE, changed).await;
        } else if changed.await.is_err() {
            return;
        }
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
