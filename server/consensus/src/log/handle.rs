//! The handle through which the rest of this crate uses the log.

use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use taffrail_store::{Entry, Position};
use tokio::sync::oneshot;

use super::OpenLogError;
use super::batch::{Done, LogCommand, LogWrite, Marks, append_bytes};
use super::disk::LogDisk;
use super::memory::LogMemory;
use super::recover::recover;
use super::segments::Segments;
use super::spare::Spares;
use super::writer::LogWriter;
use super::{DurableIndex, LogOptions, SavedVote};
use crate::shared::FatalCause;
use crate::worker::{Worker, WorkerThread};

#[derive(Clone)]
pub(crate) struct Log {
    memory: Arc<Mutex<LogMemory>>,
    durable: Arc<DurableIndex>,
    writer: Worker<LogWriter>,
    purge_above_bytes: u64,
    kept_bytes_max: u64,
}

/// The range of the log, and its marks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct LogState {
    pub purged: Position,
    pub last: Position,
    pub committed: Position,
    pub vote: Option<SavedVote>,
}

impl Log {
    /// Recovers the log from a folder. Nothing is appended until the writer runs.
    pub fn open(
        disk: Arc<dyn LogDisk>,
        options: LogOptions,
        failure: FatalCause,
    ) -> Result<(Log, WorkerThread<LogWriter>), OpenLogError> {
        let recovered = recover(&disk, &options)?;
        let io = |source| OpenLogError::Io {
            file: disk.describe(""),
            source,
        };
        let spares = Spares::new(disk.clone(), &options).map_err(io)?;
        let format = recovered.format.unwrap_or(options.new_format);
        let commands_max = options.queue_commands_max;
        let (purge_above_bytes, kept_bytes_max) = (options.purge_above_bytes, options.kept_bytes_max);
        let LogMemory {
            vote,
            committed,
            purged,
            last,
            ..
        } = recovered.memory;
        let memory = Arc::new(Mutex::new(recovered.memory));
        let durable = Arc::new(DurableIndex::default());
        durable.reached(last.index);
        let writer = LogWriter {
            durable: durable.clone(),
            memory: memory.clone(),
            segments: Segments::new(disk.clone(), spares, recovered.segments, format),
            current: recovered.current,
            marks: Marks {
                vote,
                purged,
                committed,
            },
            last,
            options,
            failure,
            poisoned: None,
            has_old_segments: true,
            buffer: Vec::new(),
            places: Vec::new(),
        };
        let (writer, thread) = Worker::new(writer, commands_max);
        let log = Log {
            memory,
            durable,
            writer,
            purge_above_bytes,
            kept_bytes_max,
        };
        Ok((log, thread))
    }

    /// Appends entries. They can be read when this returns, and `done` is called when they are durable.
    pub async fn append(&self, entries: Vec<Entry>, done: Done) -> io::Result<()> {
        let command = self.prepare(entries, done)?;
        self.writer.send(command).await.map_err(|_| closed())
    }

    /// Like [`Self::append`], but writes on this thread if the writer is idle. This blocks until the disk is done.
    pub async fn append_here(&self, entries: Vec<Entry>, done: Done) -> io::Result<()> {
        let command = self.prepare(entries, done)?;
        self.writer.work_or_send(command).await.map_err(|_| closed())
    }

    fn prepare(&self, entries: Vec<Entry>, done: Done) -> io::Result<LogCommand> {
        {
            let mut memory = self.memory();
            for entry in &entries {
                memory.append(entry.clone()).map_err(io::Error::other)?;
            }
        }
        let bytes = append_bytes(&entries);
        let content = LogWrite::Append { entries, bytes };
        Ok(LogCommand { content, done })
    }

    pub async fn save_vote(&self, vote: SavedVote) -> io::Result<()> {
        self.write(LogWrite::Vote(vote)).await
    }

    /// Discards the entries after this one.
    pub async fn truncate_after(&self, last: Position) -> io::Result<()> {
        self.write(LogWrite::Truncate(last)).await
    }

    /// Deletes the entries up to this one, which a raft snapshot covers.
    pub async fn purge(&self, up_to: Position) -> io::Result<()> {
        self.write(LogWrite::Purge(up_to)).await
    }

    /// Sets the commit index. It is written with the next batch, up to what is durable by then.
    pub fn hint_committed(&self, committed: Position) {
        self.memory().committed = committed;
    }

    /// Returns once everything before is durable, including the last commit hint.
    pub async fn flush(&self) -> io::Result<()> {
        self.write(LogWrite::Flush).await
    }

    /// Returns the existing entries of the range, from its start up to a size limit, but at least one if there is any.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let plan = self.memory().plan(range, bytes_max);
        plan.read()
    }

    pub fn state(&self) -> LogState {
        let LogMemory {
            purged,
            last,
            committed,
            vote,
            ..
        } = *self.memory();
        LogState {
            purged,
            last,
            committed,
            vote,
        }
    }

    pub fn durable(&self) -> Arc<DurableIndex> {
        self.durable.clone()
    }

    /// Returns how long the current write or removal of a segment has taken so far, zero if there is none.
    pub fn stalled_for(&self) -> Duration {
        self.memory()
            .writing_since
            .map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Returns whether the log is too large to keep entries for a member that lags.
    pub fn is_large(&self) -> bool {
        self.memory().bytes() > self.kept_bytes_max
    }

    /// Returns the index up to which the log should be purged because of its size, at most `index_max`.
    pub fn excess_up_to(&self, index_max: u64) -> Option<u64> {
        let memory = self.memory();
        let bytes_max = if memory.is_disk_short {
            0
        } else {
            self.purge_above_bytes
        };
        if memory.bytes() <= bytes_max {
            return None;
        }
        memory.purge_point(bytes_max / 2, index_max)
    }

    pub fn set_disk_short(&self, is_short: bool) {
        self.memory().is_disk_short = is_short;
    }

    pub fn first_index(&self) -> u64 {
        self.memory().first_index()
    }

    async fn write(&self, content: LogWrite) -> io::Result<()> {
        let (done, durable) = oneshot::channel();
        let done = Box::new(move |result| {
            // The receiver may have been dropped.
            let _ = done.send(result);
        });
        self.writer
            .send(LogCommand { content, done })
            .await
            .map_err(|_| closed())?;
        durable.await.unwrap_or_else(|_| Err(closed()))
    }

    #[cfg(test)]
    pub fn begin_anywhere(&self) {
        self.memory().begins_anywhere = true;
    }

    fn memory(&self) -> MutexGuard<'_, LogMemory> {
        // No change of the memory can panic halfway, so a poisoned lock can still be used.
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn closed() -> io::Error {
    io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")
}
