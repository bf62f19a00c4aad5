//! Compares responses with the state at their revision, and with the revisions that were known when they were requested.

use std::collections::HashMap;

use super::compactions::Compactions;
use super::known::KnownRevisions;
use super::model::State;
use super::replay::Replayed;
use super::report::{Guarantee, Report};
use crate::history::{Body, History, Operation, Range, Request, Step};

/// Returns the operations that changed nothing, by the revision that they read.
pub fn by_revision(history: &History) -> HashMap<i64, Vec<&Operation>> {
    let mut by_revision: HashMap<i64, Vec<_>> = HashMap::new();
    for operation in history
        .operations
        .iter()
        .filter(|operation| !operation.changed_something())
    {
        let Some(answer) = operation.answer() else { continue };
        match &operation.request {
            Request::Range(range) if range.revision > 0 => {
                by_revision.entry(range.revision).or_default().push(operation)
            }
            Request::Range(_) | Request::Delete(_) | Request::Txn(_) | Request::Revoke { .. } => {
                by_revision.entry(answer.revision).or_default().push(operation);
            }
            _ => {}
        }
    }
    by_revision
}

pub fn check_answer(operation: &Operation, state: &State, report: &mut Report) {
    let request = match &operation.request {
        // Its revision is that of the lease's end or a later one.
        Request::Revoke { lease } => {
            if let Some(keys) = state.attached(*lease) {
                let text = format!("{operation} left keys at revision {}: {keys:?}", state.revision);
                report.add(Guarantee::EndedLeasesHaveNoKeys, text);
            }
            return;
        }
        Request::Range(range) => Request::Range(Range {
            revision: 0,
            ..range.clone()
        }),
        request => request.clone(),
    };
    let expected = state.evaluate(&request);
    if operation.answer().is_some_and(|answer| answer.body != expected.body) || !expected.changes.is_empty() {
        let (revision, expected) = (state.revision, expected.body);
        let text = format!("{operation} does not match the state at revision {revision}: {expected}");
        report.add(Guarantee::ReadsMatchTheState, text);
    }
}

/// Checks that responses contain all that was known before the request, and nothing that was not requested yet.
pub fn check_times(history: &History, known: &KnownRevisions<'_>, replayed: &Replayed, report: &mut Report) {
    for operation in &history.operations {
        let Some(revision) = operation.answer().map(|answer| answer.revision) else {
            continue;
        };
        let is_read = is_linearizable(operation) && !operation.changed_something();
        if is_read && known.before(operation.invoked) > revision {
            let text = format!("{}, but this is older: {operation}", known.describe(operation.invoked));
            report.add(Guarantee::RealTimeOrder, text);
        }
        let requested = replayed.requested.get(revision as usize);
        if requested.is_none_or(|&requested| requested > operation.returned) {
            let text = format!("revision {revision} was not requested yet: {operation}");
            report.add(Guarantee::NoChangeBeforeItsRequest, text);
        }
    }
}

fn is_linearizable(operation: &Operation) -> bool {
    match &operation.request {
        Request::Range(range) => !range.serializable,
        Request::Delete(_) | Request::Txn(_) | Request::Put(_) => true,
        // The revision in their headers is that of the member, not that of the operation.
        _ => false,
    }
}

/// Checks operations that need old revisions: those that were refused, and those that should have been.
pub fn check_old_revisions(
    history: &History,
    known: &KnownRevisions<'_>,
    compactions: &Compactions,
    report: &mut Report,
) {
    for operation in &history.operations {
        let old = old_revisions(operation);
        let (Some(&lowest), Some(&highest)) = (old.iter().min(), old.iter().max()) else {
            continue;
        };
        if let Some(reason) = operation.refusal() {
            check_compacted(operation, lowest, reason, compactions, report);
            check_future(operation, highest, reason, known, report);
        } else if operation.answer().is_some()
            && is_linearizable(operation)
            && lowest < compactions.acknowledged_before(operation.invoked)
        {
            let text = format!("read a compacted revision: {operation}");
            report.add(Guarantee::ReadsMatchTheState, text);
        }
    }
}

fn check_compacted(operation: &Operation, lowest: i64, reason: &str, compactions: &Compactions, report: &mut Report) {
    let needed = lowest + i64::from(!is_compaction(operation));
    if reason.contains("has been compacted") && compactions.requested_before(operation.returned) < needed {
        let text = format!("refused as compacted, but no compaction was requested that far: {operation}");
        report.add(Guarantee::RefusalsAreJustified, text);
    }
}

fn check_future(operation: &Operation, highest: i64, reason: &str, known: &KnownRevisions<'_>, report: &mut Report) {
    let current = is_compaction(operation) || is_linearizable(operation);
    if reason.contains("future revision") && current && highest <= known.before(operation.invoked) {
        let text = format!(
            "{}, but this was refused as a future revision: {operation}",
            known.describe(operation.invoked)
        );
        report.add(Guarantee::RefusalsAreJustified, text);
    }
}

fn is_compaction(operation: &Operation) -> bool {
    matches!(operation.request, Request::Compact { .. })
}

/// Returns the old revisions that an operation needed. A transaction that succeeded needed those of one branch. One that
/// was refused may have needed those of either branch.
fn old_revisions(operation: &Operation) -> Vec<i64> {
    match (&operation.request, operation.answer().map(|answer| &answer.body)) {
        (Request::Compact { revision }, None) => vec![*revision],
        (Request::Range(range), _) => old_revision(range).into_iter().collect(),
        (Request::Txn(txn), Some(Body::Txn { succeeded, .. })) => old_of(txn.branch(*succeeded)),
        (Request::Txn(txn), _) => [old_of(&txn.success), old_of(&txn.failure)].concat(),
        _ => Vec::new(),
    }
}

fn old_of(steps: &[Step]) -> Vec<i64> {
    let old = steps.iter().filter_map(|step| match step {
        Step::Range(range) => old_revision(range),
        Step::Put(_) | Step::Delete(_) => None,
    });
    old.collect()
}

fn old_revision(range: &Range) -> Option<i64> {
    Some(range.revision).filter(|&revision| revision > 0)
}
