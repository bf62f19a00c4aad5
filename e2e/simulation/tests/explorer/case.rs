//! Generates a case from a seed: a start state and a list of events. Pure.
//!
//! Each seed uses only a few kinds of events (swarm testing), so that they meet each other often. Events name their
//! targets by position, so that a case remains valid when shrinking removes some of them.

use serde_json::{Value, json};

use crate::backups::generate as backups;
use crate::world::Random;

/// Every image, flag, label value and class that cannot work has this in its name.
pub const BROKEN: &str = "broken";
pub const BACKUPS: [&str; 2] = ["a", "b"];

#[derive(Clone, Debug, PartialEq)]
pub struct Case {
    pub start: Start,
    pub local_volumes: bool,
    pub events: Vec<(Event, Pause)>,
}

/// A healthy cluster with the [`BACKUPS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Start {
    pub replicas: usize,
    pub stock_etcd: bool,
    pub tls: bool,
}

/// How long the operator works before the next event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Pause {
    Ticks(usize),
    UntilIdle,
    /// Until it is idle, and again after this many minutes.
    Minutes(i64),
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Target {
    /// Counts from the oldest member and wraps around.
    Nth(usize),
    /// The first member that is not ready, if there is one.
    Unready,
}

/// What differs in a release of the operator.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Release {
    Image(&'static str),
    /// `memberDefaults` as YAML.
    Defaults(&'static str),
}

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    /// Commits a merge patch of the spec to Git and applies it.
    ChangeSpec(Value),
    CorrectSpec,
    /// Commits the annotations that request a rollback to this backup. Doing so twice is the same request.
    CommitRollback(&'static str),
    /// Git applies the manifest from this many commits ago.
    Reapply(usize),
    Kubectl(String),
    UpgradeOperator(Release),
    RestartOperator,
    Evict(Target),
    Crash(Target),
    Replace(Target),
    LoseNode(Target),
    WipeDisk(Target),
    RevertDisk(Target),
    DeleteClaim(Target),
    DeleteClaimAndPod(Target),
    DeleteSecret(usize),
    /// Deletes the PriorityClass of the spec, and puts a new one into the spec.
    RenamePriorityClass,
    FailRequests(&'static str),
    CutOffOperator,
    /// The namespace is deleted, and its objects are restored without their status.
    RestoreObjects,
    /// Nodes, the network and the API server work again.
    EndOutages,
    Backups(crate::backups::BackupEvent),
}

/// Generates an event of one kind.
pub type Kind = fn(&mut Random, Start) -> Event;

pub const ALL_KINDS: &[Kind] = &[
    scale,
    good_spec,
    security,
    placement,
    bad_spec,
    release,
    git,
    plugin,
    pod_fault,
    node_fault,
    disk_fault,
    claim_fault,
    api_fault,
    |random, _| Event::DeleteSecret(random.below(8)),
    |random, _| Event::Replace(target(random)),
    |random, _| random.pick([Event::RestoreObjects, Event::RestartOperator]),
];

/// Schedules make a run several times slower, so they have a search of their own.
pub const BACKUP_KINDS: &[Kind] = &[
    backups,
    backups,
    backups,
    backups,
    backups,
    backups,
    backups,
    scale,
    git,
    pod_fault,
    node_fault,
    api_fault,
    |random, _| random.pick([Event::RestoreObjects, Event::RestartOperator]),
];

impl Case {
    pub fn generate(seed: u64, kinds: &[Kind]) -> Self {
        let random = &mut Random(seed);
        let start = Start {
            replicas: random.pick([1, 3, 3, 3, 3, 3, 3, 5]),
            stock_etcd: random.below(4) == 0,
            tls: random.below(4) == 0,
        };
        let enabled: Vec<Kind> = (0..2 + random.below(5))
            .map(|_| kinds[random.below(kinds.len())])
            .collect();
        // Short cases are more frequent: they cost less, and few clusters survive a long one.
        let count = 5 + random.below(26).min(random.below(26));
        let local_volumes = random.below(2) == 0;
        let event = |_| (enabled[random.below(enabled.len())](random, start), pause(random));
        Self {
            start,
            local_volumes,
            events: (0..count).map(event).collect(),
        }
    }
}

impl Start {
    /// Returns `spec.image` for a version. Taffrail's comes from the operator.
    pub fn image(self, version: &str) -> Option<String> {
        self.stock_etcd.then(|| format!("etcd:{version}"))
    }
}

fn pause(random: &mut Random) -> Pause {
    match random.below(20) {
        0..7 => Pause::Ticks(random.below(3)),
        7..12 => Pause::Ticks(3 + random.below(8)),
        12..16 => Pause::UntilIdle,
        16..19 => Pause::Minutes(6),
        _ => Pause::Minutes(25 * 60),
    }
}

fn target(random: &mut Random) -> Target {
    if random.below(4) == 0 {
        Target::Unready
    } else {
        Target::Nth(random.below(15))
    }
}

fn scale(random: &mut Random, _: Start) -> Event {
    Event::ChangeSpec(json!({"replicas": random.pick([0, 1, 2, 3, 3, 3, 4, 5])}))
}

fn good_spec(random: &mut Random, start: Start) -> Event {
    let on = random.below(2) == 0;
    let version = random.pick(["3.6.17", taffrail_crds::DEFAULT_ETCD_VERSION]);
    let patches = [
        json!({"options": {"heartbeat-interval": random.pick(["110", "120", "130"])}}),
        json!({"quota": random.pick(["1Gi", "3Gi"])}),
        json!({"version": version, "image": start.image(version)}),
        json!({"storage": {"size": "16Gi"}}),
        json!({"storage": {"className": random.pick(["standard", "other"])}}),
        json!({"quorumRecovery": random.pick(["Manual", "Automatic"])}),
        json!({"repair": {"atTargetVersion": on, "replaceAfterSeconds": random.pick([30, 300])}}),
        json!({"paused": on}),
    ];
    Event::ChangeSpec(random.pick(patches))
}

fn security(random: &mut Random, _: Start) -> Event {
    let mode = random.pick(["Operator", "Disabled"]);
    let patches = [
        json!({"tls": {"client": {"mode": mode}}}),
        json!({"tls": {"peer": {"mode": mode}}}),
        json!({"auth": {"enabled": random.below(2) == 0, "rootSecretRef": {"name": "root"}}}),
    ];
    Event::ChangeSpec(random.pick(patches))
}

fn placement(random: &mut Random, _: Start) -> Event {
    let members = json!({"matchLabels": {taffrail_crds::CLUSTER: "main"}});
    let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": members});
    let template = match random.below(5) {
        0 | 1 => json!({"nodeSelector": {"pool": random.pick(["old", "new"])}}),
        2 => json!({"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}),
        3 => json!({"nodeSelector": null, "affinity": null}),
        _ => return Event::RenamePriorityClass,
    };
    Event::ChangeSpec(json!({"podTemplate": template}))
}

fn bad_spec(random: &mut Random, start: Start) -> Event {
    if random.below(3) == 0 {
        return Event::CorrectSpec;
    }
    let repository = if start.stock_etcd { "etcd" } else { "taffrail" };
    Event::ChangeSpec(random.pick([
        json!({"image": format!("{repository}:broken")}),
        json!({"image": format!("{repository}:broken-pull")}),
        json!({"options": {BROKEN: BROKEN}}),
        json!({"podTemplate": {"nodeSelector": {"pool": BROKEN}}}),
        json!({"podTemplate": {"priorityClassName": BROKEN}}),
        json!({"storage": {"className": BROKEN}}),
        json!({"updates": {"window": {"schedule": BROKEN}}}),
    ]))
}

fn release(random: &mut Random, _: Start) -> Event {
    if random.below(6) == 0 {
        let window = random.pick([json!({"schedule": "0 0 1 7 *"}), Value::Null]);
        return Event::ChangeSpec(json!({"updates": {"window": window}}));
    }
    Event::UpgradeOperator(random.pick([
        Release::Image("taffrail:test"),
        Release::Image("taffrail:next"),
        Release::Defaults("{labels: {tier: db}}"),
        Release::Image("taffrail:broken"),
        Release::Defaults("{nodeSelector: {pool: broken}}"),
        Release::Defaults("{priorityClassName: broken}"),
    ]))
}

fn git(random: &mut Random, _: Start) -> Event {
    let events = [
        Event::CommitRollback(random.pick(BACKUPS)),
        Event::Reapply(random.below(4)),
    ];
    random.pick(events)
}

fn plugin(random: &mut Random, _: Start) -> Event {
    let command = match random.below(6) {
        0..3 => format!("roll-back main --to {} --accept-data-loss main", random.pick(BACKUPS)),
        3 => "roll-back main --cancel".into(),
        4 => "backup main --volume shelf".into(),
        _ => "defragment main".into(),
    };
    Event::Kubectl(format!("taffrail {command}"))
}

pub fn pod_fault(random: &mut Random, _: Start) -> Event {
    let events = [Event::Evict, Event::Evict, Event::Crash];
    random.pick(events)(target(random))
}

pub fn node_fault(random: &mut Random, _: Start) -> Event {
    let events = [Event::LoseNode(target(random)), Event::EndOutages];
    random.pick(events)
}

pub fn disk_fault(random: &mut Random, _: Start) -> Event {
    let events = [Event::WipeDisk, Event::RevertDisk];
    random.pick(events)(target(random))
}

fn claim_fault(random: &mut Random, _: Start) -> Event {
    let events = [Event::DeleteClaim, Event::DeleteClaimAndPod];
    random.pick(events)(target(random))
}

fn api_fault(random: &mut Random, _: Start) -> Event {
    match random.below(6) {
        0 | 1 => Event::EndOutages,
        2 => Event::CutOffOperator,
        _ => Event::FailRequests(random.pick([
            "list pods",
            "create pods",
            "patch pods",
            "delete pods",
            "list persistentvolumeclaims",
            "create persistentvolumeclaims",
            "patch persistentvolumeclaims",
            "delete persistentvolumeclaims",
            "create etcdmembers",
            "patch etcdmembers",
            "patch etcdmembers/status",
            "delete etcdmembers",
            "patch etcdclusters",
            "patch etcdclusters/status",
            "list etcdrollbacks",
            "patch etcdrollbacks/status",
            "get etcdbackups",
            "get secrets",
            "create secrets",
            "get services",
            "patch services",
            "patch poddisruptionbudgets",
        ])),
    }
}
