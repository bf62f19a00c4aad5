//! Decides which tables of a keyspace to merge next. Pure.
//!
//! Tables are in three tiers. Flushed memtables are *fresh*. They are merged into the *staged* run, which is cut into
//! narrow slices. One slice at a time is merged into the *bottom* run, which frees overwritten and deleted values.
//! Invariant: a merge is chosen only if its output is expected to fit beside its input. The upper tiers are limited to
//! a share of the disk, so that their own merge fits too.

use bytes::Bytes;

/// So many fresh tables are merged even if there is plenty of space, because each one slows reads down.
pub(super) const FRESH_TABLES_MAX: usize = 4;
/// From this many on, fresh tables go before all other merges, because writes will soon be slowed down.
const FRESH_TABLES_URGENT: usize = 12;
/// Up to this size, a run is cheap enough to rewrite whenever fresh tables are merged.
const SMALL_RUN_BYTES: u64 = 256 << 20;
/// Shares of the space beside the bottom run. Fresh and staged tables together must stay below half of it.
const FRESH_SHARE: u64 = 8;
const STAGED_SHARE: u64 = 5;
/// Less stale data than this is not worth an early merge.
const STALE_BYTES_MIN: u64 = 64 << 20;
const SLICES_MIN: u64 = 16;
const SLICES_MAX: u64 = 128;
const BOTTOM_TABLES: u64 = 100;
const BOTTOM_TABLE_BYTES_MIN: u64 = 1 << 20;
/// The engine merges a slice with at most this many times the size of an output table.
const ENGINE_WINDOW_TABLES: u64 = 50;

#[derive(Debug, Clone)]
pub(super) struct Table {
    pub first: Bytes,
    pub last: Bytes,
    pub bytes: u64,
    pub rows: u64,
    pub tombstones: u64,
}

