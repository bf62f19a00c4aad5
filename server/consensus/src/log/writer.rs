//! The only writer of the log. It takes all waiting commands, writes them at once, syncs, and calls their callbacks in
//! order.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use taffrail_store::Position;

use super::batch::{Encoder, LogCommand, LogWrite, Marks};
use super::format::{self, RecordKind, SEGMENT_HEADER_BYTES, SegmentHeader};
use super::memory::{EntryLocation, LogMemory};
use super::segments::{Segments, WritePosition};
use super::{DurableIndex, LogOptions};
use crate::shared::FatalCause;
use crate::worker::{WaitingJobs, Work};

pub struct LogWriter {
    pub(super) durable: Arc<DurableIndex>,
    pub(super) memory: Arc<Mutex<LogMemory>>,
    pub(super) segments: Segments,
    pub(super) current: Option<WritePosition>,
    pub(super) marks: Marks,
    /// The last entry written.
    pub(super) last: Position,
    pub(super) options: LogOptions,
    pub(super) failure: FatalCause,
    pub(super) poisoned: Option<String>,
    /// A purge was written, and segments that it covers may still exist.
    pub(super) has_old_segments: bool,
    pub(super) buffer: Vec<u8>,
    pub(super) places: Vec<EntryLocation>,
}

impl Work for LogWriter {
    type Job = LogCommand;

    fn work(&mut self, first: LogCommand, waiting: &mut WaitingJobs<'_, LogCommand>) {
        let mut bytes = first.content.bytes();
        let mut batch = vec![first];
        while bytes < self.options.batch_bytes_max
            && let Some(next) = waiting.next()
        {
            bytes += next.content.bytes();
            batch.push(next);
        }
        self.memory().writing_since = Some(Instant::now());
        let committed = self.commit(&batch, bytes);
        match &committed {
            Ok(()) => self.durable.reached(self.last.index),
            Err(_) => self.durable.end(),
        }
        match committed {
            Ok(()) => batch.into_iter().for_each(|command| (command.done)(Ok(()))),
            Err(error) => batch
                .into_iter()
                .for_each(|command| (command.done)(Err(copy_error(&error)))),
        }
        self.remove_old_segments(waiting);
        self.memory().writing_since = None;
    }

    fn end(&mut self) {
        self.durable.end();
    }
}

impl LogWriter {
    /// After a long backlog there are hundreds of old segments, and removing each takes an fsync of the folder. So
    /// while commands wait, only one is removed per batch.
    fn remove_old_segments(&mut self, waiting: &WaitingJobs<'_, LogCommand>) {
        let files_max = if self.memory().is_disk_short {
            self.segments.spares.remove_recycled();
            0
        } else {
            // One segment exceeds the limit, and another may begin before the purge is done.
            (self.options.purge_above_bytes / self.options.segment_bytes) as usize + 2
        };
        while self.has_old_segments && self.poisoned.is_none() {
            // One removal that hangs is a stall, but many quick ones are not.
            self.memory().writing_since = Some(Instant::now());
            match self.segments.remove_oldest(self.marks.purged.index, files_max) {
                Ok(Some(sequence)) => self.memory().forget_file(sequence),
                Ok(None) => self.has_old_segments = false,
                Err(error) => drop(self.poison(&error)),
            }
            if !waiting.is_empty() {
                return;
            }
        }
    }

    fn commit(&mut self, batch: &[LogCommand], bytes: usize) -> io::Result<()> {
        if let Some(why) = &self.poisoned {
            return Err(io::Error::other(why.clone()));
        }
        self.write_batch(batch, bytes)
            .map(|()| self.publish(batch))
            .map_err(|error| self.poison(&error))
    }

    /// Stops all further writes.
    fn poison(&mut self, error: &io::Error) -> io::Error {
        let why = format!("the raft log cannot be written: {error}; what reached the disk is unknown");
        self.failure.set(why.clone());
        self.poisoned = Some(why.clone());
        io::Error::new(error.kind(), why)
    }

    fn write_batch(&mut self, batch: &[LogCommand], bytes: usize) -> io::Result<()> {
        let hint = self.new_hint();
        let records =
            batch.iter().map(|command| command.content.records()).sum::<usize>() + usize::from(hint.is_some());
        if records == 0 {
            return Ok(());
        }
        let bytes = (bytes + format::record_bytes(0)) as u64;
        let (mut current, rolled) = match self.current {
            Some(current) if current.end + bytes <= current.bytes => (current, false),
            before => (self.roll(before, bytes)?, true),
        };
        self.encode(batch, hint, &mut current, records, rolled);
        self.write_buffer(&mut current)?;
        if rolled {
            self.segments.sync_names()?;
        }
        self.current = Some(current);
        Ok(())
    }

