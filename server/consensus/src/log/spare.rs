//! Keeps files ready for the next segments: those of purged segments, and new ones full of zeros.
//!
//! Overwriting such a file takes one fsync of data. Growing a file makes the file system write its own records, too.

use std::io;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Weak};
use std::thread::JoinHandle;

use super::LogOptions;
use super::disk::{DiskFile, LogDisk};
use super::sectors::PAGE_BYTES;

/// Size of a file that is created when no spare is ready. Filling a whole segment would delay the waiting batch.
const URGENT_BYTES: u64 = 1 << 20;

pub struct Spare {
    pub name: String,
    pub bytes: u64,
    pub file: Arc<dyn DiskFile>,
}

pub struct Spares {
    disk: Arc<dyn LogDisk>,
    segment_bytes: u64,
    /// The names of purged segments, and their files as readers may still hold them.
    recycled: Vec<(String, Weak<dyn DiskFile>)>,
    ready: Option<Spare>,
    maker: Option<SpareMaker>,
    urgent_count: u64,
}

struct SpareMaker {
    requests: SyncSender<()>,
    made: Receiver<io::Result<Spare>>,
    thread: JoinHandle<()>,
}

impl Spares {
    pub fn new(disk: Arc<dyn LogDisk>, options: &LogOptions) -> io::Result<Self> {
        let segment_bytes = options.segment_bytes.next_multiple_of(PAGE_BYTES);
        let maker = if options.spare_in_background {
            Some(SpareMaker::start(disk.clone(), segment_bytes)?)
        } else {
            None
        };
        let spares = Self {
            disk,
            segment_bytes,
            recycled: Vec::new(),
            ready: None,
            maker,
            urgent_count: 0,
        };
        spares.request_spare();
        Ok(spares)
    }

    /// Returns a file of at least this size, under a temporary name.
    pub fn take(&mut self, bytes_min: u64) -> io::Result<Spare> {
        let unread = self.recycled.iter().rposition(|(_, file)| file.strong_count() == 0);
        if let Some(place) = unread.filter(|_| bytes_min <= self.segment_bytes) {
            let (name, _) = self.recycled.remove(place);
            let (file, bytes) = (self.disk.open(&name)?, self.segment_bytes);
            return Ok(Spare { name, bytes, file });
        }
        if let Some(Ok(made)) = self.maker.as_ref().and_then(|maker| maker.made.try_recv().ok()) {
            self.ready = Some(made);
        }
        match self.ready.take_if(|spare| spare.bytes >= bytes_min) {
            Some(spare) => {
                self.request_spare();
                Ok(spare)
            }
            None => self.make_now(bytes_min),
        }
    }

    /// Keeps the file of a purged segment if it has the usual size, and removes it otherwise. The names must be synced
    /// before the next call of `take`.
    pub fn recycle(&mut self, name: &str, file: &Arc<dyn DiskFile>) -> io::Result<()> {
        if file.file_offset(file.bytes()?) != self.segment_bytes {
            return self.disk.remove(name);
        }
        let spare_name = format!("{name}.tmp");
        self.disk.rename(name, &spare_name)?;
        self.recycled.push((spare_name, Arc::downgrade(file)));
        Ok(())
    }

    pub fn recycled_count(&self) -> usize {
        self.recycled.len()
    }

    /// Removes the files of purged segments.
    pub fn remove_recycled(&mut self) {
        for (name, _) in self.recycled.drain(..) {
            if let Err(error) = self.disk.remove(&name) {
                tracing::warn!(%error, file = name, "could not remove an old log segment, the next start will retry");
            }
        }
    }

    fn make_now(&mut self, bytes_min: u64) -> io::Result<Spare> {
        let usual = if self.maker.is_some() {
            self.segment_bytes.min(URGENT_BYTES)
        } else {
            self.segment_bytes
        };
        let bytes = usual.max(bytes_min).next_multiple_of(PAGE_BYTES);
        if self.ready.is_none() {
            self.request_spare();
        }
        self.urgent_count += 1;
        make(&*self.disk, format!("urgent-{}.tmp", self.urgent_count), bytes)
    }

    /// Requests another spare. Does nothing if one is already requested.
    fn request_spare(&self) {
        if let Some(maker) = &self.maker {
            let _ = maker.requests.try_send(());
        }
    }
}

impl Drop for Spares {
    fn drop(&mut self) {
        if let Some(SpareMaker { requests, made, thread }) = self.maker.take() {
            drop((requests, made));
            // The thread keeps the folder open until it ends. A panic would have been reported already.
            let _ = thread.join();
        }
    }
}

impl SpareMaker {
    fn start(disk: Arc<dyn LogDisk>, bytes: u64) -> io::Result<Self> {
        let (requests, requested) = sync_channel(1);
        let (out, made) = sync_channel(1);
        let work = move || {
            // No name is used twice, because the previous file may not have been renamed yet.
            let mut names = (1..).map(|number: u64| format!("spare-{number}.tmp"));
            while let (Ok(()), Some(name)) = (requested.recv(), names.next()) {
                if out.send(make(&*disk, name, bytes)).is_err() {
                    return;
                }
            }
        };
        let thread = std::thread::Builder::new().name("log-spare".into()).spawn(work)?;
        Ok(Self { requests, made, thread })
    }
}

fn make(disk: &dyn LogDisk, name: String, bytes: u64) -> io::Result<Spare> {
    let file = disk.create(&name, bytes)?;
    Ok(Spare { name, bytes, file })
}
