//! The disks of the simulated processes.
//!
//! Their files are real ones in a folder, best in memory. What was written since the last fsync can be taken back, as a
//! power cut does. Names behave as on a journaling file system: their changes become durable in order, and an fsync of a
//! file or folder includes all changes up to the last one that concerns it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use taffrail_e2e::random::Random;

/// A disk writes this much at once or not at all.
const SECTOR_BYTES: u64 = 512;
const PAGE_BYTES: u64 = 4096;
const SYNC_NANOS: (u64, u64) = (50_000, 1_500_000);
const HUNG_POLL_NANOS: u64 = 50_000_000;
/// Removed files are kept here until their removal is durable. Beside the disks, so that no process sees it.
const REMOVED: &str = "removed";

/// The number of a disk.
pub type DiskId = usize;

/// How a disk misbehaves.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DiskFaults {
    /// An fsync takes this many times as long.
    pub slower: u64,
    /// An fsync of a table of the storage engine takes this long, while others are quick.
    pub table_nanos: u64,
    /// No fsync returns.
    pub hangs: bool,
    /// The next fsync fails.
    pub fails: bool,
    /// Files cannot grow.
    pub full: bool,
}

pub struct Disks {
    random: Random,
    /// The folder of all disks.
    root: PathBuf,
    disks: Vec<Disk>,
    /// Open files by descriptor.
    open: Vec<Option<OpenFile>>,
    /// Files with writes that are not durable, by inode.
    dirty: BTreeMap<u64, DirtyFile>,
    removed_count: u64,
}

struct Disk {
    path: PathBuf,
    faults: DiskFaults,
    /// Changes of names that are not durable, oldest first.
    changes: Vec<Change>,
    /// Number of changes that are durable.
    durable: u64,
    /// The last change that concerns a file or folder, by inode.
    last_change: BTreeMap<u64, u64>,
}

#[derive(Clone, Copy)]
struct OpenFile {
    disk: DiskId,
    inode: u64,
}

struct DirtyFile {
    disk: DiskId,
    file: File,
    writes: Vec<Write>,
}

/// What a write has replaced.
struct Write {
    offset: u64,
    bytes: u64,
    /// What is missing were zeros, or the file has grown.
    old: Vec<u8>,
    old_length: u64,
}

enum Change {
    Created(PathBuf),
    FolderCreated(PathBuf),
    FolderRemoved(PathBuf),
    Renamed {
        from: PathBuf,
        to: PathBuf,
        replaced: Option<PathBuf>,
    },
    Removed {
        path: PathBuf,
        kept: PathBuf,
    },
}

/// An fsync in progress.
pub struct Sync {
    disk: DiskId,
    inode: u64,
    /// Writes and changes of names that it covers.
    writes: usize,
    change: u64,
    is_of_table: bool,
}

pub enum SyncState {
    Takes(u64),
    Hangs(u64),
    Fails,
}

impl Disks {
    pub fn new(random: Random) -> Self {
        Self {
            random,
            root: PathBuf::new(),
            disks: Vec::new(),
            open: Vec::new(),
            dirty: BTreeMap::new(),
            removed_count: 0,
        }
    }

    /// Sets the folder in which disks are created.
    pub fn set_root(&mut self, root: &Path) -> io::Result<()> {
        self.root = root.to_owned();
        fs::create_dir_all(root.join(REMOVED))
    }

    /// Creates an empty disk and returns its folder.
    pub fn add(&mut self) -> io::Result<(DiskId, PathBuf)> {
        let id = self.disks.len();
        let path = self.root.join(format!("disk-{id}"));
        fs::create_dir(&path)?;
        self.disks.push(Disk {
            path: path.clone(),
            faults: DiskFaults::default(),
            changes: Vec::new(),
            durable: 0,
            last_change: BTreeMap::new(),
        });
        Ok((id, path))
    }

    pub fn set_faults(&mut self, disk: DiskId, faults: DiskFaults) {
        self.disks[disk].faults = faults;
    }

    fn disk_of(&self, path: &Path) -> Option<DiskId> {
        let inside = path.strip_prefix(&self.root).ok()?;
        self.disks
            .iter()
            .position(|disk| disk.path.file_name() == inside.iter().next())
    }

