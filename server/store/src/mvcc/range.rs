//! etcd's Range request: filters, limit and count. Memory follows the result, not the rows that are scanned.

use bytes::Bytes;
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_proto::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use taffrail_proto::mvccpb::KeyValue;

use super::current::Keyed;
use super::past_state::PastState;
use super::range_cursor::{RangeCursor, Remaining, RowSizes, encoded_bytes};
use super::range_sort::{self, is_sorted};
use super::{Current, KeyRange};
use crate::schema::head::Head;
use crate::{Allowance, Compacted, FutureRevision, RangeError, StoreFailure};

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

/// A request, and the state from which it is answered.
#[derive(Clone, Copy)]
pub(crate) struct RangeQuery<'a> {
    pub(crate) state: KeysAt<'a>,
    pub(crate) request: &'a RangeRequest,
    /// Whether rows that exceed the allowance are left to a cursor, instead of failing the request.
    pub(crate) may_defer: bool,
}

/// The rows of a result. Either `kvs` has all of them, or `cursor` does.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) kvs: Vec<KeyValue>,
    pub(super) cursor: Option<RangeCursor>,
    pub(super) more: bool,
    /// Known only if the whole range was read.
    pub(super) count: Option<u64>,
}

impl<'a> RangeQuery<'a> {
    pub(crate) fn run(self, allowance: &mut dyn Allowance) -> Result<(RangeResponse, Option<RangeCursor>), RangeError> {
        let keys = KeyRange::new(&self.request.key, &self.request.range_end);
        let selection = if self.request.count_only {
            Selection::default()
        } else if is_sorted(self.request) {
            range_sort::select(self, &keys, allowance)?
        } else {
            self.select_in_key_order(&keys, allowance)?
        };
        let response = RangeResponse {
            header: Some(ResponseHeader {
                revision: self.state.newest,
                ..ResponseHeader::default()
            }),
            kvs: selection.kvs,
            more: selection.more,
            count: selection.count.map_or_else(|| self.state.count(&keys), Ok)? as i64,
        };
        Ok((response, selection.cursor))
    }

    /// Once the allowance is exhausted, the remaining rows are only measured. Separated values are read last, when
    /// it is known that they fit.
    fn select_in_key_order(self, keys: &KeyRange, allowance: &mut dyn Allowance) -> Result<Selection, RangeError> {
        let (mut kvs, mut sizes, mut scanned, mut more) = (Some(Vec::new()), RowSizes::default(), 0, false);
        let (mut result_row, mut stubs) = (self.state.result_rows(self.request), Vec::new());
        for row in self.state.scan(keys) {
            let (key, head) = row?;
            scanned += 1;
            if !passes_filters(self.request, &head) {
                continue;
            }
            if Some(sizes.rows + 1) == fetch_max(self.request.limit) {
                more = true;
                break;
            }
            let (kv, stub) = if head.is_stub() && !self.request.keys_only {
                (head.without_value(&key), Some(head))
            } else {
                (result_row(key, head)?, None)
            };
            let missing_bytes = stub.as_ref().map_or(0, Head::value_len);
            sizes.add_encoded(encoded_bytes(&kv, missing_bytes));
            match &mut kvs {
                Some(kvs) if allowance.try_take(memory_bytes(&kv) + missing_bytes) => {
                    stubs.extend(stub.map(|stub| (kvs.len(), stub)));
                    kvs.push(kv);
                }
                _ if self.may_defer => kvs = None,
                _ => return Err(RangeError::TooLarge),
            }
        }
        if let Some(kvs) = &mut kvs {
            for (at, stub) in stubs {
                kvs[at] = result_row(std::mem::take(&mut kvs[at].key), stub)?;
            }
        }
        Ok(Selection {
            cursor: kvs
                .is_none()
                .then(|| RangeCursor::new(self.request, sizes, Remaining::Range(keys.clone()))),
            kvs: kvs.unwrap_or_default(),
            more,
            count: (!more).then_some(scanned),
        })
    }

    /// Returns the rows that a sort must see, and how many of them at most. As in etcd, a sort target without an order
    /// sorts only the first rows.
    pub(super) fn rows_to_sort(self, keys: &KeyRange) -> (Box<dyn Iterator<Item = Keyed> + 'a>, Option<usize>) {
        let rows_max = fetch_max(self.request.limit);
        if wants_last_keys(self.request)
            && self.state.old.is_none()
            && let Some(rows) = self.state.current.heads_back(keys)
        {
            return (Box::new(rows), rows_max);
        }
        (
            self.state.scan(keys),
            rows_max.filter(|_| is_in_stored_order(self.request)),
        )
    }
}

/// The keys at one revision.
#[derive(Clone, Copy)]
pub(crate) struct KeysAt<'a> {
    pub(super) current: Current<'a>,
    old: Option<PastState<'a>>,
    newest: i64,
}

impl<'a> KeysAt<'a> {
    /// `revision` must have been checked. `newest` is the newest revision of `current`.
    pub(crate) fn new(current: Current<'a>, revision: i64, newest: i64) -> Self {
        let old = (revision < newest).then_some(PastState { current, revision });
        Self { current, old, newest }
    }

    /// Returns the complete response, or fails if it exceeds the allowance.
    pub(crate) fn range(
        self,
        request: &RangeRequest,
        allowance: &mut dyn Allowance,
    ) -> Result<RangeResponse, RangeError> {
        let query = RangeQuery {
            state: self,
            request,
            may_defer: false,
        };
        Ok(query.run(allowance)?.0)
    }

    fn count(&self, keys: &KeyRange) -> Result<u64, StoreFailure> {
        let count = self.current.count(keys)?;
        match &self.old {
            Some(old) => old.count(keys, count),
            None => Ok(count),
        }
    }

    /// Returns a function that turns scanned rows into those of the result. A stored key or value is a slice of the
    /// engine's block and keeps all of it in memory. So it is copied, unless the result contains its neighbours too.
    pub(super) fn result_rows(
        self,
        request: &RangeRequest,
    ) -> impl FnMut(Bytes, Head) -> Result<KeyValue, StoreFailure> {
        let mut load = self.current.loader();
        move |key, head| {
            Ok(if request.keys_only {
                head.without_value(&key)
            } else if has_filters(request) || is_sorted(request) {
                load(&key, head)?.copied().key_value(Bytes::copy_from_slice(&key))
            } else {
                load(&key, head)?.key_value(key)
            })
        }
    }

    pub(super) fn scan(&self, keys: &KeyRange) -> Box<dyn Iterator<Item = Keyed> + 'a> {
        match &self.old {
            Some(old) => old.scan(keys),
            None => self.current.heads(keys),
        }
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
pub(super) fn fetch_max(limit: i64) -> Option<usize> {
    (limit > 0).then(|| usize::try_from(limit).unwrap_or(usize::MAX).saturating_add(1))
}

/// Includes the spare capacity of a growing vector.
pub(super) fn memory_bytes(kv: &KeyValue) -> usize {
    2 * size_of::<KeyValue>() + kv.key.len() + kv.value.len()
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

pub(super) fn passes_filters(request: &RangeRequest, head: &Head) -> bool {
    let within = |revision: i64, min: i64, max: i64| (min == 0 || revision >= min) && (max == 0 || revision <= max);
    within(head.mod_revision(), request.min_mod_revision, request.max_mod_revision)
        && within(
            head.create_revision(),
            request.min_create_revision,
            request.max_create_revision,
        )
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
