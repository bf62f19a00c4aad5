//! Rolls a running cluster back to a backup, after a person has confirmed the loss of newer data.
//!
//! All members stop, all EtcdMembers are deleted and all volumes are kept for people. Then a new first member
//! bootstraps the cluster with the backup's data. The old volumes are never written to.

use kube::ResourceExt;
use taffrail_crds::{
    ConditionType, EtcdRollback, LeavingReason, ROLL_BACK_REQUEST, RestoreStatus, RollBackPhase, RollBackStatus,
};

use super::repair::start_removal;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::backup_check::BackupCheck;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;

/// Starts a roll-back if one was requested, or continues one in progress.
pub fn advance(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let under_way = observed
        .cluster
        .status
        .as_ref()
        .and_then(|status| status.roll_back.as_ref());
    match under_way.filter(|one| one.phase != RollBackPhase::Done) {
        Some(roll_back) => Some(next(observed, desired, roll_back)),
        None => start(observed),
    }
}

/// Starts only if the whole backup was read, so that a running cluster is not stopped for one that is damaged or missing.
fn start(observed: &Observed) -> Option<Plan> {
    let request = observed.confirmed_rollback()?;
    observed.cluster_id()?;
    if observed.must_save_volumes_first() {
        return None;
    }
    let chosen = observed.restore_source.as_ref()?.as_ref().ok()?;
    match &observed.backup_check {
        BackupCheck::Passed(_) => {}
        BackupCheck::None => {
            let why = format!("checking {} before the cluster is rolled back to it", chosen.source());
            return Some(Plan::new(
                Phase::Running,
                Step::CheckBackup(Box::new(chosen.clone())),
                why,
            ));
        }
        BackupCheck::Outdated(pod) => {
            let (pod, uid) = (pod.name_any(), pod.uid()?);
            let why = "the last check of the backup is outdated";
            return Some(Plan::new(Phase::Running, Step::DeletePod { pod, uid }, why));
        }
        // The cluster runs on in the meantime.
        BackupCheck::Running | BackupCheck::Failed { .. } => return None,
    }
    let step = first_step(observed, request, RollBackPhase::Stopping, chosen.clone());
    let why = format!("rolling the cluster back to {}", request.spec.source());
    Some(Plan::new(Phase::Restoring, step, why))
}

/// Returns the step that stores a request and its backup in the cluster's status.
pub fn first_step(observed: &Observed, request: &EtcdRollback, phase: RollBackPhase, chosen: RestoreStatus) -> Step {
    let roll_back = RollBackStatus {
        phase,
        to: request.spec.source(),
        object_uid: request.uid(),
        until: request.spec.until.as_ref().map(ToString::to_string),
        request: request.annotations().get(ROLL_BACK_REQUEST).cloned(),
        started_at: observed.now.to_string(),
        finished_at: (phase == RollBackPhase::Done).then(|| observed.now.to_string()),
    };
    Step::RollBack {
        roll_back,
        restore: Some(Box::new(chosen)),
    }
}

impl Observed {
    /// Returns whether a deleted volume claim would disappear with its pod, although the old data are to be kept. Such
    /// members are replaced before a rollback, unless the quorum for that is lost.
    pub fn must_save_volumes_first(&self) -> bool {
        let is_quorum_lost = self.member_list.is_err() && self.cluster.has(ConditionType::QuorumLost);
        !is_quorum_lost && self.members.iter().any(ObservedMember::is_losing_its_volume)
    }
}

fn next(observed: &Observed, desired: &DesiredState, roll_back: &RollBackStatus) -> Plan {
    match roll_back.phase {
        RollBackPhase::Stopping => stop(observed, roll_back),
        RollBackPhase::KeepingAside => keep_aside(observed, desired, roll_back),
        RollBackPhase::Done => Plan::wait(Phase::Restoring, "done"),
    }
}

fn stop(observed: &Observed, roll_back: &RollBackStatus) -> Plan {
    let pods = || {
        let all = observed.members.iter();
        all.filter_map(|member| Some((member.name(), member.pod.as_ref()?)))
    };
    if let Some((name, pod)) = pods().find(|(_, pod)| !pods::is_terminating(pod)) {
        let (pod, uid) = (name.to_owned(), pod.uid().unwrap_or_default());
        return Plan::new(
            Phase::Restoring,
            Step::DeletePod { pod, uid },
            format!("stopping {name} for the roll-back"),
        );
    }
    match pods().find(|(_, pod)| !pods::is_stranded(pod, observed.now)) {
        Some((name, _)) => Plan::wait(Phase::Restoring, format!("waiting for the pod of {name} to terminate")),
        None => next_phase(
            observed,
            roll_back,
            RollBackPhase::KeepingAside,
            "all members have stopped",
        ),
    }
}

fn keep_aside(observed: &Observed, desired: &DesiredState, roll_back: &RollBackStatus) -> Plan {
    // A member that is leaving for another reason would wait for etcd's member list, which nobody can change any more.
    let is_rolled_back = |member: &ObservedMember| {
        let leaving = member.record.spec.leaving.as_ref();
        leaving.is_some_and(|leaving| leaving.reason == LeavingReason::RolledBack)
    };
    if let Some(member) = observed.members.iter().find(|member| !is_rolled_back(member)) {
        let message = format!("the cluster is being rolled back to {}", roll_back.to);
        return start_removal(Phase::Restoring, member, LeavingReason::RolledBack, &message);
    }
    if let Some(plan) = super::leave::finish(observed, desired) {
        return plan;
    }
    // Otherwise a member would be recreated from this volume, with the old data.
    if let Some(claim) = observed
        .orphans
        .iter()
        .find(|claim| claim.metadata.deletion_timestamp.is_none())
    {
        let (claim, reason) = (claim.name_any(), format!("{:?}", LeavingReason::RolledBack));
        let why = format!("retaining {claim}, whose EtcdMember was deleted");
        return Plan::new(Phase::Restoring, Step::RetainVolume { claim, reason }, why);
    }
    // Without the stored backup the cluster would be bootstrapped empty.
    match observed.restore_status() {
        Some(_) => next_phase(
            observed,
            roll_back,
            RollBackPhase::Done,
            "the old volumes are kept aside",
        ),
        None => Plan::blocked(
            Phase::Restoring,
            "the roll-back cannot continue, because status.restore no longer names the backup",
        ),
    }
}

fn next_phase(observed: &Observed, roll_back: &RollBackStatus, phase: RollBackPhase, why: &str) -> Plan {
    let roll_back = RollBackStatus {
        phase,
        finished_at: (phase == RollBackPhase::Done).then(|| observed.now.to_string()),
        ..roll_back.clone()
    };
    let step = Step::RollBack {
        roll_back,
        restore: None,
    };
    Plan::new(Phase::Restoring, step, why)
}
