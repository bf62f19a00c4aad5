//! The checker accepts correct histories and finds every bug that is planted into one.

mod simulation;
mod times;
mod watches;
mod writes;

use super::{Guarantee, Report, check};
use crate::history::{Body, History, Operation, Outcome, Request, WatchContent, WatchMessage};
use simulation::{Bug, Simulation};

const OPERATIONS: u64 = 600;

fn correct(seed: u64) -> History {
    Simulation::run(seed, OPERATIONS, None).expect("there is no bug to wait for")
}

fn check_with(bug: Bug) -> Report {
    let history = (1..100).find_map(|seed| Simulation::run(seed, OPERATIONS, Some(bug)));
    check(&history.expect("some simulation triggers the bug"))
}

#[track_caller]
fn assert_violates(history: &History, guarantee: Guarantee) {
    let report = check(history);
    assert!(
        report.violates(guarantee),
        "{guarantee:?} was violated, but the report is:\n{report}"
    );
}

#[test]
fn correct_histories_pass() {
    for seed in 0..30 {
        let report = check(&correct(seed));
        assert!(report.is_clean(), "seed {seed}:\n{report}");
    }
}

#[test]
fn simulated_histories_contain_all_kinds_of_operations() {
    let history = correct(3);
    let count =
        |wanted: fn(&Operation) -> bool| history.operations.iter().filter(|operation| wanted(operation)).count();
    assert!(count(Operation::is_unknown) > 10);
    assert!(count(|operation| matches!(operation.request, Request::Txn(_)) && operation.changed_something()) > 10);
    assert!(count(|operation| matches!(operation.request, Request::KeepAlive { .. })) > 3);
    assert!(count(|operation| matches!(operation.request, Request::Compact { .. })) > 3);
    let is_progress = |message: &&WatchMessage| matches!(message.content, WatchContent::Progress);
    assert!(history.watch_messages.iter().filter(is_progress).count() > 10);
}

/// Returns revision and body of the answer. Panics if there is none.
fn answer(operation: &mut Operation) -> (&mut i64, &mut Body) {
    match &mut operation.outcome {
        Outcome::Ok(answer) => (&mut answer.revision, &mut answer.body),
        outcome => panic!("no answer but {outcome}"),
    }
}

/// Returns the last such operation in the first two thirds, so that there are enough operations before and after it.
fn find(history: &History, wanted: impl Fn(&Operation) -> bool) -> usize {
    let operations = &history.operations[..history.operations.len() * 2 / 3];
    operations.iter().rposition(wanted).expect("the history has one")
}

fn is_read(operation: &Operation) -> bool {
    let newest = |range: &crate::history::Range| !range.serializable && range.revision == 0;
    matches!(&operation.request, Request::Range(range) if newest(range)) && operation.answer().is_some()
}

fn is_put(operation: &Operation) -> bool {
    matches!(operation.request, Request::Put(_)) && operation.answer().is_some()
}
