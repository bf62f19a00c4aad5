//! The write-ahead log of etcd. An input is the applied index of the database, followed by a segment.

#[expect(dead_code, reason = "only what writes records is needed")]
#[path = "../../store/src/backup/wal/format.rs"]
mod format;

use prost::Message;
use taffrail_store::backup::EtcdLog;

use crate::{Target, folder, write};
use format::{ConfigurationChange, HardState, SnapshotMark, WalEntry, WalMetadata, WalRecord};

pub const TARGET: Target = Target {
    seeds,
    parse,
    expansion_max: 32,
};

fn parse(input: &[u8]) -> bool {
    let Some((applied, segment)) = input.split_first_chunk() else {
        return false;
    };
    let applied = u64::from_le_bytes(*applied);
    read(&[segment], applied);
    // Again with correct checksums, and in two files.
    let mut rest = segment;
    let records = Vec::from_iter(std::iter::from_fn(|| take_record(&mut rest)));
    let (first, second) = records.split_at(records.len() / 2);
    let mut checksum = 0;
    read(
        &[
            &encode(first, &mut checksum),
            &[&encode(second, &mut checksum), rest].concat(),
        ],
        applied,
    )
}

fn read(segments: &[&[u8]], applied: u64) -> bool {
    let folder = folder();
    for (number, segment) in segments.iter().enumerate() {
        write(folder.path(), &format!("{number:016x}-{number:016x}.wal"), segment);
    }
    let Ok(log) = EtcdLog::open(folder.path(), applied) else {
        return false;
    };
    log.entries(u64::MAX).zip(1..).all(|(entry, number)| {
        entry
            .inspect(|entry| assert_eq!(entry.position.index, applied + number))
            .is_ok()
    })
}

fn take_record(segment: &mut &[u8]) -> Option<WalRecord> {
    let (length, rest) = segment.split_first_chunk()?;
    let (bytes, padding) = format::frame(*length)?;
    let record = WalRecord::decode(rest.get(..bytes as usize)?).ok()?;
    *segment = rest.get((bytes + padding) as usize..)?;
    Some(record)
}

fn encode(records: &[WalRecord], checksum: &mut u32) -> Vec<u8> {
    let mut segment = Vec::new();
    for record in records {
        *checksum = crc32c::crc32c_append(*checksum, record.data.as_deref().unwrap_or_default());
        let record = WalRecord {
            checksum: *checksum,
            ..record.clone()
        }
        .encode_to_vec();
        let padding = record.len().next_multiple_of(8) - record.len();
        segment.extend((record.len() as u64 | (0x80 | padding as u64) << 56).to_le_bytes());
        segment.extend(record);
        segment.resize(segment.len() + padding, 0);
    }
    segment
}

fn record(kind: i64, content: impl Message) -> WalRecord {
    WalRecord {
        kind,
        checksum: 0,
        data: Some(content.encode_to_vec().into()),
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let entry = |kind, term, index, data: &[u8]| {
        record(
            format::ENTRY,
            WalEntry {
                kind,
                term,
                index,
                data: data.to_vec().into(),
            },
        )
    };
    let change = ConfigurationChange {
        member_id: 1,
        ..Default::default()
    };
    let records = [
        record(format::CHECKSUM, ()),
        record(
            format::METADATA,
            WalMetadata {
                member_id: 1,
                cluster_id: 2,
            },
        ),
        record(format::SNAPSHOT, SnapshotMark::default()),
        entry(format::CONFIGURATION, 1, 1, &change.encode_to_vec()),
        entry(format::NORMAL, 1, 2, b"replaced"),
        entry(format::NORMAL, 2, 2, b""),
        entry(format::NORMAL, 2, 3, b"request"),
        record(
            format::STATE,
            HardState {
                term: 2,
                vote: 1,
                commit: 3,
            },
        ),
    ];
    [0u64, 2]
        .map(|applied| [&applied.to_le_bytes()[..], &encode(&records, &mut 0), &[0; 600]].concat())
        .into()
}
