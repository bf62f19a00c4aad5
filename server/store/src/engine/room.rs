//! Free disk space. The engine stops for good if it cannot write a table. So growth has to end before the disk is full,
//! and merging tables, which needs the most space, has to wait.

use std::fs::File;
use std::io;
use std::panic::RefUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

use fjall::compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict};

/// Kept free in addition to the memtables: for small tables, and for what is written until the next check. Less on a
/// small disk.
const RESERVE_BYTES_MAX: u64 = 48 << 20;
const RESERVE_SHARE: u64 = 8;
/// Merging leaves this much additional space for writes. Less on a small disk, or if all tables together are smaller.
const MERGE_RESERVE_BYTES_MAX: u64 = 128 << 20;
const MERGE_RESERVE_SHARE: u64 = 4;
/// Space that the raft log needs from the start. On the smallest volumes, nothing is left that could be kept free.
const LOG_BYTES: u64 = 64 << 20;
/// Merging checks the disk again after this many bytes.
const MERGE_CHECK_BYTES: usize = 1 << 20;
const MERGE_PAUSE: Duration = Duration::from_millis(100);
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

    fn has_room_to_merge(self, tables_bytes: u64) -> bool {
        let reserve_bytes = MERGE_RESERVE_BYTES_MAX.min(self.beside_log_bytes() / MERGE_RESERVE_SHARE);
        self.free_bytes >= reserve_bytes.min(tables_bytes) + self.merge_margin_bytes()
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

type ReadDisk = Box<dyn Fn() -> io::Result<DiskSpace> + Send + Sync + RefUnwindSafe>;

/// Delays merges until there is space for the new tables in addition to the old ones.
pub(crate) struct MergeGate {
    read_disk: ReadDisk,
    /// Size of all tables that may be merged.
    pub(crate) tables_bytes: AtomicU64,
    waits: AtomicBool,
    closed: AtomicBool,
    #[cfg(test)]
    pub(crate) seems_full: AtomicBool,
}

impl MergeGate {
    /// Checks the disk of this folder.
    pub(crate) fn new(dir: &Path) -> io::Result<Arc<Self>> {
        // Kept open, because the folder of a state from another member is renamed once it is complete.
        let dir = File::open(dir)?;
        Ok(Self::with(Box::new(move || {
            let disk = rustix::fs::fstatvfs(&dir)?;
            Ok(DiskSpace {
                free_bytes: disk.f_bavail * disk.f_frsize,
                total_bytes: disk.f_blocks * disk.f_frsize,
            })
        })))
    }

    fn with(read_disk: ReadDisk) -> Arc<Self> {
        Arc::new(Self {
            read_disk,
            tables_bytes: AtomicU64::new(0),
            waits: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            #[cfg(test)]
            seems_full: AtomicBool::new(false),
        })
    }

    pub(crate) fn disk(&self) -> io::Result<DiskSpace> {
        #[cfg(test)]
        if self.seems_full.load(Relaxed) {
            return Ok(tests::disk(1_000, 0));
        }
        (self.read_disk)()
    }

    pub(crate) fn waits(&self) -> bool {
        self.waits.load(Relaxed)
    }

    /// Ends all merges soon.
    pub(crate) fn close(&self) {
        self.closed.store(true, Relaxed);
    }

    pub(crate) fn check_open(&self) -> io::Result<()> {
        match self.closed.load(Relaxed) {
            true => Err(io::ErrorKind::Interrupted.into()),
            false => Ok(()),
        }
    }

    fn wait_for_room(&self) -> io::Result<()> {
        self.check_open()?;
        while !self.disk()?.has_room_to_merge(self.tables_bytes.load(Relaxed)) {
            self.check_open()?;
            self.waits.store(true, Relaxed);
            thread::sleep(MERGE_PAUSE);
        }
        self.waits.store(false, Relaxed);
        Ok(())
    }
}

/// A compaction filter that keeps all rows. The engine calls it for every row that it merges, without holding a lock,
/// so it can block here until there is space.
pub(crate) struct WaitForRoom(pub(crate) Arc<MergeGate>);

impl Factory for WaitForRoom {
    fn name(&self) -> &str {
        "wait for room"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(WaitingMerge {
            gate: self.0.clone(),
            unchecked_bytes: MERGE_CHECK_BYTES,
        })
    }
}

struct WaitingMerge {
    gate: Arc<MergeGate>,
    unchecked_bytes: usize,
}

impl CompactionFilter for WaitingMerge {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.unchecked_bytes += item.key().len() + item.value()?.len();
        if self.unchecked_bytes >= MERGE_CHECK_BYTES {
            self.unchecked_bytes = 0;
            self.gate.wait_for_room()?;
        }
        Ok(Verdict::Keep)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    pub(super) fn disk(total_mib: u64, free_mib: u64) -> DiskSpace {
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
        assert!(small.has_room_to_merge(2 * MIB));
    }

    #[test]
    fn growth_ends_before_the_engine_stops_writes_because_merges_wait() {
        let room = |merging_waits, runs| disk(10_000, 9_000).check(0, merging_waits, runs).room;
        assert_eq!(room(true, RUNS_MAX), DiskRoom::Full);
        assert_eq!(room(true, RUNS_MAX - 1), DiskRoom::Enough);
        assert_eq!(room(false, RUNS_MAX), DiskRoom::Enough);
    }

    #[test]
    fn merging_waits_for_room() {
        let free_mib = Arc::new(AtomicU64::new(100));
        let free = free_mib.clone();
        let gate = MergeGate::with(Box::new(move || Ok(disk(1_000, free.load(Relaxed)))));
        gate.tables_bytes.store(500 * MIB, Relaxed);
        thread::scope(|scope| {
            let merging = scope.spawn(|| gate.wait_for_room());
            while !gate.waits() {
                thread::yield_now();
            }
            assert!(!merging.is_finished());
            free_mib.store(200, Relaxed);
            merging.join().unwrap().unwrap();
        });
        assert!(!gate.waits());
    }

    #[test]
    fn merging_does_not_keep_a_store_open() {
        let gate = MergeGate::with(Box::new(|| Ok(disk(1_000, 0))));
        gate.close();
        assert_eq!(gate.wait_for_room().unwrap_err().kind(), io::ErrorKind::Interrupted);
    }
}
