//! The result of a check.

use std::collections::BTreeMap;
use std::fmt::{Display, Formatter};

/// One wrong write can make thousands of reads wrong, so only the first violations of each guarantee are listed.
const LISTED_PER_GUARANTEE_MAX: u64 = 5;
/// Descriptions are cut here, because a read can be long.
const TEXT_CHARS_MAX: usize = 900;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Guarantee {
    /// An acknowledged write is in the history, at its revision.
    AcknowledgedWritesAreKept,
    /// A write is applied once, or never if it was refused.
    WritesAreAppliedOnce,
    OneWritePerRevision,
    ChangesHaveARequest,
    /// A request that begins after a revision was known does not read an older one.
    RealTimeOrder,
    /// No response contains a change that was not requested yet.
    NoChangeBeforeItsRequest,
    /// A read returns exactly the state at its revision.
    ReadsMatchTheState,
    /// A write returns, and a transaction decides by, the state right before its revision.
    WritesMatchTheState,
    RefusalsAreJustified,
    WatchesAreOrdered,
    WatchesAreComplete,
    WatchesHaveNoDuplicates,
    /// All events of a revision are in one response.
    WatchesAreAtomic,
    WatchEventsMatchTheState,
    ProgressFollowsEvents,
    CancellationsAreJustified,
    LeasesLastTheirTtl,
    EndedLeasesHaveNoKeys,
    MembersAgree,
    /// Found by the search that does not use revisions.
    Linearizability,
    /// No member crashed, and none got stuck.
    NoFailureDuringTheRun,
}

#[derive(Debug, Clone)]
pub struct Violation {
    pub guarantee: Guarantee,
    pub text: String,
}

#[derive(Debug, Default)]
pub struct Report {
    /// The first few of each guarantee.
    pub violations: Vec<Violation>,
    pub counts: BTreeMap<Guarantee, u64>,
    pub figures: Vec<(&'static str, u64)>,
}

impl Report {
    pub fn add(&mut self, guarantee: Guarantee, text: impl Into<String>) {
        let count = self.counts.entry(guarantee).or_default();
        *count += 1;
        if *count <= LISTED_PER_GUARANTEE_MAX {
            let text = text.into().chars().take(TEXT_CHARS_MAX).collect();
            self.violations.push(Violation { guarantee, text });
        }
    }
    /// Stops counting violations whose text contains one of these. They are still listed.
    pub fn tolerate(&mut self, texts: &[String]) {
        for Violation { guarantee, text } in &mut self.violations {
            if !texts.iter().any(|tolerated| text.contains(tolerated)) {
                continue;
            }
            if let Some(count) = self.counts.get_mut(guarantee) {
                *count -= 1;
            }
            text.insert_str(0, "(tolerated) ");
        }
        self.counts.retain(|_, count| *count > 0);
    }
    pub fn figure(&mut self, name: &'static str, figure: u64) {
        self.figures.push((name, figure));
    }
    pub fn is_clean(&self) -> bool {
        self.counts.is_empty()
    }
    pub fn violates(&self, guarantee: Guarantee) -> bool {
        self.counts.contains_key(&guarantee)
    }
}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> std::fmt::Result {
        for Violation { guarantee, text } in &self.violations {
            writeln!(f, "VIOLATION {guarantee:?}: {text}")?;
        }
        for (guarantee, count) in &self.counts {
            writeln!(f, "{count:>8} x {guarantee:?}")?;
        }
        for (name, figure) in &self.figures {
            writeln!(f, "{figure:>8} {name} checked")?;
        }
        f.write_str(if self.is_clean() {
            "no violation"
        } else {
            "VIOLATIONS FOUND"
        })
    }
}
