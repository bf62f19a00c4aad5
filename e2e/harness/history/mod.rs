//! The record of a run: requests, responses and watch messages.
//!
//! It is written to a file of JSON lines and read into a [`History`] for the checker. All times are microseconds of one
//! monotonic clock. A request is timed before it is sent and a response after it has arrived. Each value is written by
//! only one request.

mod key;
mod operation;
mod recorder;
pub mod show;
mod since;
mod table;
mod value;
mod watch;

pub use key::{Key, Span};
pub use operation::{
    Answer, Body, Compare, Delete, Operation, Outcome, Pair, Put, Range, Relation, Request, Step, Target, Txn,
};
pub use recorder::{Clock, History, Recorder};
pub use table::Table;
pub use value::{CORRUPT, bytes, parse};
pub use watch::{Event, Record, Watch, WatchContent, WatchMessage};
