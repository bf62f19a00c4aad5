//! Runs the controllers of all kinds: each reconciles its objects after changes of them or of what they depend on, and
//! periodically. Clusters are also reconciled after changes that the poller noticed.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Result, anyhow};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use kube::core::DeserializeGuard;
use kube::runtime::controller::Action;
use kube::runtime::reflector::{ObjectRef, Store};
use kube::runtime::watcher;
use taffrail_crds::{
    CAUSE, EtcdBackup, EtcdBackupSchedule, EtcdCluster, EtcdDefragmentation, EtcdMember, EtcdRole, EtcdUser, SCHEDULE,
};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::health::Readiness;
use super::object_controller::{Guarded, Scope};
use super::own_clusters::OwnClusters;
use super::watches::{
    all, cluster_of, cluster_of_rollback, external_of, hash_without_progress, labelled, managed, of_changed_cluster,
    of_external, of_role, of_secret, owner, owner_or_cluster, schedule_of, using_secret,
};
use crate::access::{self, AccessObject};
use crate::args::Run;
use crate::cluster::status::backups;
use crate::error::Error;
use crate::kube::objects::Managed;
use crate::names::{ClusterKey, key_of};
use crate::state::context::Context;
use crate::state::poller::Poller;
use crate::{backup, cluster, defragmentation, external, schedule};

/// Capacity of the queue of changed clusters, per namespace. If it is full, the poller reports the cluster again later.
const CHANGED_MAX: usize = 256;
/// Capacity of the queue of clusters whose summary must be updated after a deletion. If it is full, the next reconcile
/// updates it.
const GONE_MAX: usize = 256;

/// Clusters that were reconciled, so that the in-memory state of deleted ones can be removed.
type Known = Arc<Mutex<BTreeSet<ClusterKey>>>;

/// Does everything that only the leader does, until `stop` is true and the running reconciles are finished. Fails if a
/// part ends on its own.
pub async fn run(context: Arc<Context>, args: Run, readiness: Readiness, stop: watch::Receiver<bool>) -> Result<()> {
    context.outlets.metrics.became_leader();
    let namespaces = args.namespaces();
    readiness.expect_stores(namespaces.len());
    let (known, (gone, deleted)) = (Known::default(), mpsc::channel(GONE_MAX));
    let (mut stores, mut schedules, mut senders) = (Vec::new(), Vec::new(), Vec::new());
    let (mut running, mut background) = (JoinSet::new(), JoinSet::new());
    for namespace in namespaces {
        let (send, changed) = mpsc::channel(CHANGED_MAX);
        senders.push((namespace.clone(), send));
        let scope = Scope {
            context: context.clone(),
            namespace,
            concurrency: args.concurrency,
            stop: stop.clone(),
        };
        let own = run_clusters(&scope, &mut running, &known, &readiness, changed);
        run_others(&scope, &mut running, &own, &gone);
        schedules.push(run_schedules(&scope, &mut running, &own, &gone));
        stores.push(own.store);
    }
    background.spawn(update_summaries(context.clone(), deleted));
    background.spawn(schedule::poll::poll_recorders(context.clone(), schedules));
    background.spawn(poll(context.clone(), args.health_interval, senders));
    background.spawn(sweep(context, args.health_interval, known, stores, readiness));
    while let Some(ended) = running.join_next().await {
        ended.map_err(|error| anyhow!("a controller failed: {error}"))?;
    }
    match *stop.borrow() {
        true => Ok(()),
        false => Err(anyhow!("the controllers stopped unexpectedly")),
    }
}

/// Manages the members of clusters. Returns the clusters that exist.
fn run_clusters(
    scope: &Scope,
    running: &mut JoinSet<()>,
    known: &Known,
    readiness: &Readiness,
    changed: mpsc::Receiver<ClusterKey>,
) -> OwnClusters {
    let is_synced = Arc::<AtomicBool>::default();
    let (known, readiness, synced) = (known.clone(), readiness.clone(), is_synced.clone());
    // The store's own signal reaches only the last of several waiters, and that must be the controller.
    let clusters = scope.controller(move |event| {
        if matches!(event, watcher::Event::InitDone) && !synced.swap(true, Ordering::Release) {
            readiness.store_synced();
        }
    });
    let store = clusters.store.clone();
    let clusters = clusters
        .watches(managed(), owner_or_cluster::<EtcdMember>)
        .watches(managed(), owner_or_cluster::<Pod>)
        .watches(managed(), owner_or_cluster::<PersistentVolumeClaim>)
        .watches(managed(), owner_or_cluster::<Service>)
        .watches(managed(), owner_or_cluster::<PodDisruptionBudget>)
        .watches(labelled(CAUSE), owner_or_cluster::<EtcdDefragmentation>)
        .watches(all(), cluster_of_rollback)
        .watches(all(), using_secret(store.clone()))
        .triggered_by(changed);
    running.spawn(clusters.run(move |cluster, context| reconcile_cluster(cluster, context, known.clone())));
    OwnClusters { store, is_synced }
}

async fn reconcile_cluster(cluster: Arc<EtcdCluster>, context: Arc<Context>, known: Known) -> Result<Action, Error> {
    let metrics = &context.outlets.metrics;
    known
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .insert(key_of(cluster.as_ref()));
    metrics.set_cluster(&cluster);
    let began = Instant::now();
    let result = cluster::reconcile(cluster, context.clone()).await;
    metrics.reconciled(began.elapsed(), result.is_ok());
    result
}

