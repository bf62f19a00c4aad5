//! Restarts members one at a time to roll out changes: followers first, the leader last, after it has transferred
//! leadership.

use kube::ResourceExt;
use taffrail_crds::RETRY_ROLLOUT;

use super::leave::after_transfer;
use super::{Phase, Plan, Step, downgrade, invalid, updates};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::resources::FORCE_NEW_CLUSTER;
use crate::kube::pods;

/// Returns whether the member's pod was created from another configuration than the current one.
pub fn is_outdated(desired: &DesiredState, member: &ObservedMember) -> bool {
    member.pod.as_ref().is_some_and(|pod| {
        !desired.runs_declared_pod(member)
            || pods::has_flag(pod, FORCE_NEW_CLUSTER) != member.record.spec.force_new_cluster
    })
}

pub fn restart(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let is_waiting = updates::wait(observed, desired).is_some();
    let is_due = |member: &ObservedMember| is_outdated(desired, member) && !is_waiting;
    let behind = observed
        .staying()
        .filter(|member| is_due(member) || observed.must_restart_for_ca(member));
    let first_serial = first_serial(observed);
    let next = behind.min_by_key(|member| {
        (
            !member.is_healthy(),
            member.is_losing_its_volume(),
            desired.rollout.failed.is_some() && !observed.must_restart_for_ca(member),
            member.is_leader(),
            Some(member.record.spec.serial) < first_serial,
            member.record.spec.serial,
        )
    })?;
    if let Some(problem) = desired.blocks_roll.as_ref().or(observed.blocked_pods.as_ref()) {
        return Some(invalid(problem));
    }
    // An additional member could take the node that a restart frees.
    let is_replacing = observed.members.len() > desired.replicas || desired.replaces_outdated_members();
    if is_replacing || downgrade::prepare(observed, desired).is_some() {
        return None;
    }
    if let Some(why) = next.why_unhealthy() {
        return Some(Plan::wait(
            Phase::Updating,
            format!("the rollout waits, because {} is unhealthy: {why}", next.name()),
        ));
    }
    // A rotation does not begin a rollout that waits or has failed.
    let is_held = is_waiting || desired.rollout.failed.is_some();
    let restart = if is_held && observed.must_restart_for_ca(next) {
        restart_pod(Phase::Repairing, next, "it has to trust another CA")
    } else {
        restart_pod(Phase::Updating, next, "its configuration has changed")
    };
    Some(after_transfer(observed, desired, next, restart?))
}

/// Each retry of a rollout begins with the next member. The order can matter: an old pod's anti-affinity may block the
/// node that another member needs.
fn first_serial(observed: &Observed) -> Option<i64> {
    let attempt: usize = observed.cluster.annotations().get(RETRY_ROLLOUT)?.parse().ok()?;
    let first = observed.members.get(attempt.checked_rem(observed.members.len())?)?;
    Some(first.record.spec.serial)
}

/// Deletes the pod, so that it is recreated. In the phase `Updating` it gets the declared configuration.
pub fn restart_pod(phase: Phase, member: &ObservedMember, why: &str) -> Option<Plan> {
    let step = Step::DeletePod {
        pod: member.name().to_owned(),
        uid: member.pod.as_ref()?.metadata.uid.clone()?,
    };
    Some(Plan::new(phase, step, format!("restarting {}: {why}", member.name())))
}

impl Observed {
    fn must_restart_for_ca(&self, member: &ObservedMember) -> bool {
        self.needs_restart_for_ca.iter().any(|name| name == member.name())
    }
}
