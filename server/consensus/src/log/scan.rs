//! Reads the batches of one segment.

use bytes::Bytes;

use super::format::{self, LogRecord, RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES, SegmentHeader};
use super::tail::InvalidRecord;

/// Reads a segment whose header is valid. Returns only complete batches, because the records of an incomplete one were
/// never reported as durable.
pub struct Scan {
    segment: Bytes,
    salt: u32,
    /// Where the last complete batch ended.
    pub end: usize,
    /// Checksum chain there.
    pub chain: u32,
    /// Number of the last complete batch.
    pub batch: u64,
    /// Offset of the first invalid record.
    bad: usize,
    claimed_end: usize,
}

/// A record, its offset and its payload.
pub type ScannedRecord = (LogRecord, u64, Bytes);

impl Scan {
    pub fn new(segment: Bytes, header: &SegmentHeader) -> Self {
        Self {
            segment,
            salt: format::salt(header.sequence),
            end: SEGMENT_HEADER_BYTES,
            chain: header.chain,
            batch: header.batch - 1,
            bad: SEGMENT_HEADER_BYTES,
            claimed_end: 0,
        }
    }

    /// Returns the records of the next complete batch.
    pub fn next_batch(&mut self) -> Option<Vec<ScannedRecord>> {
        let mut records = Vec::new();
        let (mut at, mut chain) = (self.end, self.chain);
        loop {
            self.bad = at;
            let (found, body) = self.record(at, chain)?;
            at += format::record_bytes(found.0.payload_bytes);
            chain = body;
            let end = found.0.end;
            records.push(found);
            if end {
                (self.end, self.chain, self.batch) = (at, chain, self.batch + 1);
                return Some(records);
            }
        }
    }

    /// Returns the record at which the scan stopped.
    pub fn invalid_record(&self) -> InvalidRecord {
        InvalidRecord {
            at: self.bad,
            claimed_end: self.claimed_end,
            batch: self.batch + 1,
            salt: self.salt,
        }
    }

    fn record(&mut self, at: usize, chain: u32) -> Option<(ScannedRecord, u32)> {
        self.claimed_end = at + RECORD_HEADER_BYTES;
        let header = self.segment.get(at..at + RECORD_HEADER_BYTES)?;
        let record = LogRecord::peek(header).filter(|_| format::head_is_right(header, chain))?;
        self.claimed_end = at + RECORD_HEADER_BYTES + record.payload_bytes;
        // The padding must be within the file too.
        self.segment.get(..at + format::record_bytes(record.payload_bytes))?;
        let payload = at + RECORD_HEADER_BYTES..self.claimed_end;
        let right = format::body_is_right(header, self.segment.get(payload.clone())?, self.salt);
        let body = format::body_of(header);
        (right && record.batch == self.batch + 1).then(|| ((record, at as u64, self.segment.slice(payload)), body))
    }
}
