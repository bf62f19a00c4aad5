//! The replicated state that results from the raft log: keys, leases, alarms, users and roles.
//!
//! Input: committed log entries, one after the other, through [`Applier`]. Output: an [`Applied`] for each entry (the
//! answer to its proposer, and the events it caused), and [`View`]s, which are read-only states pinned at one revision.
//! Invariants: the same entries produce the same answers, events and logical content on every member. Data and the
//! [`Position`] it reaches become visible and durable together.
//!
//! No result depends on a clock, on randomness or on the network: the proposer decides whatever does, and puts it into
//! the entry. Time only steers caches, merges and backpressure. The crate has no async code.

mod allowance;
mod applied;
mod apply;
mod auth;
pub mod backup;
mod check;
mod deferred_rows;
mod describe;
mod engine;
mod error;
mod lease;
mod load;
mod mvcc;
mod pinned;
mod salvage;
mod schema;
mod sort;
mod state;
mod state_dir;
mod stopped;
mod store;
mod transfer;
mod view;

pub use allowance::{Allowance, Unlimited};
pub use applied::{Applied, ApplyResult, Content, Entry, Position, Response};
pub use apply::{Applier, UnreadTxn, WriteCost, WrittenKeys};
pub use auth::{Auth, AuthError, Caller, PermitError, ROOT};
pub use check::{CheckReport, Finding};
pub use deferred_rows::DeferredRows;
pub use describe::{Described, describe};
pub use engine::{CutJournal, DiskCheck, DiskRoom};
pub use error::{
    ApplyError, Compacted, Corrupt, DAMAGE_ADVICE, EventsError, FutureRevision, KeyNotFound, LeaseExists,
    LeaseNotFound, NoSpace, OpenError, RangeError, StoreFailure,
};
pub use lease::Lease;
pub use load::LoadMeta;
pub use mvcc::{Extent, HashKv, IsWanted, Revision, RowSizes, StoredRevision};
pub use salvage::SalvagedStore;
pub use stopped::StoppedStore;
pub use store::{Options, Sizes, Store, WeakStore};
pub use transfer::{Export, Incoming, ReceiveError, Received};
pub use view::{EventBatch, View};
