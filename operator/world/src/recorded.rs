//! Loads a state that was recorded in the simulation of an earlier release.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::etcd::Member;
use super::{Data, Disk, History, Key, Stored, World, items, kind_named, kubelet, text};

impl World {
    /// Returns a world with the recorded objects, volumes and backups, in which the members keep running.
    pub fn recorded(record: &Value) -> Self {
        let world = Self::new();
        let mut state = world.state();
        state.now = text(record, "/now").parse().expect("a time");
        state.ticks = field(record, "ticks");
        state.ips = field(record, "ips");
        state.api.now = field(record, "now");
        state.api.revision = field(record, "revision");
        state.api.uids = field(record, "uids");
        for object in items(record, "/objects") {
            let key = Key::of(kind_named(text(object, "/kind")), object);
            state.api.objects.insert(key, Arc::new(object.clone()));
        }
        let histories: Vec<History> = items(record, "/histories").iter().map(history).collect();
        state.disks = items(record, "/disks")
            .iter()
            .map(|record| disk(record, &histories))
            .collect();
        state.bucket = items(record, "/bucket").iter().map(stored).collect();
        state.histories.clone_from(&histories);
        // This starts the processes, which were not recorded. It must not cost the leaders their role.
        kubelet::tick(&mut state);
        for (history, recorded) in state.histories.iter_mut().zip(histories) {
            history.leader = recorded.leader;
        }
        drop(state);
        world.tick();
        world
    }
}

fn field<T: DeserializeOwned>(record: &Value, name: &str) -> T {
    T::deserialize(&record[name]).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn history(record: &Value) -> History {
    History {
        cluster_id: field(record, "cluster_id"),
        owner: field(record, "owner"),
        members: items(record, "/members").iter().map(member).collect(),
        removed: field(record, "removed"),
        log: field(record, "log"),
        acknowledged: field(record, "acknowledged"),
        leader: field(record, "leader"),
        term: field(record, "term"),
        minor: field(record, "minor"),
        downgrade: field(record, "downgrade"),
        ..History::default()
    }
}

fn member(record: &Value) -> (u64, Member) {
    let member = Member {
        name: field(record, "name"),
        peer_urls: field(record, "peer_urls"),
        client_urls: field(record, "client_urls"),
        is_learner: field(record, "is_learner"),
        fed_ticks: field(record, "fed_ticks"),
        minor: field(record, "minor"),
        ..Member::default()
    };
    (field(record, "id"), member)
}

/// The recorded members reported their cluster's term, and their entries as index. Neither may go backwards.
fn disk(record: &Value, histories: &[History]) -> (String, Disk) {
    let data = field::<Option<Value>>(record, "data").map(|data| Data {
        history: field(&data, "history"),
        member_id: field(&data, "member_id"),
        entries: field(&data, "entries"),
        removed: field(&data, "removed"),
        term: histories[field::<usize>(&data, "history")].term,
        ..Data::default()
    });
    let claim = Key::new("PersistentVolumeClaim", "default", text(record, "/claim"));
    (
        field(record, "uid"),
        Disk {
            claim,
            data,
            corrupt: false,
            gone: false,
            node: None,
        },
    )
}

fn stored(record: &Value) -> (String, Stored) {
    let stored = Stored {
        backup_uid: field(record, "backup_uid"),
        schedule: None,
        changes: None,
        cluster_uid: field(record, "cluster_uid"),
        taken_at: text(record, "/taken_at").parse().expect("a time"),
        log: field(record, "log"),
        root_password: None,
        auth: false,
    };
    (field(record, "key"), stored)
}
