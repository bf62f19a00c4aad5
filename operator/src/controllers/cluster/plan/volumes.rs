//! Grows volumes while members run.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use taffrail_crds::bytes_of;

use super::{Phase, Plan, Step};
use crate::controllers::cluster::observe::Observed;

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
        .filter_map(requested_size)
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
