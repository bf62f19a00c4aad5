//! Shifts the revisions of a history that began on a used cluster, as if the cluster had been new.

use super::{
    Answer, Body, Event, History, Operation, Outcome, Pair, Request, Step, Target, Txn, WatchContent, WatchMessage,
};

/// The revision at which the run began. It becomes revision 1, that of an empty store.
#[derive(Clone, Copy)]
struct Base(i64);

impl History {
    /// Makes `base` revision 1. At `base` none of the keys in the history may have existed.
    pub fn since(mut self, base: i64) -> Self {
        let base = Base(base);
        // A member that lags may have answered from an older revision.
        self.operations
            .retain(|operation| operation.answer().is_none_or(|answer| !base.is_after(answer.revision)));
        self.operations
            .iter_mut()
            .for_each(|operation| base.operation(operation));
        self.watches.iter_mut().for_each(|watch| base.shift(&mut watch.start));
        self.watch_messages.retain_mut(|message| base.retain_events(message));
        self.watch_messages.iter_mut().for_each(|message| base.message(message));
        self
    }
}

impl Base {
    fn is_after(self, revision: i64) -> bool {
        revision < self.0
    }

    /// Drops events from before the run, which a lagging member may still send. Returns false if nothing is left.
    fn retain_events(self, message: &mut WatchMessage) -> bool {
        let WatchContent::Events(events) = &mut message.content else {
            return !self.is_after(message.revision);
        };
        events.retain(|event| event.pair.modified > self.0);
        !events.is_empty()
    }

    /// 0 and negative numbers are not revisions.
    fn shift(self, revision: &mut i64) {
        if *revision > 0 {
            *revision -= self.0 - 1;
        }
    }

    fn operation(self, operation: &mut Operation) {
        self.request(&mut operation.request);
        if let Outcome::Ok(Answer { revision, body }) = &mut operation.outcome {
            self.shift(revision);
            self.body(body);
        }
    }

    fn request(self, request: &mut Request) {
        match request {
            Request::Range(range) => self.shift(&mut range.revision),
            Request::Compact { revision } | Request::Hash { revision } => self.shift(revision),
            Request::Txn(txn) => self.txn(txn),
            Request::Put(_) | Request::Delete(_) => {}
            Request::Grant { .. } | Request::KeepAlive { .. } | Request::Revoke { .. } => {}
        }
    }

    fn txn(self, txn: &mut Txn) {
        for compare in &mut txn.compares {
            if let Target::Modified(revision) | Target::Created(revision) = &mut compare.target {
                self.shift(revision);
            }
        }
        for step in txn.success.iter_mut().chain(&mut txn.failure) {
            if let Step::Range(range) = step {
                self.shift(&mut range.revision);
            }
        }
    }

    fn body(self, body: &mut Body) {
        match body {
            Body::Put { prev } => prev.iter_mut().for_each(|pair| self.pair(pair)),
            Body::Delete { prev: pairs, .. } | Body::Range { pairs, .. } => {
                pairs.iter_mut().for_each(|pair| self.pair(pair))
            }
            Body::Txn { steps, .. } => steps.iter_mut().for_each(|step| self.body(step)),
            Body::Hash { compacted, .. } => self.shift(compacted),
            Body::Lease { .. } | Body::Done => {}
        }
    }

    fn pair(self, pair: &mut Pair) {
        self.shift(&mut pair.created);
        self.shift(&mut pair.modified);
    }

    fn message(self, message: &mut WatchMessage) {
        self.shift(&mut message.revision);
        match &mut message.content {
            WatchContent::Events(events) => events.iter_mut().for_each(|Event { pair, prev, .. }| {
                self.pair(pair);
                prev.iter_mut().for_each(|pair| self.pair(pair));
            }),
            WatchContent::Cancelled { compacted } => self.shift(compacted),
            WatchContent::Created | WatchContent::Progress => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Key;

    fn event(put: bool, modified: i64) -> Event {
        let (created, version) = if put { (modified, 1) } else { (0, 0) };
        let pair = Pair::from((Key(8), 0, created, modified, version, 0));
        Event { put, pair, prev: None }
    }

    fn message(revision: i64, content: WatchContent) -> WatchMessage {
        WatchMessage {
            watch: 1,
            at: 1,
            revision,
            content,
        }
    }

    #[test]
    fn messages_from_before_the_base_are_dropped() {
        let whole = History {
            watch_messages: vec![
                message(94, WatchContent::Created),
                message(95, WatchContent::Events(vec![event(false, 95)])),
                message(96, WatchContent::Events(vec![event(false, 95), event(true, 96)])),
                message(96, WatchContent::Progress),
            ],
            ..History::default()
        };
        let run = whole.since(95).watch_messages;
        let messages: Vec<_> = run.iter().map(|message| (message.revision, &message.content)).collect();
        let [(2, WatchContent::Events(events)), (2, WatchContent::Progress)] = &messages[..] else {
            panic!("{messages:?}");
        };
        assert_eq!(*events, [event(true, 2)]);
    }
}
