//! The durable log: entries, vote, truncations, purges and commit hints in one ordered sequence of segment files.
//!
//! Input: entries to append, votes, marks. Output: entries by index, and a callback for each command once it is
//! durable. Invariants: there is one writer, so the order of commands is the order on disk. A callback reports success
//! only after the fsync that covers its command. After one failed write or fsync, nothing is ever written again.
//! Recovery returns a prefix of what was written, which contains everything that was reported as durable.
//!
//! Indexes count from 1. A `Position` with index 0 means that there is no entry.

mod batch;
pub mod disk;
mod durable;
mod format;
mod handle;
mod memory;
pub mod memory_disk;
mod read_only;
mod recover;
mod salvage;
mod scan;
mod sectors;
mod segments;
mod spare;
mod stopped;
mod tail;
mod window;
mod writer;

#[cfg(test)]
mod tests;

use std::io;
use std::sync::Arc;

use taffrail_store::{Content, DAMAGE_ADVICE, Entry};

use crate::config::LogSizes;
use crate::metrics::NodeMetrics;

pub use disk::RealDisk;
pub(crate) use durable::DurableIndex;
pub(crate) use handle::Log;
pub use salvage::{SalvagedEntry, SalvagedLog};
pub use stopped::{LogSummary, LoggedRecord, StoppedLog};
pub use taffrail_proto::taffrailpb::Vote as SavedVote;

/// Options of a log.
#[derive(Clone)]
pub(crate) struct LogOptions {
    /// The format of a log without segments. Others keep theirs, so that the version that created them can read them.
    pub new_format: format::SegmentFormat,
    pub segment_bytes: u64,
    /// Limit for entries kept in memory for replication and apply. Older ones are read from disk.
    pub recent_bytes_max: usize,
    /// Commands waiting for the writer.
    pub queue_commands_max: usize,
    /// Bytes of commands that one fsync may cover.
    pub batch_bytes_max: usize,
    /// See [`LogSizes::purge_above_bytes`].
    pub purge_above_bytes: u64,
    /// Up to this size on disk, the log keeps entries for members that lag. Raft itself may need more.
    pub kept_bytes_max: u64,
    /// Fills the next segment with zeros on a thread of its own. Disabled where everything must be deterministic.
    pub spare_in_background: bool,
    pub metrics: Arc<NodeMetrics>,
}

impl LogOptions {
    pub fn new(metrics: Arc<NodeMetrics>, sizes: &LogSizes) -> Self {
        let LogSizes {
            segment_bytes,
            batch_bytes_max,
            purge_above_bytes,
            kept_bytes_max,
            cache_bytes_max,
        } = *sizes;
        Self {
            new_format: format::SegmentFormat::Stamped,
            segment_bytes,
            recent_bytes_max: cache_bytes_max,
            queue_commands_max: 1024,
            batch_bytes_max,
            purge_above_bytes,
            kept_bytes_max,
            spare_in_background: true,
            metrics,
        }
    }
}

/// Returns the approximate size of an entry in memory.
pub(crate) fn entry_bytes(entry: &Entry) -> usize {
    const FIXED_BYTES: usize = 96;
    FIXED_BYTES + payload(&entry.content).len()
}

fn payload(content: &Content) -> &[u8] {
    match content {
        Content::Blank => &[],
        Content::Request(bytes) | Content::Membership(bytes) => bytes,
    }
}

#[derive(Debug, thiserror::Error)]
pub enum OpenLogError {
    #[error(
        "log file {file} cannot be used: {source}. Check the disk and the permissions. Should the file be lost: {DAMAGE_ADVICE}"
    )]
    Io { file: String, source: io::Error },
    #[error("log file {file} has format {found}, this version reads up to {known}: start a newer version on it")]
    Newer { file: String, found: u32, known: u32 },
    #[error("log file {file} is damaged at byte {offset} ({why}): {DAMAGE_ADVICE}")]
    Damaged { file: String, offset: u64, why: String },
    #[error("log file {file} is missing although later ones exist: {DAMAGE_ADVICE}")]
    Missing { file: String },
    #[error("the log starts at entry {first} but only entries up to {purged} were purged: {DAMAGE_ADVICE}")]
    Gap { first: u64, purged: u64 },
}
