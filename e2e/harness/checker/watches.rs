//! Compares what each watcher received with the changes of the replay.

use std::collections::{HashMap, HashSet};

use super::compactions::Compactions;
use super::model::Change;
use super::replay::Replayed;
use super::report::{Guarantee, Report};
use crate::history::{Event, History, Key, Watch, WatchContent, WatchMessage};

pub fn check(history: &History, replayed: &Replayed, compactions: &Compactions, report: &mut Report) {
    let mut messages: HashMap<u64, Vec<&WatchMessage>> = HashMap::new();
    for message in &history.watch_messages {
        messages.entry(message.watch).or_default().push(message);
    }
    for watch in &history.watches {
        let mut check = WatchCheck::new(watch, replayed, compactions, report);
        for message in messages.remove(&watch.id).unwrap_or_default() {
            check.message(message);
        }
        check.finish_revision(Guarantee::WatchesAreComplete);
    }
}

/// Follows one watcher. It has received everything before `revision`, and the changes of `keys` at `revision`.
struct WatchCheck<'a> {
    watch: &'a Watch,
    replayed: &'a Replayed,
    compactions: &'a Compactions,
    report: &'a mut Report,
    revision: i64,
    keys: HashSet<Key>,
    /// Changes that were skipped. They may still arrive out of order.
    missing: HashSet<(i64, Key)>,
    last_event: i64,
    /// The watcher starts from now on and has not received anything yet.
    starting: bool,
}

impl<'a> WatchCheck<'a> {
    fn new(watch: &'a Watch, replayed: &'a Replayed, compactions: &'a Compactions, report: &'a mut Report) -> Self {
        Self {
            watch,
            replayed,
            compactions,
            report,
            revision: watch.start - 1,
            keys: HashSet::new(),
            missing: HashSet::new(),
            last_event: 0,
            starting: watch.start == 0,
        }
    }

    fn message(&mut self, message: &WatchMessage) {
        match &message.content {
            WatchContent::Created if self.watch.start == 0 => self.revision = message.revision,
            WatchContent::Created => {}
            WatchContent::Events(events) => {
                // etcd 3.6 confirms a revision that it reads after the watcher has started. So a watcher from now on may
                // receive changes from before the confirmed revision, but then all of them.
                if let Some(first) = events.first().filter(|_| std::mem::take(&mut self.starting)) {
                    self.revision = self.revision.min(first.pair.modified - 1);
                }
                self.events(message.at, events);
            }
            WatchContent::Progress => self.progress(message.revision),
            WatchContent::Cancelled { compacted } => self.cancelled(message.at, *compacted),
        }
    }

    fn events(&mut self, at: u64, events: &[Event]) {
        let (before, mut split) = (self.last_event, false);
        for event in events {
            let revision = event.pair.modified;
            self.check_event(at, event);
            if revision > self.revision {
                self.advance(revision, Guarantee::WatchesAreComplete);
                self.keys.insert(event.pair.key);
            } else if revision < self.revision || self.last_event != revision {
                let guarantee = match self.missing.remove(&(revision, event.pair.key)) {
                    true => Guarantee::WatchesAreOrdered,
                    false => Guarantee::WatchesHaveNoDuplicates,
                };
                self.violation(guarantee, format!("received {event} after revision {}", self.revision));
            } else if !self.keys.insert(event.pair.key) {
                self.violation(Guarantee::WatchesHaveNoDuplicates, format!("received {event} twice"));
            } else if revision == before && !split {
                split = true;
                self.violation(
                    Guarantee::WatchesAreAtomic,
                    format!("received revision {revision} in two responses"),
                );
            }
            self.last_event = self.last_event.max(revision);
        }
    }

    fn check_event(&mut self, at: u64, event: &Event) {
        let revision = event.pair.modified;
        let change = self
            .changes(revision)
            .iter()
            .find(|change| change.key == event.pair.key);
        let after = event.put.then_some(event.pair);
        if !change.is_some_and(|change| change.after == after) || !self.watch.span.contains(event.pair.key) {
            let text = format!("received {event}, which is no change of revision {revision}");
            self.violation(Guarantee::WatchEventsMatchTheState, text);
        }
        if let Some(change) = change.filter(|change| !self.is_previous_right(at, event, change)) {
            let before = change.before.map_or("nothing".to_owned(), |pair| pair.to_string());
            let text = format!("received {event}, but the previous version was {before}");
            self.violation(Guarantee::WatchEventsMatchTheState, text);
        }
        if self
            .replayed
            .requested
            .get(revision as usize)
            .is_some_and(|&requested| requested > at)
        {
            self.violation(
                Guarantee::NoChangeBeforeItsRequest,
                format!("received {event} before its request"),
            );
        }
    }

    /// The previous pair may be missing if it has been compacted.
    fn is_previous_right(&self, at: u64, event: &Event, change: &Change) -> bool {
        match event.prev {
            Some(_) => self.watch.prev && event.prev == change.before,
            None if !self.watch.prev || change.before.is_none() => true,
            None => self.compactions.requested_before(at) >= event.pair.modified,
        }
    }

    fn progress(&mut self, revision: i64) {
        self.starting = false;
        if revision < self.last_event {
            self.violation(
                Guarantee::WatchesAreOrdered,
                format!("progress went back to revision {revision}"),
            );
        }
        if revision > self.revision {
            self.advance(revision, Guarantee::ProgressFollowsEvents);
            self.miss_all(revision, Guarantee::ProgressFollowsEvents);
        }
    }

    fn cancelled(&mut self, at: u64, compacted: i64) {
        let text = if compacted > self.compactions.requested_before(at) {
            format!("was cancelled by a compaction at {compacted} that nobody requested")
        } else if compacted > 0 && compacted <= self.revision + 1 {
            format!("was cancelled although it needs nothing below the compaction at {compacted}")
        } else {
            return;
        };
        self.violation(Guarantee::CancellationsAreJustified, text);
    }

    /// Moves on to a later revision. All changes before it that were not received are missing.
    fn advance(&mut self, revision: i64, guarantee: Guarantee) {
        self.finish_revision(guarantee);
        for skipped in self.revision + 1..revision {
            self.miss_all(skipped, guarantee);
        }
        self.revision = revision;
        self.keys.clear();
    }

    /// Checks that the current revision was received completely, if any of it was.
    fn finish_revision(&mut self, guarantee: Guarantee) {
        if self.last_event == self.revision && self.last_event >= self.watch.start {
            self.miss_all(self.revision, guarantee);
        }
    }

    /// Reports the changes of a revision as missing, except those that were received.
    fn miss_all(&mut self, revision: i64, guarantee: Guarantee) {
        for change in self.changes(revision) {
            let key = change.key;
            let received = revision == self.revision && self.keys.contains(&key);
            if self.watch.span.contains(key) && !received && self.missing.insert((revision, key)) {
                self.violation(guarantee, format!("did not receive {key} at revision {revision}"));
            }
        }
    }

    fn changes(&self, revision: i64) -> &'a [Change] {
        self.replayed.changes.get(revision as usize).map_or(&[], Vec::as_slice)
    }

    fn violation(&mut self, guarantee: Guarantee, text: String) {
        let Watch {
            id,
            member,
            span,
            start,
            ..
        } = self.watch;
        let text = format!("watch {id} at m{member} of {span} from revision {start} {text}");
        self.report.add(guarantee, text);
    }
}
