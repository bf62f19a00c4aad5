//! Creates the clusters, waits until they are ready, and measures.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{Seek, SeekFrom};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::StreamExt;
use k8s_openapi::api::core::v1::Namespace;
use kube::api::PostParams;
use kube::runtime::watcher::{Config, Event, watcher};
use kube::{Api, Client, ResourceExt};
use serde_json::{Value, json};
use taffrail_crds::EtcdCluster;
use taffrail_e2e::process;

use crate::Arguments;
use crate::members::{FakeMembers, Key};

const CLUSTERS_PER_NAMESPACE: usize = 50;
const CREATE_CONCURRENCY: usize = 8;
const PROGRESS_INTERVAL: Duration = Duration::from_secs(20);
const POLL: Duration = Duration::from_millis(20);
/// Much longer than the interval of the operator's health checks.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(60);
const US_PER_SECOND: f64 = 1e6;

/// Status of all EtcdClusters, updated by a watch.
#[derive(Clone, Default)]
struct ClusterStatuses(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    ready: BTreeSet<Key>,
    /// Members that the status reports as unhealthy.
    unhealthy: BTreeSet<(Key, String)>,
}

pub async fn run(arguments: &Arguments, fakes: &FakeMembers, client: Client) -> Result<()> {
    let statuses = ClusterStatuses::default();
    tokio::spawn(follow(client.clone(), statuses.clone()));
    let start = Instant::now();
    create(arguments, &client).await?;
    println!(
        "{} EtcdClusters created after {} s",
        arguments.clusters,
        start.elapsed().as_secs()
    );
    wait_until_ready(arguments, &statuses, start).await?;
    if arguments.backups {
        crate::backups::schedule(&client, &key(arguments, 0).0).await?;
    }
    measure_idle(arguments).await?;
    measure_failures(arguments, fakes, &statuses).await
}

fn key(arguments: &Arguments, number: usize) -> Key {
    (
        format!(
            "fleet-{}",
            if arguments.backups {
                0
            } else {
                number / CLUSTERS_PER_NAMESPACE
            }
        ),
        format!("etcd-{number}"),
    )
}

async fn create(arguments: &Arguments, client: &Client) -> Result<()> {
    let count = arguments.clusters;
    let namespaces: Api<Namespace> = Api::all(client.clone());
    for name in BTreeSet::from_iter((0..count).map(|number| key(arguments, number).0)) {
        let namespace = serde_json::from_value(json!({"metadata": {"name": name}}))?;
        namespaces.create(&PostParams::default(), &namespace).await?;
    }
    let creations = futures::stream::iter(0..count).map(|number| async move {
        let (namespace, name) = key(arguments, number);
        let object = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
                            "metadata": {"name": name}, "spec": {"replicas": arguments.replicas, "storage": {"size": "1Gi"}}});
        let clusters: Api<EtcdCluster> = Api::namespaced(client.clone(), &namespace);
        clusters
            .create(&PostParams::default(), &serde_json::from_value(object)?)
            .await?;
        anyhow::Ok(())
    });
    let mut created = creations.buffer_unordered(CREATE_CONCURRENCY);
    while let Some(created) = created.next().await {
        created?;
    }
    Ok(())
}

async fn follow(client: Client, statuses: ClusterStatuses) {
    let mut events = watcher(Api::<EtcdCluster>::all(client), Config::default()).boxed();
    while let Some(event) = events.next().await {
        if let Ok(Event::Apply(cluster) | Event::InitApply(cluster)) = event {
            statuses.note(&cluster);
        }
    }
}

