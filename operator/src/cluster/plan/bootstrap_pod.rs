//! Replaces the pod that bootstrapped the cluster, because it would bootstrap another one if its disk came back empty.
//!
//! In a new cluster this happens before the pod gets clients. A pod of an earlier release is restarted as soon as the
//! quorum allows it, with its present configuration and without waiting for a maintenance window.

use kube::ResourceExt;

use super::leave::after_transfer;
use super::{Plan, Step, VOTER};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;

pub fn replace(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    observed.cluster_id()?;
    let member = observed.members.iter().find(|member| member.can_bootstrap())?;
    let pod = member.pod.as_ref().filter(|pod| !pods::is_terminating(pod))?;
    if member.id().is_none() && Evidence::of(observed, member).is_in_use() {
        return None;
    }
    let step = Step::DeletePod {
        pod: pod.name_any(),
        uid: pod.uid()?,
    };
    let why = format!(
        "restarting {} without --initial-cluster-state=new, so that it cannot bootstrap another cluster",
        member.name()
    );
    let restart = Plan::new(super::join::phase(observed), step, why);
    Some(after_transfer(observed, desired, member, restart))
}

impl ObservedMember {
    /// Returns whether the member's pod would bootstrap a cluster on an empty volume.
    pub fn can_bootstrap(&self) -> bool {
        self.pod
            .as_ref()
            .is_some_and(|pod| pods::has_flag(pod, "--initial-cluster-state=new"))
    }

    /// Returns whether the member runs in the pod that bootstraps the cluster, and has had no clients.
    pub fn awaits_first_restart(&self) -> bool {
        self.can_bootstrap() && self.pod.as_ref().is_some_and(|pod| pods::role_of(pod) != VOTER)
    }
}

impl Observed {
    /// Returns whether the first member has yet to serve clients.
    pub fn is_bootstrapping(&self) -> bool {
        let is_starting = |first: &ObservedMember| {
            let is_new = first
                .record
                .status
                .as_ref()
                .is_some_and(|status| status.first_healthy.is_none());
            first.awaits_first_restart() || (first.record.spec.seed && is_new && !first.is_healthy())
        };
        self.cluster_id().is_none() || matches!(&self.members[..], [first] if is_starting(first))
    }
}
