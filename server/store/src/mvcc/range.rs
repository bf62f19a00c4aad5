//! etcd's Range request: filters, sorting, limit and count.

use bytes::Bytes;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use taffrail_proto::mvccpb::KeyValue;

use super::current::Keyed;
use super::past_state::PastState;
use super::{Current, KeyRange};
use crate::{Compacted, FutureRevision, RangeError, StoreFailure};

/// Returns the revision to read. 0 and below mean the newest.
pub(crate) fn check_revision(requested: i64, current: i64, floor: i64) -> Result<i64, RangeError> {
    let requested = if requested <= 0 { current } else { requested };
    if requested > current {
        return Err(FutureRevision { requested, current }.into());
    }
    if requested < floor {
        return Err(Compacted {
            requested,
            compacted: floor,
        }
        .into());
    }
    Ok(requested)
}

/// Inside a transaction, etcd treats a negative revision like any other revision.
pub(crate) fn range_in_txn(requested: i64, current: i64, floor: i64) -> Result<(), RangeError> {
    match requested {
        0 => Ok(()),
        requested if requested > current => Err(FutureRevision { requested, current }.into()),
        requested if requested < floor => Err(Compacted {
            requested,
            compacted: floor,
        }
        .into()),
        _ => Ok(()),
    }
}

/// Answers at `revision`, which must have been checked. `newest` is the newest revision of `current`.
pub(crate) fn range(
    current: Current<'_>,
    request: &RangeRequest,
    revision: i64,
    newest: i64,
) -> Result<RangeResponse, StoreFailure> {
    let rows = KeysAt {
        current,
        old: (revision < newest).then_some(PastState { current, revision }),
    };
    let keys = KeyRange::new(&request.key, &request.range_end);
    let header = Some(ResponseHeader {
        revision: newest,
        ..ResponseHeader::default()
    });
    if request.count_only {
        let count = rows.count(&keys)? as i64;
        return Ok(RangeResponse {
            header,
            count,
            ..RangeResponse::default()
        });
    }
    let fetched = rows.fetch(request, &keys)?;
    let (kvs, more) = shape(request, fetched.kvs);
    let count = match fetched.count {
        Some(count) => count,
        None => rows.count(&keys)?,
    };
    Ok(RangeResponse {
        header,
        kvs,
        more,
        count: count as i64,
    })
}

/// The keys at one revision.
struct KeysAt<'a> {
    current: Current<'a>,
    old: Option<PastState<'a>>,
}

struct Fetched {
    kvs: Vec<KeyValue>,
    /// Known only if the whole range was read.
    count: Option<u64>,
}

impl<'a> KeysAt<'a> {
    fn count(&self, keys: &KeyRange) -> Result<u64, StoreFailure> {
        let count = self.current.count(keys)?;
        match &self.old {
            Some(old) => old.count(keys, count),
            None => Ok(count),
        }
    }

    fn scan(&self, keys: &KeyRange) -> Box<dyn Iterator<Item = Keyed> + 'a> {
        match &self.old {
            Some(old) => old.scan(keys),
            None => self.current.scan(keys),
        }
    }

    fn fetch(&self, request: &RangeRequest, keys: &KeyRange) -> Result<Fetched, StoreFailure> {
        if wants_last_keys(request)
            && self.old.is_none()
            && let Some(rows) = self.current.scan_back(keys)
        {
            return collect(rows, fetch_max(request.limit), request.keys_only);
        }
        let rows_max = if is_in_stored_order(request) {
            fetch_max(request.limit)
        } else {
            None
        };
        let keys_only = request.keys_only && request.sort_target() != SortTarget::Value;
        collect(self.scan(keys), rows_max, keys_only)
    }
}

/// Returns whether the result is the first rows of the range, so that a limit bounds how many are read.
fn is_in_stored_order(request: &RangeRequest) -> bool {
    !needs_sort(request) && !has_filters(request)
}

/// Returns whether the newest state can answer the request from at most `rows` rows, however many the range has.
pub(crate) fn reads_at_most(request: &RangeRequest, rows: usize) -> bool {
    let is_bounded = is_in_stored_order(request) || wants_last_keys(request);
    request.range_end.is_empty() || is_bounded && fetch_max(request.limit).is_some_and(|max| max <= rows)
}

/// One more row than requested shows whether there are more.
fn fetch_max(limit: i64) -> Option<usize> {
    (limit > 0).then(|| usize::try_from(limit).unwrap_or(usize::MAX).saturating_add(1))
}

