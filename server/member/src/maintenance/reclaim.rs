//! Reclaims the disk space of compacted revisions while requests continue.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use taffrail_store::StoreFailure;

use crate::metrics::InProgress;
use crate::{DefragmentError, Member};

/// Pause between two attempts on a full disk.
const FULL_DISK_PAUSE: Duration = Duration::from_secs(5);

/// Runs once at start, because a crash may have interrupted the last run, and then after every compaction.
pub(super) async fn run(member: Member) {
    match member.0.store.unfinished_compaction() {
        Some(revision) => tracing::info!(scheduled_compact_revision = revision, "resume scheduled compaction"),
        None => *member.0.maintenance.reclaiming.lock().await = member.view().compacted(),
    }
    loop {
        let compacted = member.0.listener.compacted.notified();
        if member.reclaim().await {
            compacted.await;
        } else {
            // A compaction in the meantime may free the space that was missing.
            let _ = tokio::time::timeout(FULL_DISK_PAUSE, compacted).await;
        }
    }
}

impl Member {
    /// Returns once everything below the compaction floor is physically deleted. Returns false if there was no space to
    /// do it.
    pub(crate) async fn reclaim(&self) -> bool {
        let maintenance = &self.0.maintenance;
        let mut finished = maintenance.reclaiming.lock().await;
        let store = self.0.store.clone();
        let started = Instant::now();
        let compact_revision = store.view().compacted();
        match tokio::task::spawn_blocking(move || store.clean()).await {
            Ok(Ok(reclaimed_bytes)) if compact_revision > *finished => {
                *finished = compact_revision;
                let metrics = self.metrics();
                metrics.compaction_ms.observe(started.elapsed().as_secs_f64() * 1000.0);
                metrics.last_compaction_s.set(unix_time_s());
                let took = format!("{:?}", started.elapsed());
                tracing::info!(compact_revision, reclaimed_bytes, took, "finished scheduled compaction");
            }
            Ok(Ok(_)) => {}
            // No data is lost, and an administrator may be compacting right now to free space.
            Ok(Err(failure)) if failure.is_no_space() => {
                tracing::warn!(
                    compact_revision,
                    %failure,
                    "the disk is too full to reclaim all space of compacted revisions, will retry"
                );
                return false;
            }
            Ok(Err(failure)) => maintenance.fail(failure),
            Err(lost) => maintenance.fail(lost),
        }
        true
    }

    /// Implements `Defragment`: frees the space of compacted history and of overwritten and deleted values, while requests
    /// continue.
    pub async fn defragment(&self) -> Result<(), DefragmentError> {
        let (_under_way, started) = (InProgress::new(&self.metrics().defragmenting), Instant::now());
        let is_cleaned = self.reclaim().await;
        let store = self.0.store.clone();
        let merged = tokio::task::spawn_blocking(move || store.reclaim()).await;
        match merged.unwrap_or_else(|lost| Err(StoreFailure::Io(lost.into()))) {
            Ok(()) => {}
            Err(failure) if failure.is_no_space() => return Err(DefragmentError::DiskFull),
            Err(failure) => {
                self.0.maintenance.fail(&failure);
                return Err(DefragmentError::Store(failure));
            }
        }
        // The merges may have freed the space that was missing.
        if !is_cleaned && !self.reclaim().await {
            return Err(DefragmentError::DiskFull);
        }
        self.metrics().defrag_times.observe(started.elapsed().as_secs_f64());
        tracing::info!("finished defragmenting directory");
        Ok(())
    }
}

fn unix_time_s() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    since.as_secs() as i64
}
