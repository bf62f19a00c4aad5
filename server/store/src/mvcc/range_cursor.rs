//! The second pass over a range that does not fit into memory. The first one has measured it.

use std::collections::VecDeque;

use bytes::Bytes;
use prost::Message;
use taffrail_proto::etcdserverpb::RangeRequest;
use taffrail_proto::mvccpb::KeyValue;

use super::range::{memory_bytes, passes_filters};
use super::{KeyRange, KeysAt};
use crate::StoreFailure;
use crate::schema::damaged;

/// The size of a result.
#[derive(Debug, Clone, Copy, Default)]
pub struct RowSizes {
    pub rows: usize,
    /// As the field `kvs` of a response in protobuf.
    pub encoded_bytes: usize,
    largest_bytes: usize,
    pub(super) sorted_keys_bytes: usize,
}

impl RowSizes {
    /// Large enough that the seek at the start of each batch costs little.
    pub const BATCH_BYTES: usize = 512 << 10;

    pub fn add(&mut self, kv: &KeyValue) {
        self.add_encoded(encoded_bytes(kv, 0));
    }

    pub(super) fn add_encoded(&mut self, bytes: usize) {
        self.rows += 1;
        self.encoded_bytes += bytes;
        self.largest_bytes = self.largest_bytes.max(bytes);
    }

    /// Returns the memory for streaming these rows: one batch as rows, one encoded, and one that is being sent.
    pub fn streaming_bytes(&self) -> usize {
        self.sorted_keys_bytes + (3 * (Self::BATCH_BYTES + self.largest_bytes)).min(2 * self.encoded_bytes)
    }
}

/// `missing_bytes` is the length of a value that `kv` does not contain yet.
pub(super) fn encoded_bytes(kv: &KeyValue, missing_bytes: usize) -> usize {
    let field = |bytes: usize| 1 + prost::length_delimiter_len(bytes) + bytes;
    field(kv.encoded_len() + if missing_bytes > 0 { field(missing_bytes) } else { 0 })
}

pub(super) enum Remaining {
    Range(KeyRange),
    /// In the order of the result.
    Keys(VecDeque<Bytes>),
}

pub(crate) struct RangeCursor {
    pub(crate) sizes: RowSizes,
    pub(crate) remaining_rows: usize,
    request: RangeRequest,
    remaining: Remaining,
}

impl RangeCursor {
    pub(super) fn new(request: &RangeRequest, sizes: RowSizes, remaining: Remaining) -> Self {
        Self {
            sizes,
            remaining_rows: sizes.rows,
            request: request.clone(),
            remaining,
        }
    }

    /// Returns rows up to the one that reaches `bytes_max`. `state` must be at the revision of the first pass.
    pub(crate) fn next_batch(&mut self, state: KeysAt<'_>, bytes_max: usize) -> Result<Vec<KeyValue>, StoreFailure> {
        let request = &self.request;
        let batch = match &mut self.remaining {
            Remaining::Keys(keys) => {
                let rows = std::iter::from_fn(|| keys.pop_front()).map(|key| look_up(state, request, key));
                take_batch(rows, self.remaining_rows, bytes_max)?
            }
            Remaining::Range(range) => {
                let rows = state
                    .scan(range)
                    .filter(|row| !matches!(row, Ok((_, head)) if !passes_filters(request, head)));
                let mut result_row = state.result_rows(request);
                let rows = rows.map(|row| row.and_then(|(key, head)| result_row(key, head)));
                let batch = take_batch(rows, self.remaining_rows, bytes_max)?;
                if let Some(last) = batch.last() {
                    *range = KeyRange::new(&[&last.key[..], b"\0"].concat().into(), &request.range_end);
                }
                batch
            }
        };
        self.remaining_rows -= batch.len();
        Ok(batch)
    }
}

fn take_batch(
    mut rows: impl Iterator<Item = Result<KeyValue, StoreFailure>>,
    rows_max: usize,
    bytes_max: usize,
) -> Result<Vec<KeyValue>, StoreFailure> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while batch.len() < rows_max && bytes < bytes_max {
        let kv = rows.next().ok_or_else(vanished)??;
        bytes += memory_bytes(&kv);
        batch.push(kv);
    }
    Ok(batch)
}

/// Reads a key that an earlier pass has found.
pub(super) fn look_up(state: KeysAt<'_>, request: &RangeRequest, key: Bytes) -> Result<KeyValue, StoreFailure> {
    let (key, head) = state.scan(&KeyRange::One(key)).next().ok_or_else(vanished)??;
    state.result_rows(request)(key, head)
}

fn vanished() -> StoreFailure {
    damaged("current", "two reads at one revision differ")
}
