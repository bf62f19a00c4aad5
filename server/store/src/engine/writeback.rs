//! Writes the engine's journal to the disk in the background.
//!
//! Before each flush, the engine syncs its journal under the lock that commits need. If the kernel has already written
//! most of it, that takes about as long as an fsync of the raft log. Durability does not depend on this module.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread;

use super::journal;

const STEP_BYTES: u64 = 1 << 20;

/// Its thread ends when it is dropped.
pub(super) struct Writeback {
    written_bytes: AtomicU64,
    wake: SyncSender<()>,
}

impl Writeback {
    pub(super) fn start(engine: PathBuf) -> io::Result<Self> {
        let (wake, woken) = sync_channel(1);
        thread::Builder::new().name("writeback".into()).spawn(move || {
            for () in woken {
                // The engine's own fsync reports errors of the disk.
                let _ = write_back(&engine);
            }
        })?;
        Ok(Self {
            written_bytes: AtomicU64::new(0),
            wake,
        })
    }

    /// Notes that the journal has grown. Does not block.
    pub(super) fn written(&self, bytes: u64) {
        if self.written_bytes.fetch_add(bytes, Relaxed) % STEP_BYTES + bytes >= STEP_BYTES {
            // If the channel is full, the thread is about to run anyway.
            let _ = self.wake.try_send(());
        }
    }
}

/// Linux answers this advice by starting to write dirty pages, without flushing the device. It also drops the clean
/// ones, which are not read before the next start.
fn write_back(engine: &Path) -> io::Result<()> {
    let Some(path) = journal::newest(engine)? else {
        return Ok(());
    };
    let journal = File::open(path)?;
    #[cfg(target_os = "linux")]
    rustix::fs::fadvise(&journal, 0, None, rustix::fs::Advice::DontNeed)?;
    #[cfg(not(target_os = "linux"))]
    journal.sync_data()?;
    Ok(())
}
