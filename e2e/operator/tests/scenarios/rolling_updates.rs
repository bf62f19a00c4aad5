//! Changes that restart members one by one.

use serde_json::{Value, json};
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest, has_condition, images, wait};

/// Returns the members in the order in which their pods were replaced.
async fn order_of_restarts(cluster: &Cluster, before: &[(String, String)]) -> Vec<String> {
    let mut order: Vec<String> = Vec::new();
    wait::until("every member has a new pod", async || {
        let current = cluster.pod_uids().await;
        for pod in before.iter().filter(|pod| !current.contains(pod)) {
            if !order.contains(&pod.0) {
                order.push(pod.0.clone());
            }
        }
        (order.len() == before.len()).then_some(())
    })
    .await;
    order
}

/// Changes the spec. The leader must be restarted last, and the status must show the progress.
async fn update(test: &LoadTest, operation: &str, spec: Value) {
    let cluster = &test.cluster;
    let (leader, before) = (cluster.leader().await, cluster.pod_uids().await);
    let work = async {
        cluster.update(spec).await;
        let progress = cluster.wait_until("the status shows the progress", |status| status.upgrade.is_some());
        let (order, status) = tokio::join!(order_of_restarts(cluster, &before), progress);
        assert!(status.upgrade.is_some_and(|upgrade| upgrade.progress.ends_with("/3")));
        assert_eq!(cluster.wait_until_settled().await.upgrade, None);
        order
    };
    let order = test.during(operation, work).await;
    assert_eq!(order.last(), Some(&leader), "{order:?}");
}

/// An invalid option must only reach one member, which recovers when the change is reverted.
async fn revert_an_invalid_option(cluster: &Cluster) {
    let before = cluster.pod_uids().await;
    cluster.update(json!({"options": {"max-txn-ops": "many"}})).await;
    let status = cluster.wait_until("the update is stopped", |status| {
        let mut reasons = status.members.iter().filter_map(|one| one.reason.as_ref());
        reasons.any(|reason| reason.contains("restarted")) && has_condition(status, "Degraded", "True")
    });
    assert!(status.await.upgrade.is_some_and(|upgrade| upgrade.blocked_by.is_some()));
    let after = cluster.pod_uids().await;
    assert_eq!(
        before.iter().filter(|one| after.contains(one)).count(),
        2,
        "{before:?} {after:?}"
    );
    cluster.update(json!({"options": {"max-txn-ops": null}})).await;
    cluster.wait_until_settled().await;
}

/// Changes the name of the image, but not its content.
async fn update_image(test: &LoadTest) {
    let image = images::alias(&test.cluster.image.name());
    update(test, "roll_image", json!({"image": image})).await;
}

async fn update_options_and_resources(test: &LoadTest) {
    update(test, "roll_options", json!({"options": {"heartbeat-interval": "120"}})).await;
    let resources = json!({"requests": {"cpu": "10m", "memory": "32Mi"}});
    update(test, "roll_resources", json!({"podTemplate": {"resources": resources}})).await;
    test.during("bad_option_and_back", revert_an_invalid_option(&test.cluster))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn options_resources_image_and_version_are_updated_with_the_leader_last() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    update_options_and_resources(&test).await;
    update_image(&test).await;
    for (operation, version) in [("downgrade_3.7_to_3.6", "3.6.17"), ("upgrade_3.6_to_3.7", "3.7.4")] {
        update(&test, operation, json!({"version": version})).await;
        assert_eq!(test.cluster.status().await.version.as_deref(), Some(version));
    }
    test.finish().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stock_etcd_is_updated_with_the_leader_last() {
    let test = LoadTest::create(Image::Stock, json!({})).await;
    update_options_and_resources(&test).await;
    update_image(&test).await;
    test.finish().await;
}
