//! Checks whether a membership change is allowed: etcd's rules in etcd's order (server.go, api/membership/cluster.go).

use std::collections::BTreeMap;
use std::time::Duration;

use taffrail_consensus::MemberChange;

use crate::{MemberError, MemberInfo, MembershipRules};

/// Members that connected more recently do not count as healthy (etcd server.go, HealthInterval).
const HEALTHY_AFTER: Duration = Duration::from_secs(5);
/// Percentage of the leader's log that a learner must have before it may be promoted.
const READY_PERCENT: u64 = 90;

/// The cluster as seen by its leader.
pub(super) struct MembershipState {
    pub rules: MembershipRules,
    pub own: u64,
    pub members: Vec<MemberInfo>,
    pub active_peers: BTreeMap<u64, Duration>,
    /// The last log index that each follower is known to have.
    pub matched: BTreeMap<u64, u64>,
    pub last_index: u64,
}

impl MembershipState {
    pub fn check(&self, change: &MemberChange) -> Result<(), MemberError> {
        match change {
            MemberChange::Add { id, peer } => self.check_add(*id, &peer.peer_urls, peer.learner),
            MemberChange::Promote { id } => self.check_promote(*id),
            MemberChange::Remove { id } => self.check_remove(*id),
            MemberChange::Update { id, peer_urls } => self.check_update(*id, peer_urls),
        }
    }

    fn check_add(&self, id: u64, peer_urls: &[String], learner: bool) -> Result<(), MemberError> {
        if self.rules.strict {
            ensure(
                learner || self.would_have_quorum_with(0, 1),
                MemberError::NotEnoughStarted,
            )?;
            ensure(self.is_healthy_for_one_more(), MemberError::Unhealthy)?;
        }
        ensure(self.find(id).is_err(), MemberError::Exists(id))?;
        ensure(!self.is_taken(peer_urls, None), MemberError::PeerUrlExists)?;
        let learners = self.members.iter().filter(|member| member.is_learner).count();
        ensure(
            !learner || learners < self.rules.learners_max,
            MemberError::TooManyLearners,
        )
    }

    fn check_promote(&self, id: u64) -> Result<(), MemberError> {
        ensure(self.find(id)?.is_learner, MemberError::NotLearner)?;
        let matched = self.matched.get(&id).copied().unwrap_or(0);
        ensure(
            matched.saturating_mul(100) >= self.last_index.saturating_mul(READY_PERCENT),
            MemberError::LearnerNotReady,
        )?;
        // The learner counts as started, because it has caught up.
        ensure(
            !self.rules.strict || self.would_have_quorum_with(1, 1),
            MemberError::NotEnoughStarted,
        )
    }

    fn check_remove(&self, id: u64) -> Result<(), MemberError> {
        let found = self.find(id);
        let votes = !found.as_ref().is_ok_and(|member| member.is_learner);
        if self.rules.strict && votes {
            ensure(self.would_have_quorum_without(id), MemberError::NotEnoughStarted)?;
            let is_down = id != self.own && !self.active_peers.contains_key(&id);
            ensure(is_down || self.is_healthy_for_one_less(), MemberError::Unhealthy)?;
        }
        found.map(drop)
    }

    fn check_update(&self, id: u64, peer_urls: &[String]) -> Result<(), MemberError> {
        self.find(id)?;
        ensure(!self.is_taken(peer_urls, Some(id)), MemberError::PeerUrlExists)
    }

    fn find(&self, id: u64) -> Result<&MemberInfo, MemberError> {
        let found = self.members.iter().find(|member| member.id == id);
        found.ok_or(MemberError::NotFound(id))
    }

    /// Returns whether a member other than `except` uses one of the URLs.
    fn is_taken(&self, peer_urls: &[String], except: Option<u64>) -> bool {
        let others = self.members.iter().filter(|member| Some(member.id) != except);
        others
            .flat_map(|member| &member.peer_ur_ls)
            .any(|url| peer_urls.contains(url))
    }

    fn voters(&self) -> impl Iterator<Item = &MemberInfo> {
        self.members.iter().filter(|member| !member.is_learner)
    }

    /// A second member may always be added to a single running one; otherwise the cluster could never grow.
    fn would_have_quorum_with(&self, more_started: usize, more_voters: usize) -> bool {
        let started = self.voters().filter(is_started).count();
        let voters = self.voters().count() + more_voters;
        (started == 1 && voters == 2) || started + more_started >= quorum(voters)
    }

    fn would_have_quorum_without(&self, id: u64) -> bool {
        let rest = || self.voters().filter(|member| member.id != id);
        rest().filter(is_started).count() >= quorum(rest().count())
    }

    fn is_healthy_for_one_more(&self) -> bool {
        let voters = self.voters().count();
        voters == 1 || self.healthy() >= quorum(voters + 1)
    }

    fn is_healthy_for_one_less(&self) -> bool {
        self.healthy() > quorum(self.voters().count().saturating_sub(1))
    }

    /// Counts voters that have been connected long enough, including this member.
    fn healthy(&self) -> usize {
        let is_healthy = |id: &u64| self.active_peers.get(id).is_some_and(|touch| *touch > HEALTHY_AFTER);
        let healthy = self
            .voters()
            .filter(|member| member.id == self.own || is_healthy(&member.id));
        healthy.count()
    }
}

/// A member has no name until it has started for the first time.
fn is_started(member: &&MemberInfo) -> bool {
    !member.name.is_empty()
}

fn quorum(voters: usize) -> usize {
    voters / 2 + 1
}

fn ensure(holds: bool, or: MemberError) -> Result<(), MemberError> {
    if holds { Ok(()) } else { Err(or) }
}

#[cfg(test)]
mod tests {
    use taffrail_consensus::Peer;

