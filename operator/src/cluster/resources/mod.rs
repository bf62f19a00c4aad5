//! Builds the Kubernetes objects of a cluster. Pure: the same spec gives the same objects.

mod budget;
mod flags;
pub mod member;
pub mod pod;
pub mod proven;
mod services;
pub mod volume;

#[cfg(test)]
mod tests;

pub use budget::budget;
pub use flags::FORCE_NEW_CLUSTER;
pub use member::{member, recreated_from_claim};
pub use pod::{Mounts, PodInputs, pod, pod_hash, restore_pod};
pub use services::{client_service, peer_service};
pub use volume::{CLUSTER_ID, MEMBER_ID, PEER_URL, id_on, identity, owner_by_retention, volume};
