//! Delays restarts that no change of the spec caused: a new operator release or new operator settings change how pods
//! are built. Such restarts may wait for a maintenance window or for a person's confirmation.

use jiff::SignedDuration;
use kube::ResourceExt;
use taffrail_crds::{GENERATION, MaintenanceWindow};

use super::roll::is_outdated;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cron::Timetable;
use crate::kube::pods;

/// The operator release that `spec.updates.confirmedRelease` must name.
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Returns whether all pending restarts are caused by the operator and none by the spec.
pub fn are_caused_by_operator(observed: &Observed, desired: &DesiredState) -> bool {
    let mut outdated = observed
        .members
        .iter()
        .filter(|member| is_outdated(desired, member))
        .peekable();
    // Pods of an earlier release were noted by the generation of the spec, which changes more often than they do.
    let is_unchanged = |member: &ObservedMember| {
        desired.has_proven_spec(&member.record) || generation_of(member) == observed.cluster.metadata.generation
    };
    desired.has_pending_rollout() && outdated.peek().is_some() && outdated.all(is_unchanged)
}

/// Returns what such restarts wait for. They delay nothing else.
pub fn wait(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let updates = observed.cluster.spec.updates.as_ref()?;
    if !are_caused_by_operator(observed, desired) {
        return None;
    }
    if updates
        .confirmed_release
        .as_deref()
        .is_some_and(|confirmed| confirmed != RELEASE)
    {
        let why = format!(
            "operator release {RELEASE} needs to restart all members, one at a time. Set spec.updates.confirmedRelease \
            to {RELEASE} to allow it"
        );
        return Some(Plan::new(Phase::Running, Step::Nothing, why));
    }
    let window = updates.window.as_ref()?;
    match is_open(window, observed.now) {
        Ok(true) => None,
        Ok(false) => {
            let why = format!(
                "operator release {RELEASE} will restart all members, one at a time, in the next maintenance window \
                ({})",
                window.schedule
            );
            Some(Plan::new(Phase::Running, Step::Nothing, why))
        }
        Err(error) => Some(Plan::blocked(Phase::Invalid, format!("spec.updates.window: {error}"))),
    }
}

fn is_open(window: &MaintenanceWindow, now: jiff::Timestamp) -> Result<bool, String> {
    let times = Timetable::new(&window.schedule, window.time_zone.as_deref()).map_err(|error| error.to_string())?;
    let length = SignedDuration::from_mins(window.duration_minutes.into());
    let earliest = now.checked_sub(length).map_err(|error| error.to_string())?;
    Ok(times.last(earliest, now).is_some())
}

/// The generation of the spec that a pod was last known to follow.
fn generation_of(member: &ObservedMember) -> Option<i64> {
    let pod = member.pod.as_ref()?;
    pod.annotations().get(GENERATION)?.parse().ok()
}

/// Stores the generation while the pod is up to date. If the pod is outdated later at the same generation, the operator
/// caused it.
pub fn note_generation(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let generation = observed.cluster.metadata.generation?;
    let is_behind = |member: &&ObservedMember| {
        generation_of(member) != Some(generation)
            && !is_outdated(desired, member)
            && member.pod.as_ref().is_some_and(|pod| !pods::is_terminating(pod))
    };
    let member = observed.members.iter().find(is_behind)?;
    let step = Step::RecordGeneration {
        pod: member.name().to_owned(),
        generation,
    };
    Some(Plan::new(
        Phase::Running,
        step,
        format!("{} is up to date with the spec", member.name()),
    ))
}
