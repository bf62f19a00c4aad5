//! Records every change of a running cluster in files, and reads them.
//!
//! Input: a client of Taffrail or etcd. Output: its revisions in order, or files with them. Invariants: the cluster is
//! only read. A file is complete or missing, and its name shows which revisions it contains.

pub mod complete_file;
mod file;
mod folder;
mod name;
mod record;
mod revisions;
mod time;
mod watch;

pub use file::{ChangeFile, last_revision, write_record};
pub use folder::ChangeFolder;
pub use name::ChangesName;
pub use record::Recording;
pub use revisions::{Revision, by_revision};
pub use time::parse_time;
pub use watch::{ChangeWatch, WatchError};
