//! Reads events from the log, for watchers that are behind.
//!
//! A `log` row contains the kind of the change, the key, and the replaced version. The version that a change wrote is
//! the one that the key's next change replaced. So it is in a later one of the rows being read, in `current`, or it is
//! found through `history`.

use std::collections::HashMap;

use bytes::Bytes;
use taffrail_proto::mvccpb::event::EventType;
use taffrail_proto::mvccpb::{Event, KeyValue};

use super::past_state::replaced_at;
use super::superseded::Superseded;
use super::{Current, KeyRange, Revision};
use crate::schema::log::{ChangeKind, LogRow};
use crate::schema::record::Record;
use crate::schema::{damaged, revision};
use crate::{EventBatch, StoreFailure};

/// Approximate size of an event besides its keys and values.
const EVENT_OVERHEAD_BYTES: usize = 64;
/// Limit for the rows that one call reads, whether they match or not, so that a call stays short.
const ROWS_MAX: usize = 50_000;

pub(crate) struct EventQuery<'a> {
    pub(crate) from: i64,
    pub(crate) to: i64,
    pub(crate) floor: i64,
    pub(crate) events_max: usize,
    pub(crate) bytes_max: usize,
    pub(crate) keys: &'a dyn Fn(&[u8]) -> bool,
}

/// Returns the events of whole main revisions, from `from` to at most `to`.
pub(crate) fn events(current: Current<'_>, query: &EventQuery<'_>) -> Result<EventBatch, StoreFailure> {
    let (rows, next_revision) = read(current, query)?;
    let events = resolve(current, rows, query.floor)?;
    Ok(EventBatch { events, next_revision })
}

/// Returns the matching rows, and the revision after the last one read.
fn read(current: Current<'_>, query: &EventQuery<'_>) -> Result<(Vec<(Revision, LogRow)>, i64), StoreFailure> {
    let range = revision::first_of(query.from)..revision::first_of(query.to + 1);
    let (mut rows, mut bytes, mut last) = (Vec::new(), 0, None);
    for (walked, row) in current.snapshot.range(&current.engine.log, range).enumerate() {
        let (key, value) = row?;
        let at = revision::parse(&key)?;
        let full = rows.len() >= query.events_max.max(1) || bytes >= query.bytes_max.max(1) || walked >= ROWS_MAX;
        if full && last.is_some_and(|last| last != at.main) {
            return Ok((rows, at.main));
        }
        last = Some(at.main);
        let row = LogRow::parse(value)?;
        if (query.keys)(&row.key) {
            bytes += event_bytes(&row);
            rows.push((at, row));
        }
    }
    Ok((rows, query.to.max(query.from - 1) + 1))
}

fn event_bytes(row: &LogRow) -> usize {
    let replaced = row
        .replaced
        .as_ref()
        .map_or(0, |record| row.key.len() + record.value_len());
    row.key.len() + row.value_bytes as usize + replaced + EVENT_OVERHEAD_BYTES
}

/// Goes from the last row to the first, so that the version written by a row is known from the next row of its key.
fn resolve(current: Current<'_>, rows: Vec<(Revision, LogRow)>, floor: i64) -> Result<Vec<Event>, StoreFailure> {
    let mut written: HashMap<Bytes, Record> = HashMap::new();
    let mut events = Vec::with_capacity(rows.len());
    for (at, row) in rows.into_iter().rev() {
        let later = written.remove(&row.key);
        let key = row.key.clone();
        events.push(event(current, at, &row, later, floor)?);
        if let Some(replaced) = row.replaced {
            written.insert(key, replaced);
        }
    }
    events.reverse();
    Ok(events)
}

fn event(
    current: Current<'_>,
    at: Revision,
    row: &LogRow,
    later: Option<Record>,
    floor: i64,
) -> Result<Event, StoreFailure> {
    // Keys and records are slices of the engine's blocks, which an event must not keep in memory: it may wait for its
    // client.
    let key = Bytes::copy_from_slice(&row.key);
    let (kind, kv) = match row.kind {
        ChangeKind::Delete => (
            EventType::Delete,
            KeyValue {
                key: key.clone(),
                mod_revision: at.main,
                ..KeyValue::default()
            },
        ),
        ChangeKind::Put => (
            EventType::Put,
            version_written(current, at, &key, later)?
                .copied()
                .key_value(key.clone()),
        ),
    };
    // The previous version of an event at the floor is below the floor, where etcd finds nothing any more.
    let replaced = row.replaced.as_ref().filter(|_| at.main > floor);
    Ok(Event {
        r#type: kind as i32,
        kv: Some(kv),
        prev_kv: replaced.map(|record| record.copied().key_value(key)),
    })
}

fn version_written(
    current: Current<'_>,
    at: Revision,
    key: &Bytes,
    later: Option<Record>,
) -> Result<Record, StoreFailure> {
    if let Some(record) = later.filter(|record| record.revision() == at) {
        return Ok(record);
    }
    if let Some(record) = current.get(key)?.filter(|record| record.revision() == at) {
        return Ok(record);
    }
    let ended = Superseded::new(current, &KeyRange::One(key.clone()), at.main)
        .next()
        .transpose()?;
    let ended = ended.ok_or_else(|| damaged("history", "a version is missing"))?;
    let record = replaced_at(current.engine, current.snapshot, ended.superseding)?;
    if record.revision() == at {
        Ok(record)
    } else {
        Err(damaged("history", "a row leads to the wrong version"))
    }
}

#[cfg(test)]
mod tests {
    use taffrail_proto::etcdserverpb::{DeleteRangeRequest, InternalRaftRequest, PutRequest};

    use super::*;
    use crate::{Entry, Options, Position, Store};

    /// A slice of a block would not be unique, because the engine caches the block.
    fn keeps_no_block(event: &Event) -> bool {
        let values = [&event.kv, &event.prev_kv].into_iter().flatten().map(|kv| &kv.value);
        values.filter(|value| !value.is_empty()).all(Bytes::is_unique)
    }

    #[test]
    fn an_event_does_not_keep_the_blocks_of_its_values_in_memory() {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            recent_records_bytes: 0,
            ..Options::default()
        };
        let (store, mut applier) = Store::open(dir.path(), &options).unwrap();
        let mut index = 0;
        let mut apply = |request: InternalRaftRequest| {
            index += 1;
            let applied = applier.apply(&[Entry::request(Position { term: 1, index }, request)]);
            let events = applied.unwrap().remove(0).events;
            let engine = store.shared().newest().engine.clone();
            engine.flush(&engine.current).unwrap();
            engine.flush(&engine.log).unwrap();
            events
        };
        for key in ["a", "b", "b/1", "b/2"] {
            apply(PutRequest::new(key, "first").into());
        }
        let mut events = apply(PutRequest::new("a", "second").into());
        events.extend(apply(DeleteRangeRequest::new("b", "").into()));
        events.extend(apply(DeleteRangeRequest::new("b/", "b0").into()));
        assert_eq!(events.len(), 4);
        // Deleted values are shared with the memtable of `log`, until no state needs it.
        apply(PutRequest::new("c", "").into());
        store.limit_old_states().unwrap();
        assert!(
            events
                .iter()
                .all(|event| event.prev_kv.is_some() && keeps_no_block(event))
        );

        let read = store
            .view()
            .events(2, usize::MAX, usize::MAX, &|_| true)
            .unwrap()
            .events;
        assert_eq!(read.len(), 9);
        assert!(read.iter().all(keeps_no_block));
    }
}
