//! Reads what became of a pod that is no member.
//!
//! The operator's own containers count first: a sidecar that somebody has added may never end, or be killed in the end.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use serde::de::DeserializeOwned;
use taffrail_worker::request::Outcome;

use crate::kube::conditions::{one_word, shortened};
use crate::kube::pods;
use crate::names::METRICS_PORT;
use crate::state::context::Context;

/// Containers that prepare the work, in the order in which they run.
const STEPS: [&str; 3] = ["fetch", "replay", "restore"];
/// Containers whose end is the end of their pod's work.
const LAST_STEPS: [&str; 7] = ["take", "check", "prune", "finish", "copy", "adopt", "record"];

/// Why a pod failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub reason: String,
    pub message: String,
    /// Another attempt would fail as well.
    pub permanent: bool,
}

impl Failure {
    pub fn new(reason: &str, message: &str) -> Self {
        Self {
            reason: one_word(reason),
            message: shortened(message),
            permanent: false,
        }
    }
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> + Clone {
    let all = pod
        .status
        .iter()
        .flat_map(|status| [&status.init_container_statuses, &status.container_statuses]);
    all.flatten().flatten()
}

fn end(container: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    container.state.as_ref()?.terminated.as_ref()
}

fn end_of<'a>(pod: &'a Pod, names: &[&str]) -> Option<&'a ContainerStateTerminated> {
    containers(pod).filter(|one| names.contains(&&*one.name)).find_map(end)
}

fn reported(end: &ContainerStateTerminated) -> Option<Outcome> {
    serde_json::from_str(end.message.as_deref()?.trim().lines().next_back()?).ok()
}

/// Returns the phase that the pod would have without sidecars.
pub fn phase(pod: &Pod) -> &str {
    let restarts = pod
        .spec
        .as_ref()
        .is_some_and(|spec| spec.restart_policy.as_deref() != Some("Never"));
    match end_of(pod, &LAST_STEPS) {
        Some(end) if end.exit_code == 0 => "Succeeded",
        Some(_) if !restarts => "Failed",
        _ => pods::phase(pod),
    }
}

/// Returns what a pod has reported after its work was done.
pub fn success(pod: &Pod) -> Option<Outcome> {
    let main = pod.status.as_ref()?.container_statuses.iter().flatten();
    let outcome = main.filter_map(end).find_map(reported);
    outcome.filter(|outcome| !matches!(outcome, Outcome::Failed { .. }))
}

/// Returns why a container has failed. If it was restarted since, that is its last failure.
pub fn failed_container(pod: &Pod) -> Option<Failure> {
    let failed = containers(pod).filter_map(|one| {
        let end = end(one).or_else(|| one.last_state.as_ref()?.terminated.as_ref())?;
        (end.exit_code != 0).then_some((one.name.as_str(), end))
    });
    let (name, end) = failed.min_by_key(|(name, _)| !STEPS.contains(name) && !LAST_STEPS.contains(name))?;
    if let Some(Outcome::Failed {
        reason,
        message,
        permanent,
    }) = reported(end)
    {
        return Some(Failure {
            permanent,
            ..Failure::new(&reason, &message)
        });
    }
    let text = end.message.as_deref().unwrap_or_default().trim();
    let reason = match end.reason.as_deref().filter(|reason| *reason != "Error") {
        _ if text.to_lowercase().contains("no space left") => "StorageFull".into(),
        Some(of_kubelet) => of_kubelet.into(),
        None if matches!(name, "replay" | "finish") => "RestoreFailed".into(),
        None => format!("{}Failed", capitalized(name)),
    };
    let message = format!("the container {name} failed with exit code {}: {text}", end.exit_code);
    Some(Failure::new(&reason, &message))
}

fn capitalized(name: &str) -> String {
    let mut letters = name.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(letters).collect()
}

/// Returns why a failed pod has failed.
pub fn failure(pod: &Pod) -> Failure {
    failed_container(pod).unwrap_or_else(|| {
        let status = pod.status.clone().unwrap_or_default();
        let message = status.message.as_deref().unwrap_or("the pod failed");
        Failure::new(status.reason.as_deref().unwrap_or("PodFailed"), message)
    })
}

