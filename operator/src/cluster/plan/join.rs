//! Keeps members running, and adds new ones in this order: EtcdMember, volume, learner, pod, voter.

use taffrail_crds::LeavingReason;

use super::quorum::VoterHealth;
use super::repair::start_removal;
use super::roll::{is_outdated, restart_pod};
use super::scale::must_be_replaced;
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::evidence::Evidence;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use taffrail_etcd_client::{ListedMember, MemberList};

/// Value of the role label by which the client Service selects its members.
pub const VOTER: &str = "voter";

/// Ensures that every existing member has its volume and its pod.
pub fn ensure_running(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let staying = || observed.members.iter().filter(|member| !member.is_leaving());
    staying()
        .find_map(|member| ensure_volume(observed, member))
        .or_else(|| staying().find_map(|member| delete_terminated_pod(observed, member)))
        .or_else(|| staying().find_map(|member| start(observed, desired, member)))
        .or_else(|| staying().find_map(|member| label(observed, member)))
}

/// Creates the volume before etcd learns of the member, and stores the volume's UID before there are data on it.
fn ensure_volume(observed: &Observed, member: &ObservedMember) -> Option<Plan> {
    if member.record.spec.volume_uid.is_some() {
        return None;
    }
    let name = member.name().to_owned();
    let step = match &member.volume {
        None => Step::CreateVolume { member: name },
        Some(claim) => Step::RecordVolume {
            member: name,
            uid: claim.metadata.uid.clone()?,
        },
    };
    Some(Plan::new(
        phase(observed),
        step,
        format!("creating the volume of {}", member.name()),
    ))
}

/// Deletes a pod that has terminated, because it does not restart by itself.
fn delete_terminated_pod(observed: &Observed, member: &ObservedMember) -> Option<Plan> {
    let pod = member
        .pod
        .as_ref()
        .filter(|pod| pods::has_ended(pod) && !pods::is_terminating(pod))?;
    let step = Step::DeletePod {
        pod: member.name().to_owned(),
        uid: pod.metadata.uid.clone()?,
    };
    Some(Plan::new(
        phase(observed),
        step,
        format!(
            "recreating the pod of {}, which has terminated: {}",
            member.name(),
            pods::phase(pod)
        ),
    ))
}

fn start(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let may_start = member.pod.is_none() && member.has_its_data() && (member.was_listed() || member.record.spec.seed);
    if !may_start || desired.replicas == 0 {
        return None;
    }
    // A member that ran before can start with the certificates that it already has.
    if let Some(problem) = observed.blocked_pods.as_ref().filter(|_| !member.was_listed()) {
        return Some(Plan::blocked(
            Phase::Invalid,
            format!("{}: {}", problem.reason, problem.message),
        ));
    }
    let step = Step::CreatePod {
        member: member.name().to_owned(),
    };
    Some(Plan::new(phase(observed), step, format!("starting {}", member.name())))
}

/// Sends clients to the first member once its pod cannot bootstrap. Other members get the label before they are
/// promoted, and with every later pod, so that they serve clients even while the operator is down.
fn label(observed: &Observed, member: &ObservedMember) -> Option<Plan> {
    observed.cluster_id()?;
    member
        .facts
        .as_ref()
        .ok()
        .filter(|facts| !facts.is_learner && !member.can_bootstrap())?;
    label_voter(observed, member)
}

fn label_voter(observed: &Observed, member: &ObservedMember) -> Option<Plan> {
    let pod = member.running().filter(|pod| pods::role_of(pod) != VOTER)?;
    let step = Step::LabelPod {
        pod: pod.metadata.name.clone()?,
        role: VOTER,
    };
    Some(Plan::new(
        phase(observed),
        step,
        format!("adding {} to the client Service", member.name()),
    ))
}

pub fn phase(observed: &Observed) -> Phase {
    if observed.is_bootstrapping() {
        Phase::Creating
    } else if observed.member_list.is_err() {
        Phase::Unavailable
    } else {
        Phase::Repairing
    }
}

/// Adds the one member that is not yet a voter, before anything else changes.
pub fn add_member(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let member_list = observed.member_list.as_ref().ok()?;
    let staying = || observed.members.iter().filter(|member| !member.is_leaving());
    staying()
        .find_map(|member| record_member_id(observed, member_list, member))
        .or_else(|| staying().find_map(|member| promote(observed, desired, member_list, member)))
        .or_else(|| staying().find_map(|member| add_learner(observed, desired, member_list, member)))
}

