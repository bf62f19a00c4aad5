//! When a cluster may begin a new history: by bootstrap, restore, rollback or quorum recovery.

use taffrail_crds::{ExistingVolumes, QuorumRecovery, RecoveryPhase, RecoveryStatus};

use super::{Verdict, require};
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::is_quorum_lost;
use crate::cluster::resources::{MEMBER_ID, id_on};

/// Returns whether the member is the first of a cluster that has had no clients yet.
pub fn has_never_served(observed: &Observed, member: &ObservedMember) -> bool {
    observed.cluster_id().is_none() && member.record.spec.seed && !member.was_listed()
}

/// Returns whether a confirmed rollback or recovery continues without the member.
pub fn is_abandoned(observed: &Observed, member: &ObservedMember) -> bool {
    let continues_alone =
        |recovery: &RecoveryStatus| recovery.phase == RecoveryPhase::Restarting && recovery.survivor != member.name();
    observed.is_rolling_back()
        || observed.recovery().is_some_and(continues_alone)
        || member
            .record
            .spec
            .leaving
            .as_ref()
            .is_some_and(|leaving| leaving.reason.discards_data())
}

pub fn bootstrap(observed: &Observed) -> Verdict {
    let bootstrap = observed.cluster.spec.bootstrap.as_ref();
    let existing_volumes = bootstrap.and_then(|bootstrap| bootstrap.existing_volumes);
    let ignores_old_data = existing_volumes == Some(ExistingVolumes::Ignore) || observed.restore_status().is_some();
    let has_old_data = observed
        .left_claims
        .iter()
        .any(|claim| id_on(claim, MEMBER_ID).is_some());
    let is_new = observed.cluster_id().is_none() && observed.members.is_empty() && !observed.has_orphans();
    require(
        is_new && (ignores_old_data || !has_old_data),
        "NotRequested",
        "the cluster already has an ID, members or volumes",
    )
}

pub fn restore(observed: &Observed, member: &ObservedMember) -> Verdict {
    require(
        has_never_served(observed, member) && member.record.spec.restored_from.is_none(),
        "NotRequested",
        format!("the volume of {} already holds a cluster", member.name()),
    )
}

/// Members of the old history must not run beside the new one.
pub fn start(observed: &Observed, member: &ObservedMember) -> Verdict {
    if observed.recovery().is_some() || member.record.spec.force_new_cluster {
        return force(observed, member.name());
    }
    require(
        !is_abandoned(observed, member),
        "NotRequested",
        format!("the cluster continues without {}", member.name()),
    )
}

pub fn force(observed: &Observed, member: &str) -> Verdict {
    require(
        observed.forced_survivor() == Some(member),
        "NotRequested",
        format!("{member} is not the survivor of a quorum recovery"),
    )
}

pub fn recover(observed: &Observed, next: Option<&RecoveryStatus>) -> Verdict {
    let stored = observed
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.recovery.as_ref());
    let Some(next) = next else {
        return require(
            !observed
                .members
                .iter()
                .any(|member| member.record.spec.force_new_cluster),
            "NotRequested",
            "a member may already have started alone, so the old cluster must not start again. Remove the request to cancel",
        );
    };
    let continues = stored.is_some_and(|stored| {
        stored.survivor == next.survivor && stored.started == next.started && stored.phase <= next.phase
    });
    if continues {
        Ok(())
    } else {
        start_recovery(observed, &next.survivor)
    }
}

pub fn start_recovery(observed: &Observed, survivor: &str) -> Verdict {
    let has_quorum = observed.member_list.is_ok() || observed.is_cut_off();
    let is_automatic = observed.cluster.spec.quorum_recovery == QuorumRecovery::Automatic && is_quorum_lost(observed);
    require(
        !has_quorum && (is_automatic || observed.recover_from() == Some(survivor)),
        "NotRequested",
        "a quorum recovery needs a lost quorum and a confirmation",
    )
}

pub fn roll_back(observed: &Observed) -> Verdict {
    require(
        observed.is_rolling_back() || observed.confirmed_rollback().is_some(),
        "NotRequested",
        "no rollback of this cluster is confirmed",
    )
}
