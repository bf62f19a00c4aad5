//! Takes over a running cluster while its clients go on.
//!
//! A pod runs `taffrail adopt`. It copies every change of the old cluster, and serves the clients of the Service
//! `NAME-client`, first with the old cluster and after the switch with this one. Then the Service leads to the members.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use taffrail_crds::{AdoptionPhase, AdoptionStatus, SWITCH, SwitchMode};

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::kube::pods;

/// With so few missing revisions, the clients can be moved.
const LEVEL_REVISIONS: i64 = 100;
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// After the switch, all nodes must learn first that the Service leads to the members.
const SERVICE_SECONDS: i64 = 20;

/// Before the first member starts, the pod must run: it renews the leases of the snapshot, some of which last for
/// seconds only.
pub fn prepare(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let adoption = observed.adoption.as_ref()?;
    if observed.cluster_id().is_some() || observed.blocked_pods.is_some() {
        return None;
    }
    let Some(pod) = &observed.adopter else {
        return Some(start());
    };
    let is_starting = observed.members.iter().all(|member| member.pod.is_none());
    let why = adoption.error.as_ref().filter(|_| is_starting)?;
    Some(Plan::wait(
        Phase::Adopting,
        format!("waiting for the pod {}: {why}", pod.name_any()),
    ))
}

/// Restarts the pod if it is gone, moves the clients, and deletes the pod once the Service leads to the members.
pub fn advance(observed: &Observed, _: &DesiredState) -> Option<Plan> {
    let adoption = observed.adoption.as_ref()?;
    let is_switched = adoption.phase == AdoptionPhase::Switched;
    let Some(pod) = &observed.adopter else {
        return (!is_switched).then(start);
    };
    if pods::is_terminating(pod) {
        return None;
    }
    if is_switched && !is_service_moved(observed, adoption) {
        let why = "the clients use this cluster; waiting until the Service leads to its members";
        return Some(Plan::wait(Phase::Adopting, why));
    }
    if is_switched || pods::has_ended(pod) {
        let why = if is_switched {
            "the Service leads to the members"
        } else {
            "the pod that copies changes has ended"
        };
        return delete(pod, why);
    }
    let must_move = wants_switch(observed) && !pod.annotations().contains_key(SWITCH);
    must_move.then(|| {
        let step = Step::MoveClients { pod: pod.name_any() };
        Plan::new(Phase::Adopting, step, "the clients may be moved to this cluster")
    })
}

fn start() -> Plan {
    let why = "starting the pod that copies the changes of the old cluster";
    Plan::new(Phase::Adopting, Step::StartAdoption, why)
}

fn delete(pod: &Pod, why: &str) -> Option<Plan> {
    let step = Step::DeletePod {
        pod: pod.name_any(),
        uid: pod.uid()?,
    };
    Some(Plan::new(Phase::Adopting, step, why))
}

fn is_service_moved(observed: &Observed, adoption: &AdoptionStatus) -> bool {
    let switched_at: Option<Timestamp> = adoption.switched_at.as_deref().and_then(|at| at.parse().ok());
    switched_at.is_none_or(|at| observed.now.as_second() >= at.as_second() + SERVICE_SECONDS)
}

fn wants_switch(observed: &Observed) -> bool {
    let bootstrap = observed.cluster.spec.bootstrap.as_ref();
    let adopt = bootstrap.and_then(|bootstrap| bootstrap.adopt.as_ref());
    adopt.is_some_and(|adopt| adopt.switch == SwitchMode::Automatic)
}

/// Nothing is to be done while changes are copied, except to show the progress.
pub fn wait(observed: &Observed) -> Plan {
    Plan::new(Phase::Adopting, Step::Wait(POLL_INTERVAL), describe(observed).1)
}

/// Returns a reason in one word, and a text for users.
pub fn describe(observed: &Observed) -> (&'static str, String) {
    let adoption = observed.adoption.clone().unwrap_or_default();
    let behind = adoption.revisions_behind;
    if adoption.phase != AdoptionPhase::Switched
        && let Some(error) = adoption.error
    {
        return ("Retrying", error);
    }
    match adoption.phase {
        AdoptionPhase::Switched => ("Switched", "the clients use this cluster".into()),
        AdoptionPhase::Starting => (
            "Starting",
            "this cluster is being created from a snapshot of the old one".into(),
        ),
        AdoptionPhase::Copying if behind > LEVEL_REVISIONS => {
            let left = adoption.seconds_left;
            let left = left.map_or_else(|| "level later".into(), |seconds| format!("level in {seconds} s"));
            let rate = adoption.revisions_per_second;
            let message = format!("{behind} revisions behind the old cluster, copying {rate} per second, {left}");
            ("Copying", message)
        }
        AdoptionPhase::Copying if wants_switch(observed) => ("Switching", "moving the clients to this cluster".into()),
        AdoptionPhase::Copying => (
            "Level",
            format!(
                "this cluster has all data. Once all clients use the Service {}, set spec.bootstrap.adopt.switch to \
                 Automatic",
                observed.names.client_service()
            ),
        ),
    }
}