    pub fn opened(&mut self, descriptor: i32, path: &Path, is_new: bool) {
        let Some(disk) = self.disk_of(path) else { return };
        let Some(inode) = inode_of(descriptor) else { return };
        let at = descriptor as usize;
        if self.open.len() <= at {
            self.open.resize(at + 1, None);
        }
        self.open[at] = Some(OpenFile { disk, inode });
        if is_new {
            self.change(disk, Change::Created(path.to_owned()), &[path]);
        }
    }

    pub fn closed(&mut self, descriptor: i32) {
        if let Some(open) = self.open.get_mut(descriptor as usize) {
            *open = None;
        }
    }

    /// Closes the files that a process has left open.
    pub fn close_all(&mut self, disk: DiskId) {
        for (descriptor, open) in self.open.iter_mut().enumerate() {
            if open.take_if(|open| open.disk == disk).is_some() {
                // SAFETY: the process that used it has ended.
                unsafe { libc::close(descriptor as i32) };
            }
        }
    }

    fn find(&self, descriptor: i32) -> Option<OpenFile> {
        *self.open.get(usize::try_from(descriptor).ok()?)?
    }

    /// Must be called before a write. `offset` is None for the position of the file. Returns false if the disk is full.
    pub fn writes(&mut self, descriptor: i32, offset: Option<u64>, bytes: u64) -> bool {
        let Some(OpenFile { disk, inode }) = self.find(descriptor) else {
            return true;
        };
        let Some(dirty) = self.dirty_file(descriptor, disk, inode) else {
            return true;
        };
        let old_length = dirty.file.metadata().map_or(0, |metadata| metadata.len());
        let offset = offset.unwrap_or_else(|| position(descriptor, old_length));
        let mut old = vec![0; old_length.saturating_sub(offset).min(bytes) as usize];
        // The file cannot shrink in between, because no other thread runs.
        let _ = dirty.file.read_exact_at(&mut old, offset);
        if old.iter().all(|byte| *byte == 0) {
            old = Vec::new();
        }
        dirty.writes.push(Write {
            offset,
            bytes,
            old,
            old_length,
        });
        if self.disks[disk].faults.full
            && let Some(dirty) = self.dirty.get_mut(&inode)
            && (offset + bytes > old_length || dirty.has_hole(offset, bytes))
        {
            dirty.writes.pop();
            return false;
        }
        true
    }

    /// Must be called before the length of a file is set.
    pub fn truncates(&mut self, descriptor: i32, length: u64) -> bool {
        let Some(OpenFile { disk, inode }) = self.find(descriptor) else {
            return true;
        };
        let old_length = self
            .dirty_file(descriptor, disk, inode)
            .and_then(|dirty| dirty.file.metadata().ok())
            .map_or(0, |metadata| metadata.len());
        self.writes(
            descriptor,
            Some(length.min(old_length)),
            old_length.saturating_sub(length),
        )
    }

    fn dirty_file(&mut self, descriptor: i32, disk: DiskId, inode: u64) -> Option<&mut DirtyFile> {
        match self.dirty.entry(inode) {
            Entry::Occupied(dirty) => Some(dirty.into_mut()),
            Entry::Vacant(place) => {
                // Opened again instead of duplicated, because a duplicate would share locks.
                let path = format!("/proc/self/fd/{descriptor}");
                let file = File::options().read(true).write(true).open(path).ok()?;
                let writes = Vec::new();
                Some(place.insert(DirtyFile { disk, file, writes }))
            }
        }
    }

    /// Returns None for a file that is on no simulated disk.
    pub fn begin_sync(&mut self, descriptor: i32) -> Option<Sync> {
        let OpenFile { disk, inode } = self.find(descriptor)?;
        let is_delayed = self.disks[disk].faults.table_nanos > 0;
        let path = is_delayed.then(|| fs::read_link(format!("/proc/self/fd/{descriptor}")).ok());
        Some(Sync {
            disk,
            inode,
            writes: self.dirty.get(&inode).map_or(0, |dirty| dirty.writes.len()),
            change: self.disks[disk].last_change.get(&inode).copied().unwrap_or(0),
            is_of_table: path
                .flatten()
                .is_some_and(|path| path.iter().any(|part| part == "tables")),
        })
    }

