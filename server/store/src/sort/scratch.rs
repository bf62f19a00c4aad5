//! The memory and the temporary files with which a store sorts.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use crate::state_dir;

pub(crate) struct Scratch {
    dir: PathBuf,
    /// Memory of each sort.
    pub(crate) sort_bytes: usize,
    created: AtomicU64,
}

/// Deletes the file when it is dropped.
pub(super) struct ScratchFile(PathBuf);

/// Runs are read in blocks of this size. So it is no slower to read a larger value from where it is, without sorting it.
pub(crate) fn block_bytes(sort_bytes: usize) -> usize {
    sort_bytes / 1024
}

impl Scratch {
    /// Deletes what a crash has left. No other process may use the state in `dir`.
    pub(crate) fn open(dir: &Path, sort_bytes: usize) -> io::Result<Self> {
        let dir = dir.join(state_dir::SCRATCH);
        state_dir::remove(&dir)?;
        Ok(Self {
            dir,
            sort_bytes,
            created: AtomicU64::new(0),
        })
    }

    pub(crate) fn block_bytes(&self) -> usize {
        block_bytes(self.sort_bytes)
    }

    pub(super) fn create(&self) -> io::Result<(ScratchFile, File)> {
        if !self.dir.exists() {
            fs::create_dir_all(&self.dir)?;
        }
        let path = self.dir.join(self.created.fetch_add(1, Ordering::Relaxed).to_string());
        let file = File::create(&path)?;
        Ok((ScratchFile(path), file))
    }
}

impl ScratchFile {
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        // If this fails, the next open tries again.
        let _ = fs::remove_file(&self.0);
    }
}
