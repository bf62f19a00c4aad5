//! Implements the trait `Etcd` for the operator.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use taffrail_etcd_client::{
    AccessChange, Alarm, ClientCredentials, ClientTls, DataHash, Downgrade, Endpoint, Etcd, EtcdError,
    EtcdResult as Answer, EtcdSession, ListedMember, MemberFacts, MemberList, Permission,
};

use super::super::kubelet::{Process, adopter};
use super::super::{Cut, FaultInjector, State, World, invariants};
use super::network::{host_of, in_touch, running};
use super::raft::has_quorum;
use super::{changes, handshake};

/// The simulated members as seen by one instance of the operator.
pub struct FakeEtcd {
    pub world: World,
    pub fault_injector: Arc<FaultInjector>,
}

/// Number of revisions before a compaction.
const REVISIONS_BEFORE: i64 = 2000;

/// Which members can execute a request, and whether it may be retried on another member.
#[derive(Clone, Copy, PartialEq, Eq)]
enum How {
    Read,
    Write,
}

impl FakeEtcd {
    /// Tries the endpoints in order until one answers, like the real client. The call needs a quorum.
    async fn through<T>(
        &self,
        session: &EtcdSession,
        (what, how): (&str, How),
        mut act: impl FnMut(&mut State, &Process) -> Answer<T>,
    ) -> Answer<T> {
        let call = |state: &mut State| {
            let mut reason = None;
            for at in &session.endpoints {
                let answer = let_in(state, &session.credentials, at).and_then(|process| {
                    voter(state, &process)?;
                    with_quorum(state, &process)?;
                    act(state, &process)
                });
                match answer {
                    Err(error) if is_retried_elsewhere(&error, how) => reason = Some(more_relevant(reason, error)),
                    answer => return answer,
                }
            }
            Err(reason.unwrap_or_else(|| EtcdError::Unreachable("there is no member to call".into())))
        };
        self.fault_injector
            .call(&self.world, what, how == How::Write, call)
            .await
    }
}

fn is_retried_elsewhere(error: &EtcdError, how: How) -> bool {
    match error {
        EtcdError::Unreachable(_) | EtcdError::TimedOut(_) | EtcdError::Tls(_) => true,
        EtcdError::Refused(text) => text == "rpc not supported for learner",
        EtcdError::NoQuorum(_) => how == How::Read,
        _ => false,
    }
}

fn more_relevant(before: Option<EtcdError>, now: EtcdError) -> EtcdError {
    match before {
        Some(before) if !matches!(now, EtcdError::NoQuorum(_)) => before,
        _ => now,
    }
}

/// Returns the member at an address.
fn process_at(state: &State, at: &Endpoint) -> Answer<Process> {
    match state.controls.operator_cut_off {
        Some(Cut::Dropped) => return Err(EtcdError::TimedOut(5)),
        Some(Cut::Refused) => return Err(EtcdError::Unreachable(format!("{}: connection refused", at.url))),
        None => {}
    }
    assert!(
        !state.external.endpoints.contains_key(&at.url),
        "the external etcd got another request than Status"
    );
    let host = host_of(&at.url);
    let pod = state.api.of_kind("Pod").find(|(_, pod)| pod["status"]["podIP"] == host);
    if pod.is_some_and(|(_, pod)| {
        pod["spec"]["nodeName"]
            .as_str()
            .is_some_and(|node| state.controls.nodes_down.contains(node))
    }) {
        return Err(EtcdError::TimedOut(5));
    }
    let process = state.processes.values().find(|process| process.ip == host).cloned();
    let process = process.ok_or_else(|| EtcdError::Unreachable(format!("{}: connection refused", at.url)))?;
    let history = &state.histories[process.history];
    let is_alone = running(state, process.history).len() < history.members.len();
    let is_busy = state.controls.busy_leader && is_alone && history.leader == Some(process.member_id);
    if is_busy || state.controls.isolated.contains(&process.pod.name) {
        Err(EtcdError::TimedOut(5))
    } else {
        Ok(process)
    }
}

