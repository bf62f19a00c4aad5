//! Admits deletions by the memory and disk space that applying them takes.
//!
//! A committed entry is applied again after each restart. So one that exhausts a member would keep it down, and must
//! not be proposed. The NOSPACE alarm does not stop deletions, although they first copy their values to the history.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};

use taffrail_store::{DiskRoom, WriteCost};

use crate::Member;
use crate::read::off_worker;

/// A store that cannot exceed this cost has a few MiB, which fit on a disk that is not short of space.
const UNCHECKED_COST_MAX: usize = 128 << 20;
/// An expiry may take this many times the memory of a request, because it has no client that could split it.
const EXPIRY_FACTOR: usize = 4;

pub(super) struct Deletions {
    memory_bytes_max: AtomicUsize,
    reserved_disk_bytes: Arc<AtomicU64>,
}

impl Default for Deletions {
    fn default() -> Self {
        Self {
            memory_bytes_max: usize::MAX.into(),
            reserved_disk_bytes: Arc::default(),
        }
    }
}

/// Disk space for a deletion. Hold it until the deletion is applied.
#[derive(Default)]
pub struct DiskReservation(Option<(Arc<AtomicU64>, u64)>);

impl Drop for DiskReservation {
    fn drop(&mut self) {
        if let Some((reserved, bytes)) = &self.0 {
            reserved.fetch_sub(*bytes, Relaxed);
        }
    }
}

impl Member {
    /// Sets the memory for the versions that one request replaces.
    pub fn limit_write_cost(&self, bytes_max: usize) {
        self.0.maintenance.deletions.memory_bytes_max.store(bytes_max, Relaxed);
    }

    pub fn write_cost_max(&self) -> usize {
        self.0.maintenance.deletions.memory_bytes_max.load(Relaxed)
    }

    pub fn is_disk_short(&self) -> bool {
        *self.0.maintenance.disk_room.borrow() != DiskRoom::Enough
    }

    /// Returns whether even the deletion of all keys would fit, so that nothing has to be estimated.
    pub fn fits_any_deletion(&self) -> bool {
        !self.is_disk_short()
            && !self
                .view()
                .write_may_exceed(self.write_cost_max().min(UNCHECKED_COST_MAX))
    }

    /// Returns None if the deletion does not fit beside those that are under way.
    pub fn reserve_disk(&self, WriteCost { disk_bytes, .. }: WriteCost) -> Option<DiskReservation> {
        let reserved = &self.0.maintenance.deletions.reserved_disk_bytes;
        let needed_bytes = reserved.fetch_add(disk_bytes, Relaxed) + disk_bytes;
        let reservation = DiskReservation(Some((reserved.clone(), disk_bytes)));
        // Like the periodic check, this ignores a file system that does not report its free space.
        let room_bytes = self.0.store.deletion_room_bytes().unwrap_or(u64::MAX);
        (disk_bytes == 0 || needed_bytes <= room_bytes).then_some(reservation)
    }

    /// Fails with the reason for which an expired lease cannot be revoked now.
    pub(crate) async fn admit_expiry(&self, lease: i64) -> Result<DiskReservation, String> {
        if self.fits_any_deletion() {
            return Ok(DiskReservation::default());
        }
        let (view, bytes_max) = (self.view(), self.write_cost_max().saturating_mul(EXPIRY_FACTOR));
        let cost = off_worker(move || view.revocation_cost(lease, bytes_max)).await;
        let cost = cost.map_err(|error| error.to_string())?;
        if cost.total_bytes > bytes_max {
            return Err(
                "its keys do not fit into memory; delete them in parts, or give all members more memory".into(),
            );
        }
        self.reserve_disk(cost)
            .ok_or_else(|| "the disk has no space for the history of its keys; compact, or enlarge the volume".into())
    }
}
