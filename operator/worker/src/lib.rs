//! The program in the pods that make, fetch, verify and prune backups.
//!
//! A pod reads its task from a JSON text ([`Request`], in the variable `TAFFRAIL_REQUEST`), finds Secrets as files, and
//! writes its result as JSON ([`Outcome`]) to its termination message. It needs no permissions in Kubernetes. The
//! operator's controllers create these pods and read their results.

pub mod catalog;
mod changes;
mod check;
mod chunk_reader;
pub mod copy;
mod failure;
mod fetch;
mod finish;
pub mod keys;
pub mod manifest;
pub mod mount_paths;
mod pack;
pub mod progress;
mod prune;
pub mod request;
pub mod retention;
pub mod run;
mod snapshot;
pub mod store;
mod take;
mod unpack;

#[cfg(test)]
mod testing;

pub use failure::{Reason, WorkFailure};
pub use fetch::{Downloaded, download};
pub use request::{Outcome, Request};