    pub fn sync_state(&mut self, sync: &Sync) -> SyncState {
        let faults = &mut self.disks[sync.disk].faults;
        if faults.hangs {
            SyncState::Hangs(HUNG_POLL_NANOS)
        } else if std::mem::take(&mut faults.fails) {
            SyncState::Fails
        } else if sync.is_of_table && faults.table_nanos > 0 {
            SyncState::Takes(faults.table_nanos)
        } else {
            SyncState::Takes(self.random.between(SYNC_NANOS.0, SYNC_NANOS.1) * faults.slower.max(1))
        }
    }

    pub fn finish_sync(&mut self, sync: &Sync) {
        if let Some(dirty) = self.dirty.get_mut(&sync.inode) {
            dirty.writes.drain(..sync.writes.min(dirty.writes.len()));
            if dirty.writes.is_empty() {
                self.dirty.remove(&sync.inode);
            }
        }
        let disk = &mut self.disks[sync.disk];
        let newly_durable = sync.change.saturating_sub(disk.durable) as usize;
        for change in disk.changes.drain(..newly_durable.min(disk.changes.len())) {
            disk.durable += 1;
            change.forget();
        }
    }

    /// Returns free and total bytes.
    pub fn space(&self, descriptor: i32) -> Option<(u64, u64)> {
        const TOTAL_BYTES: u64 = 8 << 30;
        let disk = self.find(descriptor)?.disk;
        let free = if self.disks[disk].faults.full {
            0
        } else {
            TOTAL_BYTES / 2
        };
        Some((free, TOTAL_BYTES))
    }

    fn change(&mut self, disk: DiskId, change: Change, concerned: &[&Path]) {
        let disk = &mut self.disks[disk];
        disk.changes.push(change);
        let number = disk.durable + disk.changes.len() as u64;
        for path in concerned {
            for path in [Some(*path), path.parent()].into_iter().flatten() {
                if let Ok(metadata) = fs::symlink_metadata(path) {
                    disk.last_change.insert(metadata.ino(), number);
                }
            }
        }
    }

    pub fn folder_created(&mut self, path: &Path) {
        if let Some(disk) = self.disk_of(path) {
            self.change(disk, Change::FolderCreated(path.to_owned()), &[path]);
        }
    }

    pub fn folder_removed(&mut self, path: &Path) {
        if let Some(disk) = self.disk_of(path) {
            self.change(disk, Change::FolderRemoved(path.to_owned()), &[path]);
        }
    }

    /// Must be called before a file is removed. Keeps its content.
    pub fn removes(&mut self, path: &Path) {
        let Some(disk) = self.disk_of(path) else { return };
        if let Some(kept) = self.keep(path) {
            let path = path.to_owned();
            self.change(
                disk,
                Change::Removed {
                    path: path.clone(),
                    kept,
                },
                &[&path],
            );
        }
    }

    /// Must be called before a file or folder is renamed.
    pub fn renames(&mut self, from: &Path, to: &Path) {
        let Some(disk) = self.disk_of(from) else { return };
        let replaced = self.keep(to);
        let (from, to) = (from.to_owned(), to.to_owned());
        let concerned = [from.as_path(), &to];
        let change = Change::Renamed {
            from: from.clone(),
            to: to.clone(),
            replaced,
        };
        self.change(disk, change, &concerned);
    }

    fn keep(&mut self, path: &Path) -> Option<PathBuf> {
        self.removed_count += 1;
        let kept = self.root.join(REMOVED).join(self.removed_count.to_string());
        fs::hard_link(path, &kept).ok()?;
        Some(kept)
    }

