//! Start of a member: it resumes, bootstraps or joins a cluster, or exits.

use std::collections::BTreeMap;

use super::super::State;
use super::super::api::Key;
use super::super::invariants;
use super::super::kubelet::Data;
use super::super::kubelet::{Flags, Process};
use super::network::in_touch;
use super::{History, Member, hash};

/// Returns the etcd cluster and the member ID, or the error with which the process exits.
pub fn start(
    state: &mut State,
    flags: &Flags,
    disk: &str,
    version: &str,
    owner: &str,
    pod: &Key,
    is_stock: bool,
) -> Result<(usize, u64), String> {
    let known = state.disks[disk].clone();
    if known.corrupt {
        return Err("failed to recover the data directory: checksum mismatch".into());
    }
    let (history, id) = match known.data {
        Some(data) if data.removed => return Err("the member has been permanently removed from the cluster".into()),
        Some(data) if flags.is("force-new-cluster") => (force(state, disk, &data, flags), data.member_id),
        Some(data) => (data.history, data.member_id),
        None if flags.get("initial-cluster-state") == Some("existing") => {
            let (history, id) = join(state, flags)?;
            if !is_stock && state.histories[history].members[&id].incarnation.is_some() {
                return Err(format!("member {id:x} has already been bootstrapped"));
            }
            (history, id)
        }
        None => found(state, flags, owner, pod)?,
    };
    // A process that starts does not lead, even if it did a moment ago.
    if state.ready_outside.is_none() {
        state.histories[history].leader.take_if(|leader| *leader == id);
    }
    skew(&state.histories[history], version)?;
    let slot = &mut state.disks.get_mut(disk).expect("a volume").data;
    if slot.is_none() {
        *slot = Some(Data {
            history,
            member_id: id,
            incarnation: state.ticks,
            ..Data::default()
        });
        state.note(format!("etcd: {} {id:x} starts with an empty volume", pod.name));
    }
    Ok((history, id))
}

/// Returns the error with which a member exits when a peer notices that its volume was emptied or reverted. Only the
/// leader to which it acknowledged the missing entries notices.
pub fn lost_data_error(state: &State, process: &Process) -> Option<String> {
    let history = &state.histories[process.history];
    let member = history.members.get(&process.member_id)?;
    let data = state.disks[&process.disk].data.as_ref()?;
    let reaches = |id: &u64| *id != process.member_id && in_touch(state, process, *id);
    let leader = history.leader.filter(|id| member.matched > data.entries && reaches(id));
    if process.is_stock {
        return leader.map(|_| {
            format!(
                "tocommit({}) is out of range [lastIndex({})]. Was the raft log corrupted, truncated, or lost?",
                member.matched, data.entries
            )
        });
    }
    let witness = leader?;
    Some(format!(
        "member {witness:016x} knows this member with other data: the data directory was lost, replaced or put back to \
         an older copy. Remove this member from the cluster and add it again empty"
    ))
}

fn own_url(flags: &Flags) -> Result<String, String> {
    flags
        .list("initial-advertise-peer-urls")
        .into_iter()
        .next()
        .ok_or_else(|| "--initial-advertise-peer-urls is needed".into())
}

/// The IDs of a new cluster are derived from URLs and token: the same flags result in the same IDs.
fn found(state: &mut State, flags: &Flags, owner: &str, pod: &Key) -> Result<(usize, u64), String> {
    let token = flags.get("initial-cluster-token").unwrap_or("etcd-cluster").to_owned();
    let initial = flags.initial_cluster();
    let url = own_url(flags)?;
    if !initial
        .iter()
        .any(|(name, peer)| Some(name.as_str()) == flags.get("name") && *peer == url)
    {
        return Err("--initial-cluster must include the member itself".into());
    }
    let member = |(_, url): &(String, String)| (hash(&[url.clone(), token.clone()]), url.clone());
    let members: BTreeMap<u64, String> = initial.iter().map(member).collect();
    let id = hash(&[url, token.clone()]);
    let cluster_id = hash(&members.keys().map(u64::to_string).collect::<Vec<_>>());
    let same = state
        .histories
        .iter()
        .rposition(|history| history.cluster_id == cluster_id && initial.len() > 1);
    if let Some(history) = same {
        let bootstrapped = state.histories[history]
            .members
            .get(&id)
            .is_some_and(|member| !member.name.is_empty());
        return if bootstrapped {
            Err(format!("member {id:x} has already been bootstrapped"))
        } else {
            Ok((history, id))
        };
    }
    let members = members.into_iter().map(|(id, url)| {
        (
            id,
            Member {
                peer_urls: vec![url],
                ..Member::default()
            },
        )
    });
    state.histories.push(History {
        cluster_id,
        owner: owner.into(),
        members: members.collect(),
        ..History::default()
    });
    let history = state.histories.len() - 1;
    invariants::founded(state, history, pod);
    Ok((history, id))
}

