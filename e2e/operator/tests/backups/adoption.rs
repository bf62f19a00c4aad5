//! A new cluster takes over a running etcd while clients use it.

use serde_json::json;
use taffrail_crds::{ConditionType, EtcdClusterStatus};
use taffrail_e2e_kubernetes::workload::settings_for_stock_etcd;
use taffrail_e2e_kubernetes::{Cluster, Image, Namespace, Workload, client_tls, wait};

use crate::common::start;

fn reason(status: &EtcdClusterStatus) -> &str {
    let adopted = status
        .conditions
        .iter()
        .find(|one| one.type_ == ConditionType::Adopted.name());
    adopted.map_or("", |condition| &condition.reason)
}

/// Returns a namespace with the old cluster's client Secret, as if that cluster were elsewhere.
async fn namespace_with_access_to(old: &Cluster) -> Namespace {
    let namespace = Namespace::with_operator().await;
    let mut data = json!({});
    for key in ["ca.crt", "tls.crt", "tls.key"] {
        let value = old
            .secret_field("safe-client", key)
            .await
            .expect("the Secret has certificates");
        data[key] = json!(String::from_utf8_lossy(&value));
    }
    namespace.apply_secret("old-etcd", data).await;
    namespace
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn clients_go_on_while_a_cluster_takes_over_stock_etcd() {
    let old = start(Image::Stock, json!({"replicas": 1})).await;
    old.etcdctl("put kept value").await;
    // Nobody renews this lease, so the old cluster deletes its key in the meantime.
    let granted = old.etcdctl("lease grant 15").await;
    let lease = granted.split_whitespace().nth(1).expect("the output contains the ID");
    old.etcdctl(&format!("put short value --lease {lease}")).await;

    let namespace = namespace_with_access_to(&old).await;
    let endpoint = format!("https://safe-client.{}.svc.cluster.local:2379", old.namespace.name());
    let source = json!({"endpoints": [endpoint], "clientSecretRef": {"name": "old-etcd"}});
    let spec = json!({"bootstrap": {"adopt": {"cluster": source}}});
    let new = Cluster::create(namespace, Image::Taffrail, spec).await;
    new.wait_until("it has all data", |status| reason(status) == "Level")
        .await;

    // The clients still use the old cluster, through the Service of the new one.
    new.etcdctl("put through service").await;
    assert_eq!(old.etcdctl("get through --print-value-only").await.trim(), "service");
    wait::until("the lease has expired", async || {
        new.etcdctl("get short").await.is_empty().then_some(())
    })
    .await;

    let service = format!("safe-client.{}.svc.cluster.local:2379", new.namespace.name());
    let tls = client_tls(&new).await;
    let workload = Workload::start(
        move || vec![service.clone()],
        move || tls.get(),
        settings_for_stock_etcd(),
    )
    .await;
    workload.wait_for_requests(100).await;
    workload.take_longest_write_pause();
    new.update(json!({"bootstrap": {"adopt": {"switch": "Automatic"}}}))
        .await;
    new.wait_for_condition("Adopted", "True").await;
    // Then the Service leads to the members.
    new.wait_until_settled().await;
    workload.wait_for_requests(100).await;
    let verdict = workload.finish().await;
    assert_eq!(verdict.failed_requests, 0, "{verdict}");

    assert_eq!(new.etcdctl("get kept --print-value-only").await.trim(), "value");
    old.wait_until("it refuses writes", |status| {
        let doing = status.doing.as_deref().unwrap_or_default();
        doing.contains("another cluster has taken over the clients")
    })
    .await;
}
