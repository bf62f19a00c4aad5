//! The Kubernetes API of Taffrail: `etcd.taffrail.dev/v1alpha1`.
//!
//! Every kind is a Rust type, with a YAML file next to it that is generated from the type. The API server rejects what
//! is invalid regardless of the cluster's state, by the bounds, patterns and CEL rules in the schema.

// A printer column repeats the word that begins every other.
#![allow(clippy::duplicated_attributes)]

mod access;
mod backup;
mod bootstrap;
mod changes;
mod cluster;
mod condition;
mod defragmentation;
mod external;
mod generate;
mod labels;
mod member;
mod pod;
mod quantity;
mod reference;
mod rollback;
mod status;
mod storage;
mod target;
mod tls;

pub use access::*;
pub use backup::*;
pub use bootstrap::*;
pub use changes::*;
pub use cluster::*;
pub use condition::{ConditionType, condition, is_true};
pub use defragmentation::*;
pub use external::*;
pub use generate::{KINDS, Kind, yaml_of};
pub use labels::*;
pub use member::*;
pub use pod::*;
pub use quantity::{bytes_of, is_quantity};
pub use reference::reference;
pub use rollback::*;
pub use status::*;
pub use storage::*;
pub use target::*;
pub use tls::*;

/// The API group of all kinds.
pub const GROUP: &str = "etcd.taffrail.dev";
/// The stored version of the API.
pub const VERSION: &str = "v1alpha1";
/// Default etcd version of members.
pub const DEFAULT_ETCD_VERSION: &str = "3.7.4";
/// Minor versions of etcd 3 that members of this release can behave like.
pub const MEMBER_MINOR_VERSIONS: std::ops::RangeInclusive<u32> = 6..=7;
