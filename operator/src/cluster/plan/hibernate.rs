//! Hibernates a cluster with `replicas: 0`: all members stop, followers first, and keep their data.

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;

pub fn hibernate(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if desired.replicas > 0 {
        return None;
    }
    // The safety check would keep only that member running, which is too few to replace it.
    if let Some(member) = observed.staying().find(|member| member.is_losing_its_volume()) {
        let why = format!(
            "the volume claim of {} is being deleted, so its data would be lost when the member stops. Set \
            spec.replicas back to the previous value until the member has been replaced",
            member.name()
        );
        return Some(Plan::blocked(Phase::Invalid, why));
    }
    let is_awake = |member: &&ObservedMember| {
        member
            .pod
            .as_ref()
            .is_some_and(|pod| !pods::is_stranded(pod, observed.now))
    };
    let awake: Vec<&ObservedMember> = observed.members.iter().filter(is_awake).collect();
    let running = awake
        .iter()
        .filter(|member| member.pod.as_ref().is_some_and(|pod| !pods::is_terminating(pod)));
    let last = running.min_by_key(|member| (member.is_leader(), member.record.spec.serial));
    Some(match last {
        Some(member) => {
            let pod = member.pod.as_ref()?;
            let step = Step::DeletePod {
                pod: member.name().to_owned(),
                uid: pod.metadata.uid.clone()?,
            };
            Plan::new(
                Phase::Hibernated,
                step,
                format!("stopping {}, because spec.replicas is 0", member.name()),
            )
        }
        None if awake.is_empty() => Plan::new(
            Phase::Hibernated,
            Step::Nothing,
            "all members are stopped; their data are kept",
        ),
        None => Plan::wait(Phase::Hibernated, "waiting for pods to terminate"),
    })
}
