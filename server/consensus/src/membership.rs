//! The stored form of a membership: our own JSON, so that openraft's types can change.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use openraft::Membership;
use serde::{Deserialize, Serialize};
use taffrail_store::{Content, Entry, Position};

use crate::config::{ForceNewCluster, NodeConfig};
use crate::error::StartError;
use crate::log::{Log, SavedVote};
use crate::peer::Peer;
use crate::state::AppliedState;
use crate::types::{StoredMembership, log_id};

/// A stored membership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredMembers {
    /// One set of voters, or two during a change.
    pub voters: Vec<BTreeSet<u64>>,
    /// Voters and learners.
    pub peers: BTreeMap<u64, Peer>,
    /// Former members, whose IDs can never be used again. Stored in the state, not in the log.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub removed: BTreeSet<u64>,
}

pub fn encode(membership: &Membership<u64, Peer>) -> Result<Bytes, String> {
    write(&StoredMembers {
        voters: membership.get_joint_config().clone(),
        peers: members(membership),
        removed: BTreeSet::new(),
    })
}

pub fn decode(bytes: &[u8]) -> Result<Membership<u64, Peer>, String> {
    let StoredMembers { voters, mut peers, .. } = read(bytes)?;
    if voters.is_empty() && peers.is_empty() {
        return Ok(Membership::default());
    }
    for (id, peer) in &mut peers {
        peer.learner &= !voters.iter().any(|voters| voters.contains(id));
    }
    Membership::new(voters, peers).map_err(|error| damaged(&error))
}

impl StoredMembers {
    /// Fails if the bytes were not written by this crate.
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        let peers = members(&decode(bytes)?);
        Ok(Self { peers, ..read(bytes)? })
    }
}

/// Converts the membership record of the store.
pub fn stored(record: Option<(Position, Bytes)>) -> Result<StoredMembership, String> {
    match record {
        Some((position, bytes)) => Ok(StoredMembership::new(log_id(position), decode(&bytes)?)),
        None => Ok(StoredMembership::default()),
    }
}

/// Adds the IDs of all former members: those that `before` lists as removed, and those that are in `before` but not in
/// this membership.
pub fn with_removed(bytes: &[u8], before: Option<&Bytes>) -> Result<Bytes, String> {
    let mut record = read(bytes)?;
    if let Some(before) = before {
        let before = read(before)?;
        let left = before.peers.into_keys().filter(|id| !record.peers.contains_key(id));
        record.removed = before.removed.into_iter().chain(left).collect();
    }
    write(&record)
}

/// Records those of `former` as removed that are not in this stored membership.
pub fn with_former_members(bytes: &[u8], former: impl Iterator<Item = u64>) -> Result<Bytes, String> {
    let mut record = read(bytes)?;
    record
        .removed
        .extend(former.filter(|id| !record.peers.contains_key(id)));
    write(&record)
}

pub fn removed(bytes: &[u8]) -> Result<BTreeSet<u64>, String> {
    Ok(read(bytes)?.removed)
}

/// Returns all members, with or without a vote.
pub fn members(membership: &Membership<u64, Peer>) -> BTreeMap<u64, Peer> {
    membership.nodes().map(|(id, peer)| (*id, peer.clone())).collect()
}

fn read(bytes: &[u8]) -> Result<StoredMembers, String> {
    serde_json::from_slice(bytes).map_err(|error| damaged(&error))
}

fn write(record: &StoredMembers) -> Result<Bytes, String> {
    serde_json::to_vec(record)
        .map(Bytes::from)
        .map_err(|error| error.to_string())
}

fn damaged(why: &impl std::fmt::Display) -> String {
    format!("a stored membership cannot be read: {why}")
}

/// Where raft expects the first membership: before any term.
pub const FIRST: Position = Position { term: 0, index: 1 };

/// Returns the first membership for a state that does not result from a log, such as a restored snapshot.
pub fn first_membership(initial_members: &BTreeMap<u64, Peer>) -> Result<(Position, Bytes), StartError> {
    Ok((FIRST, encode_first(initial_members)?))
}

/// Writes the first membership into a log that was never used. All founding members write the same.
pub async fn bootstrap_new_cluster(log: &Log, config: &NodeConfig) -> Result<bool, StartError> {
    let state = log.state();
    let fresh = state.last == Position::default() && state.vote.is_none();
    let Some(initial_members) = config.initial_members.as_ref().filter(|_| fresh) else {
        return Ok(false);
    };
    if initial_members.values().any(|peer| peer.learner) || !initial_members.contains_key(&config.identity.member_id) {
        return Err(StartError::Settings(
            "the first members of a cluster must all be voters, and this member must be one of them".into(),
        ));
    }
    append(log, FIRST, initial_members).await?;
    Ok(true)
}

/// The members as a starting member knows them from its state and its log.
#[derive(Default)]
pub struct KnownMembers {
    /// The newest membership, which may not be committed.
    pub peers: BTreeMap<u64, Peer>,
    /// Members whose removal is final.
    pub removed: BTreeSet<u64>,
}

