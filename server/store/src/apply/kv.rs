//! Put and DeleteRange, alone or as operations of a transaction.

use taffrail_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse,
};
use taffrail_proto::mvccpb::Event;

use super::{EntryOutcome, header};
use crate::mvcc::{Change, KeyRange, Writer};
use crate::schema::KEY_BYTES_MAX;
use crate::schema::record::Record;
use crate::{ApplyError, Compacted, FutureRevision, KeyNotFound, LeaseNotFound, Response, StoreFailure};

/// Rows keep the engine's blocks in memory until they are deleted. Tests take few, so that they need several rounds.
const DELETED_ROWS_AT_ONCE: usize = if cfg!(debug_assertions) { 3 } else { 512 };

pub(super) fn put(writer: &mut Writer, request: &PutRequest, events: &mut Vec<Event>) -> EntryOutcome {
    if let Err(refused) = check_lease(writer, request)?.and_then(|()| check_key(request)) {
        return Ok(Err(refused));
    }
    let previous = writer.record(&request.key)?;
    if previous.is_none() && (request.ignore_value || request.ignore_lease) {
        return Ok(Err(KeyNotFound.into()));
    }
    let mut change = writer.begin();
    let response = put_over(writer, &mut change, request, previous)?;
    *events = writer.finish(change);
    Ok(Ok(Response::Put(response)))
}

/// Returns why a put would be refused. Runs before anything is written.
pub(super) fn check_put(writer: &Writer, request: &PutRequest) -> Result<Result<(), ApplyError>, StoreFailure> {
    if let Err(refused) = check_lease(writer, request)? {
        return Ok(Err(refused));
    }
    let keeps = request.ignore_value || request.ignore_lease;
    if keeps && writer.record(&request.key)?.is_none() {
        return Ok(Err(KeyNotFound.into()));
    }
    Ok(check_key(request))
}

fn check_lease(writer: &Writer, request: &PutRequest) -> Result<Result<(), ApplyError>, StoreFailure> {
    match request.lease {
        0 => Ok(Ok(())),
        id => Ok(writer.lease(id)?.map(|_| ()).ok_or(LeaseNotFound(id).into())),
    }
}

/// The api crate refuses both earlier. Here they would break the rules of the engine.
fn check_key(request: &PutRequest) -> Result<(), ApplyError> {
    match request.key.len() {
        0 => Err(ApplyError::Malformed("empty key".into())),
        len if len > KEY_BYTES_MAX => Err(ApplyError::Malformed(format!("key longer than {KEY_BYTES_MAX} bytes"))),
        _ => Ok(()),
    }
}

pub(super) fn put_in(
    writer: &mut Writer,
    change: &mut Change,
    request: &PutRequest,
) -> Result<PutResponse, StoreFailure> {
    let previous = writer.record(&request.key)?;
    put_over(writer, change, request, previous)
}

/// If the key does not exist, the kept value is empty and there is no kept lease. That can happen only to a key deleted
/// by the same transaction, which the api crate refuses.
fn put_over(
    writer: &mut Writer,
    change: &mut Change,
    request: &PutRequest,
    previous: Option<Record>,
) -> Result<PutResponse, StoreFailure> {
    let kept = previous.as_ref().filter(|_| request.ignore_value).map(Record::value);
    let value = if request.ignore_value {
        kept.unwrap_or_default()
    } else {
        request.value.clone()
    };
    let lease = if request.ignore_lease {
        previous.as_ref().map_or(0, Record::lease)
    } else {
        request.lease
    };
    let prev_kv = previous
        .as_ref()
        .filter(|_| request.prev_kv)
        .map(|previous| previous.clone().key_value(request.key.clone()));
    writer.put(change, &request.key, &value, lease, previous)?;
    Ok(PutResponse {
        header: header(change.main()),
        prev_kv,
    })
}

pub(super) fn delete_range(writer: &mut Writer, request: &DeleteRangeRequest, events: &mut Vec<Event>) -> EntryOutcome {
    let mut change = writer.begin();
    let response = delete_range_in(writer, &mut change, request)?;
    *events = writer.finish(change);
    Ok(Ok(Response::DeleteRange(response)))
}

pub(super) fn delete_range_in(
    writer: &mut Writer,
    change: &mut Change,
    request: &DeleteRangeRequest,
) -> Result<DeleteRangeResponse, StoreFailure> {
    let mut rest = Some(KeyRange::new(&request.key, &request.range_end));
    let before = change.events.len();
    while let Some(range) = rest {
        let found = writer.current().scan(&range).take(DELETED_ROWS_AT_ONCE);
        let found = found.collect::<Result<Vec<_>, _>>()?;
        let last = found.get(DELETED_ROWS_AT_ONCE - 1);
        rest = last.map(|(key, _)| KeyRange::from_to(key.clone(), &range));
        for (key, previous) in found {
            writer.delete(change, &key, &previous)?;
        }
    }
    let events = &change.events[before..];
    let deleted = events.len() as i64;
    let prev_kvs = match request.prev_kv {
        true => events.iter().filter_map(|event| event.prev_kv.clone()).collect(),
        false => Vec::new(),
    };
    Ok(DeleteRangeResponse {
        header: header(change.revision()),
        deleted,
        prev_kvs,
    })
}

pub(super) fn compact(writer: &mut Writer, request: &CompactionRequest) -> EntryOutcome {
    let (requested, current, compacted) = (request.revision, writer.state().row.revision, writer.state().row.floor);
    if requested <= compacted {
        return Ok(Err(Compacted { requested, compacted }.into()));
    }
    if requested > current {
        return Ok(Err(FutureRevision { requested, current }.into()));
    }
    let floor_bytes = writer.log_bytes_at(requested)?;
    let state = writer.state_mut();
    state.row.floor = requested;
    state.row.floor_bytes = floor_bytes;
    Ok(Ok(Response::Compaction(CompactionResponse {
        header: header(current),
    })))
}
