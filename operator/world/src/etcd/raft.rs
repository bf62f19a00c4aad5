//! Leader election, replication and other periodic work of members.

use super::super::State;
use super::super::kubelet::{Data, Process};
use super::lost_data_error;
use super::network::{in_touch, running};

/// Ticks of connection to the leader after which a new member has caught up.
const CATCH_UP_TICKS: u32 = 2;

/// Advances every etcd cluster by one tick.
pub fn tick(state: &mut State) {
    if state.ready_outside.is_some() {
        return;
    }
    stop_members_that_lost_data(state);
    for history in 0..state.histories.len() {
        elect(state, history);
        replicate(state, history);
        write(state, history);
        versions(state, history);
    }
    expel(state);
}

fn stop_members_that_lost_data(state: &mut State) {
    let processes = state.processes.iter();
    let errors = processes.filter_map(|(uid, process)| Some((uid.clone(), lost_data_error(state, process)?)));
    for (uid, error) in errors.collect::<Vec<_>>() {
        let process = state.processes.remove(&uid).expect("it runs");
        state.note(format!("etcd: {} exits: {error}", process.pod.name));
    }
}

fn data<'a>(state: &'a mut State, process: &Process) -> &'a mut Data {
    let disk = state.disks.get_mut(&process.disk).expect("a volume");
    disk.data.as_mut().expect("a running member has data")
}

/// Starts the term after the highest one on the volumes of the leader and the members that it reaches.
pub fn begin_term(state: &mut State, history: usize, leader: u64) {
    let mut members = running(state, history);
    members.retain(|process| in_touch(state, process, leader));
    let term = members
        .iter()
        .map(|process| data(state, process).term)
        .max()
        .unwrap_or(0)
        + 1;
    members.iter().for_each(|process| data(state, process).term = term);
    let history = &mut state.histories[history];
    (history.leader, history.term) = (Some(leader), term);
    history.members.values_mut().for_each(|member| member.matched = 0);
}

/// Stores the log up to `length` on the member's volume.
fn append(state: &mut State, process: &Process, length: usize) {
    data(state, process).entries = length;
    let members = &mut state.histories[process.history].members;
    members.get_mut(&process.member_id).expect("in the member list").matched = length;
}

fn entries(state: &State, process: &Process) -> usize {
    state.disks[&process.disk].data.as_ref().map_or(0, |data| data.entries)
}

/// Returns whether the leader is connected to a majority of voters.
pub fn has_quorum(state: &State, history: usize) -> bool {
    let Some(leader) = state.histories[history].leader else {
        return false;
    };
    let running_members = running(state, history);
    let is_voter = |process: &&Process| !state.histories[history].members[&process.member_id].is_learner;
    let with_it = running_members
        .iter()
        .filter(is_voter)
        .filter(|process| in_touch(state, process, leader));
    running_members.iter().any(|process| process.member_id == leader)
        && with_it.count() >= state.histories[history].quorum()
}

pub fn elect(state: &mut State, history: usize) {
    if has_quorum(state, history) {
        return;
    }
    state.histories[history].leader = None;
    let is_voter = |process: &Process| !state.histories[history].members[&process.member_id].is_learner;
    let mut voters: Vec<Process> = running(state, history).into_iter().filter(is_voter).collect();
    voters.sort_by_key(|process| (std::cmp::Reverse(entries(state, process)), process.member_id));
    let wins = |candidate: &Process| {
        let votes = voters
            .iter()
            .filter(|voter| in_touch(state, voter, candidate.member_id));
        votes
            .filter(|voter| entries(state, voter) <= entries(state, candidate))
            .count()
            >= state.histories[history].quorum()
    };
    let Some(winner) = voters.iter().find(|candidate| wins(candidate)).cloned() else {
        return;
    };
    let holds = entries(state, &winner);
    let acknowledged = state.histories[history].acknowledged;
    if holds < acknowledged {
        state.violated(format!(
            "{} acknowledged writes are lost: {} leads without these entries",
            acknowledged - holds,
            winner.pod.name
        ));
    }
    begin_term(state, history, winner.member_id);
    // Entries that the leader lacks will be overwritten.
    let volumes = state.disks.values_mut().filter_map(|disk| disk.data.as_mut());
    for data in volumes.filter(|data| data.history == history) {
        data.entries = data.entries.min(holds);
    }
    let one = &mut state.histories[history];
    one.log.truncate(holds);
    one.acknowledged = one.acknowledged.min(holds);
    state.note(format!("etcd: {} leads", winner.pod.name));
}

