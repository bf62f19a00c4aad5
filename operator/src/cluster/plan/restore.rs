//! Bootstraps a cluster from a backup or a running cluster: the data is restored to the first member's volume before
//! the member starts.
//!
//! The chosen backup is stored in the status first, so that a newer backup of a schedule does not change a restore in
//! progress. No member starts on a volume while it is being restored, and a volume is restored only once.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use taffrail_crds::{LeavingReason, RestorePhase, RestoreStatus, RollBackPhase};

use super::repair::start_removal;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use crate::names::volume_claim;
use crate::work::result::{self, failure, is_filled};

/// This delay doubles with each failure, beginning with the first, up to the maximum: a restore is often needed while
/// the object store is down as well.
const PAUSE_SECONDS: i64 = 10;
const PAUSE_SECONDS_MAX: i64 = 300;

/// Restores the first member's volume if that is still to be done.
pub fn restore_first_volume(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    if observed.cluster_id().is_some() || desired.replicas == 0 {
        return None;
    }
    let Some(restore) = observed.restore_status() else {
        return decide(observed);
    };
    if restore.phase == RestorePhase::Failed {
        return Some(
            new_attempt(observed, restore).unwrap_or_else(|| Plan::blocked(Phase::Restoring, failure_text(restore))),
        );
    }
    // Once a volume has the data, a newer choice would only make the status wrong.
    let is_restored = observed
        .members
        .iter()
        .any(|member| member.record.spec.restored_from.is_some());
    if restore.failures > 0
        && observed.restore_pod.is_none()
        && !is_restored
        && let Some(plan) = new_attempt(observed, restore)
    {
        return Some(plan);
    }
    let first = observed.members.iter().find(|member| !member.is_leaving())?;
    if !first.has_its_data() && !first.was_listed() {
        let why = "its volume claim was deleted before it started, so the restore is repeated for a new member";
        return Some(start_removal(Phase::Restoring, first, LeavingReason::DataLost, why));
    }
    if let Some(key) = &first.record.spec.restored_from {
        // The restore is recorded in the EtcdMember, but the operator stopped before it updated the cluster's status.
        let is_status_outdated = restore.phase == RestorePhase::Restoring && *key == restore.source();
        return if is_status_outdated {
            Some(record_result(first, restore))
        } else {
            clear(observed)
        };
    }
    if let Some(pod) = observed
        .restore_pod
        .as_ref()
        .filter(|pod| is_stuck_and_outdated(desired, pod))
    {
        return delete(pod, "the restore pod does not start, and the configuration has changed");
    }
    // The volume must exist and be recorded first.
    (first.record.spec.volume_uid.is_some() && first.has_its_data()).then(|| run_restore(observed, restore, first))
}

fn is_stuck_and_outdated(desired: &DesiredState, pod: &Pod) -> bool {
    let mut steps = pod
        .status
        .iter()
        .flat_map(|status| status.init_container_statuses.iter().flatten());
    let is_working = steps.any(|step| step.state.as_ref().is_some_and(|state| state.running.is_some()));
    // Pods of earlier releases have no hash.
    let is_outdated = match pods::hash_of(pod) {
        "" => pods::why_unscheduled(pod).is_some(),
        hash => !desired.is_declared(hash),
    };
    is_outdated && pods::phase(pod) == "Pending" && !is_working && !pods::is_terminating(pod)
}

/// Returns advice for a restored member that keeps crashing. A person decides, because the cause may be its
/// configuration, and its volume may be the last copy of the backup.
pub fn how_to_repeat(observed: &Observed) -> Option<String> {
    let first = observed
        .members
        .first()
        .filter(|first| first.record.spec.restored_from.is_some())?;
    let (claim, pod) = (volume_claim(first.name()), first.name());
    (observed.cluster_id().is_none() && first.has_lost_its_data(observed)).then(|| {
        format!(". If its volume has lost the restored data, repeat the restore: kubectl delete pvc/{claim} pod/{pod}")
    })
}

/// Chooses the backup. No member is created before there is one.
fn decide(observed: &Observed) -> Option<Plan> {
    observed.cluster.spec.bootstrap.as_ref()?.initial_data()?;
    Some(match &observed.restore_source {
        Some(Ok(chosen)) => {
            let why = format!("restoring {}", chosen.source());
            Plan::new(Phase::Restoring, Step::Restore(Box::new(chosen.clone())), why)
        }
        Some(Err(problem)) => Plan::blocked(Phase::Restoring, format!("{}: {}", problem.reason, problem.message)),
        None => Plan::wait(Phase::Restoring, "looking up the backup"),
    })
}

/// Returns a new attempt if another source was chosen, if a person requests it, or if the spec has changed since a final
/// failure. Such a change may be the remedy, whatever it is.
fn new_attempt(observed: &Observed, failed: &RestoreStatus) -> Option<Plan> {
    let chosen = observed.restore_source.as_ref().and_then(|source| source.as_ref().ok());
    let is_new = |chosen: &&RestoreStatus| {
        observed.confirmed_rollback().is_some() || (!chosen.roll_back && !is_same(chosen, failed))
    };
    let may_help =
        failed.phase == RestorePhase::Failed && failed.failed_generation != observed.cluster.metadata.generation;
    let again = RestoreStatus {
        phase: RestorePhase::Restoring,
        failures: 0,
        reason: None,
        message: None,
        ..failed.clone()
    };
    let request = observed.confirmed_rollback().filter(|_| chosen.is_some());
    let chosen = chosen.filter(is_new).or(may_help.then_some(&again))?;
    let why = match is_same(chosen, failed) {
        true => format!("trying {} again", chosen.source()),
        false => format!("trying {} instead", chosen.source()),
    };
    let chosen = RestoreStatus {
        // Keep this: the pod that still exists belongs to the last attempt.
        failed_at: failed.failed_at.clone(),
        ..chosen.clone()
    };
    let step = match request {
        // The old members are already gone.
        Some(request) => super::roll_back::first_step(observed, request, RollBackPhase::Done, chosen),
        None => Step::Restore(Box::new(chosen)),
    };
    Some(Plan::new(Phase::Restoring, step, why))
}

