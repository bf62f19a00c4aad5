//! Shared dependencies of all reconciles.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PodSpec;
use kube::Client;
use taffrail_crds::EtcdCluster;

use super::access_locks::AccessLocks;
use super::fleet::Fleet;
use super::metrics::Metrics;
use super::neighbours::Neighbours;
use super::poller::Watchlist;
use super::recorders::Recorders;
use super::refusals::Refusals;
use crate::defaults::{MemberDefaults, without_user_ids};
pub use crate::kube::events::EventRecorder;
use crate::names::ClusterKey;
use crate::problem::Problem;
use taffrail_etcd_client::Etcd;

/// Dependencies of all reconciles. It is the only source of the current time.
#[derive(Clone)]
pub struct Context {
    pub client: Client,
    pub etcd: Arc<dyn Etcd>,
    pub clock: Clock,
    pub settings: Arc<OperatorSettings>,
    pub outlets: Outlets,
}

/// In-memory state that controllers share, and the operator's outputs. By default events are discarded.
#[derive(Clone, Default)]
pub struct Outlets {
    pub events: EventRecorder,
    pub metrics: Metrics,
    /// Members that the poller checks between two reconciles.
    pub watchlist: Watchlist,
    /// Rejected steps, for the status.
    pub refusals: Refusals,
    pub fleet: Fleet,
    /// Locks between changes and removals of users and roles.
    pub access_locks: AccessLocks,
    /// Other schedules and clusters, as each schedule needs them.
    pub neighbours: Neighbours,
    pub recorders: Recorders,
}

impl Outlets {
    /// Removes the in-memory state of a deleted cluster.
    pub fn forget(&self, key: &ClusterKey) {
        self.watchlist.forget(key);
        self.refusals.forget(key);
        self.fleet.forget(key);
        self.recorders.retain(|cluster, _| cluster != key);
        self.metrics.forget(&key.0, &key.1);
    }
}

/// Returns the current time. Tests replace it.
pub type Clock = Arc<dyn Fn() -> Timestamp + Send + Sync>;

/// Settings from the command line.
#[derive(Clone, Debug)]
pub struct OperatorSettings {
    /// The namespace of the Lease, which distinguishes installations. Without one, the operator manages every cluster.
    pub namespace: Option<String>,
    /// Image of members whose EtcdCluster names none. It belongs to the same release as the operator.
    pub member_image: Option<String>,
    /// The operator's own image. Without it backups, restores and quorum recoveries are refused.
    pub operator_image: Option<String>,
    /// DNS domain of the Kubernetes cluster, for example `cluster.local`.
    pub cluster_domain: String,
    /// Members listen on `[::]` instead of `0.0.0.0`.
    pub ipv6: bool,
    /// How long the old and the new CA are both trusted, so that applications have time to reload.
    pub authority_overlap: Duration,
    /// Interval between two reconciles of a cluster without changes.
    pub resync: Duration,
    /// Clusters whose members may restart at the same time for changes that only the operator caused.
    pub clusters_disturbed_max: usize,
    /// Defaults for the members of all clusters.
    pub member_defaults: MemberDefaults,
    /// Leaves the user ID of pods to the platform, as OpenShift requires.
    pub platform_users: bool,
}

impl Default for OperatorSettings {
    fn default() -> Self {
        Self {
            namespace: None,
            member_image: None,
            operator_image: None,
            cluster_domain: "cluster.local".into(),
            ipv6: false,
            authority_overlap: Duration::from_secs(24 * 3600),
            resync: Duration::from_secs(300),
            clusters_disturbed_max: 10,
            member_defaults: MemberDefaults::default(),
            platform_users: false,
        }
    }
}

impl OperatorSettings {
    /// Returns the image of a cluster's members. `own`: `spec.image`.
    pub fn member_image(&self, own: Option<&str>) -> Result<String, Problem> {
        let image = own.or(self.member_image.as_deref());
        image.map(str::to_owned).ok_or_else(|| {
            let message = "there is no image for members: set spec.image, or the operator's flag --member-image";
            Problem::new("NoMemberImage", message)
        })
    }

    /// Returns the image of the pods that copy, store or restore data.
    pub fn operator_image(&self) -> Result<&str, Problem> {
        let message = "the operator needs its own image for this pod, but does not know it: set --operator-image";
        self.operator_image
            .as_deref()
            .ok_or_else(|| Problem::new("NoOperatorImage", message))
    }

    /// Returns an image with Taffrail's own program. That of the cluster may be a stock etcd.
    pub fn taffrail_image<'a>(&'a self, of_cluster: &'a str) -> &'a str {
        self.member_image.as_deref().unwrap_or(of_cluster)
    }

    /// Returns the cluster with the operator's member defaults applied.
    pub fn with_defaults(&self, mut cluster: EtcdCluster) -> EtcdCluster {
        self.member_defaults.fill(&mut cluster.spec.pod_template);
        cluster
    }

    /// Returns the pod spec, without user IDs if the platform assigns them.
    pub fn on_platform(&self, mut spec: PodSpec) -> PodSpec {
        if self.platform_users {
            without_user_ids(&mut spec);
        }
        spec
    }
}

impl Context {
    pub fn now(&self) -> Timestamp {
        (self.clock)()
    }
}
