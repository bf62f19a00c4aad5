//! Keeps members running, and adds new ones in this order: EtcdMember, volume, learner, pod, voter.

use taffrail_crds::LeavingReason;

use super::repair::start_removal;

use super::scale::{must_be_replaced, waits_for_room};
use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;

use crate::cluster::observe::{Observed, ObservedMember};
use crate::kube::pods;
use taffrail_etcd_client::{ListedMember, MemberList};

/// Value of the role label by which the client Service selects its members.
pub const VOTER: &str = "voter";

/// Value of that label for a member that has lost data.
const FENCED: &str = "fenced";

/// Ensures that a member has its volume and its pod.
pub fn ensure_running(observed: &Observed, desired: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    // Until etcd has removed it, a member may be needed for the quorum that does so.
    let may_be_needed = observed.member_list.is_err() && member.was_voter();
    if member
        .record
        .spec
        .leaving
        .as_ref()
        .is_some_and(|leaving| leaving.reason.discards_data() || !may_be_needed)
    {
        return None;
    }
    ensure_volume(observed, member)
        .or_else(|| delete_terminated_pod(observed, member))
        .or_else(|| start(observed, desired, member))
        .or_else(|| label(observed, member))
}

/// Keeps clients away from a member that has lost data.
pub fn fence(observed: &Observed, _: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let evidence = member.data_loss.as_ref()?;
    member.pod.as_ref().filter(|pod| pods::role_of(pod) == VOTER)?;
    let pod = member.name().to_owned();
    let why = format!("removing {pod} from the client Service, because {evidence}");
    Some(Plan::new(phase(observed), Step::LabelPod { pod, role: FENCED }, why))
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
    observed
        .staying()
        .find_map(|member| promote(observed, desired, member_list, member))
        .or_else(|| {
            observed
                .staying()
                .find_map(|member| add_learner(observed, desired, member_list, member))
        })
}

/// Stores etcd's ID of a listed member, whoever added it to the list.
pub fn record_member_id(observed: &Observed, _: &DesiredState, member: &ObservedMember) -> Option<Plan> {
    let member_list = observed.member_list.as_ref().ok()?;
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
        let why = format!(
            "waiting for the learner {} to start: {}{}",
            member.name(),
            member.why_unhealthy()?,
            how_to_make_room(observed, desired, member).unwrap_or_default()
        );
        return Some(Plan::wait(Phase::Scaling, why));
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

/// A rollout that would make room for a declared member cannot begin, because it needs all of them healthy.
fn how_to_make_room(observed: &Observed, desired: &DesiredState, learner: &ObservedMember) -> Option<String> {
    let voters = observed.staying().filter(|member| member.was_voter()).count();
    (waits_for_room(learner) && desired.has_pending_rollout() && voters < desired.replicas).then(|| {
        format!(
            " The rollout waits for this member. Add a node, or lower spec.replicas until the rollout has finished: \
            kubectl patch etcdcluster {} --type merge -p '{}'",
            observed.names.cluster,
            serde_json::json!({"spec": {"replicas": voters}})
        )
    })
}

pub fn has_too_many(observed: &Observed, desired: &DesiredState) -> bool {
    observed.staying().count() > desired.replicas && !observed.staying().any(|one| must_be_replaced(desired, one))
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
    member.record.spec.volume_uid.as_ref()?;
    let step = Step::AddLearner {
        member: member.name().to_owned(),
    };
    Some(Plan::new(
        Phase::Scaling,
        step,
        format!("adding {} as a learner", member.name()),
    ))
}
