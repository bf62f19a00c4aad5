//! A row of `current`: either a whole record, or a stub for a large record that is in `values`.
//!
//! A stub has six varints: create, mod main, mod sub, version, lease, value length. It is shorter than the header of a
//! record, so neither can be mistaken for the other.

use bytes::Bytes;
use prost::encoding::{decode_varint, encode_varint};
use taffrail_proto::mvccpb::KeyValue;

use super::damaged;
use super::record::{HEADER_BYTES, Record, RecordFields};
use crate::{Revision, StoreFailure};

const SEPARATED_BYTES_MIN: usize = 1 << 10;
/// A value must also be this many times as long as its key, which keeps the index of `values` small.
const SEPARATED_KEYS_MIN: usize = 4;
/// Reserved in `values`. The record of the same user key stays in `current`.
pub(crate) const MARKER_KEY: &[u8] = b"\0";

/// Returns the stub for a record that belongs in `values`. This decision is part of the format, because the writer repeats
/// it to learn where a replaced record is.
pub(crate) fn stub(key: &[u8], record: &Record) -> Option<Vec<u8>> {
    if record.value_len() < SEPARATED_BYTES_MIN.max(SEPARATED_KEYS_MIN * key.len()) || key == MARKER_KEY {
        return None;
    }
    let Revision { main, sub } = record.revision();
    let (created, length) = (record.create_revision(), record.value_len() as i64);
    let mut stub = Vec::with_capacity(HEADER_BYTES);
    for number in [created, main, sub.into(), record.version(), record.lease(), length] {
        encode_varint(number as u64, &mut stub);
    }
    (stub.len() < HEADER_BYTES).then_some(stub)
}

/// A version of a key whose value may not have been read yet.
#[derive(Debug, Clone)]
pub(crate) struct Head {
    record: Record,
    /// The length of the value if `record` lacks it, otherwise 0.
    missing_bytes: usize,
}

impl From<Record> for Head {
    fn from(record: Record) -> Self {
        Self {
            record,
            missing_bytes: 0,
        }
    }
}

impl Head {
    pub(crate) fn parse(raw: Bytes) -> Result<Self, StoreFailure> {
        if raw.len() >= HEADER_BYTES {
            return Record::parse(raw).map(Self::from);
        }
        let mut rest = &raw[..];
        let mut next = || decode_varint(&mut rest).map_err(|_| damaged("record", "too short"));
        let record = Record::new(&RecordFields {
            create_revision: next()? as i64,
            revision: Revision {
                main: next()? as i64,
                sub: next()? as u32,
            },
            version: next()? as i64,
            lease: next()? as i64,
            value: &[],
        });
        let missing_bytes = next()? as usize;
        if missing_bytes < SEPARATED_BYTES_MIN || !rest.is_empty() {
            return Err(damaged("record", "too short"));
        }
        Ok(Self { record, missing_bytes })
    }

    pub(crate) fn create_revision(&self) -> i64 {
        self.record.create_revision()
    }

    pub(crate) fn mod_revision(&self) -> i64 {
        self.record.mod_revision()
    }

    pub(crate) fn lease(&self) -> i64 {
        self.record.lease()
    }

    pub(crate) fn value_len(&self) -> usize {
        self.record.value_len() + self.missing_bytes
    }

    /// Copies the key, which may be a slice of the engine's block. The lease stays, as until etcd 3.6. Vitess recognizes
    /// its locks by it.
    pub(crate) fn without_value(&self, key: &[u8]) -> KeyValue {
        KeyValue {
            key: Bytes::copy_from_slice(key),
            create_revision: self.create_revision(),
            mod_revision: self.mod_revision(),
            version: self.record.version(),
            lease: self.lease(),
            value: Bytes::new(),
        }
    }

    pub(crate) fn is_stub(&self) -> bool {
        self.missing_bytes > 0
    }

    /// Returns the whole record. For a stub, `read` supplies the row of `values`, which must be of the same version.
    pub(crate) fn complete(
        self,
        read: impl FnOnce() -> Result<Option<Bytes>, StoreFailure>,
    ) -> Result<Record, StoreFailure> {
        if !self.is_stub() {
            return Ok(self.record);
        }
        let is_same =
            |raw: &Bytes| raw.starts_with(self.record.raw()) && raw.len() - HEADER_BYTES == self.missing_bytes;
        let missing = || {
            damaged(
                "values",
                &format!("the value of revision {} is missing", self.mod_revision()),
            )
        };
        Record::parse(read()?.filter(is_same).ok_or_else(missing)?)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn record(number: i64, lease: i64, value_bytes: usize) -> Record {
        Record::new(&RecordFields {
            create_revision: number / 2,
            revision: Revision { main: number, sub: 7 },
            version: number / 3,
            lease,
            value: &vec![1; value_bytes],
        })
    }

    proptest! {
        #[test]
        fn a_stub_accepts_only_its_own_record(number in 0..1_i64 << 48, lease: i64, bytes in 1_024..20_000_usize) {
            let whole = record(number, lease, bytes);
            let stored = Bytes::from(stub(b"k", &whole).unwrap());
            let complete = |found: &Record| Head::parse(stored.clone())?.complete(|| Ok(Some(found.raw().clone())));
            prop_assert_eq!(&complete(&whole).unwrap(), &whole);
            prop_assert!(complete(&record(number + 1, lease, bytes)).is_err());
            prop_assert!(complete(&record(number, lease, bytes + 1)).is_err());
            prop_assert!(Record::parse(stored.clone()).is_err());
            prop_assert!((0..stored.len()).all(|length| Head::parse(stored.slice(..length)).is_err()));
        }
    }

    #[test]
    fn some_records_stay_whole() {
        assert_eq!(stub(b"k", &record(9, 0, 1_023)), None);
        assert_eq!(stub(&[1; 257], &record(9, 0, 1_024)), None);
        assert_eq!(stub(MARKER_KEY, &record(9, 0, 1_024)), None);
        assert_eq!(stub(b"k", &record(i64::MAX, -1, 1_024)), None);
    }
}
