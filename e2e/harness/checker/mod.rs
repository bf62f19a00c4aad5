//! Checks a [`History`] of a cluster that began empty against what etcd guarantees.
//!
//! Every revision belongs to one write. Watch events and acknowledged writes together give the write of each revision
//! ([`watched`], [`writers`]). A model replays them in order ([`replay`], [`model`]), and every response is compared with
//! the model at its revision ([`reads`], [`watches`], [`leases`], [`members`]). [`registers`] searches for a linear order
//! without using revisions, as a check of this reasoning. An operation whose outcome is unknown may have been applied at
//! any time after it was sent, or never.

mod compactions;
mod known;
mod leases;
mod members;
pub mod model;
mod reads;
mod registers;
mod replay;
mod report;
mod watched;
mod watches;
mod writers;

#[cfg(test)]
mod tests;

pub use report::{Guarantee, Report, Violation};

use crate::history::History;

pub fn check(history: &History) -> Report {
    let mut report = Report::default();
    for (_, text) in &history.violations {
        report.add(Guarantee::NoFailureDuringTheRun, text.clone());
    }
    let known = known::KnownRevisions::gather(history);
    let leases = leases::Leases::gather(history);
    let (events, conflicts) = watched::WatchedEvents::gather(history);
    let replayed = replay::Replay::new(history, &known, &leases, events).run(&mut report);
    // Reported after the replay, whose violations show where the members began to differ.
    for conflict in conflicts {
        report.add(Guarantee::MembersAgree, conflict);
    }
    let compactions = compactions::Compactions::gather(history);
    reads::check_times(history, &known, &replayed, &mut report);
    reads::check_old_revisions(history, &known, &compactions, &mut report);
    watches::check(history, &replayed, &compactions, &mut report);
    leases::check(&leases, history, &known, &replayed, &mut report);
    members::check(history, &mut report);
    registers::check(history, &mut report);
    report.figure("revisions", replayed.last as u64);
    report.figure("operations", history.operations.len() as u64);
    report
}
