//! When a member may stop, and when the member list may change.

use taffrail_crds::LeavingReason;
use taffrail_etcd_client::{AlarmKind, ListedMember};

use super::{Verdict, agreed_list, history, require};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::{VoterHealth, majority, must_be_replaced, waits_for_room};
use crate::cluster::rollout;
use crate::problem::Problem;

/// `is_restart`: the member's next pod will have the declared configuration.
pub fn stop(observed: &Observed, desired: &DesiredState, member: &ObservedMember, is_restart: bool) -> Verdict {
    let (name, spec) = (member.name(), &observed.cluster.spec);
    let is_no_voter = agreed_list(observed).is_ok_and(|list| {
        list.find(&member.record.spec.peer_url)
            .is_none_or(|listed| listed.is_learner)
    });
    let is_given_up =
        observed.is_rolling_back() || observed.recovery().is_some_and(|recovery| recovery.survivor != name);
    if is_no_voter || is_given_up || history::has_never_served(observed, member) {
        return Ok(());
    }
    require(
        !member.is_losing_its_volume(),
        "DataNotReplicated",
        format!(
            "the volume claim of {name} is being deleted, so its data would be lost with its pod. It has to be replaced first"
        ),
    )?;
    if spec.replicas == 0 || observed.recovery().is_some() {
        return Ok(());
    }
    let is_unproven = (is_restart || desired.gets_declared_pod(member)) && desired.has_pending_rollout();
    let evidence = Evidence::of(observed, member);
    if !evidence.is_in_use() {
        // A restarted member does not answer before it has a leader.
        let may_await_peers = evidence.runs && observed.members.len() > 1;
        let is_needed = (member.facts.is_ok() || may_await_peers) && observed.member_list.is_err();
        return require(
            !(is_needed && is_unproven) || spec.repair.at_target_version,
            "UnprovenConfiguration",
            format!(
                "{name} is needed for a quorum and may not start again. {}",
                rollout::override_advice(observed)
            ),
        );
    }
    let health = VoterHealth::of(observed, agreed_list(observed)?);
    if health.voters == 1 && member.awaits_first_restart() {
        return Ok(());
    }
    if let Some(failed) = desired.rollout.failed.as_ref().filter(|_| is_unproven) {
        return Err(rollout::problem(observed, failed));
    }
    // A cluster that is declared with one or two members accepts the interruption.
    require_healthy(observed, health.healthy, desired.replicas.max(health.voters))
}

pub fn add(observed: &Observed) -> Verdict {
    let health = VoterHealth::of(observed, agreed_list(observed)?);
    require_healthy(observed, health.healthy, majority(health.voters + 1).min(health.voters))
}

pub fn promote(observed: &Observed, id: u64) -> Verdict {
    agreed_list(observed)?;
    let can_vote = |learner: &ObservedMember| learner.facts.is_ok() && !learner.is_leaving();
    require(
        observed.by_id(id).is_some_and(can_vote),
        "TooFewHealthyVoters",
        format!("the learner {id:x} would count for the quorum, but it does not answer or is being removed"),
    )
}

pub fn start_removal(
    observed: &Observed,
    desired: &DesiredState,
    member: &ObservedMember,
    reason: LeavingReason,
) -> Verdict {
    if history::is_abandoned(observed, member) || history::has_never_served(observed, member) {
        return Ok(());
    }
    require(
        !reason.discards_data(),
        "NotRequested",
        "no rollback or quorum recovery gives up this member",
    )?;
    let listed = agreed_list(observed)?.find(&member.record.spec.peer_url);
    listed.map_or(Ok(()), |listed| can_spare(observed, desired, listed))
}

pub fn remove(observed: &Observed, desired: &DesiredState, id: u64) -> Verdict {
    let listed = agreed_list(observed)?.members.iter().find(|listed| listed.id == id);
    let Some(listed) = listed else { return Ok(()) };
    // Otherwise it would still count as a recorded voter.
    require(
        record_of(observed, listed).is_none_or(ObservedMember::is_leaving),
        "NotRequested",
        "the removal is not recorded in the EtcdMember",
    )?;
    can_spare(observed, desired, listed)
}

fn can_spare(observed: &Observed, desired: &DesiredState, listed: &ListedMember) -> Verdict {
    if listed.is_learner {
        return Ok(());
    }
    let health = VoterHealth::of(observed, agreed_list(observed)?);
    let victim = record_of(observed, listed);
    let remaining = health
        .healthy
        .saturating_sub(victim.is_some_and(ObservedMember::is_healthy).into());
    require_healthy(observed, remaining, majority(health.voters - 1))?;
    let Some(victim) = victim.filter(|victim| victim.has_its_data() && Evidence::of(observed, victim).is_in_use())
    else {
        return Ok(());
    };
    let may_be_corrupt = observed
        .alarms
        .iter()
        .any(|alarm| alarm.kind == AlarmKind::Corrupt && (alarm.is_unattributed() || alarm.member_id == listed.id));
    let makes_room = health.all()
        && health.voters >= desired.replicas.max(3)
        && must_be_replaced(desired, victim)
        && observed.members.iter().any(waits_for_room);
    if may_be_corrupt || makes_room {
        return Ok(());
    }
    require_healthy(observed, remaining, desired.replicas)
}

fn record_of<'a>(observed: &'a Observed, listed: &ListedMember) -> Option<&'a ObservedMember> {
    observed
        .members
        .iter()
        .find(|member| listed.peer_urls.contains(&member.record.spec.peer_url))
}

fn require_healthy(observed: &Observed, healthy: usize, needed: usize) -> Verdict {
    if healthy >= needed {
        return Ok(());
    }
    let describe =
        |member: &ObservedMember| Some(format!("; {} is unhealthy: {}", member.name(), member.why_unhealthy()?));
    let causes: String = observed.members.iter().filter_map(describe).collect();
    Err(Problem::new(
        "TooFewHealthyVoters",
        format!("this needs {needed} healthy voters, but can count on {healthy}{causes}"),
    ))
}