    /// Takes back some of what is not durable: all of it, nothing, or anything in between that a disk could have left.
    pub fn cut_power(&mut self, disk: DiskId) {
        let changes = std::mem::take(&mut self.disks[disk].changes);
        let kept = self.random.below(changes.len() as u64 + 1) as usize;
        let mut lost = changes;
        let survived = lost.drain(..kept).collect::<Vec<_>>();
        lost.into_iter().rev().for_each(Change::undo);
        survived.into_iter().for_each(Change::forget);
        let dirty = std::mem::take(&mut self.dirty);
        for (inode, file) in dirty {
            if file.disk == disk {
                file.lose_writes(&mut self.random);
            } else {
                self.dirty.insert(inode, file);
            }
        }
        self.disks[disk].last_change.clear();
        self.disks[disk].durable = 0;
    }
}

impl Change {
    /// Errors are ignored here and below: a file may be gone because a later change that concerns it was undone.
    fn undo(self) {
        let _ = match self {
            Self::Created(path) => fs::remove_file(path),
            Self::FolderCreated(path) => fs::remove_dir(path),
            Self::FolderRemoved(path) => fs::create_dir(path),
            Self::Renamed { from, to, replaced } => {
                let _ = fs::rename(&to, from);
                replaced.map_or(Ok(()), |kept| fs::rename(kept, to))
            }
            Self::Removed { path, kept } => fs::rename(kept, path),
        };
    }

    fn forget(self) {
        let kept = match self {
            Self::Removed { kept, .. } => Some(kept),
            Self::Renamed { replaced, .. } => replaced,
            _ => None,
        };
        if let Some(kept) = kept {
            let _ = fs::remove_file(kept);
        }
    }
}

/// Which of a file's writes survive a power cut.
enum Survivors {
    /// The first ones. The last of them only in part.
    First(usize),
    /// Each page as it was after any of the writes.
    AnyPages,
}

impl DirtyFile {
    /// Returns whether the disk has to allocate space for a write inside the file.
    fn has_hole(&self, offset: u64, bytes: u64) -> bool {
        // SAFETY: this only changes the position of a file that is never read by position.
        let hole = unsafe { libc::lseek64(self.file.as_raw_fd(), offset as i64, libc::SEEK_HOLE) };
        (hole as u64) < offset + bytes
    }

    fn lose_writes(self, random: &mut Random) {
        let survivors = match random.below(4) {
            0 => Survivors::First(0),
            1 => Survivors::AnyPages,
            _ => Survivors::First(random.below(self.writes.len() as u64 + 1) as usize),
        };
        let page_seed = random.next_u64();
        for (number, write) in self.writes.iter().enumerate().rev() {
            let mut at = write.offset;
            while at < write.offset + write.bytes {
                let end = ((at / SECTOR_BYTES + 1) * SECTOR_BYTES).min(write.offset + write.bytes);
                let survives = match survivors {
                    Survivors::First(count) if number + 1 == count => random.percent(50),
                    Survivors::First(count) => number < count,
                    Survivors::AnyPages => {
                        let page = Random::new(page_seed ^ (at / PAGE_BYTES)).below(self.writes.len() as u64 + 1);
                        (number as u64) < page
                    }
                };
                if !survives {
                    self.restore(write, at, end);
                }
                at = end;
            }
            if matches!(survivors, Survivors::First(count) if number >= count) {
                let _ = self.file.set_len(write.old_length);
            }
        }
    }

    fn restore(&self, write: &Write, from: u64, to: u64) {
        let mut old = vec![0; (to - from) as usize];
        let known = write.old.get((from - write.offset) as usize..).unwrap_or_default();
        let known = &known[..known.len().min(old.len())];
        old[..known.len()].copy_from_slice(known);
        let _ = self.file.write_all_at(&old, from);
    }
}

fn inode_of(descriptor: i32) -> Option<u64> {
    // SAFETY: all bytes zero are a valid value, and the call only writes into it.
    unsafe {
        let mut found: libc::stat64 = std::mem::zeroed();
        (libc::fstat64(descriptor, &mut found) == 0).then_some(found.st_ino)
    }
}

/// Returns where the next write without an offset goes.
fn position(descriptor: i32, length: u64) -> u64 {
    // SAFETY: both calls only read the state of the descriptor.
    unsafe {
        if libc::fcntl(descriptor, libc::F_GETFL) & libc::O_APPEND != 0 {
            length
        } else {
            libc::lseek64(descriptor, 0, libc::SEEK_CUR).max(0) as u64
        }
    }
}
