//! Reconciles EtcdClusters.
//!
//! Input: the name of an EtcdCluster. Output: a cluster that is closer to its spec, and an accurate status. Invariant:
//! no state is kept in memory between two calls. Whatever matters is stored in Kubernetes or in etcd.

mod adoption;
mod apply;
pub mod auth;
mod backup_check;
mod backup_first;
pub mod certificates;
mod children;
pub mod desired;
mod error;
mod evidence;
pub mod observe;
pub mod ownership;
pub mod plan;
pub mod pods;
mod reconcile;
pub mod resources;
mod restore;
mod secure;
mod status;
pub mod version;

pub use error::Error;
pub use reconcile::reconcile;
