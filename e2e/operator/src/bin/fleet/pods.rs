//! Fake kubelets: every pod of the operator is running and ready at once, and every volume claim is bound.

use std::net::Ipv4Addr;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::api::{Patch, PatchParams};
use kube::runtime::watcher::{Config, Event, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::json;
use taffrail_crds::CLUSTER;

use crate::members::{FakeMembers, Key};

/// Pods and claims that are updated at the same time.
const CONCURRENCY: usize = 32;
const NOW: &str = "2026-01-01T00:00:00Z";

pub async fn run(fakes: Arc<FakeMembers>, client: Client) {
    let pods = watcher(Api::<Pod>::all(client.clone()), Config::default().labels(CLUSTER));
    let events = pods.filter_map(async |event| event.inspect_err(|error| eprintln!("cannot watch pods: {error}")).ok());
    events
        .for_each_concurrent(CONCURRENCY, |event| {
            let (fakes, client) = (&fakes, &client);
            async move {
                match event {
                    Event::Apply(pod) | Event::InitApply(pod) if address(&pod).is_none() => {
                        start(fakes, client, &pod).await;
                    }
                    Event::Delete(pod) => address(&pod).into_iter().for_each(|address| fakes.stop(address)),
                    _ => {}
                }
            }
        })
        .await;
}

fn address(pod: &Pod) -> Option<Ipv4Addr> {
    pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok()
}

async fn start(fakes: &FakeMembers, client: &Client, pod: &Pod) {
    let (namespace, name) = (pod.namespace().unwrap_or_default(), pod.name_any());
    let cluster: Key = (namespace.clone(), pod.labels()[CLUSTER].clone());
    let Some(url) = flag(pod, "--initial-advertise-peer-urls=") else {
        return;
    };
    let address = fakes.start(cluster, &name, &url).to_string();
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let container = |name: &str| {
        json!({"name": name, "ready": true, "started": true, "restartCount": 0, "image": "fake", "imageID": "fake",
               "state": {"running": {"startedAt": NOW}}})
    };
    let containers: Vec<_> = containers.map(|one| container(&one.name)).collect();
    let condition = |kind: &str| json!({"type": kind, "status": "True", "lastTransitionTime": NOW});
    let conditions = ["PodScheduled", "Initialized", "ContainersReady", "Ready"].map(condition);
    let status = json!({"phase": "Running", "podIP": address, "podIPs": [{"ip": address}], "startTime": NOW,
                        "conditions": conditions, "containerStatuses": containers});
    let pods: Api<Pod> = Api::namespaced(client.clone(), &namespace);
    let patch = Patch::Merge(json!({"status": status}));
    if let Err(error) = pods.patch_status(&name, &PatchParams::default(), &patch).await {
        eprintln!("cannot update pod {namespace}/{name}: {error}");
    }
}

fn flag(pod: &Pod, prefix: &str) -> Option<String> {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut words = containers.flat_map(|one| one.command.iter().chain(&one.args).flatten());
    words.find_map(|word| word.strip_prefix(prefix)).map(str::to_owned)
}

pub async fn bind_volumes(client: Client) {
    let claims = watcher(Api::<PersistentVolumeClaim>::all(client.clone()), Config::default());
    let bound = claims.try_for_each_concurrent(CONCURRENCY, |event| {
        let client = client.clone();
        async move {
            if let Event::Apply(claim) | Event::InitApply(claim) = event {
                bind(&client, &claim).await;
            }
            Ok(())
        }
    });
    if let Err(error) = bound.await {
        eprintln!("the watch of volume claims failed, so they are no longer bound: {error}");
    }
}

async fn bind(client: &Client, claim: &PersistentVolumeClaim) {
    let is_bound = claim.status.as_ref().is_some_and(|status| status.capacity.is_some());
    let Some(requests) = claim
        .spec
        .as_ref()
        .and_then(|spec| spec.resources.as_ref()?.requests.clone())
    else {
        return;
    };
    if is_bound {
        return;
    }
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &claim.namespace().unwrap_or_default());
    let patch = Patch::Merge(json!({"status": {"phase": "Bound", "capacity": requests}}));
    let patched = claims
        .patch_status(&claim.name_any(), &PatchParams::default(), &patch)
        .await;
    if let Err(error) = patched {
        eprintln!("cannot update volume claim {}: {error}", claim.name_any());
    }
}
