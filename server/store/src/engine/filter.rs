//! The compaction filter: drops compacted history, moves values out of stale blob files, and aborts a merge if the disk
//! fills up or the store closes.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use fjall::compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict};

use super::garbage::MovedKeys;
use super::room::MergeGate;
use super::{HISTORY, LOG, VALUES};
use crate::schema::{history, revision};

/// A merge checks the disk again after this many bytes.
const CHECK_BYTES: u64 = 1 << 20;
const POINTER_BYTES: usize = 16;

type Filters = Arc<dyn Fn(&str) -> Option<Arc<dyn Factory>> + Send + Sync>;
/// Returns whether no read at or above the floor needs the row with this key.
type IsDroppable = fn(&[u8], i64) -> bool;

pub(super) fn filters(droppable: Arc<AtomicI64>, gate: Arc<MergeGate>) -> Filters {
    Arc::new(move |keyspace| {
        let is_droppable: IsDroppable = match keyspace {
            HISTORY => |key, floor| matches!(history::split_key(key), Ok((_, at)) if at.main <= floor),
            // Merged only on request. Usually whole tables are deleted instead.
            LOG => |key, floor| matches!(revision::parse(key), Ok(at) if at.main < floor),
            _ => |_, _| false,
        };
        Some(Arc::new(FilterFactory {
            droppable: droppable.clone(),
            gate: gate.clone(),
            is_droppable,
            has_blobs: keyspace == VALUES,
        }))
    })
}

struct FilterFactory {
    droppable: Arc<AtomicI64>,
    gate: Arc<MergeGate>,
    is_droppable: IsDroppable,
    has_blobs: bool,
}

impl Factory for FilterFactory {
    fn name(&self) -> &str {
        "superseded"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Filter {
            floor: self.droppable.load(Ordering::Acquire),
            gate: self.gate.clone(),
            is_droppable: self.is_droppable,
            moved: if self.has_blobs {
                self.gate.relocation.take()
            } else {
                MovedKeys::default()
            },
            unchecked_bytes: 0,
        })
    }
}

struct Filter {
    floor: i64,
    gate: Arc<MergeGate>,
    is_droppable: IsDroppable,
    moved: MovedKeys,
    unchecked_bytes: u64,
}

impl CompactionFilter for Filter {
    fn filter_item(&mut self, item: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        self.gate.check_open()?;
        if (self.is_droppable)(item.key(), self.floor) {
            // Such a row is written only once, so it can be removed without a tombstone.
            return Ok(Verdict::Destroy);
        }
        let (value_bytes, verdict) = if !item.is_indirection() {
            (item.value()?.len(), Verdict::Keep)
        } else if self.moved.contains(item.key()) {
            let value = item.value()?;
            (value.len(), Verdict::ReplaceValue(value))
        } else {
            (POINTER_BYTES, Verdict::Keep)
        };
        self.unchecked_bytes += (item.key().len() + value_bytes) as u64;
        if self.unchecked_bytes >= CHECK_BYTES {
            self.gate.check_room(std::mem::take(&mut self.unchecked_bytes))?;
        }
        Ok(verdict)
    }
}
