//! Ranges of a transaction that are too long for the apply thread.
//!
//! They change nothing, so only the member that answers the client reads them, on another thread. It has the state
//! before the transaction, and adds the transaction's changes up to each range.

use std::fmt;
use std::sync::Arc;

use taffrail_proto::etcdserverpb::response_op::Response as OpResponse;
use taffrail_proto::etcdserverpb::{RangeRequest, RangeResponse, TxnResponse};
use taffrail_proto::mvccpb::Event;
use taffrail_proto::mvccpb::event::EventType;

use super::header;
use crate::mvcc::{Current, KeyCounts, KeyRange, KeysAt, Overlay};
use crate::pinned::Pinned;
use crate::schema::record::Record;
use crate::{Allowance, RangeError, Revision, StoreFailure};

/// What the apply thread reads for one transaction: about a millisecond's worth.
const SHORT_RANGES_MAX: usize = 16;
const SHORT_ROWS_MAX: usize = 256;
const SHORT_BYTES_MAX: usize = 1 << 20;

/// Returns whether the apply thread may read these ranges itself.
pub(super) fn are_short(current: Current<'_>, ranges: &[&RangeRequest]) -> Result<bool, StoreFailure> {
    if ranges.len() > SHORT_RANGES_MAX || ranges.iter().any(|range| range.revision > 0) {
        return Ok(false);
    }
    let spans = ranges.iter().filter(|range| !range.range_end.is_empty());
    let rows = spans.flat_map(|range| current.heads(&KeyRange::new(&range.key, &range.range_end)));
    let mut bytes = 0;
    for (number, row) in rows.enumerate() {
        bytes += row?.1.value_len();
        if number >= SHORT_ROWS_MAX || bytes > SHORT_BYTES_MAX {
            return Ok(false);
        }
    }
    Ok(true)
}

#[derive(Debug, Clone, PartialEq)]
pub(super) struct UnreadRange {
    pub(super) request: RangeRequest,
    /// How many changes of the transaction come before it.
    pub(super) changes: usize,
    /// The newest revision with these changes.
    pub(super) newest: i64,
}

/// The answer to an applied transaction, in which the ranges are still empty. It keeps an old state, like a view.
#[derive(Clone)]
pub struct UnreadTxn {
    before: Arc<Pinned>,
    changes: Vec<Event>,
    ranges: Vec<UnreadRange>,
    response: TxnResponse,
}

impl UnreadTxn {
    pub(super) fn new(before: Arc<Pinned>, changes: &[Event], ranges: Vec<UnreadRange>, response: TxnResponse) -> Self {
        let seen = ranges.last().map_or(0, |range| range.changes);
        Self {
            before,
            changes: changes[..seen].to_vec(),
            ranges,
            response,
        }
    }

    /// Returns the complete answer. Blocks for as long as the ranges take.
    pub fn read(self, allowance: &mut dyn Allowance) -> Result<TxnResponse, RangeError> {
        let Self {
            before,
            changes,
            ranges,
            mut response,
        } = self;
        let (mut overlay, mut counts, mut added) = (Overlay::new(), before.state.counts.clone(), 0);
        for (answer, range) in range_answers(&mut response).into_iter().zip(ranges) {
            for change in &changes[added..range.changes] {
                add(change, &mut overlay, &mut counts);
            }
            added = range.changes;
            let UnreadRange { request, newest, .. } = range;
            *answer = if request.revision > 0 {
                KeysAt::new(before.current(), request.revision, before.state.row.revision).range(&request, allowance)?
            } else {
                let current = Current {
                    overlay: Some(&overlay),
                    counts: &counts,
                    ..before.current()
                };
                KeysAt::new(current, newest, newest).range(&request, allowance)?
            };
            answer.header = header(newest);
        }
        Ok(response)
    }
}

fn add(change: &Event, overlay: &mut Overlay, counts: &mut KeyCounts) {
    let Some(kv) = &change.kv else { return };
    let chunk = counts.chunk_of(&kv.key);
    if change.r#type() == EventType::Delete {
        counts.sub(chunk);
        overlay.insert(kv.key.clone(), None);
        return;
    }
    if change.prev_kv.is_none() {
        counts.add(chunk);
    }
    // No answer shows `sub`.
    let revision = Revision {
        main: kv.mod_revision,
        sub: 0,
    };
    overlay.insert(kv.key.clone(), Some(Record::of(kv, revision).raw().clone()));
}

/// Returns the answers to all ranges, in the order in which they ran.
fn range_answers(txn: &mut TxnResponse) -> Vec<&mut RangeResponse> {
    let answers = txn.responses.iter_mut().flat_map(|op| match &mut op.response {
        Some(OpResponse::ResponseRange(range)) => vec![range],
        Some(OpResponse::ResponseTxn(nested)) => range_answers(nested),
        _ => Vec::new(),
    });
    answers.collect()
}

impl fmt::Debug for UnreadTxn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("UnreadTxn")
            .field(&self.ranges)
            .field(&self.response)
            .finish()
    }
}

impl PartialEq for UnreadTxn {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.before, &other.before) && self.ranges == other.ranges && self.response == other.response
    }
}
