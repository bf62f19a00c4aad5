//! Deletes the volumes of members that the operator gave up, once they are no longer needed as a way back.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use taffrail_crds::{CLUSTER_UID, MEMBER, WhenGone};

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::resources::{CLUSTER_ID, id_on};
use crate::cluster::rollout::patience_seconds;
use crate::cluster::safety;
use crate::kube::pods;
use crate::names::volume_claim;

/// Volumes per cluster that are in their retention period.
const RETIRED_MAX: usize = 3;
/// How the scheduler reports that there is no storage for a new claim.
const NO_STORAGE: [&str; 2] = ["available persistent volumes to bind", "enough free storage"];

pub fn release(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let retention = &observed.cluster.spec.storage.retention;
    let claims = observed
        .kept
        .iter()
        .filter(|claim| claim.metadata.deletion_timestamp.is_none() && retention.when_scaled == WhenGone::Delete);
    let retired: Vec<(Timestamp, &PersistentVolumeClaim)> = claims
        .filter_map(|claim| Some((safety::expiring_since(observed, claim)?, claim)))
        .collect();
    let (since, oldest) = retired.iter().min_by_key(|(since, _)| *since)?;
    let is_whole = observed.staying().filter(|member| member.is_healthy()).count() >= desired.replicas;
    let why = if retired.len() > RETIRED_MAX {
        format!("at most {RETIRED_MAX} are kept")
    } else if is_whole {
        let has_expired = observed.now.duration_since(*since).as_secs() >= retention.seconds_after_repair();
        has_expired.then(|| "its retention period has ended".to_owned())?
    } else {
        let blocked = observed
            .staying()
            .take(desired.replicas)
            .find(|member| lacks_storage(observed, member))?;
        format!("there is no storage for the new member {}", blocked.name())
    };
    let (claim, uid) = (oldest.name_any(), oldest.uid()?);
    let why = format!("deleting the kept volume claim {claim}, because {why}");
    let phase = if is_whole { Phase::Running } else { Phase::Repairing };
    Some(Plan::new(phase, Step::DeleteVolume { claim, uid }, why))
}

fn lacks_storage(observed: &Observed, member: &ObservedMember) -> bool {
    let is_over_quota = member.volume.is_none()
        && member.record.spec.volume_uid.is_none()
        && observed.step_failure.as_ref().is_some_and(|failure| {
            failure.message.contains("exceeded quota") && failure.message.contains(&volume_claim(member.name()))
        });
    let finds_no_volume = member
        .pod
        .as_ref()
        .is_some_and(|pod| pods::is_unschedulable_for(pod, &NO_STORAGE))
        && Evidence::of(observed, member).failing_seconds >= patience_seconds(observed);
    is_over_quota || finds_no_volume
}

/// Returns the kept volumes from which a lost quorum can be recovered, with the names of their members.
pub fn recoverable_volumes(observed: &Observed) -> impl Iterator<Item = (&str, &PersistentVolumeClaim)> {
    observed.kept.iter().filter_map(|claim| {
        let member = claim.labels().get(MEMBER)?.as_str();
        let is_own = claim.labels().get(CLUSTER_UID) == observed.cluster.metadata.uid.as_ref()
            && id_on(claim, CLUSTER_ID) == observed.cluster_id();
        let is_usable = claim.name_any() == volume_claim(member) && claim.metadata.deletion_timestamp.is_none();
        (is_own && is_usable && observed.member(member).is_none()).then_some((member, claim))
    })
}