/// Returns the member at an address if the TLS handshake succeeds in both directions.
fn connected(state: &State, tls: Option<&ClientTls>, at: &Endpoint) -> Answer<Process> {
    let process = process_at(state, at)?;
    if !process.accepts_clients && !at.url.ends_with(":2380") {
        return Err(EtcdError::TimedOut(5));
    }
    let side = if at.url.ends_with(":2380") {
        handshake::served_to_peers(state, &process)
    } else {
        handshake::client_side(state, &process)
    };
    match (at.url.starts_with("https://"), side) {
        (false, None) => Ok(process),
        // Only a member configured for it accepts plaintext beside TLS.
        (false, Some(_))
            if process
                .flags
                .list("listen-client-urls")
                .iter()
                .any(|url| url.starts_with("http://")) =>
        {
            Ok(process)
        }
        (false, Some(_)) => Err(EtcdError::Unreachable("connection reset".into())),
        (true, None) => Err(EtcdError::Tls(
            "received corrupt message of type InvalidContentType".into(),
        )),
        (true, Some(server)) => {
            let tls = tls.ok_or_else(|| EtcdError::Tls("there is no client certificate for this request".into()))?;
            handshake::check(state, &tls.into(), &server, &at.server_name).map_err(EtcdError::Tls)?;
            Ok(process)
        }
    }
}

/// Like [`connected`], and checks the credentials.
fn let_in(state: &State, access: &ClientCredentials, at: &Endpoint) -> Answer<Process> {
    let process = connected(state, access.tls.as_ref(), at)?;
    let history = &state.histories[process.history];
    let by_password = access
        .user
        .as_ref()
        .is_some_and(|(name, password)| name == "root" && Some(password) == history.root_password.as_ref());
    let by_name = process.flags.is("client-cert-auth")
        && access
            .tls
            .as_ref()
            .and_then(|tls| handshake::common_name(&tls.certificate))
            .as_deref()
            == Some("root");
    match (history.auth, &access.user) {
        (false, _) => Ok(process),
        (true, _) if by_password || by_name => Ok(process),
        (true, Some(_)) => Err(EtcdError::Denied(
            "authentication failed, invalid user ID or password".into(),
        )),
        (true, None) => Err(EtcdError::Denied("user name is empty".into())),
    }
}

/// Learners answer only Status.
fn voter(state: &State, process: &Process) -> Answer<()> {
    match state.histories[process.history].members.get(&process.member_id) {
        Some(member) if member.is_learner => Err(EtcdError::Refused("rpc not supported for learner".into())),
        _ => Ok(()),
    }
}

/// Requires a quorum that includes this member.
fn with_quorum(state: &State, process: &Process) -> Answer<()> {
    let leader = state.histories[process.history].leader;
    let part = leader.is_some_and(|leader| in_touch(state, process, leader));
    let listed = state.histories[process.history]
        .members
        .contains_key(&process.member_id);
    if part && listed && has_quorum(state, process.history) {
        Ok(())
    } else {
        Err(EtcdError::NoQuorum("request timed out".into()))
    }
}

fn facts(state: &State, process: &Process) -> MemberFacts {
    let history = &state.histories[process.history];
    let data = state.disks[&process.disk].data.clone().unwrap_or_default();
    // Every term begins with an empty entry.
    let index = data.entries.saturating_sub(history.restored_entries) as u64 + data.term;
    let leader = history
        .leader
        .filter(|leader| in_touch(state, process, *leader))
        .unwrap_or(0);
    let alarm = history.alarms.iter().map(|alarm| {
        let kind = format!("{:?}", alarm.kind).to_uppercase();
        format!("memberID:{} alarm:{kind}", alarm.member_id)
    });
    let lost = (leader == 0).then(|| "etcdserver: no leader".to_owned());
    MemberFacts {
        member_id: process.member_id,
        cluster_id: history.cluster_id,
        version: process.version.clone(),
        leader_id: leader,
        is_learner: history
            .members
            .get(&process.member_id)
            .is_some_and(|member| member.is_learner),
        raft_term: data.term,
        raft_index: index,
        raft_applied_index: index,
        revision: data.entries as i64 + history.revision_bump + REVISIONS_BEFORE,
        db_size_bytes: history.size(process.member_id).0,
        db_size_in_use_bytes: history.size(process.member_id).1,
        errors: lost.into_iter().chain(alarm).collect(),
        storage_version: history.minor.map(|minor| format!("3.{minor}.0")).unwrap_or_default(),
    }
}

