//! Watch messages, and the lines of a history file.

use serde::{Deserialize, Serialize};

use super::{Operation, Pair, Span};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Record {
    Operation(Operation),
    Watch(Watch),
    WatchMessage(WatchMessage),
    /// Others may have written keys outside of the workload, at revisions after the first and up to the second.
    OtherWrites {
        after: i64,
        up_to: i64,
    },
    /// A fault or another event of the run.
    Note {
        at: u64,
        text: String,
    },
    /// A violation that was noticed during the run: a member that crashed, a watch that got stuck.
    Violation {
        at: u64,
        text: String,
    },
}

/// A watcher. If a client continues at another member, that is a new watcher.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Watch {
    pub id: u64,
    pub member: usize,
    pub requested: u64,
    pub span: Span,
    /// 0 means the first change after the revision that confirms the watcher.
    pub start: i64,
    pub prev: bool,
}

/// A response to one watcher.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct WatchMessage {
    pub watch: u64,
    pub at: u64,
    /// From the response header.
    pub revision: i64,
    pub content: WatchContent,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum WatchContent {
    Created,
    Events(Vec<Event>),
    /// All events up to the revision of the header were sent.
    Progress,
    /// `compacted` is above 0 if the watcher needed compacted revisions.
    Cancelled {
        compacted: i64,
    },
}

/// A change of a key. If it is a deletion, `put` is false and the pair has only a key and a revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub put: bool,
    pub pair: Pair,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prev: Option<Pair>,
}
