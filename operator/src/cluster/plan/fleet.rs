//! Steps that are right for one cluster, but dangerous for many at the same time.

use super::updates::are_caused_by_operator;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;

/// Replaces no member while many clusters are unhealthy.
pub fn hold_back(observed: &Observed, _: &DesiredState, plan: &Plan) -> Option<Plan> {
    let why = observed
        .fleet_trouble
        .as_ref()
        .filter(|_| plan.step.replaces_failed_member())?;
    Some(Plan::blocked(plan.phase, format!("{}; held back: {why}", plan.why)))
}

/// Returns whether the step counts for the limit on disturbed clusters: it restarts a member, and nobody has asked for it.
pub fn disturbs(observed: &Observed, desired: &DesiredState, plan: &Plan) -> bool {
    let restarts = matches!(plan.step, Step::DeletePod { .. } | Step::MoveLeader { .. });
    restarts
        && plan.phase == Phase::Updating
        && observed.member_list.is_ok()
        && are_caused_by_operator(observed, desired)
}
