//! The operator is killed at random times, or two operators work at once. This is a separate program because other
//! tests need an operator that keeps running.

use std::time::Duration;

use serde_json::{Value, json};
use taffrail_e2e::random::Random;
use taffrail_e2e_kubernetes::{Cluster, Image, LoadTest};

const ROUNDS: u64 = 5;

async fn lose_a_volume(cluster: &Cluster) {
    let member = cluster.follower().await;
    cluster
        .namespace
        .kubectl(&format!("delete --wait=false pvc/data-{member} pod/{member}"))
        .await;
    cluster.wait_until_replaced(&member).await;
}

fn heartbeat_interval(millis: u64) -> Value {
    json!({"options": {"heartbeat-interval": millis.to_string()}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_and_duplicate_operators_break_no_cluster() {
    let test = LoadTest::create(Image::Taffrail, json!({})).await;
    let kubernetes = &test.cluster.namespace.kubernetes;
    let mut random = Random::new(7);
    for round in 0..ROUNDS {
        let work = async {
            match round % 4 {
                0 => test.cluster.update(json!({"replicas": 5})).await,
                1 => test.cluster.update(heartbeat_interval(100 + round)).await,
                2 => test.cluster.update(json!({"replicas": 3})).await,
                _ => lose_a_volume(&test.cluster).await,
            }
        };
        let kill = async {
            tokio::time::sleep(Duration::from_millis(300 + random.below(6_000))).await;
            kubernetes.kill_operators().await;
        };
        test.during("operator_killed", async {
            tokio::join!(work, kill);
            test.cluster.wait_until_settled().await;
        })
        .await;
    }
    kubernetes.restart_operator(&["--leader-elect=false"]).await;
    test.update("two_operators_scale_out", json!({"replicas": 5})).await;
    test.update("two_operators_roll", heartbeat_interval(199)).await;
    test.update("two_operators_scale_in", json!({"replicas": 3})).await;
    kubernetes.restart_operator(&["--leader-elect"]).await;
    test.finish().await;
}
