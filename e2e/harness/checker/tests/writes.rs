//! Finds wrong writes and responses.

use super::*;

#[test]
fn lost_writes_are_found() {
    let mut history = correct(1);
    let lost = find(&history, is_put);
    let revision = *answer(&mut history.operations[lost]).0;
    for message in &mut history.watch_messages {
        if let WatchContent::Events(events) = &mut message.content {
            events.retain(|event| event.pair.modified != revision);
        }
    }
    assert_violates(&history, Guarantee::AcknowledgedWritesAreKept);
}

#[test]
fn writes_that_are_applied_twice_are_found() {
    assert!(check_with(Bug::ApplyTwice).violates(Guarantee::WritesAreAppliedOnce));
}

#[test]
fn refused_writes_that_were_applied_are_found() {
    let mut history = correct(1);
    let put = find(&history, is_put);
    history.operations[put].outcome = Outcome::Refused("no".to_owned());
    assert_violates(&history, Guarantee::WritesAreAppliedOnce);
}

#[test]
fn two_writes_at_one_revision_are_found() {
    let mut history = correct(1);
    let (one, other) = (find(&history, is_put), history.operations.iter().position(is_put));
    let other = other.expect("the history has puts");
    let revision = *answer(&mut history.operations[other]).0;
    *answer(&mut history.operations[one]).0 = revision;
    assert_violates(&history, Guarantee::OneWritePerRevision);
}

#[test]
fn changes_without_a_request_are_found() {
    let mut history = correct(1);
    let put = find(&history, is_put);
    history.operations.remove(put);
    assert_violates(&history, Guarantee::ChangesHaveARequest);
}

#[test]
fn transactions_that_take_the_wrong_branch_are_found() {
    let report = check_with(Bug::TakeWrongBranch);
    let found = [Guarantee::WritesMatchTheState, Guarantee::ReadsMatchTheState];
    assert!(found.iter().any(|guarantee| report.violates(*guarantee)), "{report}");
}

#[test]
fn wrong_previous_versions_are_found() {
    let mut history = correct(1);
    let has_prev = |body: &Body| matches!(body, Body::Put { prev: Some(_) });
    let put = find(&history, |put| {
        put.answer().is_some_and(|answer| has_prev(&answer.body))
    });
    if let Body::Put { prev: Some(pair) } = answer(&mut history.operations[put]).1 {
        pair.version += 1;
    }
    assert_violates(&history, Guarantee::WritesMatchTheState);
}

#[test]
fn wrong_reads_are_found_with_and_without_revisions() {
    let mut history = correct(1);
    let is_register = |span: crate::history::Span| span.width() == 1 && span.from.0 < 3;
    let read = find(&history, |read| {
        let body = read.answer().map(|answer| &answer.body);
        is_read(read)
            && matches!(&read.request, Request::Range(range) if is_register(range.span))
            && matches!(body, Some(Body::Range { count: 1, .. }))
    });
    if let Body::Range { pairs, .. } = answer(&mut history.operations[read]).1 {
        pairs[0].value += 1;
    }
    assert_violates(&history, Guarantee::ReadsMatchTheState);
    assert_violates(&history, Guarantee::Linearizability);
}

#[test]
fn members_that_differ_are_found() {
    let mut history = correct(1);
    if let Some(Body::Hash { hash, .. }) = history.operations.last_mut().map(|hashed| answer(hashed).1) {
        *hash += 1;
    }
    assert_violates(&history, Guarantee::MembersAgree);

    let mut history = correct(1);
    let last_read = history.operations.len() - 2;
    if let Body::Range { pairs, .. } = answer(&mut history.operations[last_read]).1 {
        pairs.pop();
    }
    assert_violates(&history, Guarantee::ReadsMatchTheState);
}

#[test]
fn reads_of_compacted_revisions_are_found() {
    let mut history = correct(1);
    let old = find(&history, |read| {
        matches!(&read.request, Request::Range(range) if range.revision > 0) && read.answer().is_some()
    });
    let time = history.operations[old].invoked;
    for earlier in history
        .operations
        .iter_mut()
        .filter(|operation| operation.returned < time)
    {
        if matches!(earlier.request, Request::Compact { .. }) && earlier.answer().is_some() {
            earlier.request = Request::Compact { revision: 100_000 };
        }
    }
    assert_violates(&history, Guarantee::ReadsMatchTheState);
}

#[test]
fn refusals_because_of_a_compaction_that_nobody_requested_are_found() {
    let mut history = correct(1);
    let is_compaction = |operation: &Operation| matches!(operation.request, Request::Compact { .. });
    history.operations.retain(|operation| !is_compaction(operation));
    assert_violates(&history, Guarantee::RefusalsAreJustified);
}
