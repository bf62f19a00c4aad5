//! Makes a client for another etcd cluster from settings and flags, with the TLS of this program.

mod config;
mod flags;

pub use config::EtcdClientConfig;
pub use flags::{ClusterFlags, client, key_pair};
