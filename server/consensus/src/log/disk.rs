//! The file operations that the log needs. Tests inject faults by implementing these two traits.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// One folder. Names are plain file names.
pub trait LogDisk: Send + Sync + 'static {
    fn list(&self) -> io::Result<Vec<String>>;
    /// Creates a file of exactly `bytes` zeros. Its content is durable, its name is not yet. Fails if the name exists.
    fn create(&self, name: &str, bytes: u64) -> io::Result<Arc<dyn DiskFile>>;
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    fn remove(&self, name: &str) -> io::Result<()>;
    /// Makes all earlier creations, renames and removals of names durable.
    fn sync_names(&self) -> io::Result<()>;
    /// Returns the name to be used in messages.
    fn describe(&self, name: &str) -> String;
}

/// One file of fixed length.
pub trait DiskFile: Send + Sync + 'static {
    fn bytes(&self) -> io::Result<u64>;
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    fn write_at(&self, buffer: &[u8], offset: u64) -> io::Result<()>;
    /// Makes everything written before durable.
    fn sync(&self) -> io::Result<()>;
    /// Returns where this offset is in the file on disk, for messages.
    fn file_offset(&self, offset: u64) -> u64 {
        offset
    }
}

/// Bytes written between two syncs while a file is filled with zeros. Large enough for throughput, small enough not to
/// delay the fsyncs of the current segment.
const FILL_SYNC_BYTES: u64 = 1 << 20;
/// Size of each write of zeros. Linux makes page cache folios as large as the write that creates them, and later counts
/// a whole folio in `/proc/PID/io` for each append to it.
const FILL_WRITE_BYTES: usize = 16 << 10;

/// A real folder. Only one process at a time can open it.
pub struct RealDisk {
    folder: PathBuf,
    sync: bool,
    _lock: File,
}

impl RealDisk {
    /// Opens the folder, creating it if absent.
    pub fn open(folder: &Path, sync: bool) -> io::Result<Self> {
        std::fs::create_dir_all(folder)?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .open(folder.join("lock"))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::Error::new(
                io::ErrorKind::ResourceBusy,
                "in use by another process: stop that one first",
            ),
            TryLockError::Error(error) => error,
        })?;
        let disk = Self {
            folder: folder.to_owned(),
            sync,
            _lock: lock,
        };
        disk.sync_parent()?;
        Ok(disk)
    }

    fn fill(&self, file: &File, bytes: u64) -> io::Result<()> {
        let zeroes = vec![0; FILL_WRITE_BYTES];
        let mut filled = 0;
        while filled < bytes {
            let step = (bytes - filled).min(FILL_WRITE_BYTES as u64);
            file.write_all_at(&zeroes[..step as usize], filled)?;
            filled += step;
            if self.sync && filled.is_multiple_of(FILL_SYNC_BYTES) {
                file.sync_data()?;
            }
        }
        if self.sync { file.sync_all() } else { Ok(()) }
    }

    /// The folder's own name must be durable before anything in it can be.
    fn sync_parent(&self) -> io::Result<()> {
        match self.folder.parent() {
            Some(parent) if self.sync && !parent.as_os_str().is_empty() => File::open(parent)?.sync_all(),
            _ => Ok(()),
        }
    }
}

impl LogDisk for RealDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let names = std::fs::read_dir(&self.folder)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
        names.collect()
    }

    fn create(&self, name: &str, bytes: u64) -> io::Result<Arc<dyn DiskFile>> {
        let path = self.folder.join(name);
        let file = OpenOptions::new().create_new(true).read(true).write(true).open(&path)?;
        self.fill(&file, bytes).inspect_err(|_| {
            // On a full disk an incomplete file would occupy the last free space. If it cannot be removed now, the next
            // start removes it.
            let _ = std::fs::remove_file(&path);
        })?;
        Ok(Arc::new(RealFile { file, sync: self.sync }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().read(true).write(true).open(self.folder.join(name))?;
        Ok(Arc::new(RealFile { file, sync: self.sync }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        std::fs::rename(self.folder.join(from), self.folder.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        std::fs::remove_file(self.folder.join(name))
    }

    fn sync_names(&self) -> io::Result<()> {
        if self.sync {
            File::open(&self.folder)?.sync_all()
        } else {
            Ok(())
        }
    }

    fn describe(&self, name: &str) -> String {
        self.folder.join(name).display().to_string()
    }
}

struct RealFile {
    file: File,
    sync: bool,
}

impl DiskFile for RealFile {
    fn bytes(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_at(&self, buffer: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(buffer, offset)
    }

    fn sync(&self) -> io::Result<()> {
        // The length never changes after creation, so it is enough to sync the data.
        if self.sync { self.file.sync_data() } else { Ok(()) }
    }
}
