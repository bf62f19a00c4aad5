//! Handles pods that carry a member's labels but are no members.

use kube::ResourceExt;

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::kube::pods;

/// Removes the cluster label from such a pod: Services would send clients to it, and the disruption budget would count
/// it as a voter. The pod belongs to somebody else, so nothing else about it changes.
pub fn disown_stray_pod(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let stray = observed.strays.iter().find(|pod| !pods::is_terminating(pod))?;
    let pod = stray.name_any();
    let why = format!("removing the cluster label from pod {pod}, which is not a member of this cluster");
    Some(Plan::new(Phase::Repairing, Step::ReleasePod { pod }, why))
}