fn member_list(state: &State, process: &Process) -> MemberList {
    let history = &state.histories[process.history];
    let member = |(id, member): (&u64, &super::Member)| ListedMember {
        id: *id,
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        is_learner: member.is_learner,
    };
    MemberList {
        cluster_id: history.cluster_id,
        members: history.members.iter().map(member).collect(),
    }
}

#[async_trait]
impl Etcd for FakeEtcd {
    async fn facts(&self, session: &EtcdSession) -> Answer<MemberFacts> {
        let call = |state: &mut State| {
            if let Some(facts) = state.external.facts(&session.member()?.url) {
                return Ok(facts);
            }
            let_in(state, &session.credentials, session.member()?).map(|process| facts(state, &process))
        };
        self.fault_injector.call(&self.world, "facts", false, call).await
    }

    async fn member_list(&self, session: &EtcdSession) -> Answer<MemberList> {
        let act = |state: &mut State, process: &Process| {
            state.memory.changes_unseen = 0;
            Ok(member_list(state, process))
        };
        self.through(session, ("roster", How::Read), act).await
    }

    async fn listed(&self, session: &EtcdSession) -> Answer<MemberList> {
        let call = |state: &mut State| {
            let process = let_in(state, &session.credentials, session.member()?)?;
            voter(state, &process).map(|()| member_list(state, &process))
        };
        self.fault_injector
            .call(&self.world, "local member list", false, call)
            .await
    }

    async fn add_learner(&self, session: &EtcdSession, peer_url: &str) -> Answer<u64> {
        let act = |state: &mut State, process: &Process| changes::add_learner(state, process.history, peer_url);
        self.through(session, (&format!("add {peer_url}"), How::Write), act)
            .await
    }

    async fn promote(&self, session: &EtcdSession, member_id: u64) -> Answer<()> {
        let act = |state: &mut State, process: &Process| changes::promote(state, process.history, member_id);
        self.through(session, (&format!("promote {member_id:x}"), How::Write), act)
            .await
    }

    async fn remove(&self, session: &EtcdSession, member_id: u64) -> Answer<()> {
        let act = |state: &mut State, process: &Process| changes::remove(state, process.history, member_id);
        self.through(session, (&format!("remove {member_id:x}"), How::Write), act)
            .await
    }

