//! Files with recorded changes, and their names.

use std::io::Write;

use jiff::Timestamp;
use taffrail_changes::{ChangeFile, ChangesName, by_revision, write_record};
use taffrail_proto::mvccpb::{Event, KeyValue};
use taffrail_proto::taffrailpb::RecordedChanges;

use crate::{Target, folder, with_checksums, write};

pub const TARGET: Target = Target {
    seeds,
    parse: |input| with_checksums(input, seal, parse),
    // An event of two bytes takes over two hundred, in two growing lists.
    expansion_max: 640,
};
const HEADER_BYTES: usize = 20;
const FIRST: i64 = 5;
const LAST: i64 = 7;

fn parse(input: &[u8]) -> bool {
    if str::from_utf8(input).is_ok_and(|name| ChangesName::parse(name).is_some()) {
        return true;
    }
    let folder = folder();
    let file = ChangeFile {
        first: FIRST,
        last: LAST,
        since: Timestamp::UNIX_EPOCH,
        path: write(folder.path(), "changes", input),
    };
    let Ok(records) = file.read() else { return false };
    for record in records {
        let Ok(changes) = record else { return false };
        for revision in by_revision(changes.events) {
            revision.large_deletion();
            revision.into_txn(None);
        }
    }
    true
}

fn seal(file: &mut [u8]) -> Option<()> {
    let mut rest = file.get_mut(HEADER_BYTES..)?;
    loop {
        let head = rest.split_off_mut(..8)?;
        let record = rest.split_off_mut(..u32::from_le_bytes(*head.first_chunk()?) as usize)?;
        head[4..].copy_from_slice(&crc32c::crc32c(record).to_le_bytes());
    }
}

fn seeds() -> Vec<Vec<u8>> {
    let changes = |mod_revision| {
        let kv = KeyValue {
            key: "key".into(),
            value: "value".into(),
            mod_revision,
            ..KeyValue::default()
        };
        let event = |r#type| Event {
            r#type,
            kv: Some(kv.clone()),
            prev_kv: None,
        };
        RecordedChanges {
            received_unix_ms: 1,
            events: vec![event(0), event(1)],
            leases: vec![Default::default()],
        }
    };
    let records =
        |out: &mut dyn Write| Ok((FIRST..=LAST).try_for_each(|revision| write_record(out, &changes(revision)))?);
    let folder = folder();
    let file = ChangeFile::write(folder.path(), 9, (FIRST, LAST), Timestamp::UNIX_EPOCH, records);
    let path = file.expect("TMPDIR is writable").path;
    let name = path.file_name().unwrap_or_default().as_encoded_bytes();
    vec![std::fs::read(&path).expect("it was just written"), name.to_vec()]
}
