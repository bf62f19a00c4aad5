//! An in-memory simulation of the operator's environment: an API server, kubelets with volumes, and members that follow
//! the rules of etcd. Time passes only with [`World::tick`], which simulates five seconds of Kubernetes and the
//! members. Unmodified production code uses the simulation through a `kube::Client` and the trait `Etcd`. Invariants
//! are checked at every step and reported by [`World::violations`].

pub mod api;
mod bucket;
mod clients;
mod controls;
pub mod driver;
pub mod etcd;
mod fault_injector;
pub mod invariants;
mod kubelet;
mod recorded;
mod restored;
mod rights;
mod summary;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use taffrail_operator::state::context::OperatorSettings;

pub use api::{Key, Refusal, RequiredRight, Store, kind_named};
pub use controls::{Controls, Cut};
pub use driver::{
    Goal, OperatorInstance, Random, Reconcile, RunEnd, Scenario, ScenarioStats, converge, operator, run, two_operators,
    with_all_crashes, with_crashes,
};
pub use etcd::{FakeEtcd, History};
pub use fault_injector::{CrashPoint, CrashState, FaultInjector};
pub use kubelet::{Data, Disk, Process, items, text};
pub use summary::Summary;
pub use taffrail_worker::catalog::Wanted;

/// Simulated time per tick.
pub const TICK: SignedDuration = SignedDuration::from_secs(5);
/// Length of the trace that failed tests print.
const TRACE_LINES_MAX: usize = 400;

/// A handle. Clones share the same state.
#[derive(Clone)]
pub struct World(Arc<Mutex<State>>);

#[derive(Clone)]
pub struct State {
    pub api: Store,
    pub now: Timestamp,
    pub ticks: u64,
    /// By UID of the volume claim.
    pub disks: BTreeMap<String, Disk>,
    /// Running members by UID of their pod.
    pub processes: BTreeMap<String, Process>,
    /// Every etcd cluster that was ever bootstrapped.
    pub histories: Vec<History>,
    /// UIDs of the pods with ready members, if members run outside of this simulation.
    pub ready_outside: Option<BTreeSet<String>>,
    pub controls: Controls,
    /// Objects in the bucket for backups, by key.
    pub bucket: BTreeMap<String, Stored>,
    /// Objects with recorded changes by key, each with the whole log up to its last revision.
    pub changes: BTreeMap<String, Vec<u64>>,
    /// Status pages of the running recorders, by their addresses.
    pub recorders: BTreeMap<String, taffrail_worker::request::RecorderStatus>,
    pub external: etcd::External,
    /// All rights that requests have needed so far.
    pub requests: BTreeSet<RequiredRight>,
    /// Number of objects in the responses to all list requests.
    pub objects_listed: usize,
    pub violations: Vec<String>,
    pub memory: invariants::Memory,
    pub trace: VecDeque<String>,
    /// Writes by all operators except events.
    pub writes: usize,
    /// Settings for operators that start from now on.
    pub settings: OperatorSettings,
    /// Each EtcdCluster as a user has left it, oldest first.
    pub manifests: Vec<Arc<Value>>,
    /// Running pods keep the files of a Secret that is deleted.
    deleted_secrets: BTreeMap<Key, Arc<Value>>,
    ips: u64,
}

/// A backup in the bucket.
#[derive(Clone, Debug, Default)]
pub struct Stored {
    /// The folder of the later changes.
    pub changes: Option<String>,
    pub backup_uid: String,
    pub schedule: Option<String>,
    pub cluster_uid: String,
    pub taken_at: Timestamp,
    /// Log of client writes at the time of the backup.
    pub log: Vec<u64>,
    pub root_password: Option<String>,
    pub auth: bool,
}

impl Default for World {
    fn default() -> Self {
        Self::new()
    }
}

