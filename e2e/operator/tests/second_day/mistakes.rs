//! Mistakes of people cost no healthy member and no write.

use std::time::Duration;

use serde_json::json;
use taffrail_e2e::child::Helper;
use taffrail_e2e::{is_thorough, program};
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, Namespace, wait};

async fn until_status_says(cluster: &Cluster, text: &str) {
    cluster
        .wait_until(text, |status| json!(status).to_string().contains(text))
        .await;
}

async fn until_event(cluster: &Cluster, reason: &str) {
    let events = format!("get events -o name --field-selector reason={reason}");
    wait::until(reason, async || cluster.namespace.kubectl(&events).await.find("event")).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_option_stays_with_one_member_however_long_it_lasts() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let cluster = &test.cluster;
    let (pods, members) = (cluster.pod_uids().await, cluster.member_names().await);
    test.during("wrong_option", async {
        cluster.update(json!({"options": {"max-txn-ops": "many"}})).await;
        until_status_says(cluster, "max-txn-ops").await;
        // A failed member is replaced after five minutes.
        let duration = Duration::from_secs(60 * if is_thorough() { 60 } else { 7 });
        wait::throughout("two members are left alone", duration, async || {
            test.workload.wait_for_requests(100).await;
            cluster.pod_uids().await.iter().filter(|pod| pods.contains(pod)).count() == 2
        })
        .await;
    })
    .await;
    test.update("option_corrected", json!({"options": null})).await;
    assert_eq!(cluster.member_names().await, members);
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn refused_changes_and_a_second_operator_restart_nobody_and_deleted_secrets_return() {
    let _machine = Machine::required("using a storage class without expansion");
    let test = LoadTest::create(Image::Taffrail, json!({"storage": {"className": "other"}})).await;
    let cluster = &test.cluster;
    let pods = cluster.pod_uids().await;
    let refused = [
        (
            "refused_pod",
            "podTemplate",
            "priorityClassName",
            "none",
            None,
            "no PriorityClass",
        ),
        ("refused_size", "storage", "size", "2Gi", Some("1Gi"), "support resize"),
    ];
    for (operation, part, field, wrong, right, cause) in refused {
        test.during(operation, async {
            cluster.update(json!({part: {field: wrong}})).await;
            until_status_says(cluster, cause).await;
            cluster.update(json!({part: {field: right}})).await;
            cluster.wait_until_settled().await;
        })
        .await;
    }
    let mut second = std::process::Command::new(program::profile_dir().join("taffrail-operator"));
    second.args(["--watch-namespaces", "--lease-namespace"].map(|flag| format!("{flag}={}", cluster.namespace.name())));
    second.args([
        "--health-address=127.0.0.1:0",
        "--metrics-address=127.0.0.1:0",
        "--cluster-domain=cluster.local",
    ]);
    let second = Helper::spawn(second.args(["--leader-elect", "--member-defaults={labels: {team: b}}"]));
    test.during("second_operator", async {
        until_event(cluster, "ManagedByOtherOperator").await;
        until_status_says(cluster, "answeredAt").await;
    })
    .await;
    drop(second);
    assert_eq!(cluster.pod_uids().await, pods);
    test.during("secrets_deleted", async {
        cluster.namespace.kubectl("delete secret --all").await;
        until_event(cluster, "CertificateAuthorityReplaced").await;
        wait::until("the new certificates work", async || {
            cluster.try_etcdctl("get k").await.ok()
        })
        .await;
        cluster.wait_until_settled().await;
    })
    .await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg_attr(not(feature = "built-in"), ignore = "needs the built-in cluster")]
async fn a_full_disk_is_named_and_grows_without_a_quorum() {
    let machine = Machine::required("filling a disk");
    let cluster = Cluster::start(Namespace::with_operator().await, Image::Stock, json!({"replicas": 1})).await;
    let (node, member) = cluster.nodes().await.remove(0);
    let folder = machine.data_folder(&cluster, &member).await;
    let on_node = async |script: &str| {
        machine
            .run_on_node(&node, "sh -e", Some(&format!("disk='{}'; {script}", folder.display())))
            .await;
    };
    cluster.update(json!({"replicas": 0})).await;
    cluster.wait_until_settled().await;
    on_node(r#"cd "$disk"; mount -t tmpfs -o size=160m none "$disk"; cp -a . "$disk""#).await;
    cluster.update(json!({"replicas": 1})).await;
    cluster.wait_until_settled().await;
    let test = LoadTest::start(cluster).await;
    test.during("full_disk", async {
        // These clients would need hours to use up the space that etcd has reserved.
        machine.signal(&test.cluster, &member, "STOP").await;
        on_node(r#"fallocate --dig-holes "$disk/etcd/member/snap/db"; ! cat /dev/zero >"$disk/other""#).await;
        machine.signal(&test.cluster, &member, "CONT").await;
        until_status_says(&test.cluster, "no space left on device").await;
        test.cluster.update(json!({"storage": {"size": "2Gi"}})).await;
        wait::until("the claim grows", async || {
            test.cluster.namespace.kubectl("get pvc").await.find("2Gi")
        })
        .await;
        on_node(r#"mount -o remount,size=400m "$disk""#).await;
        test.cluster.wait_until_settled().await;
    })
    .await;
    test.finish().await;
    on_node(r#"umount --lazy "$disk""#).await;
}
