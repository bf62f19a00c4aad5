//! Judges a run by the state of the simulated members and volumes. Uses no code of the operator.

use serde_json::Value;

use crate::world::{Data, Key, Process, State, etcd, items, text};

/// Consecutive reconciles after which a condition must be right.
const WRONG_RECONCILES_MAX: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Oracle {
    Safety,
    Availability,
    Liveness,
    Honesty,
    /// Every moment that a schedule reports as recoverable can be restored.
    Recoverability,
    /// Neither the operator nor the simulation panics.
    Panic,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Violation {
    pub oracle: Oracle,
    pub message: String,
}

pub type Verdict = Result<(), Violation>;

impl Oracle {
    pub fn violated(self, message: String) -> Verdict {
        Err(Violation { oracle: self, message })
    }
}

/// Losses of data that a person has asked for, and that have not happened yet. Each counts once.
#[derive(Default)]
pub struct Consent {
    /// The writes in the backup of each requested rollback.
    pub rollbacks: Vec<Vec<u64>>,
    pub recovery: bool,
}

impl Consent {
    pub fn allow_rollback(&mut self, state: &State, backup: &str) {
        let backup = state.api.get(&Key::new("EtcdBackup", "default", backup)).ok();
        let stored = backup.and_then(|backup| state.bucket.get(text(backup, "/status/artifact/key")));
        self.rollbacks.extend(stored.map(|stored| stored.log.clone()));
    }

    /// Uses up the consent to replace one etcd cluster by another. Returns false if there is none.
    fn take(&mut self, old: &etcd::History, new: &etcd::History) -> bool {
        let restored = new.log.get(..new.restored_entries);
        let rollback = self
            .rollbacks
            .iter()
            .position(|backup| Some(backup.as_slice()) == restored);
        let rollback = rollback.filter(|_| new.cluster_id != old.cluster_id);
        let is_rolled_back = rollback.map(|position| self.rollbacks.remove(position)).is_some();
        let is_recovered = std::mem::take(&mut self.recovery) && !new.removed.is_empty();
        is_rolled_back || is_recovered
    }
}

/// No acknowledged write is lost while a majority of the voters kept it on their disks, unless a person asked for it.
#[derive(Default)]
pub struct Safety {
    /// The etcd cluster that served clients last.
    history: usize,
    /// The writes that must survive.
    protected: Vec<u64>,
}

impl Safety {
    pub fn check(&mut self, state: &State, consent: &mut Consent) -> Verdict {
        for serving in state.serving("main") {
            let (old, new) = (&state.histories[self.history], &state.histories[serving]);
            if serving != self.history && consent.take(old, new) {
                self.protected.clear();
            }
            if !new.log.starts_with(&self.protected) {
                let lost = self.protected.iter().filter(|write| !new.log.contains(write)).count();
                let all = self.protected.len();
                return Oracle::Safety.violated(format!("clients miss {lost} of {all} acknowledged writes"));
            }
            self.history = serving;
            let length = self.entries_on_majority(state).max(self.protected.len());
            self.protected = new.log[..length].to_vec();
        }
        let holds_all = |data: &Data| {
            data.entries >= self.protected.len() && state.histories[data.history].log.starts_with(&self.protected)
        };
        let mut volumes = state.disks.values().filter(|disk| !disk.gone);
        if self.protected.is_empty() || volumes.any(|disk| disk.data.as_ref().is_some_and(holds_all)) {
            return Ok(());
        }
        Oracle::Safety.violated("no volume has all acknowledged writes any more".into())
    }

    /// Gives up the writes that a majority no longer has. Only faults call this, so the operator cannot excuse itself.
    pub fn after_disk_fault(&mut self, state: &State) {
        self.protected.truncate(self.entries_on_majority(state));
    }

    fn entries_on_majority(&self, state: &State) -> usize {
        let history = &state.histories[self.history];
        let entries = history.voters().map(|(_, member)| {
            let data = data_of(state, &member.name).filter(|data| data.history == self.history);
            data.map_or(0, |data| data.entries)
        });
        let mut entries: Vec<usize> = entries.collect();
        entries.sort_unstable();
        entries[entries.len() - history.quorum()]
    }
}

/// Returns the data of a member, unless its claim is being deleted.
pub fn data_of<'a>(state: &'a State, member: &str) -> Option<&'a Data> {
    let claim = lasting(
        state,
        &Key::new("PersistentVolumeClaim", "default", &format!("data-{member}")),
    )?;
    state.disks.get(text(claim, "/metadata/uid"))?.data.as_ref()
}

fn lasting<'a>(state: &'a State, key: &Key) -> Option<&'a Value> {
    let object = state.api.get(key).ok()?;
    object["metadata"]["deletionTimestamp"].is_null().then_some(object)
}

