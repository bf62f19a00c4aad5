//! A gRPC proxy that shows only the keys of a namespace.

use taffrail_e2e::Member;
use taffrail_e2e::requests::{
    With, delete_range, everything, get, grant, op_get, op_put, put, txn, version_is, watch, watch_range,
};
use taffrail_proto::etcdserverpb::response_op::Response;

use crate::running_proxy::proxy;

#[tokio::test]
async fn keys_have_a_prefix_that_clients_of_the_proxy_do_not_see() {
    let member = Member::fresh().await;
    let proxy = proxy(&[member.address()], &["--namespace=ns/".to_owned()]).await;
    member.put(put("other", "v")).await;
    member.put(put("nt", "v")).await;
    proxy.put(put("k", "v")).await;
    assert_eq!(member.text("ns/k").await.as_deref(), Some("v"));
    let seen = proxy.range(everything()).await.kvs;
    assert_eq!(seen.iter().map(|kv| kv.key.clone()).collect::<Vec<_>>(), ["k"]);
    let ops = vec![op_put("l", "1"), op_get("k")];
    let done = proxy.txn(txn(vec![version_is("k", 1)], ops, vec![])).await;
    assert!(done.succeeded);
    let Some(Response::ResponseRange(found)) = &done.responses[1].response else {
        panic!("{done:?}")
    };
    assert_eq!(found.kvs[0].key, "k");
    assert_eq!(proxy.delete(delete_range("\0", "\0")).await.deleted, 2);
    assert_eq!(member.range(get("other")).await.count, 1);
}

#[tokio::test]
async fn watchers_and_leases_contain_only_keys_of_the_namespace() {
    let member = Member::fresh().await;
    let proxy = proxy(&[member.address()], &["--namespace=ns/".to_owned()]).await;
    let mut stream = proxy.watch().await;
    stream.create(watch_range("\0", "\0", 0)).await;
    stream.create(watch("k", 0)).await;
    let lease = proxy.grant(grant(60, 0)).await.id;
    let attached = |key: &'static str| put(key, "v").with(|put| put.lease = lease);
    member.put(attached("outside")).await;
    proxy.put(attached("k")).await;
    for change in stream.changes(2).await {
        assert_eq!(change.key, "k");
    }
    assert_eq!(proxy.time_to_live(lease).await.keys, ["k"]);
}
