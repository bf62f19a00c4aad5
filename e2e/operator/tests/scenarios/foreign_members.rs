//! Members, pods and alarms that do not come from the operator, and learners that never catch up.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::ResourceExt;
use kube::api::PostParams;
use serde_json::json;
use taffrail_crds::{CLUSTER, LeavingReason, REPLACE};
use taffrail_e2e_kubernetes::bulk::client;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, Machine, client_pod, wait};
use taffrail_proto::etcdserverpb::{AlarmRequest, AlarmType, MemberAddRequest};

/// Adds a learner without a process, like a user who starts to add a member manually. The operator removes it.
async fn add_phantom_member(cluster: &Cluster) {
    let request = MemberAddRequest {
        peer_ur_ls: vec!["http://nobody.invalid:2380".into()],
        is_learner: true,
    };
    // etcd refuses until it has been connected to all members for a while.
    let added = wait::until("the member is added", async || {
        client(cluster).await.cluster().member_add(request.clone()).await.ok()
    })
    .await;
    let id = added.into_inner().member.map(|member| member.id);
    wait::until("the member is removed", async || {
        let members = client(cluster).await.members().await;
        members.iter().all(|one| Some(one.id) != id).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
}

async fn create_pod(cluster: &Cluster, name: &str, labels: serde_json::Value) -> Pod {
    let mut pod = client_pod(name);
    pod["metadata"]["labels"] = labels;
    let pod = serde_json::from_value(pod).expect("the object is a Pod");
    cluster
        .namespace
        .api()
        .create(&PostParams::default(), &pod)
        .await
        .expect("the pod is valid")
}

/// Creates a pod with the labels of a voter, like tools that copy pods. The operator removes the labels, so that the
/// disruption budget does not count the pod.
async fn create_pod_with_labels_of_a_member(cluster: &Cluster) {
    let member = cluster.pod(&cluster.follower().await).await.expect("the pod exists");
    let uid = create_pod(cluster, "copy", json!(member.labels())).await.uid();
    wait::until("the disruption budget does not count the pod", async || {
        let pod = cluster.pod("copy").await?;
        assert_eq!(pod.uid(), uid, "the pod was replaced");
        let budget = cluster.namespace.api::<PodDisruptionBudget>().get(&cluster.name).await;
        let counted = budget.ok()?.status?.expected_pods;
        (!pod.labels().contains_key(CLUSTER) && counted == Some(3)).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
    assert_eq!(cluster.pod_uid(&member.name_any()).await, member.uid());
}

/// Raises the alarm of a member whose data differ from the others'. The operator replaces the member.
async fn report_a_corrupt_member(cluster: &Cluster) {
    let member = cluster.follower().await;
    let id = u64::from_str_radix(&cluster.member_id(&member).await, 16).expect("the ID is hexadecimal");
    client(cluster).await.raise(AlarmType::Corrupt, id).await;
    wait::until("the member is replaced and the alarm is disarmed", async || {
        let names = cluster.member_names().await;
        let alarms = client(cluster).await.alarm(AlarmRequest::default()).await.alarms;
        (names.len() == 3 && !names.contains(&member) && alarms.is_empty()).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
}

/// Replaces a member by a learner that hangs. The operator gives up on that learner and uses a second one.
async fn replace_a_member_by_a_hanging_learner(cluster: &Cluster) {
    let Some(machine) = Machine::or_skip("pausing a learner") else {
        return;
    };
    let member = cluster.follower().await;
    cluster
        .namespace
        .kubectl(&format!("annotate etcdmember {member} {REPLACE}=please"))
        .await;
    let known = cluster.member_names().await;
    let learner = wait::until("there is a new member", async || {
        cluster
            .member_names()
            .await
            .into_iter()
            .find(|name| !known.contains(name))
    })
    .await;
    // Its process may start later, and the kubelet may restart it.
    let hang = async {
        loop {
            drop(machine.try_signal(cluster, &learner, "STOP").await);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let given_up = wait::until("the learner is given up", async || {
        let members = cluster.members().await;
        let learner = members.into_iter().find(|one| one.name_any() == learner)?;
        Some(learner.spec.leaving?.reason)
    });
    tokio::select! {
        () = hang => {}
        reason = given_up => assert_eq!(reason, LeavingReason::Stuck),
    }
    wait::until("both members are replaced", async || {
        let names = cluster.member_names().await;
        (names.len() == 3 && !names.contains(&learner) && !names.contains(&member)).then_some(())
    })
    .await;
    cluster.wait_until_settled().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_foreign_pod_with_the_name_of_a_member_is_reported_and_not_touched() {
    let test = LoadTest::create(Image::Taffrail, json!({"replicas": 1})).await;
    let cluster = &test.cluster;
    let uid = create_pod(cluster, "safe-1", json!({})).await.uid();
    test.during("pod_with_a_members_name", async {
        cluster.update(json!({"replicas": 3})).await;
        let condition = cluster.wait_for_condition("Degraded", "True").await;
        assert!(condition.message.contains("Pod safe-1 already exists"), "{condition:?}");
        assert_eq!(cluster.pod_uid("safe-1").await, uid);
        cluster.namespace.kubectl("delete pod safe-1").await;
        cluster.wait_until_settled().await
    })
    .await;
    test.finish().await;
}

async fn add_foreign_members(image: Image) {
    let spec = json!({"tls": {"client": {"mode": "Disabled"}}, "repair": {"replaceAfterSeconds": 15}});
    let test = LoadTest::create(image, spec).await;
    let cluster = &test.cluster;
    test.during("phantom_member", add_phantom_member(cluster)).await;
    test.during("copied_pod", create_pod_with_labels_of_a_member(cluster))
        .await;
    test.during("hanging_learner", replace_a_member_by_a_hanging_learner(cluster))
        .await;
    test.during("corrupt_member", report_a_corrupt_member(cluster)).await;
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn phantom_corrupt_and_hanging_members_and_copied_pods_are_handled() {
    add_foreign_members(Image::Taffrail).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn phantom_corrupt_and_hanging_members_of_stock_etcd_are_handled() {
    add_foreign_members(Image::Stock).await;
}