    async fn move_leader(&self, session: &EtcdSession, to_member_id: u64) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            changes::move_leader(state, process.history, process.member_id, to_member_id)
        };
        let what = format!("move leader to {to_member_id:x}");
        self.through(session, (&what, How::Write), act).await
    }

    async fn alarms(&self, session: &EtcdSession) -> Answer<Vec<Alarm>> {
        let act = |state: &mut State, process: &Process| {
            Ok(state.histories[process.history].alarms.iter().copied().collect())
        };
        self.through(session, ("alarms", How::Read), act).await
    }

    async fn disarm(&self, session: &EtcdSession, alarm: Alarm) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            state.histories[process.history].alarms.remove(&alarm);
            Ok(())
        };
        self.through(session, ("disarm", How::Write), act).await
    }

    async fn downgrade(&self, session: &EtcdSession, action: Downgrade, version: &str) -> Answer<()> {
        let target = version
            .split('.')
            .nth(1)
            .and_then(|minor| minor.parse::<u64>().ok())
            .unwrap_or(0);
        let act = |state: &mut State, process: &Process| {
            let history = &mut state.histories[process.history];
            match action {
                Downgrade::Cancel => history.downgrade = None,
                _ if history.minor != Some(target + 1) => {
                    return Err(EtcdError::Refused("invalid downgrade target version".into()));
                }
                _ if history.downgrade.is_some() => {
                    return Err(EtcdError::Refused("cluster has a downgrade job in progress".into()));
                }
                Downgrade::Validate => {}
                Downgrade::Enable => {
                    history.downgrade = Some(target);
                    history.minor = Some(target);
                }
            }
            Ok(())
        };
        let how = if action == Downgrade::Validate {
            How::Read
        } else {
            How::Write
        };
        self.through(session, (&format!("downgrade {action:?} {version}"), how), act)
            .await
    }

    async fn cluster_version(&self, session: &EtcdSession) -> Answer<String> {
        let call = |state: &mut State| {
            let process = connected(state, session.credentials.tls.as_ref(), session.member()?)?;
            let minor = state.histories[process.history].minor;
            let undecided = || EtcdError::NoQuorum("the cluster version is not decided yet".into());
            minor.map(|minor| format!("3.{minor}.0")).ok_or_else(undecided)
        };
        self.fault_injector
            .call(&self.world, "cluster version", false, call)
            .await
    }

    async fn ready(&self, metrics_url: &str) -> Answer<()> {
        let at = Endpoint::plain(metrics_url);
        let call = |state: &mut State| {
            let process = process_at(state, &at)?;
            with_quorum(state, &process).map_err(|_| EtcdError::Refused("[-]linearizable_read failed".into()))
        };
        self.fault_injector.call(&self.world, "ready", false, call).await
    }

    async fn connected_peers(&self, metrics_url: &str) -> Answer<BTreeSet<u64>> {
        let at = Endpoint::plain(metrics_url);
        let call = |state: &mut State| {
            let process = process_at(state, &at)?;
            let others = running(state, process.history);
            let others = others.iter().filter(|other| other.member_id != process.member_id);
            Ok(others
                .filter(|other| in_touch(state, &process, other.member_id))
                .map(|other| other.member_id)
                .collect())
        };
        self.fault_injector
            .call(&self.world, "connected peers", false, call)
            .await
    }

    async fn status_page(&self, status_url: &str) -> Answer<String> {
        let call = |state: &mut State| {
            let host = host_of(status_url);
            if let Some(page) = state
                .recorders
                .get(host)
                .filter(|_| state.controls.operator_cut_off.is_none())
            {
                return Ok(serde_json::to_string(page).expect("JSON"));
            }
            let mut pods = state.api.of_kind("Pod").map(|(_, pod)| pod);
            let pod = pods.find(|pod| pod["status"]["podIP"] == host && adopter::is_adopter(pod));
            let pod = pod.filter(|_| state.controls.operator_cut_off.is_none());
            let pod = pod.ok_or_else(|| EtcdError::Unreachable(format!("{status_url}: connection refused")))?;
            Ok(adopter::status(state, pod))
        };
        self.fault_injector
            .call(&self.world, "adoption status", false, call)
            .await
    }

    async fn data_hash(&self, session: &EtcdSession, _: i64) -> Answer<DataHash> {
        let call = |state: &mut State| {
            let process = let_in(state, &session.credentials, session.member()?)?;
            let hash = u32::from(state.controls.differing.contains(&process.pod.name));
            Ok(DataHash {
                hash,
                compact_revision: 0,
            })
        };
        self.fault_injector.call(&self.world, "data hash", false, call).await
    }

    async fn auth_enabled(&self, session: &EtcdSession) -> Answer<bool> {
        let act = |state: &mut State, process: &Process| Ok(state.histories[process.history].auth);
        match self.through(session, ("auth status", How::Read), act).await {
            Err(EtcdError::Denied(_)) => Ok(true),
            answer => answer,
        }
    }

    async fn set_root(&self, session: &EtcdSession, password: &str) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            state.histories[process.history].root_password = Some(password.to_owned());
            Ok(())
        };
        self.through(session, ("set root", How::Write), act).await
    }

    async fn enable_auth(&self, session: &EtcdSession) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            let history = &mut state.histories[process.history];
            if history.root_password.is_none() {
                return Err(EtcdError::Refused("root user does not exist".into()));
            }
            history.auth = true;
            Ok(())
        };
        self.through(session, ("enable auth", How::Write), act).await
    }

    async fn disable_auth(&self, session: &EtcdSession) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            state.histories[process.history].auth = false;
            Ok(())
        };
        self.through(session, ("disable auth", How::Write), act).await
    }

    async fn authenticates(&self, session: &EtcdSession, name: &str, password: &str) -> Answer<bool> {
        let call = |state: &mut State| {
            let mut reason = EtcdError::Unreachable("there is no member to call".into());
            for at in &session.endpoints {
                let answer = connected(state, session.credentials.tls.as_ref(), at).and_then(|process| {
                    voter(state, &process)?;
                    with_quorum(state, &process).map(|()| process)
                });
                match answer {
                    Ok(process) => {
                        let history = &state.histories[process.history];
                        let on = history.auth.then_some(());
                        on.ok_or_else(|| EtcdError::Refused("authentication is not enabled".into()))?;
                        let known = match name {
                            "root" => history.root_password.as_ref(),
                            name => history.users.get(name).and_then(|user| user.password.as_ref()),
                        };
                        return Ok(known.is_some_and(|known| known == password));
                    }
                    Err(error) => reason = error,
                }
            }
            Err(reason)
        };
        self.fault_injector.call(&self.world, "authenticate", false, call).await
    }

    async fn defragment(&self, session: &EtcdSession, _: Duration) -> Answer<()> {
        let call = |state: &mut State| {
            let process = let_in(state, &session.credentials, session.member()?)?;
            invariants::defragmented(state, process.history, process.member_id);
            let history = &mut state.histories[process.history];
            let in_use = history.size(process.member_id).1;
            history.sizes.insert(process.member_id, (in_use, in_use));
            Ok(())
        };
        let what = format!("defragment {}", session.member()?.url);
        self.fault_injector.call(&self.world, &what, true, call).await
    }

    async fn compact(&self, session: &EtcdSession, revision: i64) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            let history = &mut state.histories[process.history];
            let live = history.live_bytes;
            history.sizes.values_mut().for_each(|size| size.1 = live);
            Ok(())
        };
        self.through(session, (&format!("compact {revision}"), How::Write), act)
            .await
    }

    async fn user(&self, session: &EtcdSession, name: &str) -> Answer<Option<BTreeSet<String>>> {
        let act = |state: &mut State, process: &Process| {
            let history = &state.histories[process.history];
            if name == "root" {
                return Ok(history
                    .root_password
                    .as_ref()
                    .map(|_| BTreeSet::from(["root".to_owned()])));
            }
            Ok(history.users.get(name).map(|user| user.roles.clone()))
        };
        self.through(session, ("user", How::Read), act).await
    }

    async fn role(&self, session: &EtcdSession, name: &str) -> Answer<Option<BTreeSet<Permission>>> {
        let act = |state: &mut State, process: &Process| Ok(state.histories[process.history].roles.get(name).cloned());
        self.through(session, ("role", How::Read), act).await
    }

    async fn change_access(&self, session: &EtcdSession, change: &AccessChange) -> Answer<()> {
        let act = |state: &mut State, process: &Process| {
            invariants::access_changed(state, change);
            super::change(&mut state.histories[process.history], change.clone())
        };
        self.through(session, (&change.words(), How::Write), act).await
    }

    async fn trusts(&self, tls: &ClientTls, at: &Endpoint) -> Answer<bool> {
        let call = |state: &mut State| match connected(state, Some(tls), at) {
            Ok(_) => Ok(true),
            Err(EtcdError::Tls(_)) => Ok(false),
            Err(error) => Err(error),
        };
        self.fault_injector.call(&self.world, "trusts", false, call).await
    }
}
