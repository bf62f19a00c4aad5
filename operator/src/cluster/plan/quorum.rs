//! Quorum arithmetic: how many members vote, and how many may be lost.

use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use super::{Phase, Plan};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use crate::names::CLIENT_PORT;
use taffrail_etcd_client::MemberList;

/// Voters in etcd's member list, and how many of them are healthy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VoterHealth {
    pub voters: usize,
    pub healthy: usize,
}

impl VoterHealth {
    pub fn of(observed: &Observed, member_list: &MemberList) -> Self {
        let voters: Vec<u64> = member_list
            .members
            .iter()
            .filter(|one| !one.is_learner)
            .map(|one| one.id)
            .collect();
        let healthy = voters
            .iter()
            .filter(|id| observed.by_id(**id).is_some_and(ObservedMember::is_healthy));
        Self {
            voters: voters.len(),
            healthy: healthy.count(),
        }
    }

    pub fn all(self) -> bool {
        self.healthy == self.voters
    }

    /// Returns whether a quorum is left while one member restarts. A cluster with one or two voters has no quorum
    /// during any restart, so it only requires that all are healthy and accepts the interruption.
    pub fn survives_restart(self, victim_is_healthy: bool) -> bool {
        if !victim_is_healthy {
            return true;
        }
        match self.voters {
            0..=2 => self.all(),
            voters => self.healthy > quorum(voters),
        }
    }
}

/// The smallest majority.
pub fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

impl Observed {
    pub fn by_id(&self, id: u64) -> Option<&ObservedMember> {
        self.members.iter().find(|member| member.id() == Some(id))
    }
}

/// How much a member helps the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fitness {
    Down,
    /// Takes part, but is not healthy: for example, the kubelet has not seen yet that it was promoted.
    Connected,
    Healthy,
}

impl ObservedMember {
    pub fn fitness(&self) -> Fitness {
        match &self.facts {
            _ if self.is_healthy() => Fitness::Healthy,
            Ok(facts) if facts.leader_id != 0 => Fitness::Connected,
            _ => Fitness::Down,
        }
    }

    /// Returns whether the member still has the volume that it started with, or never had one. A claim that is being
    /// deleted lasts as long as the pod that uses it.
    pub fn has_its_data(&self) -> bool {
        match (&self.record.spec.volume_uid, &self.volume) {
            (Some(_), Some(claim)) if is_terminating(claim) => self.is_losing_its_volume(),
            (Some(written), Some(claim)) => claim.metadata.uid.as_ref() == Some(written),
            (Some(_), None) => false,
            (None, _) => true,
        }
    }

    /// Returns whether the volume claim was deleted and only the running pod still keeps it.
    pub fn is_losing_its_volume(&self) -> bool {
        let is_used = self
            .pod
            .as_ref()
            .is_some_and(|pod| !pods::is_terminating(pod) && !pods::has_ended(pod));
        is_used && self.volume.as_ref().is_some_and(is_terminating)
    }

    /// Returns whether the member's data are gone or unreadable.
    pub fn has_lost_its_data(&self, observed: &Observed) -> bool {
        !self.has_its_data() || self.data_loss.is_some() || Evidence::of(observed, self).keeps_crashing()
    }

    /// Returns whether etcd has ever had the member in its list. An EtcdMember that was recreated from a volume has no
    /// member ID yet.
    pub fn was_listed(&self) -> bool {
        self.record.spec.member_id.is_some() || self.record.spec.initial_cluster.is_some()
    }

    pub fn was_learner(&self) -> bool {
        self.record.status.as_ref().and_then(|status| status.role.as_deref()) == Some("learner")
    }

    /// Returns whether the member was a voter by the last stored state.
    pub fn was_voter(&self) -> bool {
        self.was_listed() && !self.was_learner()
    }
}

fn is_terminating(claim: &PersistentVolumeClaim) -> bool {
    claim.metadata.deletion_timestamp.is_some()
}

/// Waits for a quorum. The rules after this one need one.
pub fn wait_for_quorum(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let error = observed.member_list.as_ref().err()?;
    if observed.cluster_id().is_none() || (observed.is_bootstrapping() && !is_quorum_lost(observed)) {
        return Some(Plan::wait(
            Phase::Creating,
            format!(
                "waiting for the first member to start: {}{}",
                first_member_state(observed),
                super::restore::how_to_repeat(observed).unwrap_or_default()
            ),
        ));
    }
    if observed.is_cut_off() {
        return Some(Plan::wait(Phase::Unreachable, observed.describe_cut_off()));
    }
    let lost = is_quorum_lost(observed);
    let facts = summary(observed);
    Some(if lost {
        Plan::blocked(
            Phase::QuorumLost,
            format!("the quorum is lost, because too many members have lost their data: {facts}"),
        )
    } else {
        Plan::wait(Phase::Unavailable, format!("waiting for a quorum ({error}): {facts}"))
    })
}

impl Observed {
    /// Returns a text for users with the consequences and likely causes.
    pub fn describe_cut_off(&self) -> String {
        let (ready, error) = (
            self.members.iter().filter(|member| member.is_ready()).count(),
            &self.member_list,
        );
        let error = error.as_ref().err().map(ToString::to_string).unwrap_or_default();
        format!(
            "the operator cannot reach the members ({error}), but {ready} of {} are ready and serve clients. The \
            operator changes nothing until it can reach them. Likely causes: a NetworkPolicy that blocks the \
            operator's pods on port {CLIENT_PORT}, the network of the operator's node, or its client certificate",
            self.members.len()
        )
    }
}

/// Returns whether so many voters have lost their data that the others are no quorum.
pub fn is_quorum_lost(observed: &Observed) -> bool {
    let voters: Vec<&ObservedMember> = observed.members.iter().filter(|member| member.was_voter()).collect();
    let intact = voters
        .iter()
        .filter(|member| !member.has_lost_its_data(observed))
        .count();
    intact < quorum(voters.len())
}

fn first_member_state(observed: &Observed) -> String {
    let first = observed.members.first();
    let why = first.and_then(|member| Some(format!("{}: {}", member.name(), member.why_unhealthy()?)));
    why.unwrap_or_else(|| "it is running".into())
}

fn summary(observed: &Observed) -> String {
    let of = |member: &ObservedMember| {
        let state = member.why_unhealthy().unwrap_or_else(|| "healthy".into());
        let data = if member.has_lost_its_data(observed) {
            ", data lost"
        } else {
            ""
        };
        format!("{}: {state}{data}", member.name())
    };
    observed.members.iter().map(of).collect::<Vec<_>>().join("; ")
}
