//! Decides the next step of a defragmentation, and its status. Pure.

use std::time::Duration;

use jiff::Timestamp;
use kube::ResourceExt;
use taffrail_crds::{
    ConditionType, DefragmentationPhase, DefragmentedMember, DefragmentingMember, EtcdDefragmentation,
    EtcdDefragmentationStatus,
};

use super::observe::ClusterView;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan as clusters;
use crate::cluster::plan::VoterHealth;
use crate::cluster::space::{DiskUsage, quota_bytes};
use crate::kube::conditions::{COMPLETE, set, stamp};
use crate::problem::Problem;
use taffrail_etcd_client::{AlarmKind, Endpoint, EtcdError, MemberList};

/// Interval to check whether an obstacle is gone.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);
/// Seconds for which an unreachable member is retried, in addition to twice its timeout.
const PATIENCE_SECONDS: i64 = 600;

/// Everything that the planner decides from.
pub struct DefragmentationState {
    pub task: EtcdDefragmentation,
    pub now: Timestamp,
    /// Another defragmentation of the same cluster that goes first.
    pub before: Option<String>,
    pub view: ClusterView,
}

#[derive(Clone, Debug, PartialEq)]
pub enum DefragmentationStep {
    /// The defragmentation is complete.
    Over,
    Wait(Duration),
    /// Only the status has changed. Plan again.
    GoOn,
    MoveLeader {
        from: Endpoint,
        to: u64,
        why: String,
    },
    Defragment {
        member: String,
        at: Endpoint,
    },
}

#[derive(Clone, Debug, PartialEq)]
pub struct DefragmentationPlan {
    /// Written before the step is applied.
    pub status: EtcdDefragmentationStatus,
    pub step: DefragmentationStep,
}

pub fn plan(state: &DefragmentationState) -> DefragmentationPlan {
    let status = state.task.status.clone().unwrap_or_default();
    if state.task.is_over() {
        return DefragmentationPlan {
            status,
            step: DefragmentationStep::Over,
        };
    }
    match check_cluster(state) {
        Err(problem) => waiting(state, status, &problem),
        Ok((cluster, member_list)) => ActiveTask {
            state,
            cluster,
            member_list,
            status,
        }
        .continue_task(),
    }
}

/// Returns the cluster, or a problem if defragmentation is not safe now.
fn check_cluster(state: &DefragmentationState) -> Result<(&Observed, &MemberList), Problem> {
    let name = &state.task.spec.cluster_ref.name;
    let cluster = match &state.view {
        ClusterView::Missing => {
            let message = format!("the EtcdCluster {name} does not exist in this namespace");
            return Err(Problem::new("ClusterMissing", message));
        }
        ClusterView::Unknown => {
            return Err(Problem::new(
                "ClusterNotObserved",
                format!("the operator has just started and has not observed {name} yet"),
            ));
        }
        ClusterView::Observed(cluster) => cluster,
    };
    if let Some(other) = &state.before {
        return Err(Problem::new(
            "Queued",
            format!("waiting for EtcdDefragmentation {other} to finish"),
        ));
    }
    let member_list = reachable(cluster)?;
    match changing(cluster, member_list).or_else(|| unhealthy(cluster, member_list)) {
        Some(problem) => Err(problem),
        None => Ok((cluster, member_list)),
    }
}

fn reachable(cluster: &Observed) -> Result<&MemberList, Problem> {
    if cluster.cluster.spec.paused {
        return Err(Problem::new(
            "ClusterPaused",
            "the EtcdCluster is paused (spec.paused is true)",
        ));
    }
    if cluster.cluster.spec.replicas == 0 {
        return Err(Problem::new(
            "ClusterHibernated",
            "the EtcdCluster is hibernated (spec.replicas is 0)",
        ));
    }
    let member_list = cluster.member_list.as_ref();
    member_list.map_err(|error| Problem::new("NoQuorum", format!("the cluster has no quorum: {error}")))
}

/// Returns a problem if the cluster's own controller is changing the cluster or is about to.
fn changing(cluster: &Observed, member_list: &MemberList) -> Option<Problem> {
    let object = &cluster.cluster;
    let status = object.status.clone().unwrap_or_default();
    let doing = status.doing.clone().unwrap_or_else(|| "the cluster is changing".into());
    if status.observed_generation != object.metadata.generation {
        return Some(Problem::new(
            "ClusterChanging",
            "the spec of the EtcdCluster has changed",
        ));
    }
    if status.has(ConditionType::Progressing) || status.has(ConditionType::QuorumLost) || status.upgrade.is_some() {
        return Some(Problem::new("ClusterChanging", doing));
    }
    let known = |id: u64| cluster.by_id(id).is_some();
    let moving = member_list.members.iter().any(|one| one.is_learner || !known(one.id));
    let leaving =
        cluster.members.iter().any(ObservedMember::is_leaving) || member_list.members.len() != cluster.members.len();
    (moving || leaving).then(|| Problem::new("ClusterChanging", "a member is being added or removed"))
}

