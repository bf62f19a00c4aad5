//! Checks the consistency of everything in a store.
//!
//! Input: the store of a stopped member. Output: the number of rows of each kind, and [`Finding`]s. Invariants: the
//! check changes nothing. Memory use is bounded, whatever the size of the store. Damage in one keyspace does not stop
//! the check of the others.

mod current;
mod history;
mod log;
mod system;
mod tables;

use std::path::PathBuf;

use crate::pinned::Pinned;
use crate::{StoppedStore, StoreFailure, View};

/// Further findings are counted but not stored.
const FINDINGS_KEPT_MAX: usize = 100;

/// One inconsistency.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Finding {
    /// `current`, `values`, `log`, `history`, `system`, or `engine` for the engine's own files.
    pub keyspace: &'static str,
    /// The stored key that the finding is about, if any.
    pub key: Option<Vec<u8>>,
    /// The file that the finding is about, if any.
    pub file: Option<PathBuf>,
    pub why: String,
}

/// What was checked, and the result.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckReport {
    pub tables: u64,
    pub table_bytes: u64,
    pub keys: u64,
    pub log_rows: u64,
    pub history_rows: u64,
    pub system_rows: u64,
    pub leases: u64,
    pub attached_keys: u64,
    pub users: u64,
    pub roles: u64,
    /// The first findings, up to a limit.
    pub findings: Vec<Finding>,
    /// Number of all findings.
    pub damages: u64,
}

impl CheckReport {
    fn damage(&mut self, keyspace: &'static str, key: &[u8], why: impl Into<String>) {
        self.add(Finding {
            keyspace,
            key: Some(key.to_vec()),
            file: None,
            why: why.into(),
        });
    }

    fn add(&mut self, finding: Finding) {
        self.damages += 1;
        if self.findings.len() < FINDINGS_KEPT_MAX {
            self.findings.push(finding);
        }
    }

    /// Reports a keyspace that cannot be read to its end.
    fn unreadable(&mut self, keyspace: &'static str, why: &StoreFailure) {
        self.add(Finding {
            keyspace,
            why: why.to_string(),
            ..Finding::default()
        });
    }
}

impl StoppedStore {
    /// Reads everything. `progress` is called with a description of each step.
    pub fn check(&self, progress: &mut dyn FnMut(&str)) -> CheckReport {
        let view = self.store().view();
        let mut report = CheckReport::default();
        type Step = fn(&Pinned, &View, &mut CheckReport) -> Result<(), StoreFailure>;
        let steps: [(&str, &'static str, Step); 6] = [
            ("the engine's tables", "engine", tables::check),
            ("users, leases, counts", "system", system::check),
            ("leases and their keys", "system", system::check_leases),
            ("keys", "current", current::check),
            ("the log of changes", "log", log::check),
            ("old versions", "history", history::check),
        ];
        for (what, keyspace, step) in steps {
            progress(what);
            if let Err(why) = step(view.pinned(), &view, &mut report) {
                report.unreadable(keyspace, &why);
            }
        }
        report
    }
}

#[cfg(test)]
mod tests;
