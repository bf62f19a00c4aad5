//! The raft log, as a start, `log dump` and a salvage read it. An input is up to three segments.

#[expect(dead_code, reason = "only what writes records is needed")]
#[path = "../../consensus/src/log/format.rs"]
mod format;

use std::error::Error;

use taffrail_consensus::log::{SalvagedLog, StoppedLog};
use taffrail_store::Position;

use crate::{Target, folder, with_checksums, write};
pub use format::RecordKind;
use format::{LogRecord, RECORD_HEADER_BYTES, SEGMENT_HEADER_BYTES, SegmentHeader};

pub const TARGET: Target = Target {
    seeds,
    parse: |input| with_checksums(input, seal, parse),
    expansion_max: 16,
};
/// More than a sector, and not a multiple of the alignment of records.
const SEGMENT_BYTES: usize = 1027;

fn parse(input: &[u8]) -> bool {
    let folder = folder();
    for (segment, sequence) in input.chunks(SEGMENT_BYTES).zip(1..=3) {
        write(folder.path(), &format!("{sequence:016x}.log"), segment);
    }
    if let Ok(log) = SalvagedLog::open(folder.path()) {
        for applied in [Position::default(), Position::new(1, 2)] {
            for (salvaged, index) in log.after(applied).zip(applied.index + 1..) {
                assert_eq!(salvaged.expect("it was read before").entry.position.index, index);
            }
        }
    }
    if StoppedLog::walk::<Box<dyn Error>>(folder.path(), |_| Ok(())).is_err() {
        return false;
    }
    let log = StoppedLog::open(folder.path()).expect("it was opened before");
    let entries = log.read(0..u64::MAX, usize::MAX).expect("an accepted log is readable");
    let summary = log.summary();
    assert!(
        entries
            .iter()
            .map(|entry| entry.position.index)
            .eq(summary.first_index..=summary.last.index)
    );
    true
}

fn seal(input: &mut [u8]) -> Option<()> {
    let mut chain = 0u32;
    for (segment, sequence) in input.chunks_mut(SEGMENT_BYTES).zip(1..) {
        let bytes = segment.len() as u64;
        let (header, mut rest) = segment.split_at_mut_checked(SEGMENT_HEADER_BYTES)?;
        header[12..16].copy_from_slice(&chain.to_le_bytes());
        header[24..32].copy_from_slice(&bytes.to_le_bytes());
        let checksum = crc32c::crc32c(&header[..60]);
        header[60..].copy_from_slice(&checksum.to_le_bytes());
        while let Some(record) = LogRecord::peek(rest)
            && let Some(payload) = rest[RECORD_HEADER_BYTES..].get(..record.payload_bytes)
        {
            let mut sealed = Vec::new();
            chain = record.encode(payload, chain, format::salt(sequence), &mut sealed);
            sealed.truncate(rest.len());
            rest.split_off_mut(..sealed.len())?.copy_from_slice(&sealed);
        }
    }
    Some(())
}

/// Returns a segment after the entry `last`. Each record has a kind, a term and an index, and is a batch of its own.
pub fn segment(sequence: u64, batch: u64, last: Position, records: &[(RecordKind, u64, u64)]) -> Vec<u8> {
    let header = SegmentHeader {
        format: format::SegmentFormat::Plain,
        sequence,
        bytes: SEGMENT_BYTES as u64,
        chain: 0,
        batch,
        last_term: last.term,
        last_index: last.index,
    };
    let (mut segment, mut chain) = (header.encode().to_vec(), 0);
    for (&(kind, term, index), batch) in records.iter().zip(batch..) {
        let payload: &[u8] = if kind == RecordKind::Request { b"put" } else { b"" };
        let record = LogRecord {
            kind,
            end: true,
            committed: false,
            batch,
            term,
            index,
            payload_bytes: payload.len(),
        };
        chain = record.encode(payload, chain, format::salt(sequence), &mut segment);
    }
    segment.resize(SEGMENT_BYTES, 0);
    segment
}

fn seeds() -> Vec<Vec<u8>> {
    use RecordKind::{Blank, Committed, Membership, Purge, Request, Truncate, Vote};
    let first = [
        (Membership, 0, 1),
        (Vote, 1, 9),
        (Blank, 1, 2),
        (Request, 1, 3),
        (Committed, 1, 2),
    ];
    let second = [
        (Truncate, 1, 2),
        (Blank, 2, 3),
        (Request, 2, 4),
        (Purge, 1, 2),
        (Committed, 2, 4),
    ];
    let first = segment(1, 1, Position::default(), &first);
    let mut both = [first.clone(), segment(2, 6, Position::new(1, 3), &second)].concat();
    seal(&mut both);
    vec![first, both]
}
