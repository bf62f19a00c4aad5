//! Bootstraps a cluster with its first member, and recreates lost EtcdMembers from their volumes.

use kube::ResourceExt;
use taffrail_crds::MEMBER;

use super::step::next_serial;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::cluster::resources::{CLUSTER_ID, id_on};
use taffrail_etcd_client::MemberFacts;

/// Stores the cluster ID in the status. From then on the cluster is never bootstrapped again, even if all volumes are
/// lost.
pub fn record_cluster_id(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    if observed.cluster_id().is_some() {
        return None;
    }
    let cluster_id_of =
        |facts: &MemberFacts| (facts.cluster_id != 0 && facts.leader_id != 0).then_some(facts.cluster_id);
    let mut facts = observed.members.iter().filter_map(|member| member.facts.as_ref().ok());
    let adopted = || {
        observed
            .members
            .iter()
            .find_map(|member| id_on(member.volume.as_ref()?, CLUSTER_ID))
    };
    let (id, why) = match facts.find_map(cluster_id_of) {
        Some(id) => (id, "the first member has bootstrapped the cluster"),
        None => (adopted()?, "the adopted volumes already hold a cluster"),
    };
    Some(Plan::new(Phase::Creating, Step::RecordClusterId { id }, why))
}

/// Recreates a deleted EtcdMember from the volume claim that belongs to it.
pub fn recreate_member(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let claim = observed
        .orphans
        .iter()
        .find(|claim| claim.metadata.deletion_timestamp.is_none())?;
    let member = claim.labels().get(MEMBER)?.clone();
    let step = Step::RecreateMember {
        claim: claim.name_any(),
        member: member.clone(),
    };
    let why = format!("recreating the EtcdMember {member}, which was deleted while its volume still exists");
    Some(Plan::new(Phase::Repairing, step, why))
}

/// Creates the first member, which bootstraps the cluster. This happens once per EtcdCluster.
pub fn create_first_member(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if !observed.members.is_empty() || desired.replicas == 0 {
        return None;
    }
    if observed.cluster_id().is_some() {
        let why = "all members and volumes are gone, and the operator never bootstraps an EtcdCluster twice. Delete \
            the EtcdCluster and create it again, empty or from a backup";
        return Some(Plan::blocked(Phase::QuorumLost, why));
    }
    let serial = observed.next_serial();
    Some(Plan::new(
        Phase::Creating,
        Step::CreateMember { serial, seed: true },
        "creating the first member, which bootstraps the cluster",
    ))
}

impl Observed {
    pub fn cluster_id(&self) -> Option<u64> {
        let status = self.cluster.status.as_ref()?;
        u64::from_str_radix(status.cluster_id.as_deref()?, 16).ok()
    }

    pub fn next_serial(&self) -> i64 {
        let serials = self.members.iter().map(|member| member.record.spec.serial);
        next_serial(
            self.cluster.status.as_ref(),
            serials.chain(self.highest_serial_of_volumes),
        )
    }
}
