//! The events of every revision, merged from all watchers.

use std::collections::HashMap;

use crate::history::{Event, History, WatchContent};

#[derive(Default)]
pub struct WatchedEvents {
    /// By revision; sorted by key.
    events: HashMap<i64, Vec<Event>>,
    pub last: i64,
}

impl WatchedEvents {
    /// Also returns descriptions of events on which watchers disagree.
    pub fn gather(history: &History) -> (Self, Vec<String>) {
        let (mut watched, mut conflicts) = (Self::default(), Vec::new());
        for message in &history.watch_messages {
            if let WatchContent::Events(events) = &message.content {
                let added = events.iter().map(|event| watched.add(message.watch, event));
                conflicts.extend(added.filter_map(Result::err));
            }
        }
        (watched, conflicts)
    }

    fn add(&mut self, watch: u64, event: &Event) -> Result<(), String> {
        let revision = event.pair.modified;
        self.last = self.last.max(revision);
        let events = self.events.entry(revision).or_default();
        match events.binary_search_by_key(&event.pair.key, |known| known.pair.key) {
            Err(index) => events.insert(index, *event),
            // Whether there is a previous pair depends on the watcher.
            Ok(index) if (events[index].put, events[index].pair) == (event.put, event.pair) => {}
            Ok(index) => {
                let other = events[index];
                return Err(format!(
                    "revision {revision}: watch {watch} received {event}, another {other}"
                ));
            }
        }
        Ok(())
    }

    pub fn take(&mut self, revision: i64) -> Option<Vec<Event>> {
        self.events.remove(&revision)
    }
}
