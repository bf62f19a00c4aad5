//! Decides whether an invalid record is a write that a crash cut short, or damage.
//!
//! The writer starts a batch only after the fsync of the previous one. So if a record of a *later* batch follows the
//! invalid one, the invalid one was durable before: it is damaged. Otherwise the invalid batch was the last one, and
//! may or may not have been reported as durable. Unwritten sectors read as zeros and disks write whole sectors,
//! so a write that was cut short leaves at least one sector of zeros in the range it should have covered. If there is
//! none, every sector was written and the bytes have changed since: this is damage, too.

use super::format::{self, ALIGN_BYTES, LogRecord, RECORD_HEADER_BYTES, SegmentFormat};
use super::sectors::SECTOR_BYTES;

/// An invalid record.
pub struct InvalidRecord {
    /// Offset of the first invalid record.
    pub at: usize,
    /// Where the record would end, if its header is correct.
    pub claimed_end: usize,
    /// The batch that the record would belong to.
    pub batch: u64,
    pub salt: u32,
}

#[derive(Debug, PartialEq, Eq)]
pub enum TailState {
    /// Nothing was ever written here.
    Unwritten,
    /// A write was cut short. The last byte before `end` is not zero.
    Torn {
        end: usize,
    },
    Damaged(String),
}

pub fn classify_tail(segment: &[u8], format: SegmentFormat, invalid_record: &InvalidRecord) -> TailState {
    let written_end = written_end(segment, invalid_record.at);
    if written_end == invalid_record.at {
        return TailState::Unwritten;
    }
    if let Some(offset) = later_record(&segment[..written_end], invalid_record) {
        let offset = format.file_offset(offset as u64);
        return TailState::Damaged(format!(
            "a record that cannot be read is followed by a later one at byte {offset}"
        ));
    }
    let covered = written_end.max(invalid_record.claimed_end).min(segment.len());
    if has_zero_sector(
        &segment[invalid_record.at..covered],
        invalid_record.at,
        format.sector_content_bytes(),
    ) {
        TailState::Torn { end: written_end }
    } else {
        TailState::Damaged("the record was written completely and has changed since".into())
    }
}

/// Returns the end of the last byte that is not zero.
pub fn written_end(segment: &[u8], from: usize) -> usize {
    let mut end = segment.len();
    while end > from && end - from >= SECTOR_BYTES && segment[end - SECTOR_BYTES..end] == [0; SECTOR_BYTES] {
        end -= SECTOR_BYTES;
    }
    segment[from..end]
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(from, |last| from + last + 1)
}

fn later_record(written: &[u8], invalid_record: &InvalidRecord) -> Option<usize> {
    let first = (invalid_record.at + 1).next_multiple_of(ALIGN_BYTES);
    (first..written.len().saturating_sub(RECORD_HEADER_BYTES - 1))
        .step_by(ALIGN_BYTES)
        .find(|offset| {
            let (header, rest) = written[*offset..].split_at(RECORD_HEADER_BYTES);
            LogRecord::peek(header)
                .filter(|record| record.batch > invalid_record.batch)
                .and_then(|record| rest.get(..record.payload_bytes))
                .is_some_and(|payload| format::body_is_right(header, payload, invalid_record.salt))
        })
}

/// `bytes` begin at `offset` of the content. Sectors are counted from its start.
fn has_zero_sector(bytes: &[u8], offset: usize, sector_bytes: usize) -> bool {
    let (first, rest) = bytes.split_at((sector_bytes - offset % sector_bytes).min(bytes.len()));
    std::iter::once(first)
        .chain(rest.chunks(sector_bytes))
        .any(|sector| !sector.is_empty() && is_zero(sector))
}

pub fn is_zero(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| *byte == 0)
}