/// Returns whether both restore the same data in the same way.
fn is_same(chosen: &RestoreStatus, failed: &RestoreStatus) -> bool {
    let plain = |status: &RestoreStatus| {
        let from = (
            status.object.clone(),
            status.folder.clone(),
            status.cluster.clone(),
            status.until.clone(),
        );
        (from, status.pod.clone(), status.artifact.clone())
    };
    plain(chosen) == plain(failed)
}

fn failure_text(failed: &RestoreStatus) -> String {
    let (reason, message) = (failed.reason.as_deref(), failed.message.as_deref());
    format!(
        "{}: {}",
        reason.unwrap_or("Failed"),
        message.unwrap_or("the restore failed")
    )
}

fn run_restore(observed: &Observed, restore: &RestoreStatus, first: &ObservedMember) -> Plan {
    let member = first.name().to_owned();
    let Some(pod) = &observed.restore_pod else {
        if let Some(again) = next_attempt(observed.now, restore) {
            return Plan::wait(
                Phase::Restoring,
                format!("retrying at {again}: {}", failure_text(restore)),
            );
        }
        let why = format!("restoring {} to the volume of {member}", restore.source());
        return Plan::new(Phase::Restoring, Step::RestoreVolume { member }, why);
    };
    match result::phase(pod) {
        _ if pods::is_terminating(pod) => {
            Plan::wait(Phase::Restoring, "waiting for the pod of the last attempt to terminate")
        }
        "Succeeded" => record_result(first, restore),
        // An earlier attempt had already completed the volume, but the operator did not record it.
        "Failed" if is_filled(pod) => record_result(first, restore),
        "Failed" => record_failure(observed, restore, pod),
        _ => Plan::wait(Phase::Restoring, progress_text(restore, pod)),
    }
}

fn record_result(first: &ObservedMember, restore: &RestoreStatus) -> Plan {
    let step = Step::CompleteRestore {
        member: first.name().to_owned(),
        key: restore.source(),
    };
    Plan::new(
        Phase::Restoring,
        step,
        "the data was restored to the first member's volume",
    )
}

/// Records the failure of a restore pod once, then deletes the pod.
fn record_failure(observed: &Observed, restore: &RestoreStatus, pod: &Pod) -> Plan {
    let failed_at = pods::ended_at(pod).unwrap_or(observed.now).to_string();
    if restore.failed_at.as_ref() == Some(&failed_at) {
        return delete(pod, "the restore failed; deleting its pod before the next attempt")
            .unwrap_or_else(|| Plan::wait(Phase::Restoring, ""));
    }
    let why = failure(pod);
    let failures = restore.failures + 1;
    let noted = RestoreStatus {
        phase: if why.permanent {
            RestorePhase::Failed
        } else {
            RestorePhase::Restoring
        },
        failures,
        failed_generation: observed.cluster.metadata.generation,
        failed_at: Some(failed_at),
        reason: Some(why.reason),
        message: Some(why.message),
        ..restore.clone()
    };
    let text = failure_text(&noted);
    Plan::new(Phase::Restoring, Step::Restore(Box::new(noted)), text)
}

/// Returns the time of the next attempt if it is in the future.
fn next_attempt(now: Timestamp, restore: &RestoreStatus) -> Option<Timestamp> {
    let failed_at: Timestamp = restore.failed_at.as_deref()?.parse().ok()?;
    let pause = (PAUSE_SECONDS << restore.failures.clamp(1, 10)).min(PAUSE_SECONDS_MAX);
    let again = failed_at.checked_add(SignedDuration::from_secs(pause)).ok()?;
    (again > now).then_some(again)
}

fn progress_text(restore: &RestoreStatus, pod: &Pod) -> String {
    let status = pod.status.as_ref();
    let all = status.and_then(|status| status.init_container_statuses.as_ref());
    let runs = |one: &&k8s_openapi::api::core::v1::ContainerStatus| {
        one.state.as_ref().is_some_and(|state| state.running.is_some())
    };
    let running = all.into_iter().flatten().find(runs).map(|one| one.name.as_str());
    match running {
        Some("fetch") => format!("downloading and verifying {}", restore.source()),
        Some(_) => format!("restoring {}", restore.source()),
        None => format!("waiting for the restore pod: {}", result::why_not_working(pod)),
    }
}

/// Deletes the restore pod after its result has been recorded.
fn clear(observed: &Observed) -> Option<Plan> {
    let pod = observed.restore_pod.as_ref().filter(|pod| !pods::is_terminating(pod))?;
    delete(pod, "deleting the restore pod, which has finished")
}

fn delete(pod: &Pod, why: &str) -> Option<Plan> {
    let step = Step::DeletePod {
        pod: pod.metadata.name.clone()?,
        uid: pod.metadata.uid.clone()?,
    };
    Some(Plan::new(Phase::Restoring, step, why))
}

impl Observed {
    pub fn restore_status(&self) -> Option<&RestoreStatus> {
        self.cluster.status.as_ref()?.restore.as_ref()
    }
}
