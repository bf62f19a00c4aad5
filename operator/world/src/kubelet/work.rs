//! Runs Jobs and pods of backups. They finish immediately, using an in-memory bucket, unless the test injects a
//! failure.

use std::sync::Arc;

use serde_json::{Value, json};
use taffrail_crds::{Artifact, Verification};
use taffrail_worker::request::{Check, Outcome, PERMANENT_FAILURE, Prune, REQUEST, Request, Take};

use super::{Process, items, restore, text};
use crate::api::{Key, kind_named};
use crate::bucket::artifact_of;
use crate::{State, Stored};

/// The Job controller: creates pods until one succeeds or the backoff limit is reached.
pub fn jobs(state: &mut State) {
    let jobs: Vec<_> = state
        .api
        .of_kind("Job")
        .map(|(key, job)| (key.clone(), job.clone()))
        .collect();
    for (key, job) in jobs {
        let over = !items(&job, "/status/conditions").is_empty();
        if over || !job["metadata"]["deletionTimestamp"].is_null() {
            continue;
        }
        let uid = text(&job, "/metadata/uid");
        let owned = |pod: &Arc<Value>| {
            items(pod, "/metadata/ownerReferences")
                .iter()
                .any(|owner| text(owner, "/uid") == uid)
        };
        let pods: Vec<_> = state
            .api
            .of_kind("Pod")
            .map(|(_, pod)| pod.clone())
            .filter(owned)
            .collect();
        let count = |phase: &str| pods.iter().filter(|pod| text(pod, "/status/phase") == phase).count();
        let (succeeded, failed) = (count("Succeeded"), count("Failed"));
        let active = pods.len() - succeeded - failed;
        let permanent = pods
            .iter()
            .any(|pod| exit_code(pod) == Some(i64::from(PERMANENT_FAILURE)));
        let retries = job["spec"]["backoffLimit"].as_u64().unwrap_or(6) as usize;
        let end = match () {
            () if succeeded > 0 => Some(("Complete", "CompletionsReached")),
            () if permanent => Some(("Failed", "PodFailurePolicy")),
            () if failed > retries => Some(("Failed", "BackoffLimitExceeded")),
            () => None,
        };
        if end.is_none() && active == 0 {
            begin(state, &key, &job, pods.len());
        }
        state.api.edit(&key, |job| {
            job["status"] = json!({"active": active, "succeeded": succeeded, "failed": failed});
            if let Some((kind, reason)) = end {
                job["status"]["conditions"] =
                    json!([{"type": kind, "status": "True", "reason": reason, "message": "over"}]);
            }
        });
    }
}

fn begin(state: &mut State, key: &Key, job: &Value, number: usize) {
    let owner = json!([{"apiVersion": "batch/v1", "kind": "Job", "name": key.name, "controller": true,
                        "uid": job["metadata"]["uid"]}]);
    let labels = &job["spec"]["template"]["metadata"]["labels"];
    let meta = json!({"name": format!("{}-{number}", key.name), "ownerReferences": owner, "labels": labels});
    let pod = json!({"kind": "Pod", "metadata": meta, "spec": job["spec"]["template"]["spec"]});
    // The pod of a deleted Job with the same name may still be terminating.
    if let Err(refusal) = state.api.create(kind_named("Pod"), &key.namespace, pod) {
        assert_eq!(refusal.code, 409, "{refusal:?}");
    }
}

fn exit_code(pod: &Value) -> Option<i64> {
    pod.pointer("/status/containerStatuses/0/state/terminated/exitCode")?
        .as_i64()
}

/// Returns the request of the pod's main container.
pub fn request(pod: &Value) -> Option<Request> {
    let variables = items(pod, "/spec/containers/0/env");
    let variable = variables.iter().find(|one| one["name"] == REQUEST)?;
    Some(serde_json::from_str(text(variable, "/value")).expect("a request"))
}

/// Runs the pod to its end.
pub fn run(state: &mut State, key: &Key, pod: &Value, request: &Request) {
    if let Some(missing) = missing_secret(state, key, pod) {
        state.violated(format!("{} mounts the missing Secret {missing}", key.name));
        return;
    }
    if matches!(request, Request::Finish(_)) {
        return restore::run(state, key, pod);
    }
    let outcome = outcome(state, request);
    let code = match &outcome {
        Outcome::Failed { permanent: true, .. } => PERMANENT_FAILURE,
        Outcome::Failed { .. } => 1,
        _ => 0,
    };
    state.note(format!("kubelet: {} exits with {code}", key.name));
    let name = text(pod, "/spec/containers/0/name").to_owned();
    state.api.edit(key, |pod| {
        let message = serde_json::to_string(&outcome).expect("JSON");
        let end = json!({"terminated": {"exitCode": code, "message": message}});
        pod["status"]["containerStatuses"] = json!([super::pods::status(&name, false, 0, end, Value::Null)]);
        pod["status"]["phase"] = json!(if code == 0 { "Succeeded" } else { "Failed" });
    });
}

