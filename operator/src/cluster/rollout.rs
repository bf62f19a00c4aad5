//! The state of a rollout: the pod that is known to work, and whether the declared one has failed. Pure.
//!
//! A change of the spec, of the operator's defaults or of its release yields another declared pod. It reaches only the
//! members that are restarted for it, and becomes the proven pod once all voters are healthy with it.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use taffrail_crds::{FailedRollout, LeavingReason, RESTARTED_FOR, RETRY_ROLLOUT, Repair};

use super::desired::DesiredState;
use super::evidence::Evidence;
use super::observe::{Observed, ObservedMember};
use super::resources::{self, proven};
use super::version::EtcdVersion;
use crate::kube::conditions::shortened;
use crate::kube::pods;
use crate::problem::Problem;

/// How the scheduler reports a volume that ties a pod to unsuitable nodes, by Kubernetes version.
const VOLUME_CONFLICTS: [&str; 3] = [
    "volume node affinity conflict",
    "PersistentVolume's node affinity",
    "no available volume zone",
];
/// Waiting rarely solves such a conflict.
const VOLUME_CONFLICT_SECONDS: i64 = 30;

#[derive(Clone, Default)]
pub struct Rollout {
    /// None until a member has been healthy.
    pub proven: Option<Pod>,
    /// The failure of the declared pod.
    pub failed: Option<FailedRollout>,
    /// A member is healthy with the declared pod.
    pub has_begun: bool,
}

impl DesiredState {
    /// Advances the stored state of the rollout by what is observed now.
    pub(super) fn with_rollout(mut self, observed: &Observed) -> Self {
        self.rollout.proven = proven_pod(observed, &self);
        self.rollout.has_begun = observed
            .staying()
            .any(|member| member.is_healthy() && self.runs_declared_pod(member));
        self.rollout.failed = failure(observed, &self);
        // A member with an https peer URL can join only after the others have been restarted with certificates.
        self.peer_tls &= self.rollout.proven.as_ref().is_none_or(proven::has_peer_certificate);
        self
    }

    /// Returns whether the declared pod differs from the proven one.
    pub fn has_pending_rollout(&self) -> bool {
        self.rollout
            .proven
            .as_ref()
            .is_some_and(|proven| !self.is_declared(pods::hash_of(proven)))
    }

    pub fn runs_declared_pod(&self, member: &ObservedMember) -> bool {
        member
            .pod
            .as_ref()
            .is_some_and(|pod| self.is_declared(pods::hash_of(pod)))
    }

    pub fn runs_proven_pod(&self, member: &ObservedMember) -> bool {
        let both = self.rollout.proven.as_ref().zip(member.pod.as_ref());
        both.is_some_and(|(proven, pod)| self.are_alike(proven, pod))
    }

    /// Returns whether the rollout replaces members, because their volumes cannot move with them.
    pub fn replaces_outdated_members(&self) -> bool {
        self.rollout
            .failed
            .as_ref()
            .is_some_and(|failed| failed.replaces_members)
    }

    pub fn has_failed_on(&self, member: &ObservedMember) -> bool {
        self.rollout
            .failed
            .as_ref()
            .is_some_and(|failed| failed.member == member.name())
    }

    /// Returns whether the member's next pod is the declared one, as opposed to the proven one.
    pub fn gets_declared_pod(&self, member: &ObservedMember) -> bool {
        let was_reached = member
            .record
            .annotations()
            .get(RESTARTED_FOR)
            .is_some_and(|hash| self.is_declared(hash));
        let is_advancing = self
            .rollout
            .failed
            .as_ref()
            .map_or(self.rollout.has_begun, |failed| failed.replaces_members);
        let is_allowed = self.blocks_roll.is_none() && !self.has_failed_on(member);
        !self.has_pending_rollout() || (is_allowed && (was_reached || (is_advancing && !member.was_voter())))
    }

    /// Returns the declared or the proven pod of a member.
    pub fn pod(&self, member: &ObservedMember, is_declared: bool) -> Pod {
        match self.rollout.proven.as_ref().filter(|_| !is_declared) {
            Some(stored) => proven::for_member(stored, &self.pods, &member.record),
            None => resources::pod(&self.pods, &member.record),
        }
    }

    fn are_alike(&self, first: &Pod, second: &Pod) -> bool {
        let hashes = [first, second].map(pods::hash_of);
        hashes[0] == hashes[1] || hashes.iter().all(|hash| self.is_declared(hash))
    }
}

/// Returns the proven pod as of the last status.
pub fn stored_pod(observed: &Observed) -> Option<Pod> {
    serde_json::from_str(observed.cluster.status.as_ref()?.proven_pod.as_ref()?).ok()
}

fn proven_pod(observed: &Observed, desired: &DesiredState) -> Option<Pod> {
    observed.cluster.status.as_ref()?;
    let stored = stored_pod(observed);
    let voters = || {
        observed
            .staying()
            .filter(|member| member.was_voter() || member.record.spec.seed)
    };
    let works = |member: &ObservedMember| member.is_healthy() || member.is_ready();
    // Earlier releases stored no pod. If one of them began a rollout, the old pod is the proven one.
    let witness = voters()
        .filter(|member| works(member))
        .min_by_key(|member| desired.runs_declared_pod(member));
    let Some((witness, running)) = witness.and_then(|member| Some((member, member.pod.as_ref()?))) else {
        return stored.or_else(|| desired.pod_of_proven_spec(&observed.members.first()?.record));
    };
    let is_complete =
        voters().all(|member| works(member) && member.pod.as_ref().is_some_and(|pod| desired.are_alike(pod, running)));
    let still_holds =
        |stored: &Pod| desired.are_alike(stored, running) || !(is_complete || is_too_old(observed, stored));
    stored.filter(still_holds).or_else(|| {
        Some(if desired.runs_declared_pod(witness) {
            resources::pod(&desired.pods, &witness.record)
        } else {
            proven::as_submitted(running, &desired.pods)
        })
    })
}