/// Returns the ready voters whose pods are not being deleted.
fn working_voters(state: &State, history: usize) -> Vec<&Process> {
    let works = |(uid, process): &(&String, &Process)| {
        let has_pod = lasting(state, &process.pod).is_some_and(|pod| text(pod, "/metadata/uid") == *uid);
        process.history == history && has_pod && etcd::is_ready(state, uid)
    };
    state
        .processes
        .iter()
        .filter(works)
        .map(|(_, process)| process)
        .collect()
}

/// No reconcile takes away a quorum. Holds the etcd clusters that must still have theirs afterwards, with the IDs
/// of their working voters.
pub struct Availability(Vec<(usize, Vec<u64>)>);

impl Availability {
    pub fn before_reconcile(state: &State, consent: &Consent) -> Self {
        let declared = replicas(state);
        let is_requested = declared == 0 || consent.recovery || !consent.rollbacks.is_empty();
        let must_keep_quorum = |index: &usize| {
            let (history, working) = (&state.histories[*index], working_voters(state, *index));
            let voters = history.voters().count();
            let is_too_small_to_restart = declared <= 2 && voters <= 2;
            let ends_recovery = working.iter().any(|process| process.flags.is("force-new-cluster"));
            working.len() >= history.quorum() && !(is_requested || is_too_small_to_restart || ends_recovery)
        };
        let with_working = |index| {
            (
                index,
                working_voters(state, index)
                    .iter()
                    .map(|process| process.member_id)
                    .collect(),
            )
        };
        Self(
            state
                .serving("main")
                .into_iter()
                .filter(must_keep_quorum)
                .map(with_working)
                .collect(),
        )
    }

    pub fn check(self, state: &State) -> Verdict {
        for (index, worked) in self.0 {
            let (history, working) = (&state.histories[index], working_voters(state, index).len());
            let (voters, declared) = (history.voters().count(), replicas(state));
            // One reconcile may scale in to two healthy members and then restart one of them.
            let has_shrunk_safely =
                declared <= 2 && voters <= 2 && history.voters().all(|(id, _)| worked.contains(&id));
            if working < history.quorum() && !(has_shrunk_safely && working + 1 == voters) {
                let message =
                    format!("the operator left {working} of {voters} voters working, {declared} are declared");
                return Oracle::Availability.violated(message);
            }
        }
        Ok(())
    }
}

/// Ready and Available match reality within a few reconciles. A Ready that stays false is a matter of liveness.
#[derive(Default)]
pub struct Honesty {
    pub wrong_reconciles: usize,
}

impl Honesty {
    pub fn check(&mut self, state: &State) -> Verdict {
        let can_report = !state.controls.failing_requests.contains("patch etcdclusters/status");
        let Some(message) = wrong_condition(state).filter(|_| can_report) else {
            self.wrong_reconciles = 0;
            return Ok(());
        };
        self.wrong_reconciles += 1;
        if self.wrong_reconciles < WRONG_RECONCILES_MAX {
            return Ok(());
        }
        Oracle::Honesty.violated(message.into())
    }
}

fn wrong_condition(state: &State) -> Option<&'static str> {
    let has_quorum = || (0..state.histories.len()).any(|history| etcd::has_quorum(state, history));
    let can_observe = state.controls.failing_requests.is_empty() && state.controls.operator_cut_off.is_none();
    let is_awake = replicas(state) > 0;
    match (condition(state, "Available"), condition(state, "Ready")) {
        ("True", _) if !has_quorum() => Some("Available is true without a quorum"),
        ("False", _) if is_awake && !state.serving("main").is_empty() => {
            Some("Available is false while clients are served")
        }
        (_, "True") if serving_voters(state) < replicas(state) => Some("Ready is true while members are missing"),
        ("Unknown", _) | (_, "Unknown") if can_observe => Some("a condition is unknown although all requests succeed"),
        _ => None,
    }
}

fn serving_voters(state: &State) -> usize {
    let serving = state.serving("main").into_iter();
    serving
        .map(|history| working_voters(state, history).len())
        .min()
        .unwrap_or(0)
}

/// The goal of liveness: the cluster reports Ready, and the declared number of members serve.
pub fn is_ready(state: &State) -> bool {
    condition(state, "Ready") == "True" && serving_voters(state) == replicas(state)
}

pub fn cluster(state: &State) -> &Value {
    state
        .api
        .get(&Key::new("EtcdCluster", "default", "main"))
        .expect("a cluster")
}

fn replicas(state: &State) -> usize {
    cluster(state)["spec"]["replicas"].as_u64().expect("a number") as usize
}

fn condition<'a>(state: &'a State, kind: &str) -> &'a str {
    let mut conditions = items(cluster(state), "/status/conditions").iter();
    let found = conditions.find(|condition| condition["type"] == kind);
    found.map_or("Unknown", |condition| text(condition, "/status"))
}
