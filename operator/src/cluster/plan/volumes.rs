//! Grows volumes while members run, and corrects a first one that cannot be created.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use taffrail_crds::{Leaving, LeavingReason, bytes_of};

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;

pub fn grow(observed: &Observed) -> Option<Plan> {
    let desired = &observed.cluster.spec.storage.size;
    let small = claims(observed).find(|claim| requested(claim) < bytes_of(desired))?;
    let step = Step::ExpandVolume {
        claim: small.name_any(),
        size: desired.clone(),
    };
    Some(Plan::new(
        Phase::Updating,
        step,
        format!("expanding {} to {desired}", small.name_any()),
    ))
}

/// Kubernetes changes neither class nor size of a claim without a volume. Later members are replaced if they do not start.
pub fn correct_first(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let [first] = &observed.members[..] else { return None };
    let claim = first.volume.as_ref().filter(|claim| is_unborn(observed, claim))?;
    let is_outdated = first.record.spec.class_name != desired.class_name
        || requested(claim) != bytes_of(&observed.cluster.spec.storage.size);
    let why = format!(
        "the claim {} has no volume yet, and spec.storage has changed",
        claim.name_any()
    );
    let step = Step::StartMemberRemoval {
        member: first.name().to_owned(),
        leaving: Leaving {
            reason: LeavingReason::Replaced,
            message: why.clone(),
        },
    };
    (is_outdated && first.record.spec.seed && !first.was_listed() && !first.is_leaving())
        .then(|| Plan::new(Phase::Creating, step, why))
}

/// Returns whether the claim belongs to a cluster that has not started, and neither has data nor is about to get any.
fn is_unborn(observed: &Observed, claim: &PersistentVolumeClaim) -> bool {
    let is_empty = claim
        .spec
        .as_ref()
        .is_some_and(|spec| spec.volume_name.is_none() && spec.data_source.is_none() && spec.data_source_ref.is_none());
    is_empty && capacity(claim).is_none() && observed.cluster_id().is_none()
}

fn requested_size(claim: &PersistentVolumeClaim) -> Option<&str> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    Some(&requests.get("storage")?.0)
}

fn requested(claim: &PersistentVolumeClaim) -> Option<u64> {
    bytes_of(requested_size(claim)?)
}

fn claims(observed: &Observed) -> impl Iterator<Item = &PersistentVolumeClaim> {
    observed.members.iter().filter_map(|member| member.volume.as_ref())
}

pub fn largest_claim_size(observed: &Observed) -> Option<&str> {
    claims(observed)
        .filter_map(|claim| {
            if is_unborn(observed, claim) {
                Some("0")
            } else {
                requested_size(claim)
            }
        })
        .max_by_key(|size| bytes_of(size))
}

/// Returns whether a claim or a volume is smaller than the spec says.
pub fn is_resizing(observed: &Observed) -> bool {
    grow(observed).is_some() || claims(observed).any(capacity_is_behind)
}

/// Returns whether the volume is still smaller than its claim requests.
fn capacity_is_behind(claim: &PersistentVolumeClaim) -> bool {
    capacity(claim).is_some_and(|bytes| Some(bytes) < requested(claim))
}

/// The capacity that Kubernetes reports.
fn capacity(claim: &PersistentVolumeClaim) -> Option<u64> {
    bytes_of(&claim.status.as_ref()?.capacity.as_ref()?.get("storage")?.0)
}
