//! The options of each keyspace.
//!
//! The engine stores them when it creates a keyspace, and ignores those given later. But the memory limit may have
//! changed since, and so may this program. So [`update_stored`] rewrites them before the engine opens.

use std::fs::{File, TryLockError};
use std::path::Path;
use std::thread;
use std::time::Duration;

use fjall::config::{CompressionPolicy, FilterPolicy, PartitioningPolicy};
use fjall::{CompressionType, KeyspaceCreateOptions};
use lsm_tree::coding::Encode;
use lsm_tree::compaction::CompactionStrategy;
use lsm_tree::{AbstractTree, Config, Guard, SeqNo, SequenceNumberCounter};

use super::levels::worker_strategy;
use super::{CURRENT, HISTORY, LOG, VALUES, blobs};
use crate::Options;

const SMALL_MEMTABLE_BYTES: u64 = 8 << 20;
/// The engine waits as long for its lock, which a process that is just ending may still hold.
const LOCK_WAIT: Duration = Duration::from_millis(200);
const MEMTABLE_OPTION: &[u8] = b"max_memtable_size";

pub(super) fn memtable_bytes(name: &str, options: &Options) -> u64 {
    match name {
        CURRENT | VALUES => options.memtable_bytes,
        // Rows of `log` are written in order, so its tables do not overlap, and small ones cost little.
        _ => SMALL_MEMTABLE_BYTES.min(options.memtable_bytes),
    }
}

pub(super) fn create_options(name: &str, options: &Options) -> KeyspaceCreateOptions {
    // Below the first level, indexes and filters are read through the cache. Undivided, each miss would read up to a
    // megabyte.
    let divided = || PartitioningPolicy::new([false, true]);
    let mut created = KeyspaceCreateOptions::default()
        .compaction_strategy(worker_strategy())
        .max_memtable_size(memtable_bytes(name, options))
        .index_block_partitioning_policy(divided())
        .filter_block_partitioning_policy(divided());
    if name == VALUES {
        created = created.with_kv_separation(Some(blobs::options()));
    }
    if name == LOG || name == HISTORY {
        // Their rows are only looked up where they are known to exist.
        created = created.filter_policy(FilterPolicy::disabled());
    }
    if name == LOG {
        // By default only merges compress, and `log` is not merged.
        created = created.data_block_compression_policy(CompressionPolicy::all(CompressionType::Lz4));
    }
    created
}

/// Updates the memtable limits, the worker's strategy and the compression of `log` atomically. Writes nothing if they
/// are up to date. The engine keeps `n ID` => name and `c ID OPTION` => value in its keyspace 0.
pub(super) fn update_stored(engine: &Path, options: &Options) -> fjall::Result<()> {
    let path = engine.join("keyspaces/0");
    if !path.join("current").try_exists()? {
        return Ok(());
    }
    let lock = lock(engine)?;
    let stored = Config::new(path, SequenceNumberCounter::default(), SequenceNumberCounter::default()).open()?;
    let seqno = stored.get_highest_seqno().map_or(0, |seqno| seqno + 1);
    for row in stored.prefix("n", SeqNo::MAX, None) {
        let (id, name) = row.into_inner()?;
        let name = String::from_utf8_lossy(&name);
        let key = |option: &[u8]| [b"c", &id[1..], option].concat();
        let mut wanted = worker_strategy().get_config();
        let limit = stored.get(key(MEMTABLE_OPTION), SeqNo::MAX)?;
        let limit = limit
            .and_then(|bytes| bytes.first_chunk().copied())
            .map_or(0, u64::from_le_bytes);
        // A higher limit does no harm, because the writer seals memtables itself.
        let limit = limit.max(memtable_bytes(&name, options));
        wanted.push((MEMTABLE_OPTION.into(), limit.to_le_bytes().into()));
        if name == LOG {
            let one_for_all_levels = [vec![1], CompressionType::Lz4.encode_into_vec()].concat();
            wanted.push(("data_block_compression_policy".into(), one_for_all_levels.into()));
        }
        for (option, value) in wanted {
            if stored.get(key(&option), SeqNo::MAX)?.as_ref() != Some(&value) {
                stored.insert(key(&option), value, seqno);
            }
        }
    }
    stored.flush_active_memtable(0)?;
    drop(stored);
    Ok(lock.unlock()?)
}

fn lock(engine: &Path) -> fjall::Result<File> {
    let file = File::options().read(true).write(true).open(engine.join("lock"))?;
    let locked = file.try_lock().or_else(|_| {
        thread::sleep(LOCK_WAIT);
        file.try_lock()
    });
    match locked {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => Err(fjall::Error::Locked),
        Err(TryLockError::Error(why)) => Err(why.into()),
    }
}