fn unhealthy(cluster: &Observed, member_list: &MemberList) -> Option<Problem> {
    if cluster.alarms.iter().any(|alarm| alarm.kind == AlarmKind::Corrupt) {
        return Some(Problem::new(
            "MemberCorrupt",
            "the data of a member differ from the other members'",
        ));
    }
    let unhealthy = cluster
        .members
        .iter()
        .find_map(|member| Some(format!("{}: {}", member.name(), member.why_unhealthy()?)));
    if let Some(unhealthy) = unhealthy {
        return Some(Problem::new("MemberUnhealthy", unhealthy));
    }
    let leaderless = cluster.leader().is_none();
    let safe = VoterHealth::of(cluster, member_list).survives_restart(true);
    (leaderless || !safe).then(|| Problem::new("QuorumAtRisk", "too few members are healthy to interrupt one of them"))
}

fn waiting(
    state: &DefragmentationState,
    mut status: EtcdDefragmentationStatus,
    problem: &Problem,
) -> DefragmentationPlan {
    set_message(state, &mut status, problem.reason, &problem.message);
    DefragmentationPlan {
        status,
        step: DefragmentationStep::Wait(RETRY_INTERVAL),
    }
}

fn set_message(state: &DefragmentationState, status: &mut EtcdDefragmentationStatus, reason: &str, message: &str) {
    status.reason = Some(reason.into());
    status.message = Some(message.into());
    let done = status.phase == DefragmentationPhase::Succeeded;
    let at = (state.now, state.task.metadata.generation);
    set(&mut status.conditions, COMPLETE, done, (reason, message), at);
}

/// A defragmentation of a cluster that is ready for it.
struct ActiveTask<'a> {
    state: &'a DefragmentationState,
    cluster: &'a Observed,
    member_list: &'a MemberList,
    status: EtcdDefragmentationStatus,
}

impl ActiveTask<'_> {
    fn continue_task(mut self) -> DefragmentationPlan {
        self.status.phase = DefragmentationPhase::Running;
        self.status.started_at.get_or_insert_with(|| stamp(self.state.now));
        if let Some(current) = self.status.current.clone() {
            return match self.cluster.member(&current.name) {
                Some(member) => self.defragment(member),
                None => self.member_left(&current),
            };
        }
        for member in order(self.cluster) {
            if self.status.members.iter().any(|one| one.name == member.name()) {
                continue;
            }
            match self.skip_reason(member) {
                Some(skipped) => self.status.members.push(skipped),
                None => return self.begin(member),
            }
        }
        self.succeeded()
    }

    fn then(self, step: DefragmentationStep) -> DefragmentationPlan {
        DefragmentationPlan {
            status: self.status,
            step,
        }
    }

    fn set_message(&mut self, reason: &str, message: &str) {
        set_message(self.state, &mut self.status, reason, message);
    }

    fn skip_reason(&self, member: &ObservedMember) -> Option<DefragmentedMember> {
        let sizes = DiskUsage::of(member.facts.as_ref().ok()?);
        let thresholds = self.state.task.spec.only_if.as_ref()?;
        let skipped = sizes.why_not_worthwhile(thresholds, quota_bytes(&self.cluster.cluster.spec))?;
        Some(skipped_member(member.name(), sizes.allocated, skipped))
    }

    fn begin(mut self, member: &ObservedMember) -> DefragmentationPlan {
        if let Some(step) = self.transfer_leadership(member) {
            let message = format!(
                "transferring leadership from {} before it is defragmented",
                member.name()
            );
            self.set_message("MovingLeader", &message);
            return self.then(step);
        }
        self.status.current = Some(DefragmentingMember {
            name: member.name().into(),
            before_bytes: member.facts.as_ref().map_or(0, |facts| facts.db_size_bytes),
            started_at: stamp(self.state.now),
        });
        self.set_message("Defragmenting", member.name());
        self.then(DefragmentationStep::GoOn)
    }

    /// Defragments the member that the status names. An earlier operator may have done it already; repeating it does no
    /// harm.
    fn defragment(mut self, member: &ObservedMember) -> DefragmentationPlan {
        if let Some(step) = self.transfer_leadership(member) {
            return self.then(step);
        }
        let Some(at) = self.cluster.endpoint(member) else {
            let problem = Problem::new("MemberUnhealthy", "its pod has no address");
            return waiting(self.state, self.status, &problem);
        };
        self.set_message("Defragmenting", member.name());
        let member = member.name().into();
        self.then(DefragmentationStep::Defragment { member, at })
    }

    /// Transfers leadership before the leader is defragmented, because clients would wait for it. Impossible in a
    /// cluster of one.
    fn transfer_leadership(&self, member: &ObservedMember) -> Option<DefragmentationStep> {
        if !member.is_leader() {
            return None;
        }
        let plan = clusters::transfer_leadership(self.cluster, self.member_list, member)?;
        match plan.step {
            clusters::Step::MoveLeader { from, to } => Some(DefragmentationStep::MoveLeader {
                from,
                to,
                why: plan.why,
            }),
            _ => None,
        }
    }

    fn member_left(mut self, current: &DefragmentingMember) -> DefragmentationPlan {
        self.status.current = None;
        let skipped = "it was removed from the cluster".into();
        let member = skipped_member(&current.name, current.before_bytes, skipped);
        self.status.members.push(member);
        self.set_message("MemberRemoved", &current.name);
        self.then(DefragmentationStep::GoOn)
    }

    fn succeeded(mut self) -> DefragmentationPlan {
        let status = &mut self.status;
        status.phase = DefragmentationPhase::Succeeded;
        status.completed_at = Some(stamp(self.state.now));
        let skipped = status.members.iter().filter(|one| one.skipped.is_some()).count();
        let message = format!(
            "freed {} bytes on {} members, skipped {skipped}",
            status.reclaimed_bytes,
            status.members.len() - skipped
        );
        self.set_message("Defragmented", &message);
        self.then(DefragmentationStep::Over)
    }
}

