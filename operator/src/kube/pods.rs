//! Reads pod statuses, and describes for users what is wrong.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod, PodCondition};
use kube::ResourceExt;
use serde_json::Value;
use taffrail_crds::{POD_HASH, ROLE};

use crate::names::{COMPATIBILITY_VERSION, CONTAINER};
use taffrail_etcd_client::EtcdError;

const DISK_FULL: &str = "no space left on device";
const LAST_WORDS_CHARS_MAX: usize = 300;
/// Seconds after the end of its grace period from which a terminating pod is no longer waited for.
const STRANDED_SECONDS: i64 = 60;

pub fn container(pod: &Pod) -> Option<&ContainerStatus> {
    let statuses = pod.status.as_ref()?.container_statuses.as_ref()?;
    statuses.iter().find(|status| status.name == CONTAINER)
}

/// Returns whether the member is started with this argument.
pub fn has_flag(pod: &Pod, flag: &str) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let members = containers.filter(|container| container.name == CONTAINER);
    members
        .flat_map(|member| member.args.iter().flatten())
        .any(|argument| argument == flag)
}

/// The member's image, and the etcd version that it was told to behave like.
pub fn image_and_version(pod: &Pod) -> Option<String> {
    let containers = &pod.spec.as_ref()?.containers;
    let member = containers.iter().find(|container| container.name == CONTAINER)?;
    let mut variables = member.env.iter().flatten();
    let version = variables.find(|one| one.name == COMPATIBILITY_VERSION);
    let version = version.and_then(|one| one.value.as_deref()).unwrap_or_default();
    Some(format!("{} {version}", member.image.as_deref()?))
}

/// Returns the kubelet's reason why the container waits, and its message.
fn waiting(pod: &Pod) -> Option<(&str, Option<&str>)> {
    let waiting = container(pod)?.state.as_ref()?.waiting.as_ref()?;
    Some((waiting.reason.as_deref()?, waiting.message.as_deref()))
}

/// Returns whether the pod waits for its image or configuration, which the pod of a new member would lack as well.
pub fn waits_for_pull(pod: &Pod) -> bool {
    const REASONS: [&str; 5] = [
        "ErrImagePull",
        "ImagePullBackOff",
        "ErrImageNeverPull",
        "InvalidImageName",
        "CreateContainerConfigError",
    ];
    phase(pod) != "Running" && waiting(pod).is_some_and(|(reason, _)| REASONS.contains(&reason))
}

pub fn why_not_running(pod: &Pod) -> String {
    if let Some((reason, message)) = waiting(pod) {
        let message = message.map_or(String::new(), |text| format!(": {text}"));
        return format!("its container is waiting: {reason}{message}{}", why_ended(pod));
    }
    why_unscheduled(pod).unwrap_or_else(|| format!("its pod is {}", phase(pod)))
}

pub fn why_unscheduled(pod: &Pod) -> Option<String> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    let unscheduled = conditions.find(|one| one.type_ == "PodScheduled" && one.status == "False")?;
    Some(format!(
        "its pod cannot be scheduled: {}",
        unscheduled.message.as_ref()?
    ))
}

pub fn why_not_answering(pod: &Pod, error: &EtcdError) -> String {
    match container(pod).filter(|status| status.restart_count > 0 && !status.ready) {
        Some(status) => format!(
            "it restarted {} times, and {error}{}",
            status.restart_count,
            why_ended(pod)
        ),
        None => error.to_string(),
    }
}

fn last_end(pod: &Pod) -> Option<&ContainerStateTerminated> {
    let status = container(pod)?;
    [&status.state, &status.last_state]
        .into_iter()
        .find_map(|state| state.as_ref()?.terminated.as_ref())
}

/// Returns what the member has run out of, with the remedy.
fn shortage(end: &ContainerStateTerminated) -> Option<String> {
    if end.reason.as_deref() == Some("OOMKilled") {
        return Some("OOMKilled: raise the memory limit in spec.podTemplate.resources".into());
    }
    let log = end.message.as_ref()?.to_lowercase();
    log.contains(DISK_FULL)
        .then(|| format!("{DISK_FULL}: raise spec.storage.size"))
}

/// Returns a further sentence, or nothing.
fn why_ended(pod: &Pod) -> String {
    let why = last_end(pod).and_then(|end| shortage(end).or_else(|| last_words(end.message.as_ref()?)));
    why.map(|why| format!(". It ended with: {why}")).unwrap_or_default()
}

/// Finds the cause in the end of a log. Stack traces and hints may follow it.
fn last_words(log: &str) -> Option<String> {
    if log.contains(".touch: not a directory") {
        let advice = "stock etcd cannot read data that Taffrail has written. Remove spec.image to start the member \
            again. To return to stock etcd, restore a backup into a new cluster";
        return Some(advice.into());
    }
    let mut lines = log.lines().rev().filter(|line| !line.trim().is_empty());
    let is_cause = |line: &&str| {
        ["panic:", "error:", "taffrail:", "invalid value", "flag provided"]
            .iter()
            .any(|start| line.starts_with(start))
    };
    let line = lines.clone().find(is_cause).or_else(|| lines.next())?;
    let entry: Value = serde_json::from_str(line).unwrap_or_default();
    let parts: Vec<_> = ["msg", "error"]
        .iter()
        .filter_map(|field| entry[field].as_str())
        .collect();
    let words = if parts.is_empty() { line } else { &parts.join(": ") };
    Some(words.chars().take(LAST_WORDS_CHARS_MAX).collect())
}

