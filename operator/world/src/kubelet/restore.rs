//! Runs the pod that restores the volume of the first member. It finishes within one tick.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use taffrail_worker::request::{Outcome, PERMANENT_FAILURE, REQUEST, Request};

use super::pods::status;

use super::{Data, claims_of, items, text};
use crate::api::Key;
use crate::etcd::{History, Member, hash};
use crate::{State, Stored, invariants};

/// Results of the containers: name, exit code and termination message.
type Ends = Vec<(&'static str, i32, String)>;

pub fn run(state: &mut State, key: &Key, pod: &Value) {
    let ends = work(state, key, pod);
    let failed = ends.iter().any(|(_, code, _)| *code != 0);
    state.note(format!(
        "kubelet: {} has {}",
        key.name,
        if failed { "failed" } else { "restored" }
    ));
    let now = state.api.now.clone();
    let messages = ends.iter().map(|(name, code, words)| {
        let end = json!({"terminated": {"exitCode": code, "message": words, "finishedAt": now}});
        (*name, status(name, false, 0, end, Value::Null))
    });
    let (mains, inits): (Vec<_>, Vec<_>) = messages.partition(|(name, _)| *name == "finish");
    let plain = |all: Vec<(&str, Value)>| all.into_iter().map(|(_, one)| one).collect::<Vec<_>>();
    state.api.edit(key, |pod| {
        pod["status"]["initContainerStatuses"] = json!(plain(inits));
        pod["status"]["containerStatuses"] = json!(plain(mains));
        pod["status"]["phase"] = json!(if failed { "Failed" } else { "Succeeded" });
    });
}

fn work(state: &mut State, key: &Key, pod: &Value) -> Ends {
    if let Some((reason, permanent)) = state.controls.next_failure() {
        return failed(&reason, "as the test wants", permanent);
    }
    let claim = Key::new("PersistentVolumeClaim", &key.namespace, claims_of(pod)[0]);
    let disk = text(&state.api.objects[&claim], "/metadata/uid").to_owned();
    let nothing = Outcome::Fetched {
        artifact: None,
        snapshot_bytes: 0,
        warning: None,
    };
    if state.disks[&disk].data.is_some() {
        return vec![
            ("fetch", 0, message_of(&nothing)),
            ("restore", 1, "there is no snapshot".into()),
        ];
    }
    let (artifact, stored) = match request(pod) {
        Request::Fetch(fetch) if fetch.in_folder.is_some() => match state.fetch_from_folder(&fetch) {
            Ok((backup, data)) => (Some(backup), data),
            Err(failure) => return vec![("fetch", 1, message_of(&failure.outcome()))],
        },
        Request::Fetch(fetch) => match state.bucket.get(&fetch.key) {
            Some(stored) => (fetch.artifact, stored.clone()),
            None => return failed("NotFound", "the backup was deleted from the store", true),
        },
        Request::FetchSnapshot(_) => (None, of_running_cluster(state)),
        other => panic!("not a request for a restore: {other:?}"),
    };
    fill(state, key, pod, &disk, stored);
    let fetched = Outcome::Fetched {
        artifact,
        snapshot_bytes: 20_480,
        warning: None,
    };
    vec![
        ("fetch", 0, message_of(&fetched)),
        ("restore", 0, String::new()),
        ("finish", 0, message_of(&Outcome::Finished)),
    ]
}

/// The container `fetch` fails.
fn failed(reason: &str, message: &str, permanent: bool) -> Ends {
    let code = if permanent { PERMANENT_FAILURE } else { 1 };
    let outcome = Outcome::Failed {
        reason: reason.into(),
        message: message.into(),
        permanent,
    };
    vec![("fetch", code, message_of(&outcome))]
}

fn message_of(outcome: &Outcome) -> String {
    serde_json::to_string(outcome).expect("JSON")
}

/// Returns a snapshot of a cluster outside of this simulation.
fn of_running_cluster(state: &State) -> Stored {
    Stored {
        backup_uid: String::new(),
        schedule: None,
        changes: None,
        cluster_uid: String::new(),
        taken_at: state.now,
        log: vec![1, 2, 3],
        root_password: None,
        auth: false,
    }
}

fn request(pod: &Value) -> Request {
    let variables = items(pod, "/spec/initContainers/0/env");
    let messages = variables.iter().find(|one| one["name"] == REQUEST).expect("a request");
    serde_json::from_str(text(messages, "/value")).expect("a request")
}

/// Creates a single-member cluster with the data of the backup. No process runs on it yet.
fn fill(state: &mut State, key: &Key, pod: &Value, disk: &str, stored: Stored) {
    let mut containers = items(pod, "/spec/initContainers").iter();
    let restore = containers.find(|one| one["name"] == "restore").expect("it restores");
    let words = items(restore, "/args").iter().filter_map(Value::as_str);
    let flags: BTreeMap<&str, &str> = words.filter_map(|word| word.split_once('=')).collect();
    let (url, token) = (flags["--initial-advertise-peer-urls"], flags["--initial-cluster-token"]);
    let id = hash(&[url.to_owned(), token.to_owned()]);
    let entries = stored.log.len();
    let member = Member {
        peer_urls: vec![url.to_owned()],
        ..Member::default()
    };
    state.histories.push(History {
        cluster_id: hash(&[id.to_string()]),
        owner: token.to_owned(),
        members: [(id, member)].into(),
        acknowledged: entries,
        restored_entries: entries,
        revision_bump: flags
            .get("--bump-revision")
            .map_or(0, |bump| bump.parse().expect("a number")),
        log: stored.log,
        root_password: stored.root_password,
        auth: stored.auth,
        ..History::default()
    });
    let history = state.histories.len() - 1;
    invariants::restored(state, history, key);
    let data = Data {
        history,
        member_id: id,
        entries,
        ..Data::default()
    };
    state.disks.get_mut(disk).expect("a volume").data = Some(data);
}