impl KnownMembers {
    pub fn read(log: &Log, applied: &AppliedState, member_id: u64) -> Result<Self, String> {
        const BATCH_BYTES_MAX: usize = 1 << 20;
        let mut known = Self::default();
        if let Some((_, bytes)) = &applied.membership {
            let StoredMembers { peers, removed, .. } = read(bytes)?;
            known = Self { peers, removed };
        }
        let mut seen: BTreeSet<u64> = known.peers.keys().copied().collect();
        let mut unapplied = applied.position.index + 1..log.state().last.index + 1;
        while !unapplied.is_empty() {
            let entries = log
                .read(unapplied.clone(), BATCH_BYTES_MAX)
                .map_err(|error| error.to_string())?;
            unapplied.start = entries.last().map_or(unapplied.end, |entry| entry.position.index + 1);
            for entry in entries {
                let Content::Membership(bytes) = entry.content else {
                    continue;
                };
                known.peers = read(&bytes)?.peers;
                seen.extend(known.peers.keys());
                // A single member is its own quorum. So a survivor refuses the others before it has replayed its log.
                if known.peers.keys().eq([&member_id]) {
                    known.removed.extend(seen.iter().filter(|id| **id != member_id));
                }
            }
        }
        Ok(known)
    }
}

/// Makes this member the only one in the cluster. The content of the log is kept.
///
/// The entry gets a new term, so that it cannot be mistaken for one of the old cluster.
pub async fn force_new_cluster(
    log: &Log,
    config: &NodeConfig,
    force: &ForceNewCluster,
    known: &KnownMembers,
) -> Result<(), StartError> {
    let peer_urls = match known.peers.get(&config.identity.member_id) {
        Some(stored) if !force.peer_urls_are_explicit => stored.peer_urls.clone(),
        _ => force.peer_urls.clone(),
    };
    let peer = Peer {
        peer_urls,
        learner: false,
    };
    let state = log.state();
    let term = state.vote.map_or(0, |vote| vote.term).max(state.last.term) + 1;
    let vote = SavedVote {
        term,
        voted_for: config.identity.member_id,
        committed: false,
    };
    log.save_vote(vote)
        .await
        .map_err(|error| StartError::Log(error.to_string()))?;
    let position = Position::new(term, state.last.index + 1);
    tracing::warn!(?position, "forcing a new cluster with only this member");
    append(log, position, &BTreeMap::from([(config.identity.member_id, peer)])).await
}

async fn append(log: &Log, position: Position, voters: &BTreeMap<u64, Peer>) -> Result<(), StartError> {
    let content = Content::Membership(encode_first(voters)?);
    let (done, durable) = tokio::sync::oneshot::channel();
    let sender = Box::new(move |result| drop(done.send(result)));
    let failed = |error: std::io::Error| StartError::Log(error.to_string());
    log.append(vec![Entry { position, content }], sender)
        .await
        .map_err(failed)?;
    durable
        .await
        .unwrap_or_else(|_| Err(std::io::Error::other("the log is closed")))
        .map_err(failed)
}

fn encode_first(voters: &BTreeMap<u64, Peer>) -> Result<Bytes, StartError> {
    let ids: BTreeSet<u64> = voters.keys().copied().collect();
    let refused = |why: String| StartError::Settings(format!("the first membership: {why}"));
    let membership = Membership::new(vec![ids], voters.clone()).map_err(|error| refused(error.to_string()))?;
    encode(&membership).map_err(refused)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn membership(voters: &[u64], learners: &[u64]) -> Membership<u64, Peer> {
        let peer = |learner| Peer {
            peer_urls: vec!["http://localhost:2380".into()],
            learner,
        };
        let voting = voters.iter().map(|id| (*id, peer(false)));
        let peers: BTreeMap<_, _> = voting.chain(learners.iter().map(|id| (*id, peer(true)))).collect();
        Membership::new(vec![voters.iter().copied().collect()], peers).unwrap()
    }

    #[test]
    fn a_membership_is_read_back() {
        let membership = membership(&[1, 2], &[3]);
        assert_eq!(decode(&encode(&membership).unwrap()).unwrap(), membership);
    }

    #[test]
    fn former_members_stay_removed() {
        let first = with_removed(&encode(&membership(&[1, 2], &[3])).unwrap(), None).unwrap();
        let second = with_removed(&encode(&membership(&[1], &[3])).unwrap(), Some(&first)).unwrap();
        let third = with_removed(&encode(&membership(&[1], &[])).unwrap(), Some(&second)).unwrap();
        assert_eq!(removed(&first).unwrap(), [].into());
        assert_eq!(removed(&second).unwrap(), [2].into());
        assert_eq!(removed(&third).unwrap(), [2, 3].into());
        assert_eq!(decode(&third).unwrap(), membership(&[1], &[]));
    }
}
