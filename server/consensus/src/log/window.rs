//! Reads entries from segment files, many with one system call.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use taffrail_store::{Content, DAMAGE_ADVICE, Entry, Position};

use super::disk::DiskFile;
use super::format::{self, LogRecord, RECORD_HEADER_BYTES, RecordKind};
use super::memory::EntryLocation;

const READ_BYTES: u64 = 256 << 10;

/// The part of a segment that was read last.
#[derive(Default)]
pub struct Window {
    segment: u64,
    start: u64,
    bytes: Bytes,
}

impl Window {
    pub fn entry(&mut self, file: &Arc<dyn DiskFile>, place: EntryLocation, index: u64) -> io::Result<Entry> {
        let header = self.slice(file, place, RECORD_HEADER_BYTES)?;
        let record = LogRecord::peek(&header).filter(|record| record.index == index);
        let record = record.ok_or_else(|| damaged(&**file, place, index))?;
        let whole = self.slice(file, place, RECORD_HEADER_BYTES + record.payload_bytes)?;
        let payload = whole.slice(RECORD_HEADER_BYTES..);
        if !format::body_is_right(&header, &payload, format::salt(place.segment)) {
            return Err(damaged(&**file, place, index));
        }
        entry(&record, payload).ok_or_else(|| damaged(&**file, place, index))
    }

    fn slice(&mut self, file: &Arc<dyn DiskFile>, place: EntryLocation, bytes: usize) -> io::Result<Bytes> {
        let inside = self.segment == place.segment
            && self.start <= place.offset
            && place.offset + bytes as u64 <= self.start + self.bytes.len() as u64;
        if !inside {
            self.fill(file, place, bytes as u64)?;
        }
        let from = (place.offset - self.start) as usize;
        Ok(self.bytes.slice(from..from + bytes))
    }

    fn fill(&mut self, file: &Arc<dyn DiskFile>, place: EntryLocation, bytes: u64) -> io::Result<()> {
        let left = file.bytes()?.saturating_sub(place.offset);
        if bytes > left {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "a record is longer than log segment {:016x}: {DAMAGE_ADVICE}",
                    place.segment
                ),
            ));
        }
        let mut buffer = vec![0; bytes.max(READ_BYTES.min(left)) as usize];
        file.read_at(&mut buffer, place.offset)?;
        *self = Window {
            segment: place.segment,
            start: place.offset,
            bytes: buffer.into(),
        };
        Ok(())
    }
}

/// Returns the entry in a record, or None if the record contains none.
pub fn entry(record: &LogRecord, payload: Bytes) -> Option<Entry> {
    let content = match record.kind {
        RecordKind::Blank => Content::Blank,
        RecordKind::Request => Content::Request(payload),
        RecordKind::Membership => Content::Membership(payload),
        RecordKind::Vote | RecordKind::Truncate | RecordKind::Purge | RecordKind::Committed => return None,
    };
    Some(Entry {
        position: Position::new(record.term, record.index),
        content,
    })
}

fn damaged(file: &dyn DiskFile, place: EntryLocation, index: u64) -> io::Error {
    let (segment, offset) = (place.segment, file.file_offset(place.offset));
    io::Error::new(
        io::ErrorKind::InvalidData,
        format!(
            "log segment {segment:016x} is damaged at byte {offset}: entry {index} cannot be read back: {DAMAGE_ADVICE}"
        ),
    )
}
