//! Reads the log of a stopped member without changing it.
//!
//! Uses the same recovery as a start, so it refuses what a start would refuse. It only reports what a start would
//! repair.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use taffrail_store::{Entry, Position};

use super::OpenLogError;
use super::disk::LogDisk;
use super::format::{RecordKind, SegmentFormat, SegmentHeader};
use super::memory::LogMemory;
use super::read_only::ReadOnlyDisk;
use super::recover::{recover, sequences};
use super::scan::{Scan, ScannedRecord};
use super::segments::name;
use super::window::entry;
use super::{LogOptions, SavedVote};
use crate::config::LogSizes;
use crate::metrics::NodeMetrics;

/// A log with which a member could start.
pub struct StoppedLog {
    memory: LogMemory,
    summary: LogSummary,
}

/// Summary of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogSummary {
    pub vote: Option<SavedVote>,
    pub first_index: u64,
    pub last: Position,
    /// Entries up to this one are known to be committed. The log learns this with a small delay.
    pub committed: Position,
    pub purged: Position,
    pub segments: usize,
    pub bytes: u64,
    /// File and byte range of a last write that was cut short. A start removes it.
    pub cut: Option<(String, Range<u64>)>,
}

/// One record of the log.
#[derive(Debug, Clone)]
pub enum LoggedRecord {
    Vote(SavedVote),
    Entry(Entry),
    /// Entries after this one were discarded.
    Truncated(Position),
    /// A raft snapshot covers entries up to this one.
    Purged(Position),
    /// Entries up to this one are committed.
    Committed(Position),
}

impl StoppedLog {
    /// A missing folder counts as an empty log: a member that was restored from a snapshot and never started has none.
    pub fn open(folder: &Path) -> Result<Self, OpenLogError> {
        let disk = Arc::new(ReadOnlyDisk::new(folder));
        let mut options = LogOptions::new(Arc::new(NodeMetrics::default()), &LogSizes::default());
        options.recent_bytes_max = 0;
        let shared: Arc<dyn LogDisk> = disk.clone();
        let recovered = recover(&shared, &options)?;
        let memory = recovered.memory;
        let bytes = recovered
            .segments
            .iter()
            .map(|segment| Ok(segment.file.file_offset(segment.file.bytes()?)));
        let summary = LogSummary {
            vote: memory.vote,
            first_index: memory.first_index(),
            last: memory.last,
            committed: memory.committed,
            purged: memory.purged,
            segments: recovered.segments.len(),
            bytes: bytes.sum::<io::Result<u64>>().map_err(|source| OpenLogError::Io {
                file: disk.describe(""),
                source,
            })?,
            cut: disk.repaired(),
        };
        Ok(Self { memory, summary })
    }

    pub fn summary(&self) -> &LogSummary {
        &self.summary
    }

    /// Returns the valid entries of the range in order, up to a size limit, but at least one if there is any.
    pub fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        self.memory.plan(range, bytes_max).read()
    }

    /// Checks, by the rules of a start, whether a state that reaches this position belongs to this log.
    pub fn fits(&self, applied: Position, installed: Option<Position>) -> Result<(), String> {
        let LogSummary { first_index, last, .. } = self.summary;
        if installed == Some(applied) && last.index < applied.index {
            return Ok(());
        }
        let range = applied.index..applied.index + 1;
        let logged = self.read(range, 1).map_err(|error| error.to_string())?;
        crate::start::fits(first_index, last, applied, logged.first().map(|entry| entry.position))
    }

    /// Calls `each` for every record as it was written, including discarded ones, until the first damage.
    pub fn walk<E: From<OpenLogError>>(
        folder: &Path,
        mut each: impl FnMut(LoggedRecord) -> Result<(), E>,
    ) -> Result<(), E> {
        let disk: Arc<dyn LogDisk> = Arc::new(ReadOnlyDisk::new(folder));
        for sequence in sequences(&disk)? {
            let bytes = read_whole(&disk, sequence)?;
            let Ok(header) = SegmentHeader::decode(&bytes) else {
                continue;
            };
            let mut scan = Scan::new(bytes, &header);
            while let Some(records) = scan.next_batch() {
                records.into_iter().filter_map(logged).try_for_each(&mut each)?;
            }
        }
        // Returns the error if damage has ended the loop early.
        Ok(StoppedLog::open(folder).map(drop)?)
    }
}

fn read_whole(disk: &Arc<dyn LogDisk>, sequence: u64) -> Result<Bytes, OpenLogError> {
    let name = name(sequence);
    let read = || -> io::Result<Bytes> {
        let file = disk.open(&name)?;
        let mut bytes = vec![0; file.bytes()? as usize];
        file.read_at(&mut bytes, 0)?;
        Ok(SegmentFormat::detect(&bytes, None).decode(bytes, sequence).into())
    };
    read().map_err(|source| OpenLogError::Io {
        file: disk.describe(&name),
        source,
    })
}

fn logged((record, _, payload): ScannedRecord) -> Option<LoggedRecord> {
    let position = Position::new(record.term, record.index);
    Some(match record.kind {
        RecordKind::Vote => LoggedRecord::Vote(SavedVote {
            term: record.term,
            voted_for: record.index,
            committed: record.committed,
        }),
        RecordKind::Truncate => LoggedRecord::Truncated(position),
        RecordKind::Purge => LoggedRecord::Purged(position),
        RecordKind::Committed => LoggedRecord::Committed(position),
        RecordKind::Blank | RecordKind::Request | RecordKind::Membership => {
            LoggedRecord::Entry(entry(&record, payload)?)
        }
    })
}