/// etcd refuses to start in a cluster of a higher minor version.
pub fn is_too_old(observed: &Observed, pod: &Pod) -> bool {
    let minor = |text: &str| Some(text.rsplit(' ').next()?.parse::<EtcdVersion>().ok()?.minor);
    let of_pod = pods::image_and_version(pod).as_deref().and_then(minor);
    of_pod.is_some() && of_pod < observed.cluster_version.as_deref().and_then(minor)
}

fn failure(observed: &Observed, desired: &DesiredState) -> Option<FailedRollout> {
    if !desired.has_pending_rollout() {
        return None;
    }
    let stored = observed.cluster.status.as_ref()?.failed_rollout.as_ref();
    let stored = stored.filter(|failed| still_holds(observed, desired, failed));
    // One member at a time returns to the proven pod.
    let is_returning = |failed: &&FailedRollout| {
        observed.staying().any(|member| {
            let is_between_pods = member.pod.is_none() && member.has_its_data();
            member.name() == failed.member && (is_between_pods || desired.runs_declared_pod(member))
        })
    };
    let new = || {
        observed
            .staying()
            .find_map(|member| failure_on(observed, desired, member))
    };
    stored.filter(is_returning).cloned().or_else(new).or(stored.cloned())
}

fn still_holds(observed: &Observed, desired: &DesiredState, failed: &FailedRollout) -> bool {
    let retry = observed.cluster.annotations().get(RETRY_ROLLOUT);
    let is_retried = retry.is_some() && retry != failed.retry.as_ref();
    // The member works with that pod after all, or it did not work with the proven pod either.
    let is_refuted = observed.member(&failed.member).is_some_and(|member| {
        let reason = member.record.spec.leaving.as_ref().map(|leaving| leaving.reason);
        let was_broken = matches!(reason, Some(LeavingReason::Lost | LeavingReason::DataLost));
        (member.is_healthy() && desired.runs_declared_pod(member)) || (was_broken && !failed.replaces_members)
    });
    desired.is_declared(&failed.pod_hash) && !is_retried && !is_refuted
}

fn failure_on(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<FailedRollout> {
    let pod = member
        .pod
        .as_ref()
        .filter(|pod| desired.runs_declared_pod(member) && !pods::is_terminating(pod))?;
    let evidence = Evidence::of(observed, member);
    // A restarted member does not answer before it has a leader.
    let lacks_peers = evidence.runs
        && observed.member_list.is_err()
        && observed
            .staying()
            .any(|other| other.name() != member.name() && other.was_voter() && other.facts.is_err());
    if evidence.is_in_use() || lacks_peers || member.data_loss.is_some() {
        return None;
    }
    let mut patience = patience_seconds(observed);
    if member.was_voter() && pods::is_unschedulable_for(pod, &VOLUME_CONFLICTS) {
        patience = patience.min(VOLUME_CONFLICT_SECONDS);
    }
    // A process that runs without answering may still be loading a large database, like a learner.
    let has_failed = evidence.keeps_crashing() || evidence.has_failed_for(patience, member.facts.is_err());
    has_failed.then(|| FailedRollout {
        replaces_members: member.was_voter() && pods::why_unscheduled(pod).is_some(),
        ..failed(observed, desired, member, &member.why_unhealthy().unwrap_or_default())
    })
}

/// The record that the declared pod has failed on a member.
pub fn failed(observed: &Observed, desired: &DesiredState, member: &ObservedMember, why: &str) -> FailedRollout {
    FailedRollout {
        pod_hash: desired.pod_hash(&member.record),
        member: member.name().to_owned(),
        message: shortened(why),
        replaces_members: false,
        retry: observed.cluster.annotations().get(RETRY_ROLLOUT).cloned(),
    }
}

/// How long a pod gets to start, also if members are never replaced automatically.
pub fn patience_seconds(observed: &Observed) -> i64 {
    match observed.cluster.spec.repair.replace_after_seconds {
        0 => Repair::default().replace_after_seconds.into(),
        seconds => seconds.into(),
    }
}

pub fn problem(observed: &Observed, failed: &FailedRollout) -> Problem {
    let attempt: u64 = failed.retry.as_ref().and_then(|retry| retry.parse().ok()).unwrap_or(0);
    let message = format!(
        "the rollout has stopped, because {} did not start with the new configuration ({}). That member returns to the \
        last working pod. Correct the spec or the operator's settings, or try again: kubectl annotate --overwrite \
        etcdcluster {} {RETRY_ROLLOUT}={}",
        failed.member,
        failed.message,
        observed.names.cluster,
        attempt.wrapping_add(1)
    );
    Problem::new("RolloutFailed", message)
}

pub fn override_advice(observed: &Observed) -> String {
    format!(
        "If the new configuration is the remedy: kubectl patch etcdcluster {} --type merge -p '{}'",
        observed.names.cluster, r#"{"spec":{"repair":{"atTargetVersion":true}}}"#
    )
}
