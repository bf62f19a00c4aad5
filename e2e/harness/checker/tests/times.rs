//! Finds operations that happen too early or too late.

use super::*;

const SECOND: u64 = 1_000_000;

#[test]
fn stale_reads_are_found() {
    let mut history = correct(1);
    let read = find(&history, is_read);
    let earlier = history.operations[..read - 100].iter().rposition(is_read);
    let Operation { request, outcome, .. } = history.operations[earlier.expect("there are reads")].clone();
    (history.operations[read].request, history.operations[read].outcome) = (request, outcome);
    assert_violates(&history, Guarantee::RealTimeOrder);
}

#[test]
fn revisions_that_go_back_are_found() {
    let mut history = correct(1);
    let put = find(&history, is_put);
    // The put is now requested after clients have received later revisions.
    history.operations[put].invoked += SECOND;
    history.operations[put].returned += SECOND;
    assert_violates(&history, Guarantee::RealTimeOrder);
}

#[test]
fn responses_with_later_writes_are_found() {
    let mut history = correct(1);
    let read = find(&history, is_read);
    history.operations[read].invoked -= SECOND;
    history.operations[read].returned -= SECOND;
    assert_violates(&history, Guarantee::NoChangeBeforeItsRequest);
}

#[test]
fn leases_that_end_early_are_found() {
    assert!(check_with(Bug::EndLeaseEarly).violates(Guarantee::LeasesLastTheirTtl));
}

#[test]
fn leases_that_are_not_found_while_they_last_are_found() {
    assert!(check_with(Bug::LoseLease).violates(Guarantee::LeasesLastTheirTtl));
}

#[test]
fn leases_that_leave_a_key_behind_are_found() {
    assert!(check_with(Bug::ForgetKeyOfLease).violates(Guarantee::ChangesHaveARequest));
}

#[test]
fn revocations_without_effect_are_found() {
    assert!(check_with(Bug::IgnoreRevocation).violates(Guarantee::EndedLeasesHaveNoKeys));
}
