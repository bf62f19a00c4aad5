//! Runs the Deployments that record changes. Each stores one object per tick.

use serde_json::{Value, json};
use taffrail_crds::RecoverableRange;
use taffrail_worker::catalog::split;
use taffrail_worker::request::{RecorderStatus, Request, StoreChanges};

use super::{pods, text, work};
use crate::api::{Key, kind_named};
use crate::{State, Stored};

pub fn tick(state: &mut State) {
    if !state.controls.runs_recorders {
        return;
    }
    let deployments: Vec<(Key, Value)> = state
        .api
        .of_kind("Deployment")
        .map(|(key, deployment)| (key.clone(), Value::clone(deployment)))
        .collect();
    for (key, deployment) in deployments {
        let mut pod = deployment["spec"]["template"].clone();
        pod["kind"] = json!("Pod");
        pod["metadata"]["name"] = json!(key.name);
        pod["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "Deployment", "name": key.name, "uid": deployment["metadata"]["uid"]}]);
        // It usually exists already.
        drop(state.api.create(kind_named("Pod"), &key.namespace, pod));
    }
    let mut before = std::mem::take(&mut state.recorders);
    for (key, pod) in pods::pods(state).collect::<Vec<_>>() {
        let ip = text(&pod, "/status/podIP");
        let runs = !ip.is_empty() && !state.controls.nodes_down.contains(text(&pod, "/spec/nodeName"));
        if runs && let Some(Request::StoreChanges(request)) = work::request(&pod) {
            state.api.edit(&key, |pod| pod["status"]["phase"] = json!("Running"));
            let mut page = before.remove(ip).unwrap_or_default();
            record(state, &request, &mut page);
            state.recorders.insert(ip.into(), page);
        }
    }
}

fn record(state: &mut State, request: &StoreChanges, page: &mut RecorderStatus) -> Option<()> {
    let log = if request.base.is_some() {
        state
            .external
            .serves(&request.cluster_id)
            .then(|| state.external.log.clone())?
    } else {
        let history = &state.histories[*state.serving(&request.cluster.name).first()?];
        (format!("{:x}", history.cluster_id) == request.cluster_id)
            .then(|| history.log[..history.acknowledged].to_vec())?
    };
    let time = state.now.strftime("%Y%m%dT%H%M%SZ").to_string();
    let continues = |state: &State, folder: &str| last_log(state, folder).is_none_or(|stored| log.starts_with(stored));
    match &request.base {
        None => page.folder.clone_from(&request.key),
        Some(base) if page.folder.is_empty() || !continues(state, &page.folder) => {
            *page = RecorderStatus {
                folder: format!("{}-{time}", request.key),
                ..RecorderStatus::default()
            };
            let backup = Stored {
                schedule: base.origin.schedule.clone(),
                cluster_uid: base.origin.cluster_uid.clone(),
                taken_at: state.now,
                log: log.clone(),
                changes: Some(page.folder.clone()),
                ..Stored::default()
            };
            state
                .bucket
                .insert(format!("{}/{time}-ffffffff.snap", base.key), backup);
            page.recoverable = Some(
                state
                    .catalog(&base.key)
                    .recoverable(state.now - jiff::SignedDuration::from_millis(1)),
            );
        }
        Some(_) => {}
    }
    continues(state, &page.folder).then_some(())?;
    let (first, last) = (
        last_log(state, &page.folder).map_or(0, Vec::len) as i64 + 1,
        log.len() as i64,
    );
    if first <= last {
        state
            .changes
            .insert(format!("{}/{first:09}-{last:09}-{time}.changes", page.folder), log);
        let run = page.run.get_or_insert_with(|| RecoverableRange {
            history: split(&page.folder).1.into(),
            from: state.now.to_string(),
            from_revision: first,
            ..RecoverableRange::default()
        });
        (run.until, run.until_revision) = (state.now.to_string(), last);
    }
    (page.changes.revision, page.changes.complete_until) = (last, Some(state.now.to_string()));
    Some(())
}

fn last_log<'a>(state: &'a State, folder: &str) -> Option<&'a Vec<u64>> {
    Some(
        state
            .changes
            .range(format!("{folder}/")..format!("{folder}0"))
            .next_back()?
            .1,
    )
}
