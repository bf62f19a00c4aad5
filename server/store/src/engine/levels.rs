//! Carries out a planned [`Merge`] on the engine's levels.
//!
//! Other crates cannot implement the engine's trait for compaction strategies. So each merge is one of its own
//! strategies, with parameters that leave it one choice. If a flush changes the tables in between, it may make another
//! choice, which is also correct.

use std::collections::BTreeSet;
use std::fs;
use std::sync::Arc;

use fjall::{AbstractTree, Keyspace};
use lsm_tree::compaction::{CompactionStrategy, Leveled, MoveDown, PullDown};

use super::merge_plan::{FRESH_TABLES_MAX, Merge, Table, Tiers};

/// If the staged run is here, the engine cannot begin a level above it, and merges fresh tables into it.
const TOP: u8 = 1;
pub(super) const ABOVE_BOTTOM: u8 = 5;
pub(super) const BOTTOM: u8 = 6;

/// For the engine's own worker. No keyspace reaches these limits, so it only moves tables to other levels.
pub(super) fn worker_strategy() -> Arc<Leveled> {
    leveled(u8::MAX, 1 << 40)
}

/// The first level below the fresh tables counts as full above the product of both numbers.
fn leveled(fresh_tables: u8, table_bytes: u64) -> Arc<Leveled> {
    let strategy = Leveled::default().with_l0_threshold(fresh_tables);
    Arc::new(strategy.with_table_target_size(table_bytes))
}

pub(super) fn tiers(keyspace: &Keyspace) -> Tiers {
    let mut tiers = Tiers::default();
    for (level, runs) in (0..).zip(keyspace.tree.current_version().iter_levels()) {
        for run in runs.iter() {
            let tables = run.iter().map(|table| Table {
                first: table.metadata.key_range.min().clone().into(),
                last: table.metadata.key_range.max().clone().into(),
                bytes: table.metadata.file_size,
                rows: table.metadata.item_count,
                tombstones: table.metadata.tombstone_count,
            });
            match level {
                0 => tiers.fresh.extend(tables),
                BOTTOM => tiers.bottom.extend(tables),
                _ => tiers.staged.push((level, tables.collect())),
            }
        }
    }
    tiers
}

/// Returns whether the tables have changed. No other merge of the keyspace may have run since `tiers` was read.
pub(super) fn merge(keyspace: &Keyspace, tiers: &Tiers, merge: Merge, oldest_read: u64) -> lsm_tree::Result<bool> {
    let compact = |strategy: Arc<dyn CompactionStrategy>| {
        let before = keyspace.tree.current_version().id();
        keyspace.tree.compact(strategy, oldest_read)?;
        Ok(keyspace.tree.current_version().id() != before)
    };
    // Changes only the manifest. The run passes empty levels only, so newer rows stay above older ones.
    let move_staged = |to| match tiers.staged.last() {
        Some((level, _)) if *level != to => compact(Arc::new(MoveDown(*level, to))),
        _ => Ok(false),
    };
    // With a threshold of 0, all levels are overfull. The engine then merges the lowest one that has tables directly
    // below it, or else the fresh tables.
    match merge {
        Merge::Direct { table_bytes } => compact(leveled(tiers.fresh.len().min(FRESH_TABLES_MAX) as u8, table_bytes)),
        Merge::Stage { table_bytes } => move_staged(TOP).and_then(|_| compact(leveled(0, table_bytes))),
        Merge::Slice { .. } if tiers.bottom.is_empty() => move_staged(BOTTOM),
        Merge::Slice { table_bytes } => move_staged(ABOVE_BOTTOM).and_then(|_| compact(leveled(0, table_bytes))),
        Merge::Collapse { level } => compact(Arc::new(PullDown(level, BOTTOM))),
        Merge::Combine { upper, lower } => compact(Arc::new(PullDown(upper, lower))),
    }
}

/// Deletes the output of an aborted merge, which the engine keeps until it is opened again. Since `first_id` was the
/// next table ID, nothing but flushes and that merge may have added or removed tables.
pub(super) fn delete_unfinished(keyspace: &Keyspace, first_id: u64) -> std::io::Result<()> {
    let _no_flush = keyspace.tree.get_flush_lock();
    let used = BTreeSet::from_iter(keyspace.tree.current_version().iter_tables().map(lsm_tree::Table::id));
    for id in (first_id..keyspace.tree.next_table_id()).filter(|id| !used.contains(id)) {
        let path = keyspace.path().join(lsm_tree::file::TABLES_FOLDER).join(id.to_string());
        if path.try_exists()? {
            fs::remove_file(path)?;
        }
    }
    Ok(())
}
