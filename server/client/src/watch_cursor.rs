//! How far a watch on another cluster has come, across connections. Everything that passes a watch on goes by it.
//!
//! Input: the responses for one watcher, as a member sends them. Output: what they mean. Invariant: all events below
//! [`WatchCursor::next`] were received, so a watch that is opened again from there has no gap.

use taffrail_proto::etcdserverpb::WatchResponse;

pub struct WatchCursor {
    next: i64,
    was_created: bool,
    is_open: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Received {
    Created {
        is_first: bool,
    },
    Events,
    /// There are no further events up to the revision of the header.
    Progress,
    Canceled,
    /// The response must not be passed on.
    Nothing,
}

impl WatchCursor {
    /// 0 starts after the revision at which the watch is created.
    pub fn new(start: i64) -> Self {
        Self {
            next: start,
            was_created: false,
            is_open: false,
        }
    }

    pub fn next(&self) -> i64 {
        self.next
    }

    pub fn was_created(&self) -> bool {
        self.was_created
    }

    /// Returns whether the watch exists on the present connection.
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    /// Returns the start revision for a new connection.
    pub fn reconnect(&mut self) -> i64 {
        self.is_open = false;
        self.next
    }

    pub fn receive(&mut self, response: &WatchResponse) -> Received {
        let after = response.header.unwrap_or_default().revision + 1;
        if response.canceled {
            return Received::Canceled;
        }
        if response.created {
            self.is_open = true;
            if self.next == 0 {
                self.next = after;
            }
            let is_first = !std::mem::replace(&mut self.was_created, true);
            return Received::Created { is_first };
        }
        // While history is sent, the header is ahead of the events.
        if let Some(last) = response.events.iter().rev().find_map(|event| event.kv.as_ref()) {
            self.next = self.next.max(last.mod_revision + 1);
            return Received::Events;
        }
        // etcd answers a request for progress at once, but keeps events back until it has sent `created`. And the member
        // of a new connection may be behind the one before.
        if !self.is_open || after < self.next {
            return Received::Nothing;
        }
        self.next = after;
        Received::Progress
    }
}

#[cfg(test)]
mod tests {
    use taffrail_proto::etcdserverpb::ResponseHeader;
    use taffrail_proto::mvccpb::{Event, KeyValue};

    use super::*;

    /// The revisions with watched keys. Others write in between.
    const WATCHED: [i64; 3] = [3, 4, 6];
    const LAST: i64 = 7;

    fn response(revision: i64, created: bool, events: &[i64]) -> WatchResponse {
        let event = |&mod_revision| Event {
            kv: Some(KeyValue {
                mod_revision,
                ..KeyValue::default()
            }),
            ..Event::default()
        };
        WatchResponse {
            header: Some(ResponseHeader {
                revision,
                ..ResponseHeader::default()
            }),
            created,
            events: events.iter().map(event).collect(),
            ..WatchResponse::default()
        }
    }

    /// What etcd sends if it creates the watch at revision `at`: an answer about progress that overtakes `created`, its
    /// history, and later revisions with progress after each.
    fn script(start: i64, at: i64) -> Vec<WatchResponse> {
        let start = if start == 0 { at + 1 } else { start };
        let mut script = vec![response(LAST, false, &[]), response(at, true, &[])];
        for revision in 1..=LAST {
            if revision >= start && WATCHED.contains(&revision) {
                script.push(response(revision.max(at), false, &[revision]));
            }
            if revision >= at {
                script.push(response(revision, false, &[]));
            }
        }
        script
    }

    /// Each connection has the revision of its member, and the number of responses until it breaks.
    fn check(start: i64, connections: [(i64, usize); 3]) {
        let case = (start, connections);
        let (mut cursor, mut missing, mut reached) = (WatchCursor::new(start), None, 0);
        for (at, responses) in connections {
            for response in script(cursor.reconnect(), at).iter().take(responses) {
                match cursor.receive(response) {
                    Received::Created { is_first: true } => {
                        let first = if start == 0 { at + 1 } else { start };
                        let wanted: Vec<_> = WATCHED.into_iter().rev().filter(|one| *one >= first).collect();
                        assert_eq!(missing.replace(wanted), None, "{case:?}");
                    }
                    Received::Events => {
                        reached = response.events[0].kv.as_ref().unwrap().mod_revision;
                        assert_eq!(missing.as_mut().unwrap().pop(), Some(reached), "{case:?}");
                    }
                    Received::Progress => {
                        let before = std::mem::replace(&mut reached, response.header.unwrap().revision);
                        assert!(before <= reached, "progress goes back: {case:?}");
                        let is_complete = missing.as_ref().unwrap().iter().all(|one| *one > reached);
                        assert!(is_complete, "progress is ahead of events: {case:?}");
                    }
                    _ => {}
                }
            }
        }
        assert_eq!((missing, reached), (Some(vec![]), LAST), "{case:?}");
    }

    #[test]
    fn wherever_connections_break_each_event_comes_once_and_before_its_progress() {
        let broken = || (1..=LAST).flat_map(|at| (0..12).map(move |responses| (at, responses)));
        for start in 0..=LAST {
            for first in broken() {
                broken().for_each(|second| check(start, [first, second, (2, usize::MAX)]));
            }
        }
    }
}