fn collect(
    rows: impl Iterator<Item = Keyed>,
    rows_max: Option<usize>,
    keys_only: bool,
) -> Result<Fetched, StoreFailure> {
    let rows_max = rows_max.unwrap_or(usize::MAX);
    let mut kvs = Vec::new();
    for row in rows.take(rows_max) {
        let (key, record) = row?;
        let mut kv = record.key_value(key);
        if keys_only {
            // The lease stays, as until etcd 3.6. Vitess recognizes its locks by it.
            kv.value = Bytes::new();
        }
        kvs.push(kv);
    }
    let count = (kvs.len() < rows_max).then_some(kvs.len() as u64);
    Ok(Fetched { kvs, count })
}

/// Returns whether the request wants the last keys of a range, which can be read from its end.
fn wants_last_keys(request: &RangeRequest) -> bool {
    request.sort_target() == SortTarget::Key && request.sort_order() == SortOrder::Descend && !has_filters(request)
}

/// Returns whether the result must be sorted. Ascending key order is the order of the rows.
fn needs_sort(request: &RangeRequest) -> bool {
    let by_key = request.sort_target == SortTarget::Key as i32;
    request.sort_order != SortOrder::None as i32 && !(by_key && request.sort_order == SortOrder::Ascend as i32)
}

fn has_filters(request: &RangeRequest) -> bool {
    request.min_mod_revision != 0
        || request.max_mod_revision != 0
        || request.min_create_revision != 0
        || request.max_create_revision != 0
}

/// Filters, sorts and truncates to the limit. Returns whether something was cut off.
fn shape(request: &RangeRequest, mut kvs: Vec<KeyValue>) -> (Vec<KeyValue>, bool) {
    let within = |revision: i64, min: i64, max: i64| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    kvs.retain(|kv| {
        within(kv.mod_revision, request.min_mod_revision, request.max_mod_revision)
            && within(
                kv.create_revision,
                request.min_create_revision,
                request.max_create_revision,
            )
    });
    sort(request, &mut kvs);
    let limit = usize::try_from(request.limit).unwrap_or(0);
    let more = limit > 0 && kvs.len() > limit;
    if more {
        kvs.truncate(limit);
    }
    if request.keys_only {
        kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
    }
    (kvs, more)
}

/// Keys that compare as equal stay in key order.
fn sort(request: &RangeRequest, kvs: &mut [KeyValue]) {
    let target = request.sort_target();
    let order = match request.sort_order() {
        SortOrder::None if target != SortTarget::Key => SortOrder::Ascend,
        order => order,
    };
    let by = |a: &KeyValue, b: &KeyValue| match target {
        SortTarget::Key => a.key.cmp(&b.key),
        SortTarget::Version => a.version.cmp(&b.version),
        SortTarget::Create => a.create_revision.cmp(&b.create_revision),
        SortTarget::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortTarget::Value => a.value.cmp(&b.value),
    };
    match order {
        SortOrder::None => {}
        SortOrder::Ascend if target == SortTarget::Key => {}
        SortOrder::Ascend => kvs.sort_by(by),
        SortOrder::Descend => kvs.sort_by(|a, b| by(b, a)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_bounds_the_rows_read_only_if_no_sorting_is_needed() {
        let limited = RangeRequest {
            range_end: Bytes::from_static(b"\0"),
            limit: 1,
            ..RangeRequest::default()
        };
        let sorted = |target: SortTarget, order: SortOrder| RangeRequest {
            sort_target: target.into(),
            sort_order: order.into(),
            ..limited.clone()
        };
        let unlimited = RangeRequest {
            limit: 0,
            ..limited.clone()
        };
        let one_key = RangeRequest {
            range_end: Bytes::new(),
            ..unlimited.clone()
        };
        let filtered = RangeRequest {
            min_mod_revision: 1,
            ..limited.clone()
        };
        for (request, bounded) in [
            (&limited, true),
            (&one_key, true),
            (&sorted(SortTarget::Key, SortOrder::Ascend), true),
            (&sorted(SortTarget::Key, SortOrder::Descend), true),
            (&unlimited, false),
            (&filtered, false),
            (&sorted(SortTarget::Mod, SortOrder::Ascend), false),
            (&sorted(SortTarget::Value, SortOrder::None), true),
        ] {
            assert_eq!(reads_at_most(request, 2), bounded, "{request:?}");
        }
        assert!(
            !reads_at_most(&limited, 1),
            "one more is read to know whether there are more"
        );
    }
}