    use super::*;

    /// Members 1, 2, ... as letters: `V` is a voter, `v` a voter that has not started, `L` a learner.
    fn state(signs: &str) -> MembershipState {
        let members = signs.chars().zip(1..).map(|(sign, id)| MemberInfo {
            id,
            name: if sign == 'v' { String::new() } else { format!("m{id}") },
            peer_ur_ls: vec![url(id)],
            client_ur_ls: Vec::new(),
            is_learner: sign == 'L',
        });
        let members: Vec<MemberInfo> = members.collect();
        let others = || members.iter().map(|member| member.id).filter(|id| *id != 1);
        MembershipState {
            rules: MembershipRules::default(),
            own: 1,
            active_peers: others().map(|id| (id, Duration::from_secs(60))).collect(),
            matched: others().map(|id| (id, 1000)).collect(),
            last_index: 1000,
            members,
        }
    }

    fn url(id: u64) -> String {
        format!("http://m{id}:2380")
    }

    fn add(id: u64, learner: bool) -> MemberChange {
        let peer_urls = vec![url(id)];
        MemberChange::Add {
            id,
            peer: Peer { peer_urls, learner },
        }
    }

    fn disconnected(signs: &str, silent: &[u64]) -> MembershipState {
        let mut state = state(signs);
        state.active_peers.retain(|id, _| !silent.contains(id));
        state
    }

    fn lax(mut state: MembershipState) -> MembershipState {
        state.rules.strict = false;
        state
    }

    #[test]
    fn adding_keeps_a_quorum_of_started_and_healthy_members() {
        use MemberError::{Exists, NotEnoughStarted, PeerUrlExists, TooManyLearners, Unhealthy};
        for (state, change, expected) in [
            (state("V"), add(2, false), Ok(())),
            (state("Vv"), add(3, false), Err(NotEnoughStarted)),
            (state("Vv"), add(3, true), Ok(())),
            (lax(state("Vv")), add(3, false), Ok(())),
            (state("VVV"), add(4, false), Ok(())),
            (state("VVv"), add(4, false), Err(NotEnoughStarted)),
            (disconnected("VVV", &[3]), add(4, false), Err(Unhealthy)),
            (disconnected("VVV", &[3]), add(4, true), Err(Unhealthy)),
            (disconnected("VVVVV", &[5]), add(6, false), Ok(())),
            (lax(disconnected("VVV", &[2, 3])), add(4, false), Ok(())),
            (state("VVV"), add(3, false), Err(Exists(3))),
            (state("VVL"), add(4, true), Err(TooManyLearners)),
            (state("VVL"), add(4, false), Ok(())),
        ] {
            assert_eq!(state.check(&change), expected, "{change:?} {:?}", state.members);
        }
        let taken = MemberChange::Add {
            id: 9,
            peer: Peer {
                peer_urls: vec![url(2)],
                learner: false,
            },
        };
        assert_eq!(state("VV").check(&taken), Err(PeerUrlExists));
    }

    #[test]
    fn a_member_that_just_connected_is_not_healthy_yet() {
        let mut state = state("VVV");
        state.active_peers.insert(3, Duration::from_secs(4));
        assert_eq!(state.check(&add(4, false)), Err(MemberError::Unhealthy));
    }

    #[test]
    fn removing_keeps_a_quorum_of_started_and_healthy_members() {
        use MemberError::{NotEnoughStarted, NotFound, Unhealthy};
        for (state, id, expected) in [
            (state("V"), 1, Err(NotEnoughStarted)),
            (state("VVV"), 3, Ok(())),
            (state("VVV"), 1, Ok(())),
            (state("VVv"), 2, Err(NotEnoughStarted)),
            (state("VVv"), 3, Ok(())),
            (disconnected("VVV", &[3]), 3, Ok(())),
            (disconnected("VVV", &[3]), 2, Err(Unhealthy)),
            (disconnected("VVV", &[3]), 1, Err(Unhealthy)),
            (lax(disconnected("VVV", &[3])), 2, Ok(())),
            (disconnected("VLv", &[2, 3]), 2, Ok(())),
            (state("VVV"), 9, Err(NotFound(9))),
        ] {
            assert_eq!(
                state.check(&MemberChange::Remove { id }),
                expected,
                "{id} {:?}",
                state.members
            );
        }
    }

    #[test]
    fn only_a_learner_that_has_caught_up_is_promoted() {
        use MemberError::{LearnerNotReady, NotEnoughStarted, NotFound, NotLearner};
        let behind = |matched| {
            let mut state = state("VVL");
            state.matched.insert(3, matched);
            state
        };
        for (state, id, expected) in [
            (state("VVL"), 3, Ok(())),
            (behind(900), 3, Ok(())),
            (behind(899), 3, Err(LearnerNotReady)),
            (state("VVL"), 2, Err(NotLearner)),
            (state("VVL"), 9, Err(NotFound(9))),
            (state("VvvL"), 4, Err(NotEnoughStarted)),
            (lax(state("VvvL")), 4, Ok(())),
        ] {
            assert_eq!(state.check(&MemberChange::Promote { id }), expected, "{id}");
        }
    }

    #[test]
    fn peer_urls_of_other_members_are_rejected() {
        let update = |id, to| MemberChange::Update {
            id,
            peer_urls: vec![url(to)],
        };
        let state = state("VV");
        assert_eq!(state.check(&update(2, 2)), Ok(()));
        assert_eq!(state.check(&update(2, 3)), Ok(()));
        assert_eq!(state.check(&update(2, 1)), Err(MemberError::PeerUrlExists));
        assert_eq!(state.check(&update(9, 9)), Err(MemberError::NotFound(9)));
    }
}