fn replicate(state: &mut State, history: usize) {
    let Some(leader) = state.histories[history].leader else {
        return;
    };
    let length = state.histories[history].log.len();
    for process in running(state, history) {
        let slow = state
            .controls
            .slow_until
            .get(&process.pod.name)
            .is_some_and(|tick| state.ticks < *tick);
        if !in_touch(state, &process, leader) {
            continue;
        }
        for stored in state.processes.values_mut().filter(|stored| stored.pod == process.pod) {
            stored.accepts_clients = true;
        }
        if slow {
            continue;
        }
        let held = entries(state, &process);
        let member = state.histories[history]
            .members
            .get_mut(&process.member_id)
            .expect("in the member list");
        member.fed_ticks += 1;
        let caught_up = member.fed_ticks > CATCH_UP_TICKS || process.member_id == leader || held == length;
        if caught_up && member.fed_ticks > 1 || process.member_id == leader {
            append(state, &process, length);
        }
        data(state, &process).term = state.histories[history].term;
        publish(state, history, &process);
    }
}

/// Publishes name and client URLs of a member that is connected to the leader.
fn publish(state: &mut State, history: usize, process: &Process) {
    let incarnation = data(state, process).incarnation;
    let member = state.histories[history]
        .members
        .get_mut(&process.member_id)
        .expect("in the member list");
    member.name = process.flags.get("name").unwrap_or_default().into();
    member.client_urls = process.flags.list("advertise-client-urls");
    member.incarnation = Some(incarnation);
    member.minor = Some(process.minor());
}

/// A learner can be promoted once it has caught up with the leader.
pub fn is_caught_up(state: &State, history: usize, id: u64) -> bool {
    let length = state.histories[history].log.len();
    let fed = state.histories[history].members[&id].fed_ticks > CATCH_UP_TICKS;
    let running_members = running(state, history);
    fed && running_members
        .iter()
        .any(|process| process.member_id == id && entries(state, process) * 10 >= length * 9)
}

/// A client writes once per tick if there is a quorum.
fn write(state: &mut State, history: usize) {
    if state.controls.no_writes || !has_quorum(state, history) {
        return;
    }
    let length = state.histories[history].log.len();
    let leader = state.histories[history].leader.expect("a quorum has one");
    let running_members = running(state, history);
    let up_to_date: Vec<&Process> = running_members
        .iter()
        .filter(|process| in_touch(state, process, leader) && entries(state, process) == length)
        .collect();
    let is_voter = |process: &&&Process| !state.histories[history].members[&process.member_id].is_learner;
    if up_to_date.iter().filter(is_voter).count() < state.histories[history].quorum() {
        return;
    }
    for process in up_to_date {
        append(state, process, length + 1);
    }
    // The ID is unique even if two etcd clusters accept writes in the same tick.
    let id = state.ticks * 1000 + history as u64;
    let one = &mut state.histories[history];
    one.log.push(id);
    one.acknowledged = one.log.len();
}

/// The cluster version is the lowest version of all members. It decreases only by a downgrade.
fn versions(state: &mut State, history: usize) {
    let one = &mut state.histories[history];
    if one.leader.is_none() {
        return;
    }
    let known: Vec<u64> = one.members.values().filter_map(|member| member.minor).collect();
    let lowest = known.iter().min().copied();
    if let Some(target) = one.downgrade {
        one.minor = Some(target);
        if known.iter().all(|minor| *minor == target) {
            one.downgrade = None;
        }
    } else if lowest > one.minor {
        one.minor = lowest;
    }
}

/// Terminates removed members that learn of their removal.
fn expel(state: &mut State) {
    let expelled: Vec<(String, Process)> = state
        .processes
        .iter()
        .filter(|(_, process)| {
            let history = &state.histories[process.history];
            history.leader.is_some() && !history.members.contains_key(&process.member_id)
        })
        .map(|(uid, process)| (uid.clone(), process.clone()))
        .collect();
    for (uid, process) in expelled {
        data(state, &process).removed = true;
        state.processes.remove(&uid);
        state.note(format!("etcd: {} was removed and exits", process.pod.name));
    }
}