/// Stores etcd's ID of a listed member, whoever added it to the list.
fn record_member_id(observed: &Observed, member_list: &MemberList, member: &ObservedMember) -> Option<Plan> {
    let listed = member_list.find(&member.record.spec.peer_url)?;
    if member.id() == Some(listed.id) {
        return None;
    }
    let step = Step::RecordMemberId {
        member: member.name().to_owned(),
        id: listed.id,
        initial_cluster: initial_cluster(observed, member_list),
    };
    Some(Plan::new(
        Phase::Scaling,
        step,
        format!("{} has the member ID {:x}", member.name(), listed.id),
    ))
}

/// Returns the value of `--initial-cluster`: all listed members, with the names of their EtcdMembers.
fn initial_cluster(observed: &Observed, member_list: &MemberList) -> String {
    let named = |one: &ListedMember| {
        let url = one.peer_urls.first().cloned().unwrap_or_default();
        let record = observed
            .members
            .iter()
            .find(|member| one.peer_urls.contains(&member.record.spec.peer_url));
        let name = record.map_or(one.name.clone(), |member| member.name().to_owned());
        format!("{name}={url}")
    };
    member_list.members.iter().map(named).collect::<Vec<_>>().join(",")
}

fn promote(
    observed: &Observed,
    desired: &DesiredState,
    member_list: &MemberList,
    member: &ObservedMember,
) -> Option<Plan> {
    let listed = member_list
        .find(&member.record.spec.peer_url)
        .filter(|one| one.is_learner)?;
    if member.facts.is_err() {
        return await_learner(observed, desired, member);
    }
    // A learner is not ready, so the Service does not send clients to it yet.
    if let Some(plan) = label_voter(observed, member) {
        return Some(plan);
    }
    let step = Step::PromoteLearner {
        member: member.name().to_owned(),
        id: listed.id,
    };
    Some(Plan::new(
        Phase::Scaling,
        step,
        format!("promoting the learner {}", member.name()),
    ))
}

/// Waits for a learner to start. Returns None where something else can help: a restart with the current spec, or a rule
/// that runs after this one.
fn await_learner(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let can_be_restarted_now = is_outdated(desired, member) && Evidence::of(observed, member).can_be_restarted();
    if can_be_restarted_now && desired.blocks_roll.is_none() && !member.pod.as_ref().is_some_and(pods::is_terminating) {
        return restart_pod(member, "it does not start, and the new spec may fix that");
    }
    let evidence = Evidence::of(observed, member);
    let timeout = i64::from(observed.cluster.spec.repair.replace_after_seconds);
    let away = evidence.has_failed_for(timeout, true);
    let unwanted = has_too_many(observed, desired);
    if evidence.keeps_crashing() || away || unwanted || !member.has_its_data() || member.wants_replacement() {
        return None;
    }
    let why = member.why_unhealthy().unwrap_or_default();
    Some(Plan::wait(
        Phase::Scaling,
        format!("waiting for the learner {} to start: {why}", member.name()),
    ))
}

fn has_too_many(observed: &Observed, desired: &DesiredState) -> bool {
    observed.members.len() > desired.replicas && !observed.members.iter().any(|one| must_be_replaced(desired, one))
}

fn add_learner(
    observed: &Observed,
    desired: &DesiredState,
    member_list: &MemberList,
    member: &ObservedMember,
) -> Option<Plan> {
    if member_list.find(&member.record.spec.peer_url).is_some() || member.was_listed() {
        return None;
    }
    if has_too_many(observed, desired) {
        return Some(start_removal(
            Phase::Scaling,
            member,
            LeavingReason::ScaleIn,
            "it is no longer needed",
        ));
    }
    if let Some(learner) = member_list.members.iter().find(|one| one.is_learner) {
        return Some(Plan::wait(
            Phase::Scaling,
            format!("waiting for the learner {:x} to be promoted", learner.id),
        ));
    }
    let health = VoterHealth::of(observed, member_list);
    if health.healthy < super::quorum::quorum(health.voters + 1).min(health.voters) {
        let why = format!(
            "only {} of {} voters are healthy, too few to add a member",
            health.healthy, health.voters
        );
        return Some(Plan::wait(Phase::Scaling, why));
    }
    let step = Step::AddLearner {
        member: member.name().to_owned(),
    };
    Some(Plan::new(
        Phase::Scaling,
        step,
        format!("adding {} as a learner", member.name()),
    ))
}