impl ClusterStatuses {
    fn note(&self, cluster: &EtcdCluster) {
        let key = (cluster.namespace().unwrap_or_default(), cluster.name_any());
        let status = cluster.status.clone().unwrap_or_default();
        let is_ready = status
            .conditions
            .iter()
            .any(|one| one.type_ == "Ready" && one.status == "True");
        let mut state = self.state();
        match is_ready {
            true => state.ready.insert(key.clone()),
            false => state.ready.remove(&key),
        };
        state.unhealthy.retain(|(cluster, _)| *cluster != key);
        let unhealthy = status.members.into_iter().filter(|member| !member.healthy);
        state
            .unhealthy
            .extend(unhealthy.map(|member| (key.clone(), member.name)));
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn until(&self, timeout: Duration, condition: impl Fn(&State) -> bool) -> Option<Duration> {
        let start = Instant::now();
        while start.elapsed() < timeout {
            if condition(&self.state()) {
                return Some(start.elapsed());
            }
            tokio::time::sleep(POLL).await;
        }
        None
    }
}

async fn wait_until_ready(arguments: &Arguments, statuses: &ClusterStatuses, start: Instant) -> Result<()> {
    let is_done = |state: &State| state.ready.len() == arguments.clusters;
    let mut before = 0;
    while statuses.until(PROGRESS_INTERVAL, is_done).await.is_none() {
        let ready = statuses.state().ready.len();
        println!(
            "{ready} of {} ready after {} s",
            arguments.clusters,
            start.elapsed().as_secs()
        );
        println!(
            "  operator: {:.0} MiB, {:.0} s of CPU",
            process::rss_mib(arguments.operator)?,
            process::cpu_us(arguments.operator)? / US_PER_SECOND
        );
        ensure!(
            ready > 0 || before == 0 || start.elapsed() < Duration::from_secs(600),
            "no EtcdCluster became ready within ten minutes"
        );
        before = ready;
    }
    println!(
        "ALL_READY clusters={} seconds={}",
        arguments.clusters,
        start.elapsed().as_secs()
    );
    Ok(())
}

async fn measure_idle(arguments: &Arguments) -> Result<()> {
    let rest = Duration::from_secs(arguments.rest_seconds);
    // Reconciles are still queued.
    tokio::time::sleep(rest).await;
    let (cpu_us, mut audit) = (process::cpu_us(arguments.operator)?, File::open(&arguments.audit)?);
    audit.seek(SeekFrom::End(0))?;
    tokio::time::sleep(rest).await;
    let (cpu_us_after, calls) = (process::cpu_us(arguments.operator)?, count_requests(audit)?);
    let minutes = arguments.rest_seconds as f64 / 60.0;
    println!(
        "AT_REST resident_mib={:.0} peak_mib={:.0} cpu_cores={:.3} api_calls_per_minute={:.0}",
        process::rss_mib(arguments.operator)?,
        process::peak_rss_mib(arguments.operator)?,
        (cpu_us_after - cpu_us) / US_PER_SECOND / arguments.rest_seconds as f64,
        calls.values().sum::<u64>() as f64 / minutes,
    );
    for (what, number) in calls {
        println!("  {:8.1} a minute: {what}", number as f64 / minutes);
    }
    Ok(())
}

/// Returns the number of requests in the rest of the file by verb and resource.
fn count_requests(audit: File) -> Result<BTreeMap<String, u64>> {
    let mut calls = BTreeMap::new();
    for line in std::io::read_to_string(audit)?.lines() {
        let Ok(event) = serde_json::from_str::<Value>(line) else {
            continue;
        };
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let what = format!("{} {}", text(&event["verb"]), text(&event["objectRef"]["resource"]));
        *calls.entry(what).or_default() += 1;
    }
    Ok(calls)
}

/// Lets one member after the other hang, a failure that Kubernetes does not notice.
async fn measure_failures(arguments: &Arguments, fakes: &FakeMembers, statuses: &ClusterStatuses) -> Result<()> {
    let mut durations = Vec::new();
    for number in 0..arguments.failures {
        let cluster = key(arguments, number * arguments.clusters / arguments.failures.max(1));
        let name = fakes
            .set_hanging(&cluster, true)
            .context("the cluster does not exist")?;
        let victim = (cluster.clone(), name);
        let duration = statuses
            .until(DETECTION_TIMEOUT, |state| state.unhealthy.contains(&victim))
            .await;
        durations.push(duration.with_context(|| format!("the operator did not notice that {victim:?} hangs"))?);
        fakes.set_hanging(&cluster, false);
    }
    durations.sort();
    let seconds = |at: usize| durations.get(at).map_or(0.0, Duration::as_secs_f64);
    let (median, longest) = (seconds(durations.len() / 2), seconds(durations.len().saturating_sub(1)));
    println!(
        "HUNG_MEMBER_NOTICED median_s={median:.1} longest_s={longest:.1} of={}",
        durations.len()
    );
    Ok(())
}
