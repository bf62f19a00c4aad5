//! Steps that are right for one cluster, but dangerous for many at the same time.

use super::updates::are_caused_by_operator;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;

/// Returns whether the step counts for the limit on disturbed clusters: it restarts a member, and nobody has asked for it.
pub fn disturbs(observed: &Observed, desired: &DesiredState, plan: &Plan) -> bool {
    let restarts = matches!(plan.step, Step::DeletePod { .. } | Step::MoveLeader { .. });
    restarts
        && plan.phase == Phase::Updating
        && observed.member_list.is_ok()
        && are_caused_by_operator(observed, desired)
}
