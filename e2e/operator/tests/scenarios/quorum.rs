//! Two of three members lose their data.

use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::{Namespace as Object, PersistentVolumeClaim};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};
use taffrail_crds::{HANDLED_REQUESTS, KEPT, RecoveryPhase};
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, Namespace, wait};

const NAMESPACE_DELETION_TIME_MAX: Duration = Duration::from_secs(60);

async fn start(recovery: &str) -> Cluster {
    let spec = json!({"quorumRecovery": recovery});
    Cluster::start(Namespace::with_operator().await, Image::Taffrail, spec).await
}

/// Deletes the volumes of all members except for the survivor.
async fn lose_quorum(cluster: &Cluster, survivor: &str) {
    let names = cluster.member_names().await;
    let lost = names.iter().filter(|name| *name != survivor);
    let objects: Vec<String> = lost.map(|name| format!("pvc/data-{name} pod/{name}")).collect();
    cluster
        .namespace
        .kubectl(&format!("delete --wait=false {}", objects.join(" ")))
        .await;
    let condition = cluster.wait_for_condition("QuorumLost", "True").await;
    for text in [survivor, "data lost", "data intact", "last entry", "recover-from"] {
        assert!(condition.message.contains(text), "{text}: {}", condition.message);
    }
}

async fn accept_data_loss(cluster: &Cluster, survivor: &str) {
    let consent = json!({"etcd.taffrail.dev/recover-from": survivor, "etcd.taffrail.dev/accept-data-loss": "safe"});
    cluster.annotate(consent).await;
}

/// Writes ten keys, and waits until every member has them. The members are asked, because the operator does not update
/// the status for a raft index alone.
async fn write(cluster: &Cluster) {
    for number in 0..10 {
        cluster.etcdctl(&format!("put kept/{number} value")).await;
    }
    wait::until("every member has every entry", async || {
        let answer = cluster.try_etcdctl("endpoint status --cluster -w json").await.ok()?;
        let members: Vec<Value> = serde_json::from_str(&answer).ok()?;
        let mut indexes = members.iter().map(|one| one["Status"]["raftAppliedIndex"].as_u64());
        let first = indexes.next()??;
        indexes.all(|index| index == Some(first)).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_recovers_from_the_chosen_survivor_with_all_its_writes() {
    let cluster = start("Manual").await;
    write(&cluster).await;
    let survivor = cluster.follower().await;
    lose_quorum(&cluster, &survivor).await;
    accept_data_loss(&cluster, &survivor).await;
    let status = cluster.wait_until("the recovery is done", |status| {
        status
            .recovery
            .as_ref()
            .is_some_and(|recovery| recovery.phase == RecoveryPhase::Done)
    });
    let copy = status.await.recovery.and_then(|recovery| recovery.kept_aside);
    let copy = copy.expect("the status names the copy of the volume");
    assert!(copy.starts_with(&format!("kept-{survivor}-")), "{copy}");
    let claims: Api<PersistentVolumeClaim> = cluster.namespace.api();
    let claim = claims.get(&copy).await.expect("the copy exists");
    assert_eq!(claim.annotations()[KEPT], "BeforeQuorumRecovery");
    cluster.wait_until_settled().await;
    let object = cluster.get().await;
    assert!(
        object
            .annotations()
            .keys()
            .all(|key| key == HANDLED_REQUESTS || !key.starts_with("etcd.taffrail.dev/"))
    );
    let keys = cluster.etcdctl("get kept/ --prefix --keys-only").await;
    assert_eq!(keys.split_whitespace().count(), 10, "{keys}");
    let test = LoadTest::start(cluster).await;
    test.during("after_quorum_recovery", test.workload.wait_for_requests(100))
        .await;
    test.finish().await;
}

/// Lets members hang, even if they are restarted, for as long as the future is polled.
async fn hang(machine: &Machine, cluster: &Cluster, members: &[String]) {
    loop {
        for name in members {
            drop(machine.try_signal(cluster, name, "STOP").await);
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Starts a recovery that cannot make its copy of the survivor's volume, because a quota forbids it.
async fn start_recovery_that_gets_stuck(cluster: &Cluster, survivor: &str) {
    cluster
        .namespace
        .kubectl("create quota full --hard=persistentvolumeclaims=3")
        .await;
    cluster.wait_for_condition("QuorumLost", "True").await;
    accept_data_loss(cluster, survivor).await;
    cluster
        .wait_until("the copy cannot be made", |status| {
            let recovery = status.recovery.as_ref();
            recovery.is_some_and(|recovery| recovery.phase == RecoveryPhase::KeepingAside)
        })
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_cancelled_recovery_loses_nothing() {
    let machine = Machine::required("pausing two members");
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let cluster = &test.cluster;
    let names = cluster.member_names().await;
    test.during("recovery_cancelled", async {
        tokio::select! {
            () = hang(&machine, cluster, &names[..2]) => {}
            () = start_recovery_that_gets_stuck(cluster, &names[2]) => {}
        }
        cluster.namespace.kubectl("delete quota full").await;
        cluster.annotate(json!({"etcd.taffrail.dev/recovery": "cancel"})).await;
        cluster.wait_until_settled().await
    })
    .await;
    assert_eq!(cluster.member_names().await, names);
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_with_disabled_recovery_is_not_recovered_and_its_namespace_can_be_deleted() {
    let cluster = start("Disabled").await;
    let survivor = cluster.follower().await;
    lose_quorum(&cluster, &survivor).await;
    accept_data_loss(&cluster, &survivor).await;
    let names = cluster.member_names().await;
    wait::throughout("no recovery begins", Duration::from_secs(12), async || {
        cluster.status().await.recovery.is_none() && cluster.member_names().await == names
    })
    .await;
    delete_namespace(&cluster.namespace).await;
}

async fn delete_namespace(namespace: &Namespace) {
    let (start, name) = (Instant::now(), namespace.name());
    namespace
        .kubernetes
        .kubectl(&format!("delete namespace {name} --wait=false"))
        .await;
    let namespaces: Api<Object> = Api::all(namespace.kubernetes.client.clone());
    wait::until("the namespace is deleted", async || {
        namespaces.get_opt(name).await.ok()?.is_none().then_some(())
    })
    .await;
    assert!(
        start.elapsed() < NAMESPACE_DELETION_TIME_MAX,
        "it took {:?}",
        start.elapsed()
    );
}
