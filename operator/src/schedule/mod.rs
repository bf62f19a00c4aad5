//! Reconciles EtcdBackupSchedules.
//!
//! Input: the name of an EtcdBackupSchedule. Output: EtcdBackups at the scheduled times, and a limited history of them.
//! Invariant: an EtcdBackup's name is derived from the schedule and the time, so that two operators create the same
//! one. Stored objects are only deleted by a Job that considers this schedule's objects alone, and only after a
//! successful backup. If changes are recorded between the backups, a Deployment does that.

mod changes;
mod history;
mod plan;
pub mod poll;
mod reconcile;
mod recoverable;
mod resources;
mod retain;

#[cfg(test)]
mod plan_tests;

pub use reconcile::reconcile;
