//! The PodDisruptionBudget: how many voters a drain must leave running.

use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use taffrail_crds::{CLUSTER, EtcdCluster, ROLE};

use crate::kube::owner::meta;

/// Requires a quorum of the declared replicas, not of the current voters: otherwise a drain could remove too many
/// members while some are being replaced. Clusters with one or two members allow one eviction although they lose their
/// quorum, because otherwise their nodes could never be drained.
pub fn budget(cluster: &EtcdCluster) -> PodDisruptionBudget {
    let least = match cluster.spec.replicas {
        0 | 1 => 0,
        2 => 1,
        replicas => replicas / 2 + 1,
    };
    let voters = [
        (CLUSTER.to_owned(), cluster.name_any()),
        (ROLE.to_owned(), "voter".into()),
    ];
    PodDisruptionBudget {
        metadata: meta(cluster, cluster.name_any()),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(least)),
            selector: Some(LabelSelector {
                match_labels: Some(voters.into()),
                ..LabelSelector::default()
            }),
            ..PodDisruptionBudgetSpec::default()
        }),
        status: None,
    }
}
