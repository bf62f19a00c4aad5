//! Reconciles EtcdDefragmentations, which take minutes and so run beside the reconcile of their cluster.
//!
//! Input: an EtcdDefragmentation. Output: members that are defragmented one at a time, with the result of each. Invariant: a
//! member is recorded in the status before it is defragmented, and nothing happens while another member is down or the
//! cluster is changing.

mod observe;
mod plan;
mod reconcile;

#[cfg(test)]
mod plan_tests;

pub use reconcile::reconcile;
