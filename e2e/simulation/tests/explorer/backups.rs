//! Events and the oracle for schedules with recorded changes, of the cluster and of an ExternalEtcd.

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::case::{Event, Start};
use crate::oracles::{Oracle, Verdict};
use crate::simulation::Simulation;
use crate::world::{Random, State, Wanted, World, items, text};

/// Each has the name of its source.
const SCHEDULES: [(&str, &str); 2] = [("main", "EtcdCluster"), ("outside", "ExternalEtcd")];
const ENDPOINTS: [&str; 2] = ["http://a:2379", "http://b:2379"];

/// The first one also creates the schedules.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum BackupEvent {
    Retain(&'static str, Option<u8>),
    RestartRecorder(&'static str),
    DeleteJobs,
    FailStore(usize),
    RestoreByHand,
    /// The cluster IDs with which the external endpoints answer.
    Answer(&'static [u64]),
    AcceptClusterId(u64),
    /// To the Nth of the revisions that the cluster's schedule reports.
    RollBack(usize),
}

pub fn generate(random: &mut Random, _: Start) -> Event {
    let schedule = random.pick(SCHEDULES).0;
    let events = [
        BackupEvent::Retain(schedule, random.pick([None, Some(1), Some(3)])),
        BackupEvent::RestartRecorder(schedule),
        BackupEvent::DeleteJobs,
        BackupEvent::FailStore(random.below(12)),
        BackupEvent::RestoreByHand,
        BackupEvent::Answer(random.pick([&[][..], &[1], &[1, 1], &[1, 2], &[2, 2]])),
        BackupEvent::AcceptClusterId(random.pick([1, 2])),
        BackupEvent::RollBack(random.below(100)),
        BackupEvent::RollBack(0),
    ];
    Event::Backups(random.pick(events))
}

fn answer(world: &World, ids: &[u64]) {
    world.state().external.endpoints = ENDPOINTS
        .map(String::from)
        .into_iter()
        .zip(ids.iter().copied())
        .collect();
}

fn declare(world: &World) {
    world.control(|controls| controls.runs_recorders = true);
    answer(world, &[1, 1]);
    let create = |kind: &str, name: &str, spec: Value| {
        world.create(&json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec}).to_string());
    };
    create("ExternalEtcd", "outside", json!({"endpoints": ENDPOINTS}));
    for (name, kind) in SCHEDULES {
        let template =
            json!({"clusterRef": {"kind": kind, "name": name}, "target": {"volume": {"claimName": "shelf"}}});
        let spec = json!({"schedule": "*/2 * * * *", "recordChanges": {}, "retention": {"last": 2},
                          "successfulBackupsHistoryLimit": 1, "template": template});
        create("EtcdBackupSchedule", name, spec);
    }
}

impl Simulation {
    pub async fn apply_backup_event(&mut self, event: BackupEvent) -> Verdict {
        let world = &self.world.clone();
        if world.get("ExternalEtcd", "outside").is_none() {
            declare(world);
        }
        match event {
            BackupEvent::Retain(schedule, last) => world.change(
                "EtcdBackupSchedule",
                schedule,
                json!({"spec": {"retention": last.map(|last| json!({"last": last}))}}),
            ),
            BackupEvent::RestartRecorder(schedule) => self.kubectl(&format!("delete pod {schedule}-changes")).await?,
            BackupEvent::DeleteJobs => world
                .all("Job")
                .iter()
                .for_each(|job| world.delete("Job", text(job, "/metadata/name"))),
            BackupEvent::FailStore(ticks) => {
                world.control(|controls| controls.work_fails = Some(("StoreUnavailable".into(), false)));
                for _ in 0..ticks {
                    self.step().await?;
                }
                world.control(|controls| controls.work_fails = None);
            }
            BackupEvent::RestoreByHand => world.state().external.restore_by_hand(),
            BackupEvent::Answer(ids) => answer(world, ids),
            BackupEvent::AcceptClusterId(id) => world.change(
                "ExternalEtcd",
                "outside",
                json!({"spec": {"clusterId": id.to_string()}}),
            ),
            BackupEvent::RollBack(position) => {
                let schedule = world.get("EtcdBackupSchedule", "main").unwrap_or_default();
                let moments = ranges(&schedule)
                    .iter()
                    .flat_map(|range| revisions(range).map(|revision| (text(range, "/history"), revision)));
                let Some((history, revision)) = moments.cycle().nth(position) else {
                    return Ok(());
                };
                let data = world
                    .state()
                    .restore_from("default/main/main", Some(history), Wanted::Revision(revision));
                self.consent.rollbacks.extend(data.map(|(_, data)| data.log));
                self.kubectl(&format!(
                    "taffrail roll-back main --revision {revision} --history {history} --accept-data-loss main"
                ))
                .await?;
            }
        }
        Ok(())
    }
}

fn ranges(schedule: &Value) -> &[Value] {
    items(schedule, "/status/recoverable/ranges")
}

fn revisions(range: &Value) -> std::ops::RangeInclusive<i64> {
    range["fromRevision"].as_i64().unwrap_or(0)..=range["untilRevision"].as_i64().unwrap_or(0)
}

/// Restores both ends and the middle of each reported range. The result must be a state that its source has had.
pub fn check(state: &State) -> Verdict {
    for (key, schedule) in state.api.of_kind("EtcdBackupSchedule") {
        let logs: Vec<&Vec<u64>> = if key.name == "main" {
            state.histories.iter().map(|history| &history.log).collect()
        } else {
            state
                .external
                .earlier_logs
                .iter()
                .chain([&state.external.log])
                .collect()
        };
        for range in ranges(schedule) {
            let (first, last) = revisions(range).into_inner();
            let times =
                ["/from", "/until"].map(|field| Wanted::Time(text(range, field).parse::<Timestamp>().expect("a time")));
            for wanted in [first, first.midpoint(last), last]
                .map(Wanted::Revision)
                .into_iter()
                .chain(times)
            {
                let restored = state.restore_from(
                    &format!("default/{0}/{0}", key.name),
                    Some(text(range, "/history")),
                    wanted,
                );
                let is_right = |log: &Vec<u64>| {
                    logs.iter().any(|real| real.starts_with(log))
                        && !matches!(wanted, Wanted::Revision(revision) if revision != log.len() as i64)
                };
                if !restored.as_ref().is_ok_and(|(_, data)| is_right(&data.log)) {
                    return Oracle::Recoverability.violated(format!(
                        "{} reports {range}, but {wanted:?} gives {restored:?}",
                        key.name
                    ));
                }
            }
        }
    }
    Ok(())
}
