//! When a volume may be taken from its member, and when it may be deleted.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use taffrail_crds::{CLUSTER_UID, KEPT_SINCE, WhenGone};

use super::{Verdict, agreed_list, history, require};
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::majority;
use crate::problem::Problem;

const NOT_REPLICATED: &str = "DataNotReplicated";

pub fn retain(observed: &Observed, claim: &str) -> Verdict {
    if observed.is_rolling_back() {
        return Ok(());
    }
    has_left(observed, member_of(observed, claim)?)
}

/// Deleting an EtcdMember deletes its pod, too.
pub fn forget(observed: &Observed, member: &ObservedMember) -> Verdict {
    has_left(observed, member)?;
    let is_released = member
        .volume
        .as_ref()
        .is_none_or(|claim| claim.metadata.deletion_timestamp.is_some());
    require(
        is_released,
        NOT_REPLICATED,
        format!("{} still has its volume", member.name()),
    )
}

/// A member's removal is committed after every write that it has acknowledged. So a quorum that has committed the
/// removal, and has discarded nothing since, has everything that the volume held.
pub fn delete(observed: &Observed, claim: &str) -> Verdict {
    require(
        observed.cluster.spec.storage.retention.when_scaled == WhenGone::Delete,
        "NotRequested",
        "spec.storage.retention.whenScaled is Retain",
    )?;
    let is_same_history = match observed.kept.iter().find(|kept| kept.name_any() == claim) {
        Some(kept) => expiring_since(observed, kept).is_some(),
        None => {
            let member = member_of(observed, claim)?;
            has_left(observed, member)?;
            if history::has_never_served(observed, member) {
                return Ok(());
            }
            !history::is_abandoned(observed, member)
        }
    };
    require(
        is_same_history && observed.recovery().is_none() && !observed.is_rolling_back(),
        NOT_REPLICATED,
        format!("{claim} may hold data that a rollback or quorum recovery has discarded"),
    )?;
    let list = agreed_list(observed)?;
    let voters = || list.members.iter().filter(|listed| !listed.is_learner);
    let is_durable =
        |voter: &&ObservedMember| voter.is_healthy() && voter.has_its_data() && !voter.is_losing_its_volume();
    let copies = voters()
        .filter_map(|listed| observed.by_id(listed.id))
        .filter(is_durable);
    require(
        copies.count() >= majority(voters().count()),
        NOT_REPLICATED,
        format!("{claim} is kept until a majority of the voters is healthy and has intact volume claims"),
    )
}

/// Returns when the retention period of a kept claim began. None if only a person may delete it: it has no such period,
/// or it may hold data that the cluster has discarded.
pub fn expiring_since(observed: &Observed, claim: &PersistentVolumeClaim) -> Option<Timestamp> {
    let since: Timestamp = claim.annotations().get(KEPT_SINCE)?.parse().ok()?;
    let status = observed.cluster.status.as_ref()?;
    let ends = [
        status.recovery.as_ref().map(|recovery| recovery.finished.as_ref()),
        status.roll_back.as_ref().map(|rollback| rollback.finished_at.as_ref()),
    ];
    let is_earlier = |end: Option<&String>| end.is_some_and(|end| end.parse().is_ok_and(|end: Timestamp| end < since));
    let is_own = claim.labels().get(CLUSTER_UID) == observed.cluster.metadata.uid.as_ref();
    (is_own && ends.into_iter().flatten().all(is_earlier)).then_some(since)
}

fn has_left(observed: &Observed, member: &ObservedMember) -> Verdict {
    let is_out = history::is_abandoned(observed, member)
        || history::has_never_served(observed, member)
        || agreed_list(observed)?.find(&member.record.spec.peer_url).is_none();
    require(
        is_out && member.is_leaving(),
        NOT_REPLICATED,
        format!("{} is still a member", member.name()),
    )
}

fn member_of<'a>(observed: &'a Observed, claim: &str) -> Result<&'a ObservedMember, Problem> {
    let has_claim = |member: &&ObservedMember| member.volume.as_ref().is_some_and(|volume| volume.name_any() == claim);
    let unknown = || {
        Problem::new(
            NOT_REPLICATED,
            format!("{claim} belongs to no member, so its contents are unknown"),
        )
    };
    observed.members.iter().find(has_claim).ok_or_else(unknown)
}
