//! Finds the writer of each revision.

use std::collections::{HashMap, HashSet};

use super::known::KnownRevisions;
use super::leases::Leases;
use super::model::State;
use super::report::{Guarantee, Report};
use crate::history::show::list;
use crate::history::{Event, History, Operation, Request};

pub enum Writer<'a> {
    Operation(&'a Operation),
    EndedLease(i64),
    /// Somebody wrote other keys than those of the workload.
    Other,
    Unknown,
}

pub struct Writers<'a> {
    known: &'a KnownRevisions<'a>,
    leases: &'a Leases<'a>,
    /// Acknowledged writes, by the revision in their response.
    acknowledged: HashMap<i64, Vec<&'a Operation>>,
    by_value: HashMap<u64, &'a Operation>,
    /// Operations of unknown outcome that may only have deleted keys, so that no value identifies them. Those of fewer keys
    /// come first.
    deletions: Vec<&'a Operation>,
    /// Operations that were found, with their revisions.
    found: HashMap<u64, i64>,
    other_writes: &'a [(i64, i64)],
}

impl<'a> Writers<'a> {
    pub fn gather(history: &'a History, known: &'a KnownRevisions<'a>, leases: &'a Leases<'a>) -> Self {
        let mut writers = Self {
            known,
            leases,
            acknowledged: HashMap::new(),
            by_value: HashMap::new(),
            deletions: Vec::new(),
            found: HashMap::new(),
            other_writes: &history.other_writes,
        };
        let writes = history.operations.iter().filter(|operation| operation.is_write());
        writes.for_each(|write| writers.add(write));
        writers.deletions.sort_by_key(|write| (width(write), write.invoked));
        writers
    }

    fn add(&mut self, write: &'a Operation) {
        self.by_value.extend(write.puts().iter().map(|put| (put.value, write)));
        if let Some(answer) = write.answer().filter(|_| write.changed_something()) {
            self.acknowledged.entry(answer.revision).or_default().push(write);
        }
        if write.is_unknown() && !matches!(write.request, Request::Put(_)) {
            self.deletions.push(write);
        }
    }

    pub fn last_claim(&self) -> i64 {
        self.acknowledged.keys().copied().max().unwrap_or(0)
    }

    pub fn find(&mut self, revision: i64, events: Option<&[Event]>, state: &State, report: &mut Report) -> Writer<'a> {
        let acknowledged = self.acknowledged.remove(&revision).unwrap_or_default();
        if acknowledged.len() > 1 {
            let text = format!("revision {revision} was returned to all of {}", list(&acknowledged));
            report.add(Guarantee::OneWritePerRevision, text);
        }
        let events = events.unwrap_or_default();
        self.check_values(revision, events, &acknowledged, report);
        let writer = match acknowledged.first() {
            Some(write) => Writer::Operation(write),
            None => self.find_unacknowledged(revision, events, state),
        };
        match writer {
            Writer::Operation(write) => {
                if let Some(other) = self.found.insert(write.id, revision) {
                    let text = format!("applied at revision {other} and again at {revision}: {write}");
                    report.add(Guarantee::WritesAreAppliedOnce, text);
                }
            }
            Writer::Unknown => {
                let text = format!("no request explains revision {revision}: {}", list(events));
                report.add(Guarantee::ChangesHaveARequest, text);
            }
            Writer::EndedLease(_) | Writer::Other => {}
        }
        writer
    }

    /// Checks that the values belong to a write that was acknowledged at this revision, or whose outcome is unknown.
    fn check_values(&self, revision: i64, events: &[Event], acknowledged: &[&Operation], report: &mut Report) {
        for event in events.iter().filter(|event| event.put) {
            let Some(write) = self.by_value.get(&event.pair.value) else {
                report.add(
                    Guarantee::ChangesHaveARequest,
                    format!("no request wrote the value of {event}"),
                );
                continue;
            };
            if acknowledged.iter().any(|other| other.id == write.id) {
                continue;
            }
            if write.refusal().is_some() {
                let text = format!("applied at revision {revision} although it was refused: {write}");
                report.add(Guarantee::WritesAreAppliedOnce, text);
            } else if write.answer().is_some() {
                let text = format!("applied at revision {revision}: {write}");
                report.add(Guarantee::AcknowledgedWritesAreKept, text);
            }
        }
    }

    fn find_unacknowledged(&self, revision: i64, events: &[Event], state: &State) -> Writer<'a> {
        if events.is_empty() {
            let is_other = |(after, up_to): &(i64, i64)| *after < revision && revision <= *up_to;
            return match self.other_writes.iter().any(is_other) {
                true => Writer::Other,
                false => Writer::Unknown,
            };
        }
        if let Some(event) = events.iter().find(|event| event.put) {
            let write = self.by_value.get(&event.pair.value);
            return write.map_or(Writer::Unknown, |write| Writer::Operation(write));
        }
        let seen = self.known.first_seen(revision).unwrap_or(u64::MAX);
        let lease = lease_of_all(events, state);
        if let Some(lease) = lease.filter(|&lease| self.leases.may_end_by(lease, seen)) {
            return Writer::EndedLease(lease);
        }
        let mut deletions = self.deletions.iter();
        match (deletions.find(|write| self.explains(write, seen, events, state)), lease) {
            (Some(write), _) => Writer::Operation(write),
            (None, Some(lease)) => Writer::EndedLease(lease),
            (None, None) => Writer::Unknown,
        }
    }

    /// Returns whether the write, sent before `seen`, would have deleted exactly these keys.
    fn explains(&self, write: &Operation, seen: u64, events: &[Event], state: &State) -> bool {
        if write.invoked > seen || self.found.contains_key(&write.id) {
            return false;
        }
        let changes = state.evaluate(&write.request).changes;
        let deleted = changes.iter().filter(|change| change.after.is_none());
        changes.len() == events.len()
            && deleted
                .map(|change| change.key)
                .eq(events.iter().map(|event| event.pair.key))
    }
}

/// Returns the lease to which exactly these keys are attached.
fn lease_of_all(events: &[Event], state: &State) -> Option<i64> {
    let lease = state.get(events.first()?.pair.key)?.lease;
    let keys: HashSet<_> = events.iter().map(|event| event.pair.key).collect();
    let attached = state.attached(lease)?;
    (attached.len() == keys.len() && attached.iter().all(|key| keys.contains(key))).then_some(lease)
}

fn width(operation: &Operation) -> u32 {
    match &operation.request {
        Request::Delete(delete) => delete.span.width(),
        _ => 0,
    }
}