fn skipped_member(name: &str, bytes: i64, why: String) -> DefragmentedMember {
    DefragmentedMember {
        name: name.into(),
        before_bytes: bytes,
        after_bytes: bytes,
        skipped: Some(why),
        ..DefragmentedMember::default()
    }
}

/// Members in order of their serial numbers, the leader last.
fn order(cluster: &Observed) -> Vec<&ObservedMember> {
    let mut all: Vec<&ObservedMember> = cluster.members.iter().collect();
    all.sort_by_key(|member| (member.is_leader(), member.record.spec.serial));
    all
}

/// Result of a member: its size afterwards, or an error.
pub struct DefragmentationResult {
    pub began: Timestamp,
    pub ended: Timestamp,
    pub after_bytes: Result<i64, EtcdError>,
}

/// Returns the status after a member was defragmented. None means to retry once the member answers.
pub fn after(
    state: &DefragmentationState,
    planned: &EtcdDefragmentationStatus,
    outcome: DefragmentationResult,
) -> Option<EtcdDefragmentationStatus> {
    let DefragmentationResult {
        began,
        ended,
        after_bytes,
    } = outcome;
    let mut status = planned.clone();
    let current = status.current.take()?;
    let took_seconds = ended.as_second() - began.as_second();
    let mut member = DefragmentedMember {
        name: current.name.clone(),
        before_bytes: current.before_bytes,
        after_bytes: current.before_bytes,
        took_seconds,
        ..DefragmentedMember::default()
    };
    match after_bytes {
        Ok(bytes) => {
            member.after_bytes = bytes;
            status.reclaimed_bytes += (current.before_bytes - bytes).max(0);
            status.members.push(member);
        }
        Err(error) if is_temporary(&error) && !has_timed_out(state, &current, ended) => return None,
        Err(error) => {
            let message = format!("{}: {error}", current.name);
            member.error = Some(error.to_string());
            status.members.push(member);
            status.phase = DefragmentationPhase::Failed;
            status.completed_at = Some(stamp(ended));
            set_message(state, &mut status, "MemberFailed", &message);
        }
    }
    Some(status)
}

/// Returns whether the error is temporary: the connection failed, or the member has no leader.
fn is_temporary(error: &EtcdError) -> bool {
    matches!(
        error,
        EtcdError::Unreachable(_) | EtcdError::NoQuorum(_) | EtcdError::Tls(_)
    )
}

fn has_timed_out(state: &DefragmentationState, current: &DefragmentingMember, now: Timestamp) -> bool {
    let since = current.started_at.parse().unwrap_or(now);
    now.as_second() - since.as_second() > PATIENCE_SECONDS + 2 * state.task.spec.timeout_seconds
}

/// Returns the defragmentation that goes first: one that has started, otherwise the oldest, and by name among equals.
pub fn first_of<'a>(all: &'a [EtcdDefragmentation], cluster: &str) -> Option<&'a EtcdDefragmentation> {
    let open = all
        .iter()
        .filter(|one| one.spec.cluster_ref.name == cluster && !one.is_over())
        .filter(|one| one.metadata.deletion_timestamp.is_none());
    let idle = |one: &EtcdDefragmentation| one.status.as_ref().is_none_or(|status| status.current.is_none());
    open.min_by_key(|one| (idle(one), one.creation_timestamp(), one.name_any()))
}
