//! Ranges in another order than that of their keys.
//!
//! Only the best `limit` rows are kept while scanning, and without large values unless those are compared. The omitted
//! values are looked up afterwards.

use bytes::Bytes;
use taffrail_proto::etcdserverpb::RangeRequest;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_proto::mvccpb::KeyValue;

use super::KeyRange;
use super::range::{RangeQuery, Selection, fetch_max, memory_bytes, passes_filters};
use super::range_cursor::{RangeCursor, Remaining, RowSizes, encoded_bytes, look_up};
use crate::schema::head::Head;
use crate::schema::record::Record;
use crate::{Allowance, RangeError, StoreFailure};

/// Keeping a value of this size is cheaper than looking it up again. Tests use short values and need both cases.
const KEPT_VALUE_BYTES_MAX: usize = if cfg!(debug_assertions) { 1 } else { 64 };

struct Candidate {
    kv: KeyValue,
    /// The size of the value if the result needs it and `kv` lacks it.
    missing_bytes: usize,
    encoded_bytes: usize,
}

pub(super) fn is_sorted(request: &RangeRequest) -> bool {
    let is_key_order = request.sort_target() == SortTarget::Key && request.sort_order() != SortOrder::Descend;
    !is_key_order && !request.range_end.is_empty()
}

pub(super) fn select(
    query: RangeQuery<'_>,
    keys: &KeyRange,
    allowance: &mut dyn Allowance,
) -> Result<Selection, RangeError> {
    let request = query.request;
    let limit = fetch_max(request.limit).map_or(usize::MAX, |rows| rows - 1);
    let (rows, rows_max) = query.rows_to_sort(keys);
    let (mut best, mut selection) = (Vec::new(), Selection::default());
    let (mut scanned, mut used_bytes, mut taken_bytes) = (0, 0, 0);
    let mut load = query.state.current.loader();
    for row in rows.take(rows_max.unwrap_or(usize::MAX)) {
        let (key, head) = row?;
        scanned += 1;
        if !passes_filters(request, &head) {
            continue;
        }
        let candidate = Candidate::new(request, &key, head, &mut load)?;
        used_bytes += memory_bytes(&candidate.kv);
        if used_bytes > taken_bytes && !allowance.try_take(used_bytes - taken_bytes) {
            return Err(RangeError::TooLarge);
        }
        taken_bytes = taken_bytes.max(used_bytes);
        best.push(candidate);
        if best.len() / 2 >= limit {
            selection.more |= keep_best(request, &mut best, limit);
            used_bytes = best.iter().map(|candidate| memory_bytes(&candidate.kv)).sum();
        }
    }
    selection.more |= keep_best(request, &mut best, limit);
    selection.count = (Some(scanned) != rows_max).then_some(scanned as u64);

    if allowance.try_take(best.iter().map(|candidate| candidate.missing_bytes).sum()) {
        let complete = |Candidate { kv, missing_bytes, .. }| match missing_bytes {
            0 if request.keys_only => Ok(KeyValue {
                value: Bytes::new(),
                ..kv
            }),
            0 => Ok(kv),
            _ => look_up(query.state, request, kv.key),
        };
        selection.kvs = best.into_iter().map(complete).collect::<Result<_, _>>()?;
        return Ok(selection);
    }
    let mut sizes = RowSizes::default();
    best.iter()
        .for_each(|candidate| sizes.add_encoded(candidate.encoded_bytes));
    // The keys stay in memory, so the caller cannot release its allowance and wait for another.
    if !query.may_defer || !allowance.try_take(sizes.streaming_bytes()) {
        return Err(RangeError::TooLarge);
    }
    sizes.sorted_keys_bytes = taken_bytes;
    let keys = best.into_iter().map(|candidate| candidate.kv.key).collect();
    selection.cursor = Some(RangeCursor::new(request, sizes, Remaining::Keys(keys)));
    Ok(selection)
}

impl Candidate {
    fn new(
        request: &RangeRequest,
        key: &[u8],
        head: Head,
        load: impl FnOnce(&[u8], Head) -> Result<Record, StoreFailure>,
    ) -> Result<Self, StoreFailure> {
        let mut kv = head.without_value(key);
        let needed_bytes = if request.keys_only { 0 } else { head.value_len() };
        let encoded_bytes = encoded_bytes(&kv, needed_bytes);
        let is_kept = request.sort_target() == SortTarget::Value || (1..=KEPT_VALUE_BYTES_MAX).contains(&needed_bytes);
        if is_kept {
            kv.value = Bytes::copy_from_slice(&load(key, head)?.value());
        }
        Ok(Self {
            kv,
            missing_bytes: if is_kept { 0 } else { needed_bytes },
            encoded_bytes,
        })
    }
}

/// Sorts and truncates, and returns whether rows were dropped. Rows that compare as equal stay in key order.
fn keep_best(request: &RangeRequest, rows: &mut Vec<Candidate>, limit: usize) -> bool {
    let (target, is_descending) = (request.sort_target(), request.sort_order() == SortOrder::Descend);
    rows.sort_by(|Candidate { kv: left, .. }, Candidate { kv: right, .. }| {
        let order = match target {
            SortTarget::Key => left.key.cmp(&right.key),
            SortTarget::Version => left.version.cmp(&right.version),
            SortTarget::Create => left.create_revision.cmp(&right.create_revision),
            SortTarget::Mod => left.mod_revision.cmp(&right.mod_revision),
            SortTarget::Value => left.value.cmp(&right.value),
        };
        if is_descending { order.reverse() } else { order }
    });
    let is_truncated = rows.len() > limit;
    rows.truncate(limit);
    is_truncated
}
