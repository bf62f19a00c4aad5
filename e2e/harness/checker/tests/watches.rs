//! Finds wrong watch messages.

use super::*;
use crate::history::{Event, Span, Watch};

fn events(message: &mut WatchMessage) -> &mut Vec<Event> {
    match &mut message.content {
        WatchContent::Events(events) => events,
        content => panic!("no events but {content:?}"),
    }
}

/// Returns the indexes of the messages with events to the first watcher of all keys.
fn messages(history: &History) -> Vec<usize> {
    let all_keys = history.watches.iter().find(|watch| watch.span == Span::all());
    let id = all_keys.expect("the history has watchers").id;
    let is_wanted = |message: &WatchMessage| message.watch == id && matches!(message.content, WatchContent::Events(_));
    let messages = history.watch_messages.iter().enumerate();
    messages
        .filter(|(_, message)| is_wanted(message))
        .map(|(index, _)| index)
        .collect()
}

/// Returns a history, and the indexes of two messages that follow each other in the middle.
fn middle() -> (History, usize, usize) {
    let history = correct(1);
    let indexes = messages(&history);
    let (one, next) = (indexes[indexes.len() / 2], indexes[indexes.len() / 2 + 1]);
    (history, one, next)
}

#[test]
fn lost_messages_are_found() {
    let (mut history, one, _) = middle();
    history.watch_messages.remove(one);
    let report = check(&history);
    let found = [Guarantee::WatchesAreComplete, Guarantee::ProgressFollowsEvents];
    assert!(found.iter().any(|guarantee| report.violates(*guarantee)), "{report}");
}

#[test]
fn repeated_messages_are_found() {
    let (mut history, one, _) = middle();
    let again = history.watch_messages[one].clone();
    history.watch_messages.insert(one, again);
    assert_violates(&history, Guarantee::WatchesHaveNoDuplicates);
}

#[test]
fn messages_out_of_order_are_found() {
    let (mut history, one, next) = middle();
    history.watch_messages.swap(one, next);
    assert_violates(&history, Guarantee::WatchesAreOrdered);
}

#[test]
fn revisions_in_two_messages_are_found() {
    let mut history = correct(1);
    let has_txn = |message: &mut WatchMessage| {
        let events = events(message);
        events.len() > 1 && events[events.len() - 1].pair.modified == events[events.len() - 2].pair.modified
    };
    let mut indexes = messages(&history).into_iter();
    let index = indexes.find(|&index| has_txn(&mut history.watch_messages[index]));
    let index = index.expect("a watcher received a transaction");
    let mut rest = history.watch_messages[index].clone();
    let last = events(&mut history.watch_messages[index])
        .pop()
        .expect("there are events");
    *events(&mut rest) = vec![last];
    history.watch_messages.insert(index + 1, rest);
    assert_violates(&history, Guarantee::WatchesAreAtomic);
}

#[test]
fn progress_ahead_of_events_is_found() {
    let (mut history, one, _) = middle();
    let mut progress = history.watch_messages[one].clone();
    progress.revision = events(&mut progress)[0].pair.modified;
    progress.content = WatchContent::Progress;
    history.watch_messages.insert(one, progress);
    assert_violates(&history, Guarantee::ProgressFollowsEvents);
}

#[test]
fn members_that_applied_something_else_are_found() {
    let (mut history, one, _) = middle();
    events(&mut history.watch_messages[one])[0].pair.value += 1;
    assert_violates(&history, Guarantee::MembersAgree);
}

#[test]
fn wrong_previous_versions_are_found() {
    let mut history = correct(1);
    let mut indexes = messages(&history).into_iter();
    let index = indexes.rfind(|&index| events(&mut history.watch_messages[index])[0].prev.is_some());
    let first = &mut events(&mut history.watch_messages[index.expect("a key was written twice")])[0];
    first.prev.as_mut().expect("it has a previous version").version += 1;
    assert_violates(&history, Guarantee::WatchEventsMatchTheState);
}

#[test]
fn cancellations_without_a_reason_are_found() {
    let (mut history, one, _) = middle();
    history.watch_messages[one].content = WatchContent::Cancelled { compacted: 3 };
    assert_violates(&history, Guarantee::CancellationsAreJustified);
}

#[test]
fn a_watcher_from_now_on_may_receive_changes_from_before_its_confirmation() {
    let (mut history, one, _) = middle();
    let mut message = history.watch_messages[one].clone();
    let last = events(&mut message).last().expect("there are events").pair.modified;
    history.watches.push(Watch {
        id: 9,
        member: 0,
        requested: 0,
        span: Span::all(),
        start: 0,
        prev: true,
    });
    message.watch = 9;
    let mut created = message.clone();
    (created.revision, created.content) = (last, WatchContent::Created);
    history.watch_messages.extend([created, message.clone()]);
    assert!(check(&history).is_clean());
    history.watch_messages.push(message);
    assert_violates(&history, Guarantee::WatchesHaveNoDuplicates);
}
