//! Replays all revisions in order: finds the writer of each, and compares its changes with the model's.

use std::collections::{HashMap, HashSet};

use super::known::KnownRevisions;
use super::leases::Leases;
use super::model::{Change, State};
use super::reads;
use super::report::{Guarantee, Report};
use super::watched::WatchedEvents;
use super::writers::{Writer, Writers};
use crate::history::show::list;
use crate::history::{Event, History, Operation};

pub struct Replay<'a> {
    known: &'a KnownRevisions<'a>,
    events: WatchedEvents,
    state: State,
    writers: Writers<'a>,
    /// Operations that changed nothing, by the revision that they read.
    reads: HashMap<i64, Vec<&'a Operation>>,
    ended_leases: HashSet<i64>,
    replayed: Replayed,
}

/// All revisions, for the checks that follow.
pub struct Replayed {
    pub last: i64,
    /// By revision.
    pub changes: Vec<Vec<Change>>,
    /// By revision: the time before which it cannot have existed.
    pub requested: Vec<u64>,
    /// Leases that ended and deleted keys, with the revision.
    pub ended_leases: Vec<(i64, i64)>,
}

impl<'a> Replay<'a> {
    pub fn new(
        history: &'a History,
        known: &'a KnownRevisions<'a>,
        leases: &'a Leases<'a>,
        events: WatchedEvents,
    ) -> Self {
        let writers = Writers::gather(history, known, leases);
        // Each revision belongs to a request, or to a lease that was granted by one.
        let other_writes = history.other_writes.iter().map(|(after, up_to)| up_to - after);
        let last_possible = 2 * history.operations.len() as i64 + 2 + other_writes.sum::<i64>();
        let last = events.last.max(writers.last_claim()).clamp(1, last_possible);
        Self {
            known,
            events,
            state: State::empty(),
            writers,
            reads: reads::by_revision(history),
            ended_leases: HashSet::new(),
            replayed: Replayed {
                last,
                changes: vec![Vec::new(); 2],
                requested: vec![0; 2],
                ended_leases: Vec::new(),
            },
        }
    }

    pub fn run(mut self, report: &mut Report) -> Replayed {
        self.check_reads(report);
        for revision in 2..=self.replayed.last {
            self.write(revision, report);
            self.check_reads(report);
        }
        let (known, last) = (self.known.last(), self.replayed.last);
        if known > last {
            let text = format!("a response named revision {known}, but the last write is at {last}");
            report.add(Guarantee::ChangesHaveARequest, text);
        }
        self.replayed
    }

    fn check_reads(&mut self, report: &mut Report) {
        for operation in self.reads.remove(&self.state.revision).unwrap_or_default() {
            reads::check_answer(operation, &self.state, report);
        }
    }

    fn write(&mut self, revision: i64, report: &mut Report) {
        let events = self.events.take(revision);
        let (changes, requested) = match self.writers.find(revision, events.as_deref(), &self.state, report) {
            Writer::Operation(operation) => {
                let changes = self.changes_of(revision, operation, events.as_deref(), report);
                (changes, operation.invoked)
            }
            Writer::EndedLease(lease) => {
                self.ended_leases.insert(lease);
                self.replayed.ended_leases.push((lease, revision));
                (self.state.end_of_lease(lease), 0)
            }
            Writer::Other => (Vec::new(), 0),
            Writer::Unknown => (self.to_changes(events.as_deref().unwrap_or_default()), 0),
        };
        for pair in changes.iter().filter_map(|change| change.after) {
            if self.ended_leases.contains(&pair.lease) {
                let text = format!("revision {revision} attaches {pair} to a lease that has ended");
                report.add(Guarantee::EndedLeasesHaveNoKeys, text);
            }
        }
        self.state.commit(&changes);
        self.replayed.changes.push(changes);
        let before = self.replayed.requested.last().copied().unwrap_or(0);
        self.replayed.requested.push(before.max(requested));
    }

    /// Returns the changes of an operation by the model, or those that watchers received if they differ.
    fn changes_of(
        &self,
        revision: i64,
        operation: &Operation,
        events: Option<&[Event]>,
        report: &mut Report,
    ) -> Vec<Change> {
        let effect = self.state.evaluate(&operation.request);
        if self.known.before(operation.invoked) >= revision {
            let known = self.known.describe(operation.invoked);
            let text = format!("{known}, but {revision} was assigned later to {operation}");
            report.add(Guarantee::RealTimeOrder, text);
        }
        if operation.answer().is_some_and(|answer| answer.body != effect.body) {
            let expected = effect.body;
            let text = format!("{operation} does not match the state before {revision}, which gives: {expected}");
            report.add(Guarantee::WritesMatchTheState, text);
        }
        let Some(events) = events else {
            let text = format!("no watcher received {operation}");
            report.add(Guarantee::AcknowledgedWritesAreKept, text);
            return effect.changes;
        };
        if matches(events, &effect.changes) {
            return effect.changes;
        }
        let guarantee = match operation.answer() {
            Some(_) => Guarantee::AcknowledgedWritesAreKept,
            None => Guarantee::WritesMatchTheState,
        };
        let text = format!(
            "revision {revision} is {}, which is not the effect of {operation}",
            list(events)
        );
        report.add(guarantee, text);
        self.to_changes(events)
    }

    fn to_changes(&self, events: &[Event]) -> Vec<Change> {
        let change = |event: &Event| Change {
            key: event.pair.key,
            before: self.state.get(event.pair.key),
            after: event.put.then_some(event.pair),
        };
        events.iter().map(change).collect()
    }
}

fn matches(events: &[Event], changes: &[Change]) -> bool {
    let events = events
        .iter()
        .map(|event| (event.pair.key, event.put.then_some(event.pair)));
    events.eq(changes.iter().map(|change| (change.key, change.after)))
}
