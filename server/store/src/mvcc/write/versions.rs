//! Writes versions of keys, and moves replaced ones to the history.

use bytes::Bytes;
use taffrail_proto::mvccpb::event::EventType;
use taffrail_proto::mvccpb::{Event, KeyValue};

use super::commit::EncodedLogRow;
use super::{Change, Writer};
use crate::StoreFailure;
use crate::mvcc::{Revision, generation};
use crate::schema::log::{self, ChangeKind};
use crate::schema::record::{Record, RecordFields};
use crate::schema::{attachment, damaged};

/// Logical bytes of a stored version besides its key and record: its row in the log.
const VERSION_OVERHEAD_BYTES: u64 = 32;

impl Writer {
    /// Writes a new version that replaces `previous`, which must be the key's newest.
    pub(crate) fn put(
        &mut self,
        change: &mut Change,
        key: &[u8],
        value: &[u8],
        lease: i64,
        previous: Option<Record>,
    ) -> Result<(), StoreFailure> {
        let revision = change.next();
        // Copied, because a slice would keep the whole received frame in memory.
        let key = Bytes::copy_from_slice(key);
        let create_revision = previous.as_ref().map_or(revision.main, Record::create_revision);
        let version = previous.as_ref().map_or(0, Record::version) + 1;
        let record = Record::new(&RecordFields {
            create_revision,
            revision,
            version,
            lease,
            value,
        });
        self.write_version(revision, &key, record.clone(), previous.as_ref())?;
        let prev_kv = previous.map(|previous| previous.key_value(key.clone()));
        change.events.push(Event {
            r#type: EventType::Put as i32,
            kv: Some(record.key_value(key)),
            prev_kv,
        });
        Ok(())
    }

    fn write_version(
        &mut self,
        revision: Revision,
        key: &Bytes,
        record: Record,
        previous: Option<&Record>,
    ) -> Result<(), StoreFailure> {
        let lease = record.lease();
        self.replace(revision, ChangeKind::Put, record.value_len() as u32, key, previous)?;
        self.pending.state.row.current_bytes += version_bytes(key, &record);
        self.pending.current.insert(key.clone(), Some(record.raw().clone()));
        self.recent.insert(key, record);
        self.attach(key, previous.map_or(0, Record::lease), lease);
        match previous {
            Some(_) => Ok(()),
            None => self.key_added(key, revision.main),
        }
    }

    /// Deletes a key whose newest version is `previous`.
    pub(crate) fn delete(&mut self, change: &mut Change, key: &[u8], previous: &Record) -> Result<(), StoreFailure> {
        let revision = change.next();
        // Both may be slices of the engine's block, which the event would keep in memory. So it gets a copy of the key,
        // and the copy of the version that is in the log row.
        let key = Bytes::copy_from_slice(key);
        self.replace(revision, ChangeKind::Delete, 0, &key, Some(previous))?;
        let logged = self.pending.log.last().map(|row| log::LogRow::parse(row.value.clone()));
        let logged = logged.transpose()?.and_then(|row| row.replaced);
        self.pending.current.insert(key.clone(), None);
        self.recent.remove(&key);
        self.attach(&key, previous.lease(), 0);
        self.key_removed(&key, revision.main);
        change.events.push(Event {
            r#type: EventType::Delete as i32,
            kv: Some(KeyValue {
                key: key.clone(),
                mod_revision: revision.main,
                ..KeyValue::default()
            }),
            prev_kv: logged.map(|previous| previous.key_value(key)),
        });
        Ok(())
    }

    /// Writes the log row, and moves the replaced version from live bytes to history. Fails if the store already
    /// contains the change, because a version would then replace itself.
    fn replace(
        &mut self,
        at: Revision,
        kind: ChangeKind,
        value_bytes: u32,
        key: &Bytes,
        previous: Option<&Record>,
    ) -> Result<(), StoreFailure> {
        if previous.is_some_and(|previous| previous.revision() >= at) {
            return Err(damaged("current", "a version is newer than the store"));
        }
        let state = &mut self.pending.state;
        if let Some(previous) = previous {
            state.row.current_bytes -= version_bytes(key, previous);
            state.row.log_bytes += version_bytes(key, previous);
            if self.committed.engine.is_separated(key, previous) {
                self.pending.separated.insert(key.clone());
            }
            self.pending.history.push(generation::HistoryRow {
                key: key.clone(),
                superseding: at,
                mod_revision: previous.mod_revision(),
            });
        }
        if kind == ChangeKind::Delete {
            state.row.log_bytes += delete_bytes(key);
        }
        let bytes_so_far = state.row.log_bytes;
        let row = log::LogRowFields {
            kind,
            bytes_so_far,
            value_bytes,
            key,
            replaced: previous,
        };
        self.pending.log.push(EncodedLogRow {
            at,
            bytes_so_far,
            value: row.value().into(),
        });
        Ok(())
    }

    fn attach(&mut self, key: &[u8], from: i64, to: i64) {
        if from == to {
            return;
        }
        if from != 0 {
            self.set_system(attachment::key(from, key), None);
        }
        if to != 0 {
            self.set_system(attachment::key(to, key), Some(Bytes::new()));
        }
    }
}

/// Returns the logical bytes of a tombstone.
pub(crate) fn delete_bytes(key: &[u8]) -> u64 {
    key.len() as u64 + VERSION_OVERHEAD_BYTES
}

/// Returns the logical bytes of a version.
pub(crate) fn version_bytes(key: &[u8], record: &Record) -> u64 {
    (key.len() + record.raw().len()) as u64 + VERSION_OVERHEAD_BYTES
}
