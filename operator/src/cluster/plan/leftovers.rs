//! Handles what a deleted EtcdCluster with the same name left behind: its volumes, and its EtcdMembers if they were
//! kept. A new cluster does not start empty next to them unless the user asks for it.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use taffrail_crds::{CLUSTER_UID, EtcdMember, ExistingVolumes, KEPT, LeavingReason, MEMBER};

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::cluster::resources::{MEMBER_ID, PEER_URL, id_on};

const RESTORE_PATCH: &str = r#"{"spec":{"bootstrap":{"restore":{"source":{"backupName":"BACKUP"}}}}}"#;

pub fn adopt(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    if let Some(why) = interrupted_rollback(observed).or_else(|| adopted_without_volumes(observed)) {
        return Some(Plan::blocked(Phase::Invalid, why));
    }
    let (claims, records) = (&observed.left_claims, &observed.left_records);
    if observed.cluster_id().is_some()
        || observed.restore_status().is_some()
        || (claims.is_empty() && records.is_empty())
    {
        return None;
    }
    let bootstrap = observed.cluster.spec.bootstrap.clone().unwrap_or_default();
    match bootstrap.existing_volumes {
        // The first cluster never started, so there is nothing to continue with.
        Some(ExistingVolumes::Adopt) if records.is_empty() && used_claims(observed).next().is_none() => None,
        Some(ExistingVolumes::Adopt) => Some(adopt_next(observed)),
        // The old members may still run, and the Services would send clients to both clusters.
        _ if !records.is_empty() => Some(Plan::blocked(Phase::Invalid, members_still_exist(observed))),
        Some(ExistingVolumes::Ignore) => None,
        None if bootstrap.initial_data().is_some() || !observed.members.is_empty() => None,
        None => Some(Plan::blocked(Phase::Invalid, decision_required(observed))),
    }
}

/// Returns what to do if the only data are on volumes that a rollback has retained. That happens if the cluster loses its
/// status, and with it the chosen backup, in the middle of the rollback.
fn interrupted_rollback(observed: &Observed) -> Option<String> {
    if observed.cluster_id().is_some() || observed.restore_status().is_some() {
        return None;
    }
    let bootstrap = observed.cluster.spec.bootstrap.clone().unwrap_or_default();
    let is_decided = bootstrap.existing_volumes == Some(ExistingVolumes::Ignore) || bootstrap.initial_data().is_some();
    let of_members = observed.members.iter().filter_map(|member| member.volume.as_ref());
    let mut claims = of_members.chain(&observed.orphans).chain(&observed.left_claims);
    if (is_decided && observed.left_records.is_empty()) || claims.any(|claim| id_on(claim, MEMBER_ID).is_some()) {
        return None;
    }
    let reason = format!("{:?}", LeavingReason::RolledBack);
    let retained = observed
        .kept
        .iter()
        .filter(|claim| claim.annotations().get(KEPT) == Some(&reason));
    let retained: Vec<String> = retained.map(ResourceExt::name_any).collect();
    let records: Vec<String> = observed.left_records.iter().map(ResourceExt::name_any).collect();
    let first = if records.is_empty() {
        String::new()
    } else {
        format!(" First run: kubectl delete etcdmember {}.", records.join(" "))
    };

    (!retained.is_empty()).then(|| {
        format!(
            "an earlier cluster with this name was rolled back, and only the volumes from before the rollback are \
            left: {}.{first} To start from a backup: kubectl patch etcdcluster {} --type merge -p '{RESTORE_PATCH}'. To start \
            empty, set spec.bootstrap.existingVolumes to Ignore",
            retained.join(", "),
            observed.names.cluster
        )
    })
}

