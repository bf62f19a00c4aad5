//! Reads the members' status and the member list, and discards the answers that [`trust`] rejects.

use std::collections::BTreeSet;

use futures::future::join_all;
use taffrail_etcd_client::{EtcdError, MemberList};

use super::{Observed, ObservedMember, facts};
use crate::cluster::safety::trust::{self, Doubt};
use crate::state::context::Context;

pub async fn read(context: &Context, observed: &mut Observed) {
    read_facts(context, observed).await;
    // The answers may straddle a change of the leader.
    if leaders(observed).len() > 1 {
        read_facts(context, observed).await;
    }
    observed.has_foreign_list = false;
    observed.member_list = Err(if observed.members.iter().any(ObservedMember::is_responsive_voter) {
        EtcdError::NoQuorum("no member knows a leader".into())
    } else {
        EtcdError::Unreachable("no member answers".into())
    });
    let (mut agreed, mut foreign) = (None, Vec::new());
    for leader in leaders(observed) {
        let list = list_from(context, observed, |member| leader_of(member) == Some(leader)).await;
        match list.map(|list| (trust::member_list(observed, &list, leader), list)) {
            Ok((Ok(()), list)) => agreed = Some((leader, list)),
            Ok((Err(doubt), _)) => {
                foreign.extend((doubt == Doubt::OtherCluster).then_some(leader));
                observed.member_list = Err(EtcdError::NoQuorum(doubt.to_string()));
            }
            Err(error) => observed.member_list = Err(error),
        }
    }
    observed.has_foreign_list = !foreign.is_empty();
    let Some((leader, list)) = agreed else { return };
    observed.member_list = Ok(list);
    for member in &mut observed.members {
        if leader_of(member).is_some_and(|leader| foreign.contains(&leader)) {
            distrust(
                member,
                "it serves another cluster than the majority of the members".into(),
            );
        } else if member.is_leader()
            && let Ok(facts) = &mut member.facts
            && facts.member_id != leader
        {
            // A deposed leader must get no requests.
            facts.leader_id = 0;
        }
    }
}

async fn read_facts(context: &Context, observed: &mut Observed) {
    let answers = join_all(observed.members.iter().map(|member| facts(context, observed, member))).await;
    for (position, answer) in answers.into_iter().enumerate() {
        observed.members[position].facts = answer;
        let evidence = match known_loss(observed, &observed.members[position]) {
            Some(evidence) => Some(evidence),
            None => prove_loss(context, observed, position).await,
        };
        if let Some(evidence) = evidence {
            distrust(&mut observed.members[position], evidence);
        }
    }
}

/// A loss is remembered, because new writes would hide it. Only a recovery from that member accepts it.
fn known_loss(observed: &Observed, member: &ObservedMember) -> Option<String> {
    let mut summaries = observed.cluster.status.iter().flat_map(|status| &status.members);
    let stored = summaries.find(|summary| summary.name == member.name());
    let evidence = member.data_loss.clone().or_else(|| stored?.data_loss.clone());
    evidence.filter(|_| observed.forced_survivor() != Some(member.name()))
}

/// Makes a member that is behind catch up with a linearizable read, and returns what it lacks even then.
async fn prove_loss(context: &Context, observed: &mut Observed, position: usize) -> Option<String> {
    let member = &observed.members[position];
    trust::regression(observed, member)?;
    let list = list_from(context, observed, |other| other.name() == member.name())
        .await
        .ok()?;
    observed.members[position].facts = match list.find(&member.record.spec.peer_url) {
        Some(_) => facts(context, observed, member).await,
        None => Err(EtcdError::Unreachable("another server answers at its address".into())),
    };
    trust::regression(observed, &observed.members[position])
}

async fn list_from(
    context: &Context,
    observed: &Observed,
    is_asked: impl Fn(&ObservedMember) -> bool,
) -> Result<MemberList, EtcdError> {
    let asked = observed.members.iter().filter(|member| is_asked(member));
    let endpoints: Vec<_> = asked.filter_map(|member| observed.endpoint(member)).collect();
    let mut session = observed.session();
    session.endpoints.retain(|endpoint| endpoints.contains(endpoint));
    context.etcd.member_list(&session).await
}

fn distrust(member: &mut ObservedMember, evidence: String) {
    member.facts = Err(EtcdError::Refused(evidence.clone()));
    member.data_loss = Some(evidence);
}

fn leaders(observed: &Observed) -> BTreeSet<u64> {
    observed.members.iter().filter_map(leader_of).collect()
}

fn leader_of(member: &ObservedMember) -> Option<u64> {
    let facts = member.facts.as_ref().ok()?;
    (facts.leader_id != 0 && !facts.is_learner).then_some(facts.leader_id)
}
