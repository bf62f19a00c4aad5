//! Reconciles EtcdClusters.
//!
//! Input: the name of an EtcdCluster. Output: a cluster that is closer to its spec, and an accurate status. Invariant:
//! no state is kept in memory between two calls. Whatever matters is stored in Kubernetes or in etcd.

mod apply;
pub mod desired;
mod events;
mod evidence;
pub mod observe;
pub mod ownership;
pub mod plan;
mod prepare;
mod reconcile;
pub mod resources;
mod rollback;
mod rollout;
pub mod safety;
pub mod space;
pub mod status;
mod upkeep;
pub mod version;

#[cfg(test)]
mod space_tests;

pub use reconcile::{Planner, reconcile, reconcile_with};
