//! Multiple versions of every key.
//!
//! Input: changes decided by `apply`, in order. Output: committed batches, and reads at the newest or any older
//! revision down to the compaction floor. Invariants: a version is stored once. While it is the newest of its key it is
//! in `current`, later in the `log` row of the change that replaced it. Every read below the floor is refused, because
//! data there may be deleted, or may have reappeared after a crash.

mod by_revision;
mod counts;
mod current;
mod empty_spans;
mod events;
mod generation;
mod hash;
mod kept;
mod key_range;
mod overlay;
mod paged_states;
mod past_range;
mod past_state;
mod range;
mod range_cursor;
mod range_sort;
mod recent;
mod revisions;
mod sparse_rows;
mod superseded;
mod unwritten;
mod write;

use taffrail_proto::mvccpb::KeyValue;

pub use by_revision::IsWanted;
pub use hash::HashKv;
pub use revisions::Extent;

pub(crate) use counts::{CHUNK_KEYS_MAX, ChunkIndex, KeyCounts};
pub(crate) use current::Current;
pub(crate) use empty_spans::EmptySpans;
pub(crate) use events::{EventQuery, events};
pub(crate) use generation::Generation;
pub(crate) use hash::{hash_all, hash_kv};
pub(crate) use kept::KeptVersions;
pub(crate) use key_range::KeyRange;
pub(crate) use overlay::Overlay;
pub(crate) use paged_states::PagedStates;
pub(crate) use range::{KeysAt, RangeQuery, check_revision, range_in_txn, reads_at_most};
pub(crate) use range_cursor::RangeCursor;
pub use range_cursor::RowSizes;
pub(crate) use recent::RecentRecords;
pub(crate) use revisions::{extents, revisions};
pub(crate) use unwritten::unwritten;
pub(crate) use write::{Change, Writer, delete_bytes, version_bytes};

/// `main` counts the changes that are applied atomically, `sub` the keys changed within one of them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Revision {
    pub main: i64,
    pub sub: u32,
}

/// One version of a key, or its deletion.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredRevision {
    pub revision: Revision,
    pub tombstone: bool,
    /// A tombstone has only the key.
    pub kv: KeyValue,
}