    /// Returns a commit index that is not on disk yet. The leader may commit entries that still wait for the disk here,
    /// because other members have them. They would be missing after a crash, so the index is limited to what was
    /// durable before this batch.
    fn new_hint(&self) -> Option<Position> {
        let known = self.memory().committed;
        let committed = if known.index > self.last.index {
            self.last
        } else {
            known
        };
        (committed.index > self.marks.committed.index).then_some(committed)
    }

    fn roll(&mut self, before: Option<WritePosition>, bytes: u64) -> io::Result<WritePosition> {
        let head = (SEGMENT_HEADER_BYTES + 3 * format::record_bytes(0)) as u64;
        let length = self.segments.add(head + bytes, self.last.index)?;
        let (chain, batch) = before.map_or((0, 0), |before| (before.chain, before.batch));
        Ok(WritePosition {
            end: 0,
            bytes: length,
            chain,
            batch,
        })
    }

    fn encode(
        &mut self,
        batch: &[LogCommand],
        hint: Option<Position>,
        current: &mut WritePosition,
        records: usize,
        rolled: bool,
    ) {
        let segment = self.segments.next_sequence() - 1;
        self.places.clear();
        self.buffer.clear();
        current.batch += 1;
        if rolled {
            let Position {
                term: last_term,
                index: last_index,
            } = self.last;
            let WritePosition {
                bytes, chain, batch, ..
            } = *current;
            let header = SegmentHeader {
                format: self.segments.format,
                sequence: segment,
                bytes,
                chain,
                batch,
                last_term,
                last_index,
            };
            self.buffer.extend_from_slice(&header.encode());
        }
        let mut encoder = Encoder {
            out: &mut self.buffer,
            offset: current.end,
            segment,
            salt: format::salt(segment),
            chain: current.chain,
            batch: current.batch,
            left: records + if rolled { self.marks.records() } else { 0 },
        };
        if rolled {
            self.marks.encode(&mut encoder);
        }
        if let Some(hint) = hint {
            encoder.mark(RecordKind::Committed, hint);
            self.marks.committed = hint;
        }
        batch
            .iter()
            .for_each(|command| encoder.write(&command.content, &mut self.places));
        current.chain = encoder.chain;
    }

    fn write_buffer(&mut self, current: &mut WritePosition) -> io::Result<()> {
        let file = match self.segments.newest() {
            Some(segment) => segment.file.clone(),
            None => return Err(io::Error::other("there is no segment to write to")),
        };
        let start = Instant::now();
        file.write_at(&self.buffer, current.end)?;
        let written = Instant::now();
        file.sync()?;
        self.options
            .metrics
            .log_written(written - start, self.buffer.len() as u64);
        self.options.metrics.wal_fsync.observe(written.elapsed().as_secs_f64());
        current.end += self.buffer.len() as u64;
        if self.buffer.capacity() > 2 * self.options.batch_bytes_max {
            self.buffer = Vec::new();
        }
        Ok(())
    }

    /// Updates the memory to what is now durable.
    fn publish(&mut self, batch: &[LogCommand]) {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        if let (Some(segment), Some(current)) = (self.segments.newest(), self.current) {
            memory.add_file(segment.sequence, segment.file.clone(), current.bytes);
        }
        let mut places = self.places.as_slice();
        for command in batch {
            match &command.content {
                LogWrite::Append { entries, .. } => {
                    let (these, rest) = places.split_at(entries.len());
                    memory.located(these);
                    places = rest;
                    self.last = entries.last().map_or(self.last, |entry| entry.position);
                }
                LogWrite::Vote(vote) => {
                    memory.vote = Some(*vote);
                    self.marks.vote = Some(*vote);
                }
                LogWrite::Truncate(last) => {
                    memory.truncate(*last);
                    if last.index < self.last.index {
                        self.last = *last;
                    }
                }
                LogWrite::Purge(up_to) => {
                    memory.purge(*up_to);
                    self.marks.purged = later(self.marks.purged, *up_to);
                    self.last = later(self.last, *up_to);
                    self.has_old_segments = true;
                }
                LogWrite::Flush => {}
            }
            if let Some(segment) = self.segments.newest() {
                segment.highest_index = segment.highest_index.max(self.last.index);
            }
        }
    }

    fn memory(&self) -> MutexGuard<'_, LogMemory> {
        // No change of the memory can panic halfway, so a poisoned lock can still be used.
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the position with the higher index, as in `LogMemory`.
fn later(one: Position, other: Position) -> Position {
    if other.index > one.index { other } else { one }
}

fn copy_error(error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}
