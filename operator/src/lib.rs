//! The operator: reconciles EtcdClusters, their backups, and their users.
//!
//! Each folder imports only those after it: `runtime`; the controllers `access`, `schedule`, `backup`, `external` and
//! `defragmentation`; `cluster`; `work`; `state`; `kube`.

pub mod access;
pub mod args;
pub mod backup;
pub mod cluster;
mod cron;
pub mod defaults;
pub mod defragmentation;
pub mod error;
pub mod external;
mod kube;
pub mod names;
pub mod problem;
pub mod rbac;
pub mod runtime;
pub mod schedule;
pub mod state;
mod work;

#[cfg(test)]
mod testing;