/// The tables of a keyspace. Those of a run are in key order and do not overlap.
#[derive(Debug, Default)]
pub(super) struct Tiers {
    pub fresh: Vec<Table>,
    /// Runs with their levels, the newest first. Only earlier versions left more than one.
    pub staged: Vec<(u8, Vec<Table>)>,
    pub bottom: Vec<Table>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    /// The most that one merge may write.
    pub room_bytes: u64,
    /// Uncompressed size of the rows that are neither overwritten nor deleted, if it is known.
    pub live_bytes: Option<u64>,
    /// Assume that a merge frees nothing, because a recent one wrote more than expected.
    pub is_cautious: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Goal {
    /// Merge as little as reads and the disk allow.
    Upkeep,
    /// Also leave no staged tables.
    EmptyStaged,
    /// Also leave no fresh tables.
    EmptyAll,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Merge {
    /// Merges the fresh tables into the bottom run. Nothing is staged.
    Direct { table_bytes: u64 },
    /// Merges the fresh tables into the staged run.
    Stage { table_bytes: u64 },
    /// Merges the cheapest slice of the oldest staged run into the bottom run.
    Slice { table_bytes: u64 },
    /// Merges the whole staged run, which is in this level, into the bottom run.
    Collapse { level: u8 },
    /// Merges two staged runs.
    Combine { upper: u8, lower: u8 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Plan<M = Merge> {
    Done,
    Merge(M),
    /// A merge is due, but none fits.
    NoRoom,
}

impl Tiers {
    pub fn plan(&self, budget: Budget, goal: Goal) -> Plan {
        let (fresh, staged, bottom) = (bytes(&self.fresh), self.staged_bytes(), bytes(&self.bottom));
        let is_mostly_stale = (budget.live_bytes).is_some_and(|live| self.bytes() > 2 * live + STALE_BYTES_MIN);
        let goal = if is_mostly_stale { Goal::EmptyAll } else { goal };
        let (fresh_max, staged_max) = match goal {
            Goal::Upkeep => (self.fresh_bytes_max(budget), self.staged_bytes_max(budget)),
            Goal::EmptyStaged => (self.fresh_bytes_max(budget), 0),
            Goal::EmptyAll => (0, 0),
        };
        let is_fresh_due = fresh > fresh_max || self.fresh.len() >= FRESH_TABLES_MAX;
        if !is_fresh_due && staged <= staged_max {
            return Plan::Done;
        }
        let upper = || is_fresh_due.then(|| self.merge_fresh(budget)).flatten();
        // Slices rewrite the bottom tables at their borders twice, so one merge is cheaper if all have to go.
        let lower = || {
            if goal != Goal::Upkeep || bottom <= staged {
                self.collapse(budget).or_else(|| self.slice(budget))
            } else {
                self.slice(budget).or_else(|| self.collapse(budget))
            }
        };
        let merge = if staged > self.staged_bytes_max(budget) && self.fresh.len() < FRESH_TABLES_URGENT {
            lower().or_else(upper)
        } else {
            upper().or_else(lower)
        };
        merge.map_or(Plan::NoRoom, Plan::Merge)
    }

    /// Returns the size above which fresh tables are merged, however few they are.
    pub fn fresh_bytes_max(&self, budget: Budget) -> u64 {
        self.beside_bottom_bytes(budget) / FRESH_SHARE
    }

    /// A larger staged run is more expensive to rewrite, and a smaller one makes the bottom run be rewritten more often.
    fn staged_bytes_max(&self, budget: Budget) -> u64 {
        let cheapest = SMALL_RUN_BYTES.max(bytes(&self.bottom) / 10);
        cheapest.min(self.beside_bottom_bytes(budget) / STAGED_SHARE)
    }

    fn beside_bottom_bytes(&self, budget: Budget) -> u64 {
        budget.room_bytes + bytes(&self.fresh) + self.staged_bytes()
    }

    fn staged_bytes(&self) -> u64 {
        self.staged.iter().map(|(_, run)| bytes(run)).sum()
    }

    fn bytes(&self) -> u64 {
        bytes(&self.fresh) + self.staged_bytes() + bytes(&self.bottom)
    }

    fn merge_fresh(&self, budget: Budget) -> Option<Merge> {
        let (fresh, bottom) = (bytes(&self.fresh), bytes(&self.bottom));
        // With smaller tables, the engine would begin a new level.
        let direct_table_bytes = bottom / self.fresh.len().min(FRESH_TABLES_MAX) as u64 + 1;
        let is_small = direct_table_bytes <= self.staged_bytes_max(budget) / FRESH_TABLES_MAX as u64;
        let staged = match &self.staged[..] {
            [] if is_small && budget.fits(&self.fresh, &self.bottom) => {
                let table_bytes = direct_table_bytes.max(fresh / 4).max(BOTTOM_TABLE_BYTES_MIN);
                return Some(Merge::Direct { table_bytes });
            }
            [] => &[][..],
            [(_, run)] => run,
            [(upper, newer), (lower, older), ..] => {
                let (upper, lower) = (*upper, *lower);
                return budget.fits(newer, older).then_some(Merge::Combine { upper, lower });
            }
        };
        let slices = (4 * bottom / budget.room_bytes.max(1)).clamp(SLICES_MIN, SLICES_MAX);
        let table_bytes = ((fresh + bytes(staged)) / slices).max(1);
        budget.fits(&self.fresh, staged).then_some(Merge::Stage { table_bytes })
    }

    fn collapse(&self, budget: Budget) -> Option<Merge> {
        let (level, run) = self.staged.last()?;
        budget
            .fits(run, &self.bottom)
            .then_some(Merge::Collapse { level: *level })
    }

    /// Predicts the engine's choice. It moves a slice that overlaps nothing. Otherwise it takes the smallest window of
    /// bottom tables that encloses a slice, with all slices inside.
    fn slice(&self, budget: Budget) -> Option<Merge> {
        let ((_, run), bottom) = (self.staged.last()?, &self.bottom);
        let table_bytes = (bytes(bottom) / BOTTOM_TABLES).max(BOTTOM_TABLE_BYTES_MIN);
        let overlaps =
            |slice: &Table| (bottom.iter()).any(|table| table.first <= slice.last && slice.first <= table.last);
        if !run.iter().all(overlaps) {
            return Some(Merge::Slice { table_bytes });
        }
        let windows = run.iter().filter_map(|slice| {
            let from = bottom.iter().rposition(|table| table.first <= slice.first)?;
            let to = bottom.iter().position(|table| table.last >= slice.last)?;
            let start = run.partition_point(|slice| slice.first < bottom[from].first);
            let end = run.partition_point(|slice| slice.last <= bottom[to].last);
            Some((&run[start..end], &bottom[from..=to]))
        });
        let (slices, window) = windows.min_by_key(|(slices, window)| bytes(slices) + bytes(window))?;
        // The engine ends its search at the first window that is too large.
        let largest = bottom.windows(window.len()).map(bytes).max()?;
        let table_bytes = table_bytes.max(largest.div_ceil(ENGINE_WINDOW_TABLES));
        budget.fits(slices, window).then_some(Merge::Slice { table_bytes })
    }
}

impl Budget {
    /// Expects each tombstone to remove an older row of average size. Otherwise deleting keys could not help a full disk.
    fn fits(self, newer: &[Table], older: &[Table]) -> bool {
        let mut output = bytes(newer) + bytes(older);
        if !self.is_cautious {
            let rows: u64 = older.iter().map(|table| table.rows).sum();
            let tombstones: u64 = newer.iter().map(|table| table.tombstones).sum();
            output -= bytes(older) / rows.max(1) * tombstones.min(rows);
            output = output.min(self.live_bytes.unwrap_or(u64::MAX));
        }
        output <= self.room_bytes
    }
}

fn bytes(tables: &[Table]) -> u64 {
    tables.iter().map(|table| table.bytes).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Divides the same 200 keys among so many tables.
    fn run(tables: u8, mib: u64) -> Vec<Table> {
        let width = 200 / tables;
        Vec::from_iter((0..tables).map(|number| Table {
            first: vec![number * width].into(),
            last: vec![number * width + width - 1].into(),
            bytes: mib * MIB / u64::from(tables),
            rows: width.into(),
            tombstones: 0,
        }))
    }

    fn tiers(fresh_tables: usize, staged_mib: u64, bottom_mib: u64) -> Tiers {
        Tiers {
            fresh: vec![run(1, 30); fresh_tables].concat(),
            staged: Vec::from_iter((staged_mib > 0).then(|| (1, run(20, staged_mib)))),
            bottom: run(100, bottom_mib),
        }
    }

    fn room(mib: u64) -> Budget {
        Budget {
            room_bytes: mib * MIB,
            live_bytes: None,
            is_cautious: false,
        }
    }

    #[test]
    fn merges_come_earlier_with_less_space_and_only_if_they_fit() {
        for (tiers, room_mib, expected) in [
            (tiers(3, 0, 100), 9_000, "Done"),
            (tiers(4, 0, 100), 9_000, "Direct"),
            (tiers(4, 0, 100), 150, "Stage"),
            (tiers(3, 200, 2_000), 9_000, "Done"),
            (tiers(4, 200, 2_000), 9_000, "Stage"),
            (tiers(4, 300, 2_000), 9_000, "Slice"),
            (tiers(12, 300, 2_000), 9_000, "Stage"),
            (tiers(12, 300, 2_000), 500, "Slice"),
            (tiers(0, 200, 2_000), 110, "Slice"),
            (tiers(0, 200, 2_000), 109, "NoRoom"),
            (tiers(1, 0, 2_000), 100, "Stage"),
        ] {
            let plan = format!("{:?}", tiers.plan(room(room_mib), Goal::Upkeep));
            assert!(
                plan.contains(expected),
                "{plan} instead of {expected} with {room_mib} MiB"
            );
        }
    }

    #[test]
    fn deleted_data_is_merged_early_and_needs_no_room() {
        let plan = |is_cautious| {
            let budget = Budget {
                live_bytes: Some(MIB),
                is_cautious,
                ..room(20)
            };
            tiers(0, 1, 2_000).plan(budget, Goal::Upkeep)
        };
        assert_eq!(plan(false), Plan::Merge(Merge::Collapse { level: 1 }));
        assert_eq!(plan(true), Plan::NoRoom);
    }
}
