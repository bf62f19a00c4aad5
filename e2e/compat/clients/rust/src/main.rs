//! The `etcd-client` crate.

use etcd_client::{Client, Compare, CompareOp, GetOptions, PutOptions, Txn, TxnOp, WatchOptions};

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let mut client = Client::connect(["127.0.0.1:2379"], None).await.unwrap();
    keys_transactions_and_leases(&mut client).await;
    println!("ok keys, transactions and leases");
    watches(&mut client).await;
    println!("ok watches");
}

async fn keys_transactions_and_leases(client: &mut Client) {
    let lease = client.lease_grant(600, None).await.unwrap().id();
    let attached = PutOptions::new().with_lease(lease);
    client.put("a", "1", Some(attached)).await.unwrap();
    let txn = Txn::new()
        .when([Compare::version("a", CompareOp::Equal, 1)])
        .and_then([TxnOp::put("b", "2", None)]);
    assert!(client.txn(txn).await.unwrap().succeeded());
    let found = client.get("a", Some(GetOptions::new().with_range("c"))).await.unwrap();
    let values: Vec<_> = found.kvs().iter().map(|kv| kv.value_str().unwrap()).collect();
    assert_eq!(values, ["1", "2"]);
    client.lease_revoke(lease).await.unwrap();
    assert_eq!(client.get("a", None).await.unwrap().count(), 0);
}

async fn watches(client: &mut Client) {
    let options = WatchOptions::new().with_prev_key();
    let mut stream = client.watch("k", Some(options)).await.unwrap();
    client.put("k", "1", None).await.unwrap();
    loop {
        let response = stream.message().await.unwrap().unwrap();
        if let Some(event) = response.events().first() {
            assert_eq!(event.kv().unwrap().value_str().unwrap(), "1");
            return;
        }
    }
}