/// Returns the first mounted Secret that does not exist.
fn missing_secret(state: &State, key: &Key, pod: &Value) -> Option<String> {
    let named = items(pod, "/spec/volumes")
        .iter()
        .map(|volume| text(volume, "/secret/secretName"));
    let mut named = named.filter(|name| !name.is_empty());
    let secret_exists = |name: &str| {
        state
            .api
            .objects
            .contains_key(&Key::new("Secret", &key.namespace, name))
    };
    named.find(|name| !secret_exists(name)).map(String::from)
}

fn outcome(state: &mut State, request: &Request) -> Outcome {
    if let Some((reason, permanent)) = state.controls.next_failure() {
        return Outcome::Failed {
            reason,
            message: "as the test wants".into(),
            permanent,
        };
    }
    match request {
        Request::Take(take) => taken(state, take),
        Request::Lookup(lookup) => match state.bucket.get(&lookup.key) {
            Some(stored) => Outcome::Taken {
                artifact: artifact_of(&lookup.key, stored),
            },
            None => Outcome::Failed {
                reason: "NotFound".into(),
                message: "it no longer exists".into(),
                permanent: true,
            },
        },
        Request::Check(check) => checked(state, check),
        Request::Prune(prune) => pruned(state, prune),
        Request::CheckBackup(fetch) if fetch.in_folder.is_some() => state
            .fetch_from_folder(fetch)
            .map_or_else(|failure| failure.outcome(), |_| Outcome::BackupChecked),
        Request::CheckBackup(fetch) => {
            assert!(state.bucket.contains_key(&fetch.key), "it is there");
            Outcome::BackupChecked
        }
        other => panic!("unexpected request for a main container: {other:?}"),
    }
}

fn taken(state: &mut State, take: &Take) -> Outcome {
    let key = format!("{}.snap.zst", take.key);
    assert!(!take.members.is_empty(), "the request has no endpoints");
    let Some(data) = snapshot(state, take) else {
        return Outcome::Failed {
            reason: "NoMemberAvailable".into(),
            message: "no member answers".into(),
            permanent: false,
        };
    };

    let stored = Stored {
        backup_uid: take.origin.backup_uid.clone(),
        schedule: take.origin.schedule.clone(),
        cluster_uid: take.origin.cluster_uid.clone(),
        taken_at: state.now,
        ..data
    };
    let artifact = artifact_of(&key, state.bucket.entry(key.clone()).or_insert(stored));
    let twice = state
        .bucket
        .values()
        .filter(|one| one.backup_uid == take.origin.backup_uid)
        .count();
    if twice > 1 {
        state.violated(format!("{} is stored twice", take.origin.backup));
    }
    let artifact = Artifact {
        member: take.members[0].name.clone(),

        ..artifact
    };
    Outcome::Taken { artifact }
}

fn snapshot(state: &State, take: &Take) -> Option<Stored> {
    if let Some(external) = &take.external {
        let mut recorders = state.recorders.iter();
        let witness = recorders.find(|(ip, page)| {
            external.recorder == Some(format!("http://{ip}:2381"))
                && page.changes.complete_until == Some(state.now.to_string())
        });
        return state.external.serves(&external.cluster_id).then(|| Stored {
            log: state.external.log.clone(),
            changes: witness.map(|(_, page)| page.folder.clone()),
            ..Stored::default()
        });
    }
    let is_asked = |process: &&Process| take.members.iter().any(|member| member.name == process.pod.name);
    let history = &state.histories[state.processes.values().find(is_asked)?.history];
    Some(Stored {
        log: history.log[..history.acknowledged].to_vec(),
        root_password: history.root_password.clone(),
        auth: history.auth,
        changes: take.changes.clone(),
        ..Stored::default()
    })
}

fn checked(state: &mut State, check: &Check) -> Outcome {
    assert!(state.bucket.contains_key(&check.artifact.key), "it is there");
    let verification = Verification {
        verified_at: Some(state.now.to_string()),
        revision: check.artifact.revision,
        ..Verification::default()
    };
    Outcome::Checked { verification }
}

/// Supports only the rule `last`.
fn pruned(state: &mut State, prune: &Prune) -> Outcome {
    let is_of_schedule =
        |one: &Stored| one.schedule.as_ref() == Some(&prune.schedule) && one.cluster_uid == prune.cluster_uid;
    let mut all: Vec<_> = state.bucket.iter().filter(|(_, one)| is_of_schedule(one)).collect();
    all.sort_by_key(|(_, one)| std::cmp::Reverse(one.taken_at));
    let last = prune
        .retention
        .as_ref()
        .map_or(usize::MAX, |retention| retention.last.expect("a rule") as usize);
    let old = all.iter().skip(last).map(|(key, _)| (*key).clone());
    let keys: Vec<String> = old.filter(|key| !prune.keep.contains(key)).collect();
    let kept = all.len() - keys.len();
    keys.iter().for_each(|key| drop(state.bucket.remove(key)));
    Outcome::Pruned {
        count: keys.len(),
        keys,
        kept,
        refused: 0,
        held: 0,
        recoverable: prune
            .folder
            .as_ref()
            .map(|folder| state.catalog(folder).recoverable(state.now)),
    }
}
