//! Connectivity between members.

use super::super::State;
use super::super::api::Key;
use super::super::kubelet::{Process, text};
use super::handshake;

/// Returns the running members of this etcd cluster.
pub fn running(state: &State, history: usize) -> Vec<Process> {
    let member_list = &state.histories[history].members;
    let here = state
        .processes
        .values()
        .filter(|one| one.history == history && member_list.contains_key(&one.member_id));
    here.cloned().collect()
}

/// Returns whether the process and the member with this ID reach each other.
pub fn in_touch(state: &State, process: &Process, id: u64) -> bool {
    if process.member_id == id {
        return true;
    }
    let other = state
        .processes
        .values()
        .find(|other| other.history == process.history && other.member_id == id);
    other.is_some_and(|other| reaches(state, process, other) && reaches(state, other, process))
}

/// Returns whether a connection succeeds, including DNS and TLS.
pub fn reaches(state: &State, from: &Process, to: &Process) -> bool {
    let isolated = &state.controls.isolated;
    let url = to
        .flags
        .list("initial-advertise-peer-urls")
        .into_iter()
        .next()
        .unwrap_or_default();
    !isolated.contains(&from.pod.name)
        && !isolated.contains(&to.pod.name)
        && !has_new_directory(state, from)
        && resolves(state, &url, to)
        && handshake::peers(state, from, to, (&url, host_of(&url))).is_ok()
}

/// Taffrail ignores a member that ran with another data directory before.
fn has_new_directory(state: &State, process: &Process) -> bool {
    let member = state.histories[process.history].members.get(&process.member_id);
    let known = member
        .and_then(|member| member.incarnation)
        .filter(|_| !process.is_stock);
    let data = state.disks[&process.disk].data.as_ref();
    known.zip(data).is_some_and(|(known, data)| known != data.incarnation)
}

pub fn host_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.rsplit_once(':')
        .map_or(rest, |(host, _)| host)
        .trim_matches(['[', ']'])
}

/// `HOSTNAME.SUBDOMAIN.NAMESPACE.svc...` resolves to the pod only if a headless Service selects it.
fn resolves(state: &State, url: &str, to: &Process) -> bool {
    let host = host_of(url);
    if host == to.ip {
        return true;
    }
    let mut parts = host.split('.');
    let (name, service, namespace) = (parts.next(), parts.next(), parts.next());
    let Some(pod) = state.api.objects.get(&to.pod) else {
        return false;
    };
    let named = name == Some(text(pod, "/spec/hostname")) && service == Some(text(pod, "/spec/subdomain"));
    let service = state
        .api
        .objects
        .get(&Key::new("Service", &to.pod.namespace, service.unwrap_or_default()));
    named
        && namespace == Some(to.pod.namespace.as_str())
        && service.is_some_and(|service| {
            let labels = &pod["metadata"]["labels"];
            let selector = service["spec"]["selector"].as_object();
            let selects = selector.is_some_and(|all| all.iter().all(|(key, value)| labels[key] == *value));
            // Members must be able to connect to each other before they are ready.
            selects && service["spec"]["publishNotReadyAddresses"] == true && service["spec"]["clusterIP"] == "None"
        })
}
