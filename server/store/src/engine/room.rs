//! Free disk space. The engine stops for good if it cannot write a table. So growth has to end before the disk is full,
//! and a merge that runs out of space has to be aborted.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use super::garbage::Relocation;

/// Kept free in addition to the memtables: for small tables, and for what is written until the next check. Less on a
/// small disk.
const RESERVE_BYTES_MAX: u64 = 48 << 20;
const RESERVE_SHARE: u64 = 8;
/// Temporary files leave this much additional space for merges.
const MERGE_RESERVE_BYTES_MAX: u64 = 128 << 20;
/// Space that the raft log needs from the start. On the smallest volumes, nothing is left that could be kept free.
const LOG_BYTES: u64 = 64 << 20;
/// Sorted runs that may wait to be merged. With more, writes are slowed down. The engine stops them at 30.
pub(crate) const RUNS_MAX: usize = 16;

/// No disk is filled faster than this.
const WRITTEN_PER_SECOND_BYTES_MAX: u64 = 2 << 30;

/// How much space there is for new data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskRoom {
    Enough,
    /// Growth may continue, but should not resume after it was stopped.
    Low,
    /// Nothing may grow: the remaining space is needed to write the data in memory to disk.
    Full,
}

/// The result of a check of the disk.
#[derive(Debug, Clone, Copy)]
pub struct DiskCheck {
    pub room: DiskRoom,
    /// The disk cannot be full sooner, so there is no need to check it again before.
    pub lasts: Duration,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct DiskSpace {
    free_bytes: u64,
    total_bytes: u64,
}

impl DiskSpace {
    fn reserve_bytes(self) -> u64 {
        RESERVE_BYTES_MAX.min(self.beside_log_bytes() / RESERVE_SHARE)
    }

    fn beside_log_bytes(self) -> u64 {
        self.total_bytes.saturating_sub(LOG_BYTES)
    }

    /// With less free space than this nothing is merged, however small.
    fn merge_margin_bytes(self) -> u64 {
        self.reserve_bytes() / 3
    }

