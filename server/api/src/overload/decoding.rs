//! Limits the memory of requests that are much larger once they are decoded.

use super::fair_share::FairShare;
use super::{OverloadConfig, RequestSlot, Sender, txn_size};
use crate::status::{TOO_MANY_OPS, TOO_MANY_REQUESTS, WireError};

/// Two bytes of a transaction can take more than a hundred in memory. So requests with many parts take turns before they
/// are decoded, and have at most this many together. One that has more runs alone.
const DECODED_PARTS_MAX: usize = 128 << 10;

/// Requests with at most this many parts do not wait before they are decoded.
const FEW_PARTS_MAX: usize = 1024;

/// A parsed object of JSON takes about a kilobyte, as much as this many parts of a decoded transaction.
const PARTS_PER_OBJECT: usize = 8;

/// A request in JSON may have this many objects, however much memory there is.
const OBJECTS_MAX: usize = 128 << 10;

/// A compare, and two objects for an operation in each branch.
const OBJECTS_PER_TXN_OP: usize = 5;

pub(crate) struct Decoding {
    pub(super) parts: FairShare,
    txn_parts_max: usize,
    objects_max: usize,
}

impl Decoding {
    pub(super) fn new(config: &OverloadConfig, txn_ops_max: usize) -> Self {
        let allowed = txn_ops_max.saturating_mul(OBJECTS_PER_TXN_OP);
        Decoding {
            parts: FairShare::new(DECODED_PARTS_MAX.min(config.txn_parts_max), config.wait_max),
            txn_parts_max: config.txn_parts_max.max(allowed),
            objects_max: OBJECTS_MAX.min(config.txn_parts_max).max(allowed),
        }
    }

    /// Waits until a transaction may be decoded, and refuses one that there is no memory for. Take the slot before any
    /// other, and hold it as long as the decoded request.
    pub async fn txn(&self, sender: &Sender, encoded: &[u8]) -> Result<Option<RequestSlot>, WireError> {
        // A part takes at least two bytes.
        let may_be_refused = encoded.len() / 2 > self.txn_parts_max;
        let enough = if may_be_refused {
            self.txn_parts_max + 1
        } else {
            DECODED_PARTS_MAX
        };
        let parts = txn_size::parts(encoded, enough);
        if parts > self.txn_parts_max {
            return Err(TOO_MANY_OPS);
        }
        self.slot(sender, parts).await
    }

    /// Like [`Decoding::txn`], for JSON with this many objects and commas.
    pub async fn json(&self, sender: &Sender, objects: usize, commas: usize) -> Result<Option<RequestSlot>, WireError> {
        if objects > self.objects_max {
            return Err(TOO_MANY_OPS);
        }
        self.slot(sender, PARTS_PER_OBJECT * objects + commas).await
    }

    async fn slot(&self, sender: &Sender, parts: usize) -> Result<Option<RequestSlot>, WireError> {
        if parts <= FEW_PARTS_MAX {
            return Ok(None);
        }
        let slot = self.parts.acquire(sender, parts).await;
        slot.map(Some).ok_or(TOO_MANY_REQUESTS)
    }
}