/// Requests the member list from the peers. Its URLs must match `initial-cluster` and contain those of this member.
fn join(state: &State, flags: &Flags) -> Result<(usize, u64), String> {
    let initial = flags.initial_cluster();
    let url = own_url(flags)?;
    let is_peer = |one: &&super::super::Process| {
        let urls = one.flags.list("initial-advertise-peer-urls");
        urls.iter()
            .any(|peer| *peer != url && initial.iter().any(|(_, listed)| listed == peer))
    };
    let reachable = |one: &&super::super::Process| !state.controls.isolated.contains(&one.pod.name);
    let answering = state.processes.values().filter(is_peer).find(reachable);
    let peer = answering.ok_or("cannot fetch cluster info from peer urls")?;
    let history = &state.histories[peer.history];
    let mut listed: Vec<&String> = initial.iter().map(|(_, url)| url).collect();
    let mut member_list: Vec<&String> = history.members.values().flat_map(|member| &member.peer_urls).collect();
    listed.sort();
    member_list.sort();
    if listed.len() != member_list.len() {
        return Err("error validating peerURLs: member count is unequal".into());
    }
    if listed != member_list {
        return Err("error validating peerURLs: unmatched member while checking PeerURLs".into());
    }
    let own = history
        .members
        .iter()
        .find(|(_, member)| member.peer_urls.contains(&url));
    own.map(|(id, _)| (peer.history, *id))
        .ok_or_else(|| "the member is not in the member list".into())
}

/// `--force-new-cluster`: starts a new history with the same ID, the data of this volume and only this member.
fn force(state: &mut State, disk: &str, data: &Data, flags: &Flags) -> usize {
    let old = &state.histories[data.history];
    // The cluster was forced before: the flag has no effect the second time.
    let alone = old.members.len() == 1 && old.members.contains_key(&data.member_id);
    if alone {
        return data.history;
    }
    let mut new = old.clone();
    let others: Vec<u64> = new.members.keys().copied().filter(|id| *id != data.member_id).collect();
    new.members.retain(|id, _| *id == data.member_id);
    let mut own = new.members.remove(&data.member_id).unwrap_or_default();
    own.is_learner = false;
    own.peer_urls = flags.list("initial-advertise-peer-urls");
    new.members.insert(data.member_id, own);
    new.removed.extend(others);
    new.log.truncate(data.entries);
    new.acknowledged = data.entries;
    new.leader = None;
    state.histories.push(new);
    let history = state.histories.len() - 1;
    state.disks.get_mut(disk).expect("a volume").data = Some(Data {
        history,
        ..data.clone()
    });
    invariants::forced(state, data.history, history);
    history
}

/// A member may be one minor version ahead of the cluster, and behind it only during a downgrade.
fn skew(history: &History, version: &str) -> Result<(), String> {
    let minor = version
        .split('.')
        .nth(1)
        .and_then(|minor| minor.parse::<u64>().ok())
        .unwrap_or(0);
    match history.minor {
        Some(cluster) if minor < cluster => Err(format!(
            "cluster version 3.{cluster} is higher than the server's {version}"
        )),
        Some(cluster) if minor > cluster + 1 => Err(format!(
            "cluster version 3.{cluster} is too low for the server's {version}"
        )),
        _ => Ok(()),
    }
}
