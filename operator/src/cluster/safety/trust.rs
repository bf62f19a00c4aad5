//! Which answers of members count.

use taffrail_crds::HighWaterMark;
use taffrail_etcd_client::{MemberFacts, MemberList};

use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::majority;
use crate::kube::pods;

/// Why a member list does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Doubt {
    #[error("the member list lacks a majority of the recorded voters, so it belongs to another cluster")]
    OtherCluster,
    #[error("no majority of the recorded voters agrees on the cluster and its leader")]
    NoAgreement,
}

/// Accepts a linearizable member list only if a majority of the recorded voters is in it and follows `leader`.
pub fn member_list(observed: &Observed, list: &MemberList, leader: u64) -> Result<(), Doubt> {
    let entry = |member: &ObservedMember| list.find(&member.record.spec.peer_url);
    let is_voter = |member: &&ObservedMember| match (observed.forced_survivor(), entry(member)) {
        (Some(survivor), _) => member.name() == survivor,
        (None, Some(listed)) => !listed.is_learner,
        (None, None) => member.id().is_some() && member.was_voter() && !member.is_leaving(),
    };
    let voters = || observed.members.iter().filter(is_voter);
    let needed = majority(voters().count());
    if voters().filter_map(entry).count() < needed {
        return Err(Doubt::OtherCluster);
    }
    let agrees = |member: &&ObservedMember| {
        let both = member.facts.as_ref().ok().zip(entry(member));
        both.is_some_and(|(facts, listed)| {
            (facts.member_id, facts.cluster_id, facts.leader_id) == (listed.id, list.cluster_id, leader)
        })
    };
    let witnesses = || voters().filter(agrees);
    let is_current = witnesses().any(|witness| regression(observed, witness).is_none());
    if witnesses().count() >= needed && is_current {
        Ok(())
    } else {
        Err(Doubt::NoAgreement)
    }
}

/// Describes how a voter's state is older than one that the cluster has committed. After a linearizable read through
/// that member, this proves a loss of data. Before it, the member may only be catching up.
pub fn regression(observed: &Observed, member: &ObservedMember) -> Option<String> {
    let facts = member
        .facts
        .as_ref()
        .ok()
        .filter(|facts| facts.leader_id != 0 && !facts.is_learner)?;
    let cluster_id = continuous_cluster(observed)?;
    if facts.cluster_id != cluster_id {
        return Some(format!(
            "it belongs to the cluster {:x} instead of {cluster_id:x}",
            facts.cluster_id
        ));
    }
    let mark = stored_mark(observed)?;
    let state = mark_of(observed, member, facts);
    // Images of earlier versions reset the term and the index when they convert the data of a stock etcd.
    let has_same_log = state.image == mark.image;
    let compared = [
        ("revision", mark.revision, state.revision, true),
        (
            "raft index",
            mark.index,
            state.index.max(facts.raft_index.cast_signed()),
            has_same_log,
        ),
        // etcd reports the term of the last applied entry, which a raft snapshot does not advance on a follower.
        ("raft term", mark.term, state.term, has_same_log && member.is_leader()),
    ];
    let (what, before, now, _) = compared
        .into_iter()
        .find(|(_, before, now, counts)| *counts && now < before)?;
    Some(format!("its {what} went back from {before} to {now}"))
}

/// Returns the newest state that the cluster is known to have committed.
pub fn high_water_mark(observed: &Observed) -> Option<HighWaterMark> {
    continuous_cluster(observed)?;
    let stored = stored_mark(observed).cloned();
    let is_trusted = |leader: &&ObservedMember| {
        observed.member_list.is_ok() && !leader.awaits_first_restart() && regression(observed, leader).is_none()
    };
    let leader = observed.leader().filter(is_trusted);
    let now = leader.and_then(|leader| Some(mark_of(observed, leader, leader.facts.as_ref().ok()?)));
    let position = |mark: &HighWaterMark| (mark.term, mark.index, mark.revision);
    now.filter(|now| stored.as_ref().map(position) != Some(position(now)))
        .or(stored)
}

/// An earlier release leaves the mark unchanged when it rolls back or recovers a cluster.
fn stored_mark(observed: &Observed) -> Option<&HighWaterMark> {
    let status = observed.cluster.status.as_ref()?;
    let time = |text: &str| text.parse::<jiff::Timestamp>().ok();
    let rollback = status
        .roll_back
        .as_ref()
        .and_then(|rollback| time(&rollback.started_at));
    let forced = status
        .recovery
        .as_ref()
        .and_then(|recovery| time(recovery.finished.as_ref()?));
    status
        .high_water_mark
        .as_ref()
        .filter(|mark| time(&mark.observed_at) >= rollback.max(forced))
}

/// Returns the cluster ID, unless a confirmed rollback or recovery is discarding data.
fn continuous_cluster(observed: &Observed) -> Option<u64> {
    observed
        .cluster_id()
        .filter(|_| observed.forced_survivor().is_none() && !observed.is_rolling_back())
}

fn mark_of(observed: &Observed, member: &ObservedMember, facts: &MemberFacts) -> HighWaterMark {
    HighWaterMark {
        term: facts.raft_term.cast_signed(),
        index: facts.raft_applied_index.cast_signed(),
        revision: facts.revision,
        image: member
            .pod
            .as_ref()
            .and_then(pods::image_and_version)
            .unwrap_or_default(),
        observed_at: observed.now.to_string(),
    }
}
