//! Test doubles and objects for unit tests.

mod etcd;
pub mod space;

use serde_json::json;
use taffrail_crds::{EtcdCluster, EtcdClusterSpec};

pub use etcd::FakeAuth;
pub use taffrail_testkit::ApiServer;

/// The cluster `ns/a` with an empty spec.
pub fn cluster() -> EtcdCluster {
    let spec: EtcdClusterSpec = serde_json::from_value(json!({})).unwrap();
    let mut cluster = EtcdCluster::new("a", spec);
    cluster.metadata.namespace = Some("ns".into());
    cluster.metadata.uid = Some("uid-a".into());
    cluster.metadata.generation = Some(1);
    cluster
}