impl World {
    /// Creates a Kubernetes cluster with three nodes, the namespace `default`, two expandable storage classes
    /// (`standard`, the default, and `other`) and one that is not expandable (`fixed`).
    pub fn new() -> Self {
        let mut state = State {
            api: Store::default(),
            now: "2026-01-01T00:00:00Z".parse().expect("a time"),
            ticks: 0,
            disks: BTreeMap::new(),
            processes: BTreeMap::new(),
            histories: Vec::new(),
            ready_outside: None,
            controls: Controls::default(),
            bucket: BTreeMap::new(),
            changes: BTreeMap::new(),
            recorders: BTreeMap::new(),
            external: etcd::External::default(),
            requests: BTreeSet::new(),
            objects_listed: 0,
            violations: Vec::new(),
            memory: invariants::Memory::default(),
            trace: VecDeque::new(),
            writes: 0,
            manifests: Vec::new(),
            deleted_secrets: BTreeMap::new(),
            ips: 0,
            settings: OperatorSettings {
                member_image: Some("taffrail:test".into()),
                operator_image: Some("taffrail-operator:test".into()),
                ..OperatorSettings::default()
            },
        };
        state.api.now = state.now.to_string();
        kubelet::create_initial_objects(&mut state);
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns an independent copy.
    pub fn fork(&self) -> Self {
        Self::of(self.state().clone())
    }

    fn of(state: State) -> Self {
        Self(Arc::new(Mutex::new(state)))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Simulates five seconds.
    pub fn tick(&self) {
        let mut state = self.state();
        let state = &mut *state;
        state.ticks += 1;
        state.now += TICK;
        state.api.now = state.now.to_string();
        state.external.tick(state.ticks);
        kubelet::tick(state);
        etcd::tick(state);
        kubelet::report(state);
        invariants::after_tick(state);
    }

    /// Returns the simulated clock.
    pub fn clock(&self) -> Arc<dyn Fn() -> Timestamp + Send + Sync> {
        let world = self.clone();
        Arc::new(move || world.state().now)
    }

    /// Returns the violated invariants.
    pub fn violations(&self) -> Vec<String> {
        self.state().violations.clone()
    }

    /// Creates an object as a user would, from YAML or JSON.
    pub fn create(&self, yaml: &str) -> Value {
        let object: Value = serde_yaml_ng::from_str(yaml).expect("YAML");
        let kind = kind_named(object["kind"].as_str().expect("kind"));
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or("default").to_owned();
        let created = self.state().api.create(kind, &namespace, object).expect("created");
        self.commit(Some(created.clone()));
        created
    }

    fn commit(&self, object: Option<Value>) {
        let cluster = object.filter(|object| object["kind"] == "EtcdCluster");
        self.state().manifests.extend(cluster.map(Arc::new));
    }

    /// Applies a merge patch as a user would.
    pub fn change(&self, kind: &'static str, name: &str, patch: Value) {
        let namespace = if kind_named(kind).namespaced { "default" } else { "" };
        self.state()
            .api
            .merge(&Key::new(kind, namespace, name), &patch, false)
            .expect("changed");
        self.commit(self.get(kind, name));
    }

    pub fn get(&self, kind: &'static str, name: &str) -> Option<Value> {
        let namespace = if kind_named(kind).namespaced { "default" } else { "" };
        self.state().api.get(&Key::new(kind, namespace, name)).ok().cloned()
    }

    pub fn all(&self, kind: &str) -> Vec<Value> {
        self.state()
            .api
            .of_kind(kind)
            .map(|(_, object)| Value::clone(object))
            .collect()
    }

    /// Returns the latest actions, for error messages of failed tests.
    pub fn trace(&self) -> String {
        self.state().trace.iter().map(|line| format!("{line}\n")).collect()
    }
}

impl State {
    pub fn note(&mut self, line: impl Into<String>) {
        if self.trace.len() == TRACE_LINES_MAX {
            self.trace.pop_front();
        }
        self.trace.push_back(format!("t{:<4} {}", self.ticks, line.into()));
    }

    pub fn violated(&mut self, what: impl Into<String>) {
        let what = format!("t{}: {}", self.ticks, what.into());
        self.note(format!("VIOLATION {what}"));
        self.violations.push(what);
    }
}