/// Returns the schedules that exist.
fn run_schedules(
    scope: &Scope,
    running: &mut JoinSet<()>,
    own: &OwnClusters,
    gone: &mpsc::Sender<ClusterKey>,
) -> Store<Guarded<EtcdBackupSchedule>> {
    let cluster_name: fn(&EtcdBackupSchedule) -> &str = |one| one.spec.template.cluster_ref.cluster_name();
    let schedules = scope.filtered_controller(report_deleted(gone, cluster_name), hash_without_progress);
    let store = schedules.store.clone();
    let schedules = schedules
        .watches(managed(), owner::<_, Job>)
        .watches(labelled(SCHEDULE), schedule_of)
        .watches(all(), of_external(store.clone()))
        .watches(all(), of_changed_cluster(store.clone(), cluster_name));
    running.spawn(schedules.run(own.only(cluster_name, schedule::reconcile)));
    store
}

fn run_others(scope: &Scope, running: &mut JoinSet<()>, own: &OwnClusters, gone: &mpsc::Sender<ClusterKey>) {
    let deleted = report_deleted(gone, |backup: &EtcdBackup| backup.spec.cluster_ref.cluster_name());
    let backups = scope.controller(deleted).watches(managed(), owner::<_, Job>);
    running.spawn(backups.run(own.only(
        |one: &EtcdBackup| one.spec.cluster_ref.cluster_name(),
        backup::reconcile,
    )));

    let outlets = scope.context.outlets.clone();
    let externals = scope.controller(move |event| {
        if let watcher::Event::Delete(deleted) = event {
            outlets.forget(&external::metrics_key(deleted));
        }
    });
    running.spawn(externals.watches(all(), external_of).run(external::reconcile));

    let defragmentations = scope.controller(|_| {});
    running.spawn(defragmentations.run(own.only(
        |one: &EtcdDefragmentation| &one.spec.cluster_ref.name,
        defragmentation::reconcile,
    )));
    // Deleted users and roles trigger a reconcile as well, because it removes them from etcd.
    let mut clusters = scope
        .controller(|_| {})
        .watches(all(), cluster_of::<EtcdUser>)
        .watches(all(), cluster_of::<EtcdRole>);
    clusters.is_second = true;
    running.spawn(clusters.run(own.only(
        |one: &EtcdCluster| one.metadata.name.as_deref().unwrap_or_default(),
        access::sweep,
    )));

    let roles = scope.controller::<EtcdRole>(|_| {});
    let changed = of_changed_cluster(roles.store.clone(), EtcdRole::cluster_name);
    running.spawn(
        roles
            .watches(all(), changed)
            .run(own.only(EtcdRole::cluster_name, access::reconcile)),
    );
    let users = scope.controller::<EtcdUser>(|_| {});
    let store = users.store.clone();
    let users = users
        .watches(all(), of_changed_cluster(store.clone(), EtcdUser::cluster_name))
        .watches(all(), of_secret(store.clone()))
        .watches(all(), of_role(store));
    running.spawn(users.run(own.only(EtcdUser::cluster_name, access::reconcile)));
}

/// Reports the cluster of each deleted object.
fn report_deleted<K: Managed>(
    gone: &mpsc::Sender<ClusterKey>,
    cluster: fn(&K) -> &str,
) -> impl Fn(&watcher::Event<Guarded<K>>) + use<K> {
    let gone = gone.clone();
    move |event| {
        if let watcher::Event::Delete(DeserializeGuard(Ok(object))) = event {
            let _ = gone.try_send((object.namespace().unwrap_or_default(), cluster(object).to_owned()));
        }
    }
}

async fn update_summaries(context: Arc<Context>, mut deleted: mpsc::Receiver<ClusterKey>) {
    while let Some((namespace, cluster)) = deleted.recv().await {
        if let Err(error) = backups::refresh(&context, &namespace, &cluster).await {
            tracing::debug!(%error, namespace, cluster, "cannot update the backup summary, the next reconcile will");
        }
    }
}

async fn poll(context: Arc<Context>, interval: Duration, senders: Vec<(Option<String>, mpsc::Sender<ClusterKey>)>) {
    let poller = Poller::new(context.etcd.clone(), context.outlets.watchlist.clone());
    let changed = |key: &ClusterKey| {
        let mut senders = senders.iter();
        let meant = senders.find(|(namespace, _)| namespace.as_ref().is_none_or(|one| *one == key.0));
        meant.is_none_or(|(_, send)| send.try_send(key.clone()).is_ok())
    };
    poller.poll(interval, changed).await;
}

/// Removes the in-memory state of deleted clusters.
async fn sweep(
    context: Arc<Context>,
    interval: Duration,
    known: Known,
    stores: Vec<Store<Guarded<EtcdCluster>>>,
    readiness: Readiness,
) {
    let mut ticks = tokio::time::interval(interval);
    let exists = |(namespace, name): &ClusterKey| {
        let reference = ObjectRef::new(name).within(namespace);
        stores.iter().any(|store| store.get(&reference).is_some())
    };
    loop {
        ticks.tick().await;
        if !readiness.is_synced() {
            continue;
        }
        let mut known = known.lock().unwrap_or_else(PoisonError::into_inner);
        known.retain(|key| {
            let exists = exists(key);
            if !exists {
                context.outlets.forget(key);
            }
            exists
        });
    }
}