/// The pod's IP address as it stands in a URL.
pub fn host(pod: &Pod) -> Option<String> {
    let ip = pod.status.as_ref()?.pod_ip.as_ref()?;
    Some(if ip.contains(':') {
        format!("[{ip}]")
    } else {
        ip.clone()
    })
}

pub fn phase(pod: &Pod) -> &str {
    pod.status
        .as_ref()
        .and_then(|status| status.phase.as_deref())
        .unwrap_or("Pending")
}

/// Returns whether the pod has terminated for good, for example after an eviction.
pub fn has_ended(pod: &Pod) -> bool {
    matches!(phase(pod), "Failed" | "Succeeded")
}

/// Returns the condition `Ready` if it is true.
pub fn ready(pod: &Pod) -> Option<&PodCondition> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    conditions.find(|one| one.type_ == "Ready" && one.status == "True")
}

pub fn ready_since(pod: &Pod) -> Option<jiff::Timestamp> {
    Some(ready(pod)?.last_transition_time.as_ref()?.0)
}

/// Time at which the last container terminated.
pub fn ended_at(pod: &Pod) -> Option<jiff::Timestamp> {
    let status = pod.status.as_ref()?;
    let all = [&status.init_container_statuses, &status.container_statuses];
    let ends = all.into_iter().flatten().flatten().filter_map(|one| {
        let end = one.state.as_ref()?.terminated.as_ref()?;
        end.finished_at.as_ref().map(|at| at.0)
    });
    ends.max()
}

pub fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// Returns whether the pod should have terminated long ago, so that its node is presumably lost.
pub fn is_stranded(pod: &Pod, now: jiff::Timestamp) -> bool {
    let due = pod.metadata.deletion_timestamp.as_ref();
    due.is_some_and(|due| now.duration_since(due.0).as_secs() > STRANDED_SECONDS)
}

/// Returns whether the scheduler rejects the pod with one of these phrases. It has no machine-readable causes.
pub fn is_unschedulable_for(pod: &Pod, phrases: &[&str]) -> bool {
    why_unscheduled(pod).is_some_and(|why| phrases.iter().any(|phrase| why.contains(phrase)))
}

pub fn scheduled_at(pod: &Pod) -> Option<jiff::Timestamp> {
    let mut conditions = pod.status.as_ref()?.conditions.iter().flatten();
    let scheduled = conditions.find(|condition| condition.type_ == "PodScheduled" && condition.status == "True")?;
    Some(scheduled.last_transition_time.as_ref()?.0)
}

pub fn container_runs(pod: &Pod) -> bool {
    let state = container(pod).and_then(|status| status.state.as_ref());
    state.is_some_and(|state| state.running.is_some())
}

pub fn restarts(pod: &Pod) -> i32 {
    container(pod).map_or(0, |status| status.restart_count)
}

/// Returns whether the container terminated and is not running now. Running out of memory or space does not count,
/// because the data are intact, and new ones would need as much.
pub fn has_crashed(pod: &Pod) -> bool {
    last_end(pod).is_some_and(|end| shortage(end).is_none()) && !container_runs(pod)
}

pub fn hash_of(pod: &Pod) -> &str {
    pod.annotations().get(POD_HASH).map_or("", String::as_str)
}

pub fn role_of(pod: &Pod) -> &str {
    pod.labels().get(ROLE).map_or("", String::as_str)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn last_words_name_the_cause_and_a_full_disk_is_no_loss_of_data() {
        let table = [
            (
                "error: unexpected argument '--x'\n\nUsage: taffrail\n",
                "with: error: unexpected argument '--x'",
                true,
            ),
            (
                "started\npanic: broken page\n\ngoroutine 1:\n\tmain.go:1",
                "with: panic: broken page",
                true,
            ),
            (
                r#"{"ts":1,"msg":"cannot open","error":"bad file"}"#,
                "with: cannot open: bad file",
                true,
            ),
            (
                "No space left on device (os error 28)",
                "raise spec.storage.size",
                false,
            ),
            ("", "CrashLoopBackOff", true),
        ];
        for (log, end, is_crash) in table {
            let status = json!({"name": CONTAINER, "state": {"waiting": {"reason": "CrashLoopBackOff"}},
                                "lastState": {"terminated": {"exitCode": 1, "message": log}}});
            let pod: Pod = serde_json::from_value(json!({"status": {"containerStatuses": [status]}})).unwrap();
            assert!(why_not_running(&pod).ends_with(end), "{}", why_not_running(&pod));
            assert_eq!(has_crashed(&pod), is_crash, "{log}");
        }
    }
}
