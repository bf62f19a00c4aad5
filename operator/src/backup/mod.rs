//! Reconciles EtcdBackups.
//!
//! Input: the name of an EtcdBackup. Output: an object in the store, or a status that says why there is none.
//! Invariant: a completed backup is never repeated, and this module deletes nothing from a store.

mod members;
mod plan;
mod reconcile;
mod verify;

#[cfg(test)]
mod plan_tests;

pub use reconcile::reconcile;