/// Returns what to do if the EtcdMembers were adopted, but none of the volumes on which they had data.
fn adopted_without_volumes(observed: &Observed) -> Option<String> {
    let is_adopted = observed.cluster_id().is_none()
        && !observed.is_rolling_back()
        && observed.left_records.is_empty()
        && used_claims(observed).next().is_none();
    let mut former = observed.staying().filter(|member| member.id().is_some()).peekable();
    (is_adopted && former.peek().is_some() && former.all(|member| !member.has_its_data())).then(|| {
        let names: Vec<&str> = observed.members.iter().map(|member| member.name()).collect();
        format!(
            "the members of an earlier cluster with this name were adopted, but their volumes are gone. To start from \
            a backup, first run: kubectl patch etcdcluster {} --type merge -p '{RESTORE_PATCH}'. Then, or to start \
            empty, run: kubectl delete etcdmember {}",
            observed.names.cluster,
            names.join(" ")
        )
    })
}

/// Returns the claims whose members were once part of a cluster.
fn used_claims(observed: &Observed) -> impl Iterator<Item = &PersistentVolumeClaim> {
    observed
        .left_claims
        .iter()
        .filter(|claim| id_on(claim, MEMBER_ID).is_some())
}

fn adopt_next(observed: &Observed) -> Plan {
    let earlier: BTreeSet<_> = used_claims(observed)
        .filter_map(|claim| claim.labels().get(CLUSTER_UID))
        .collect();
    if earlier.len() > 1 {
        let why = format!(
            "there are volume claims of {} earlier clusters with this name: {}. Mark the unwanted ones: kubectl \
            annotate pvc NAME {}=unused",
            earlier.len(),
            names(observed),
            KEPT
        );
        return Plan::blocked(Phase::Invalid, why);
    }
    // The garbage collector deletes this claim, because the earlier cluster set `whenDeleted: Delete`.
    if let Some(claim) = used_claims(observed).find(|claim| !claim.owner_references().is_empty()) {
        let why = format!(
            "waiting for {} to be deleted together with the earlier cluster",
            claim.name_any()
        );
        return Plan::wait(Phase::Creating, why);
    }
    // Adopt EtcdMembers first: for a volume without one, a new EtcdMember would be created.
    let (step, what) = match (observed.left_records.first(), used_claims(observed).next()) {
        (Some(record), _) => (
            Step::AdoptMember {
                member: record.name_any(),
                volume_uid: volume_of(observed, record),
            },
            record.name_any(),
        ),
        (None, Some(claim)) => (
            Step::AdoptVolume {
                claim: claim.name_any(),
            },
            claim.name_any(),
        ),
        (None, None) => return Plan::wait(Phase::Creating, "nothing is left to adopt"),
    };
    Plan::new(
        Phase::Creating,
        step,
        format!("adopting {what} from an earlier cluster with this name"),
    )
}

/// Backup tools restore a volume claim with a new UID, but keep the labels and annotations that identify its member.
fn volume_of(observed: &Observed, record: &EtcdMember) -> Option<String> {
    let is_its_own = |claim: &&PersistentVolumeClaim| {
        claim.labels().get(MEMBER) == Some(&record.name_any())
            && claim.annotations().get(PEER_URL) == Some(&record.spec.peer_url)
    };
    observed.left_claims.iter().find(is_its_own).and_then(ResourceExt::uid)
}

fn names(observed: &Observed) -> String {
    let names: Vec<String> = observed.left_claims.iter().map(ResourceExt::name_any).collect();
    names.join(", ")
}

fn decision_required(observed: &Observed) -> String {
    format!(
        "an EtcdCluster with this name was deleted, but its volume claims still exist: {}. To continue with their \
        data, set spec.bootstrap.existingVolumes to Adopt. To start empty and leave them alone, set it to Ignore",
        names(observed)
    )
}

fn members_still_exist(observed: &Observed) -> String {
    let names: Vec<String> = observed.left_records.iter().map(ResourceExt::name_any).collect();
    format!(
        "members of a deleted EtcdCluster with this name still exist: {}. To continue with them, set \
        spec.bootstrap.existingVolumes to Adopt. Otherwise delete these EtcdMembers first",
        names.join(", ")
    )
}
