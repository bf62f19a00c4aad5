//! Schedules that record changes, with fake controllers: each Job succeeds at once, and each recorder is up to date.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::runtime::WatchStreamExt;
use kube::runtime::watcher::{Config, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use taffrail_crds::{Artifact, EtcdBackupSchedule, EtcdCluster};

const CONCURRENCY: usize = 8;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(20);
const TIMEOUT: Duration = Duration::from_secs(1800);

/// Gives each cluster a schedule, and waits until all have a backup and record their changes.
pub async fn schedule(client: &Client, namespace: &str) -> Result<()> {
    tokio::spawn(create_pods::<Job>(client.clone(), taken));
    tokio::spawn(create_pods::<Deployment>(
        client.clone(),
        |_| json!({"phase": "Running", "podIP": "127.0.0.2"}),
    ));
    let (start, all) = (Instant::now(), ListParams::default());
    let clusters = Api::<EtcdCluster>::namespaced(client.clone(), namespace)
        .list_metadata(&all)
        .await?;
    let schedules = Api::<EtcdBackupSchedule>::namespaced(client.clone(), namespace);
    for name in clusters.iter().map(ResourceExt::name_any) {
        let template = json!({"clusterRef": {"name": name}, "target": {"s3": {"bucket": "backups", "prefix": name}}});
        let spec = serde_json::from_value(json!({"schedule": "@yearly", "recordChanges": {}, "template": template}))?;
        schedules
            .create(&PostParams::default(), &EtcdBackupSchedule::new(&name, spec))
            .await?;
    }
    let mut recording = 0;
    while recording < clusters.items.len() {
        ensure!(start.elapsed() < TIMEOUT, "not all schedules record their changes");
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let statuses = schedules.list(&all).await?.into_iter().filter_map(|one| one.status);
        recording = statuses
            .flat_map(|status| status.conditions)
            .filter(|one| one.reason == "UpToDate")
            .count();
        println!(
            "{recording} schedules record changes after {} s",
            start.elapsed().as_secs()
        );
    }
    Ok(())
}

pub fn recorder_status() -> String {
    json!({"revision": 1, "completeUntil": Timestamp::now().to_string()}).to_string()
}

/// Returns the status of a pod that has taken a backup.
fn taken(pod: &Value) -> Value {
    let container = &pod["spec"]["containers"][0];
    let request: Value =
        serde_json::from_str(container["env"][0]["value"].as_str().unwrap_or_default()).unwrap_or_default();
    let mut artifact = json!(Artifact {
        taken_at: Timestamp::now().to_string(),
        ..Artifact::default()
    });
    for field in ["key", "changes"] {
        artifact[field] = request[field].clone();
    }
    let end = json!({"exitCode": 0, "message": json!({"became": "taken", "artifact": artifact}).to_string()});
    json!({"phase": "Succeeded", "containerStatuses": [{"name": container["name"], "state": {"terminated": end}}]})
}

async fn create_pods<K>(client: Client, status: fn(&Value) -> Value)
where
    K: Resource<DynamicType = ()> + Clone + Debug + Serialize + DeserializeOwned + Send + 'static,
{
    let owners = watcher(Api::<K>::all(client.clone()), Config::default()).applied_objects();
    let owners = owners.filter_map(|owner| async { owner.ok().map(|owner| json!(owner)) });
    let created = owners.for_each_concurrent(CONCURRENCY, |owner| async {
        if let Err(error) = create_pod(&client, owner, status).await {
            eprintln!("cannot create a pod: {error}");
        }
    });
    created.await;
}

async fn create_pod(client: &Client, owner: Value, status: fn(&Value) -> Value) -> Result<()> {
    let [namespace, name] = ["namespace", "name"].map(|field| owner["metadata"][field].as_str().unwrap_or_default());
    let pods = Api::<Pod>::namespaced(client.clone(), namespace);
    let mut pod = owner["spec"]["template"].clone();
    pod["metadata"]["name"] = json!(name);
    let status = Patch::Merge(json!({"status": status(&pod)}));
    pods.create(&PostParams::default(), &serde_json::from_value(pod)?)
        .await?;
    pods.patch_status(name, &PatchParams::default(), &status).await?;
    Ok(())
}
