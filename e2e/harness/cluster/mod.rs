//! Clusters of processes, and faults for their members.
//!
//! A [`LocalCluster`] runs on loopback and needs no privileges. A [`Cluster`] in a [`Network`] needs root: each member
//! gets a network namespace and a disk, so that links can be cut and disks can fill up. Clients reach a member over
//! another link than its peers, so a member that is cut off from its peers still answers clients. Members end with the
//! cluster; their logs are kept.

mod client;
mod disk;
mod enter;
mod fault;
mod local;
mod members;
mod network;
mod placement;
mod start;

pub use client::status;
pub use enter::enter_network;
pub use local::{LocalCluster, LocalClusterBuilder};
pub use members::JoinAs;
pub use network::Network;
pub use start::{Cluster, ClusterOptions};