    /// Fails with `StorageFull` if tables of this size might not fit.
    pub(crate) fn check_room(self, tables_bytes: u64) -> io::Result<()> {
        if self.free_bytes < tables_bytes + self.merge_margin_bytes() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    /// Fails with `StorageFull` if the disk would come near [`DiskRoom::Low`] with `bytes` less.
    pub(crate) fn check_spare_room(self, memtable_bytes: u64, bytes: u64) -> io::Result<()> {
        self.check_room(2 * (memtable_bytes + self.reserve_bytes()) + MERGE_RESERVE_BYTES_MAX + bytes)
    }

    /// Returns how much deletions may write. They may use half of the reserve, because they are the way out of a full disk.
    pub(crate) fn deletion_room_bytes(self, memtable_bytes: u64) -> u64 {
        self.free_bytes
            .saturating_sub(memtable_bytes + self.reserve_bytes() / 2)
    }

    /// Returns how much a merge may write. It stays clear of [`DiskRoom::Low`] if it can. On a fuller disk it may use a
    /// part of the reserve, because only merges free overwritten and deleted values.
    pub(super) fn merge_room_bytes(self, memtable_bytes: u64) -> u64 {
        let spare_bytes = self
            .free_bytes
            .saturating_sub(2 * (memtable_bytes + self.reserve_bytes()));
        spare_bytes.max(
            self.free_bytes
                .saturating_sub(memtable_bytes + self.merge_margin_bytes())
                / 2,
        )
    }

    /// `runs` is the number of sorted runs in the keyspace that has the most.
    pub(crate) fn check(self, memtable_bytes: u64, merging_waits: bool, runs: usize) -> DiskCheck {
        let needed_bytes = memtable_bytes + self.reserve_bytes();
        let room = match self.free_bytes {
            _ if merging_waits && runs >= RUNS_MAX => DiskRoom::Full,
            free if free < needed_bytes => DiskRoom::Full,
            free if free < 2 * needed_bytes => DiskRoom::Low,
            _ => DiskRoom::Enough,
        };
        let spare_bytes = self.free_bytes.saturating_sub(2 * needed_bytes);
        DiskCheck {
            room,
            lasts: Duration::from_millis(spare_bytes / (WRITTEN_PER_SECOND_BYTES_MAX / 1_000)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error("not enough free disk space to merge tables")]
struct MergeAborted;

/// Returns whether [`MergeGate::check_room`] has ended a merge.
pub(super) fn is_aborted_merge(why: &fjall::Error) -> bool {
    matches!(why, fjall::Error::Storage(fjall::LsmError::Io(why)) if why.get_ref().is_some_and(|cause| cause.is::<MergeAborted>()))
}

/// Tells running merges whether they may continue.
pub(crate) struct MergeGate {
    /// Kept open, because the folder of a state from another member is renamed once it is complete.
    dir: File,
    /// Size of the memtables, for which merges must leave space.
    pub(super) memtable_bytes: AtomicU64,
    /// A merge is due, but does not fit.
    pub(super) waits: AtomicBool,
    pub(super) relocation: Relocation,
    closed: AtomicBool,
    #[cfg(test)]
    pub(crate) seems_full: AtomicBool,
    #[cfg(test)]
    pub(super) volume: std::sync::Mutex<Option<super::tests::Volume>>,
}

impl MergeGate {
    /// Checks the disk of this folder.
    pub(crate) fn new(dir: &Path) -> io::Result<Arc<Self>> {
        Ok(Arc::new(Self {
            dir: File::open(dir)?,
            memtable_bytes: AtomicU64::new(0),
            waits: AtomicBool::new(false),
            relocation: Relocation::default(),
            closed: AtomicBool::new(false),
            #[cfg(test)]
            seems_full: AtomicBool::new(false),
            #[cfg(test)]
            volume: std::sync::Mutex::default(),
        }))
    }

    pub(crate) fn disk(&self) -> io::Result<DiskSpace> {
        #[cfg(test)]
        if let Some(disk) = tests::pretended_disk(self) {
            return Ok(disk);
        }
        let disk = rustix::fs::fstatvfs(&self.dir)?;
        Ok(DiskSpace {
            free_bytes: disk.f_bavail * disk.f_frsize,
            total_bytes: disk.f_blocks * disk.f_frsize,
        })
    }

    /// Ends all merges soon.
    pub(crate) fn close(&self) {
        self.closed.store(true, Relaxed);
    }

    pub(crate) fn check_open(&self) -> io::Result<()> {
        if self.closed.load(Relaxed) {
            return Err(io::ErrorKind::Interrupted.into());
        }
        Ok(())
    }

    /// Fails if a merge cannot write so much more. It must not wait, because it holds space itself.
    pub(super) fn check_room(&self, bytes: u64) -> io::Result<()> {
        let room = self.disk()?.check_room(self.memtable_bytes.load(Relaxed) + bytes);
        room.map_err(|why| io::Error::new(why.kind(), MergeAborted))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    pub(super) fn pretended_disk(gate: &MergeGate) -> Option<DiskSpace> {
        if gate.seems_full.load(Relaxed) {
            return Some(disk(1_000, 0));
        }
        gate.volume.lock().expect("no panic").as_ref().map(|volume| DiskSpace {
            free_bytes: volume.free_bytes(),
            total_bytes: volume.bytes,
        })
    }

    fn disk(total_mib: u64, free_mib: u64) -> DiskSpace {
        DiskSpace {
            free_bytes: free_mib * MIB,
            total_bytes: total_mib * MIB,
        }
    }

    #[test]
    fn the_next_check_comes_before_the_disk_can_be_full() {
        let lasts = |free_mib| disk(10_000, free_mib).check(0, false, 0).lasts;
        assert_eq!(lasts(96), Duration::ZERO);
        assert_eq!(lasts(96 + 1_024).as_millis(), 500);
    }

    #[test]
    fn growth_ends_while_memtables_still_fit_and_resumes_with_twice_the_space() {
        let room = |free_mib| disk(10_000, free_mib).check(40 * MIB, false, 100).room;
        assert_eq!(room(87), DiskRoom::Full);
        assert_eq!(room(88), DiskRoom::Low);
        assert_eq!(room(176), DiskRoom::Enough);
    }

    #[test]
    fn no_table_is_started_that_might_not_fit() {
        let check = |free_mib| disk(10_000, free_mib).check_room(8 * MIB);
        assert_eq!(check(23).unwrap_err().kind(), io::ErrorKind::StorageFull);
        check(24).unwrap();
    }

    /// The smallest volume that a member may have. It also contains the raft log.
    #[test]
    fn a_small_disk_has_room_too() {
        let small = disk(55, 3);
        assert_eq!(small.check(MIB, false, 0).room, DiskRoom::Enough);
        assert_eq!(small.check(4 * MIB, false, 0).room, DiskRoom::Full);
        assert_eq!(small.merge_room_bytes(0), 3 * MIB);
    }

    #[test]
    fn growth_ends_before_the_engine_stops_writes_because_merges_wait() {
        let room = |merging_waits, runs| disk(10_000, 9_000).check(0, merging_waits, runs).room;
        assert_eq!(room(true, RUNS_MAX), DiskRoom::Full);
        assert_eq!(room(true, RUNS_MAX - 1), DiskRoom::Enough);
        assert_eq!(room(false, RUNS_MAX), DiskRoom::Enough);
    }

    #[test]
    fn merges_use_the_reserve_only_if_space_is_short() {
        let room_mib = |free_mib| disk(10_000, free_mib).merge_room_bytes(40 * MIB) / MIB;
        assert_eq!([1_176, 176, 86, 56].map(room_mib), [1_000, 60, 15, 0]);
    }
}