/// Returns what keeps a pod from working that has not ended, unless it is only starting.
pub fn obstacle(pod: &Pod) -> Option<String> {
    let mut waiting = containers(pod).filter_map(|one| one.state.as_ref()?.waiting.as_ref());
    let stuck = waiting.find_map(|one| {
        let reason = one.reason.as_deref();
        let reason = reason.filter(|reason| !matches!(*reason, "ContainerCreating" | "PodInitializing"))?;
        Some(format!("{reason}: {}", one.message.as_deref().unwrap_or_default()))
    });
    let is_down = containers(pod)
        .any(|one| !one.ready && one.restart_count > 0 || end(one).is_some_and(|end| end.exit_code != 0));
    let failed = failed_container(pod).filter(|_| is_down);
    let failed = failed.map(|failure| format!("{}: {}", failure.reason, failure.message));
    let why = failed.or(stuck).or_else(|| pods::why_unscheduled(pod))?;
    Some(shortened(&why))
}

/// Returns why a pod does not work yet.
pub fn why_not_working(pod: &Pod) -> String {
    obstacle(pod).unwrap_or_else(|| format!("its pod is {}", pods::phase(pod)))
}

/// Reads the page `/status` of a pod that adopts a cluster or stores changes. It has the fields of a custom resource's
/// status.
pub async fn read_status<T: DeserializeOwned>(context: &Context, pod: &Pod) -> Result<T, String> {
    let url = status_url(pod).ok_or_else(|| why_not_working(pod))?;
    let page = context.etcd.status_page(&url).await;
    let page = page.map_err(|error| obstacle(pod).unwrap_or_else(|| error.to_string()))?;
    serde_json::from_str(&page).map_err(|error| format!("/status: {error}"))
}

pub fn status_url(pod: &Pod) -> Option<String> {
    let host = pods::host(pod).filter(|_| pods::phase(pod) == "Running")?;
    Some(format!("http://{host}:{METRICS_PORT}"))
}

/// Returns whether fetch found an existing data directory: an earlier attempt had already restored the volume, so this
/// one had nothing to do.
pub fn is_filled(pod: &Pod) -> bool {
    let nothing = |outcome| {
        matches!(
            outcome,
            Outcome::Fetched {
                artifact: None,
                snapshot_bytes: 0,
                ..
            }
        )
    };
    fetched(pod).is_some_and(nothing)
}

/// Returns what the restored cluster may lack.
pub fn warning(pod: &Pod) -> Option<String> {
    match fetched(pod)? {
        Outcome::Fetched { warning, .. } => warning,
        _ => None,
    }
}

/// Returns the backup that was restored.
pub fn artifact(pod: &Pod) -> Option<taffrail_crds::Artifact> {
    match fetched(pod)? {
        Outcome::Fetched { artifact, .. } => artifact,
        _ => None,
    }
}

fn fetched(pod: &Pod) -> Option<Outcome> {
    reported(end_of(pod, &["fetch"])?)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn ended(name: &str, code: i32, message: &str) -> Value {
        json!({"name": name, "state": {"terminated": {"exitCode": code, "reason": "Error", "message": message}}})
    }

    fn pod(containers: Value) -> Pod {
        serde_json::from_value(json!({"status": {"initContainerStatuses": containers}})).unwrap()
    }

    #[test]
    fn a_killed_sidecar_does_not_hide_the_cause() {
        let own = r#"{"became":"failed","reason":"NoSuchBucket","message":"make it","permanent":true}"#;
        for (name, message, reason, permanent) in [
            ("fetch", own, "NoSuchBucket", true),
            ("restore", "write db: No space left on device", "StorageFull", false),
            ("restore", "wrong hash", "RestoreFailed", false),
            ("replay", "a revision is missing", "RestoreFailed", false),
        ] {
            let found = failure(&pod(json!([ended("mesh", 143, ""), ended(name, 1, message)])));
            assert_eq!((&*found.reason, found.permanent), (reason, permanent), "{message}");
        }
        assert_eq!(failure(&pod(json!([ended("mesh", 1, "")]))).reason, "MeshFailed");
    }

    #[test]
    fn the_obstacle_of_any_container_is_named() {
        let waits = |reason| json!({"name": "adopt", "state": {"waiting": {"reason": reason, "message": "text"}}});
        assert_eq!(
            why_not_working(&pod(json!([waits("ImagePullBackOff")]))),
            "ImagePullBackOff: text"
        );
        assert_eq!(obstacle(&pod(json!([waits("ContainerCreating")]))), None);
    }
}
