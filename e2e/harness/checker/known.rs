//! The highest revision that any client had received at a given time.

use crate::history::show::Seconds;
use crate::history::{History, Operation, WatchContent, WatchMessage};

/// The messages with a higher revision than all messages before them, sorted by time.
///
/// A revision in a response is that of a committed write, so whatever begins later must not read an older one.
pub struct KnownRevisions<'a>(Vec<Known<'a>>);

struct Known<'a> {
    at: u64,
    revision: i64,
    source: Source<'a>,
}

enum Source<'a> {
    Operation(&'a Operation),
    Watch(u64),
}

impl<'a> KnownRevisions<'a> {
    pub fn gather(history: &'a History) -> Self {
        let mut known: Vec<_> = history.operations.iter().filter_map(from_operation).collect();
        known.extend(history.watch_messages.iter().map(from_watch));
        known.sort_by_key(|known| (known.at, known.revision));
        let mut highest = 0;
        known.retain(|known| {
            let higher = known.revision > highest;
            highest = highest.max(known.revision);
            higher
        });
        Self(known)
    }

    /// Returns the highest revision received before this time.
    pub fn before(&self, time: u64) -> i64 {
        self.last_before(time).map_or(0, |known| known.revision)
    }

    /// Describes who had received [`Self::before`].
    pub fn describe(&self, time: u64) -> String {
        let Some(Known { at, revision, source }) = self.last_before(time) else {
            return "no revision was known".to_owned();
        };
        let source = match source {
            Source::Operation(operation) => operation.to_string(),
            Source::Watch(watch) => format!("watch {watch}"),
        };
        format!("revision {revision} was known since {} by {source}", Seconds(*at))
    }

    fn last_before(&self, time: u64) -> Option<&Known<'a>> {
        let earlier = self.0.partition_point(|known| known.at < time);
        self.0.get(earlier.checked_sub(1)?)
    }

    /// Returns when a client first received this revision or a higher one.
    pub fn first_seen(&self, revision: i64) -> Option<u64> {
        let lower = self.0.partition_point(|known| known.revision < revision);
        self.0.get(lower).map(|known| known.at)
    }

    pub fn last(&self) -> i64 {
        self.0.last().map_or(0, |known| known.revision)
    }
}

fn from_operation(operation: &Operation) -> Option<Known<'_>> {
    Some(Known {
        at: operation.returned,
        revision: operation.answer()?.revision,
        source: Source::Operation(operation),
    })
}

fn from_watch(message: &WatchMessage) -> Known<'_> {
    let events = match &message.content {
        WatchContent::Events(events) => &events[..],
        _ => &[],
    };
    let newest = events.iter().map(|event| event.pair.modified).max();
    Known {
        at: message.at,
        revision: message.revision.max(newest.unwrap_or(0)),
        source: Source::Watch(message.watch),
    }
}
