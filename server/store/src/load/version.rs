//! A version while it is sorted.
//!
//! Nothing for a tombstone. Otherwise: kind 1, value length 4, then the record, or where to read it again (revision 12,
//! start 8, end 8).

use std::ops::Range;

use bytes::{Buf, BufMut, Bytes};

use super::ReadAgain;
use crate::schema::record::Record;
use crate::schema::{damaged, revision};
use crate::{StoreFailure, StoredRevision};

const RECORD: u8 = 0;
const PLACE: u8 = 1;

pub(super) fn encode(stored: &StoredRevision, place: Option<Range<u64>>, out: &mut Vec<u8>) {
    if stored.tombstone {
        return;
    }
    out.put_u8(if place.is_some() { PLACE } else { RECORD });
    out.put_u32(stored.kv.value.len() as u32);
    match place {
        None => out.put_slice(Record::of(&stored.kv, stored.revision).raw()),
        Some(place) => {
            out.put_slice(&revision::key(stored.revision));
            out.put_u64(place.start);
            out.put_u64(place.end);
        }
    }
}

/// Returns None for a tombstone.
pub(super) fn value_bytes(version: &[u8]) -> Option<u32> {
    version.get(1..).map(|mut rest| rest.get_u32())
}

/// Returns None for a tombstone.
pub(super) fn record(
    key: &[u8],
    mut version: Bytes,
    read_again: ReadAgain<'_>,
) -> Result<Option<Record>, StoreFailure> {
    if version.is_empty() {
        return Ok(None);
    }
    let (kind, value_bytes) = (version.get_u8(), version.get_u32());
    if kind == RECORD {
        return Record::parse(version).map(Some);
    }
    let at = revision::parse(&version.split_to(revision::BYTES))?;
    let kv = read_again(version.get_u64()..version.get_u64())?;
    if kv.key != key || kv.value.len() != value_bytes as usize {
        return Err(damaged("snapshot", "it has changed while it was read"));
    }
    Ok(Some(Record::of(&kv, at)))
}
