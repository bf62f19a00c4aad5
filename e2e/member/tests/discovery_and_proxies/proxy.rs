//! The gRPC proxy: calls, member list, pages and failover.

use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{get, grant, op_get, op_put, put, txn, version_is, watch};
use taffrail_e2e::{Member, wait};
use taffrail_proto::v3lockpb::LockRequest;

use crate::running_proxy::{proxy, proxy_of};

#[tokio::test]
async fn calls_of_all_services_are_forwarded() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    proxy.put(put("k", "v")).await;
    assert_eq!(proxy.text("k").await.as_deref(), Some("v"));
    assert_eq!(member.text("k").await.as_deref(), Some("v"));
    let request = txn(vec![version_is("k", 1)], vec![op_put("a", "1")], vec![op_get("k")]);
    assert!(proxy.txn(request).await.succeeded);
    let lease = proxy.grant(grant(60, 0)).await.id;
    assert!(proxy.keep_alive(lease).await.ttl > 0);
    assert_eq!(proxy.lease_ids().await, [lease]);
    proxy.revoke(lease).await;
    let (name, lease) = ("l".into(), proxy.grant(grant(60, 0)).await.id);
    let locked = proxy.lock().lock(LockRequest { name, lease }).await;
    assert!(!locked.unwrap().into_inner().key.is_empty());
    assert!(!proxy.snapshot().await.is_empty());
    assert_eq!(proxy.hash_kv(0).await.hash, member.hash_kv(0).await.hash);
    let refused = proxy.kv().range(get("")).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: key is not provided");
}

#[tokio::test]
async fn the_member_list_contains_the_proxy_instead_of_the_members() {
    let member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    let members = proxy.members().await;
    assert_eq!(members.len(), 1);
    assert_eq!(members[0].client_ur_ls, [proxy.address()]);
}

#[tokio::test]
async fn proxies_with_the_same_resolver_prefix_list_each_other() {
    let member = Member::fresh().await;
    let flags = ["--resolver-prefix=___proxy".to_owned(), "--resolver-ttl=60".to_owned()];
    let first = proxy(&[member.address()], &flags).await;
    let second = proxy(&[member.address()], &flags).await;
    let mut expected = [first.address(), second.address()];
    expected.sort();
    wait::until("both proxies in the list", async || {
        let members = first.members().await.into_iter();
        let mut urls: Vec<_> = members.flat_map(|member| member.client_ur_ls).collect();
        urls.sort();
        urls == expected
    })
    .await;
}

#[tokio::test]
async fn pages_show_the_state_of_the_member_and_of_the_proxy() {
    let mut member = Member::fresh().await;
    let proxy = proxy_of(&member).await;
    assert_eq!(proxy.metric("etcd_server_has_leader").await, 1);
    let metrics = proxy.http_get("/proxy/metrics").await.body;
    assert!(metrics.contains("etcd_grpc_proxy_watchers_coalescing_total 0"));
    let health = proxy.http_get("/health").await;
    assert_eq!(health.body, r#"{"health":"true","reason":""}"#);
    assert_eq!(proxy.http_get("/proxy/health").await.status, 200);
    assert_eq!(proxy.http_get("/nowhere").await.status, 404);
    member.kill();
    let unhealthy = proxy.http_get("/health").await;
    assert_eq!(unhealthy.status, 503);
    assert!(unhealthy.body.contains(r#""health":"false""#), "{}", unhealthy.body);
}

#[tokio::test]
async fn watchers_miss_nothing_when_the_proxy_switches_to_another_member() {
    let mut cluster = LocalCluster::three().await;
    let proxy = proxy(&cluster.client_urls(), &[]).await;
    let mut stream = proxy.watch().await;
    stream.create(watch("k", 0)).await;
    proxy.put(put("k", "0")).await;
    cluster.kill(0);
    for step in ["1", "2", "3"] {
        proxy.put_when_possible("k", step).await;
    }
    let mut revisions = Vec::new();
    loop {
        let kv = stream.changes(1).await;
        revisions.extend(kv.iter().map(|kv| kv.mod_revision));
        if kv.last().unwrap().value == "3" {
            break;
        }
    }
    let expected: Vec<i64> = (revisions[0]..revisions[0] + revisions.len() as i64).collect();
    assert_eq!(revisions, expected);
}
