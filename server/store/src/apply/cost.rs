//! Estimates the memory that applying a write takes, because the versions that it replaces are all in one engine batch.
//!
//! Only the proposer may act on an estimate. Applying must not depend on a member's memory.

use bytes::Bytes;
use taffrail_proto::etcdserverpb::TxnRequest;
use taffrail_proto::etcdserverpb::request_op::Request;

use crate::mvcc::KeyRange;
use crate::schema::attachment;
use crate::{StoreFailure, View};

/// The event of a change, and its rows in the batch and in three memtables.
const CHANGE_BYTES: usize = 1024;
const STORED_CHANGE_BYTES: usize = 128;
const COPIES_OF_KEY: usize = 4;
/// The fields of a returned version besides its key and value.
const RETURNED_ROW_BYTES: usize = 64;
/// The cost of the smallest version, divided by its logical size.
const COST_PER_STORED_BYTE_MAX: u64 = 32;

/// The memory that a write needs for existing versions.
#[derive(Debug, Clone, Copy, Default)]
pub struct WriteCost {
    pub total_bytes: usize,
    /// The part for previous values in the response.
    pub response_bytes: usize,
    /// Disk space until the next compaction: the versions become history, in the journal and in a table.
    pub disk_bytes: u64,
}

/// Keys that a write overwrites or deletes.
#[derive(Debug, Clone)]
pub struct WrittenKeys {
    pub key: Bytes,
    pub range_end: Bytes,
    pub prev_kv: bool,
}

impl WrittenKeys {
    /// Calls `visit` with the key, the range end and `prev_kv` of each write in all branches.
    pub fn visit(txn: &TxnRequest, visit: &mut impl FnMut(&Bytes, &Bytes, bool)) {
        for op in txn.success.iter().chain(&txn.failure) {
            match &op.request {
                Some(Request::RequestPut(put)) => visit(&put.key, &Bytes::new(), put.prev_kv),
                Some(Request::RequestDeleteRange(delete)) => visit(&delete.key, &delete.range_end, delete.prev_kv),
                Some(Request::RequestTxn(nested)) => Self::visit(nested, visit),
                Some(Request::RequestRange(_)) | None => {}
            }
        }
    }
}

impl View {
    /// Returns false if deleting all keys would cost at most `bytes_max`.
    pub fn write_may_exceed(&self, bytes_max: usize) -> bool {
        self.pinned()
            .state
            .row
            .current_bytes
            .saturating_mul(COST_PER_STORED_BYTE_MAX)
            > bytes_max as u64
    }

    /// Stops reading once the cost exceeds `bytes_max`.
    pub fn write_cost(&self, writes: Vec<WrittenKeys>, bytes_max: usize) -> Result<WriteCost, StoreFailure> {
        self.cost_of(writes.into_iter().map(Ok), bytes_max)
    }

    /// Like [`Self::write_cost`], for the keys of a lease.
    pub fn revocation_cost(&self, lease: i64, bytes_max: usize) -> Result<WriteCost, StoreFailure> {
        let pinned = self.pinned();
        let writes = pinned
            .snapshot
            .prefix(&pinned.engine.system, attachment::prefix(lease))
            .map(|row| {
                let (key, _) = row?;
                Ok(WrittenKeys {
                    key: key.slice_ref(attachment::parse_key(&key)?.1),
                    range_end: Bytes::new(),
                    prev_kv: false,
                })
            });
        self.cost_of(writes, bytes_max)
    }

    fn cost_of(
        &self,
        writes: impl Iterator<Item = Result<WrittenKeys, StoreFailure>>,
        bytes_max: usize,
    ) -> Result<WriteCost, StoreFailure> {
        let mut cost = WriteCost::default();
        for write in writes {
            let write = write?;
            for row in self.current().heads(&KeyRange::new(&write.key, &write.range_end)) {
                let (key, head) = row?;
                let returned = if write.prev_kv {
                    RETURNED_ROW_BYTES + key.len() + head.value_len()
                } else {
                    0
                };
                cost.response_bytes += returned;
                // Watchers with `prev_kv` need another copy of the value.
                cost.total_bytes += replaced_bytes(key.len(), 2 * head.value_len()) + returned;
                cost.disk_bytes += 2 * (STORED_CHANGE_BYTES + COPIES_OF_KEY * key.len() + head.value_len()) as u64;
                if cost.total_bytes > bytes_max {
                    return Ok(cost);
                }
            }
        }
        Ok(cost)
    }
}

pub(super) fn replaced_bytes(key_bytes: usize, value_bytes: usize) -> usize {
    CHANGE_BYTES + COPIES_OF_KEY * key_bytes + value_bytes
}
