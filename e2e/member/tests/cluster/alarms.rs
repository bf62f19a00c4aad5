//! An alarm that one member raises applies to all.

use taffrail_e2e::calls::assert_refused;
use taffrail_e2e::cluster::LocalCluster;
use taffrail_e2e::requests::{delete, grant, op_put, put, txn};
use taffrail_e2e::{assert_refusals, wait};
use taffrail_proto::etcdserverpb::AlarmType;
use tonic::Code;

const FULL: &str = "mvcc: database space exceeded";

#[tokio::test]
async fn nospace_at_one_member_stops_writes_at_all_until_it_is_disarmed() {
    // The members are nearly full, so that they do not disarm the alarm automatically.
    let cluster = LocalCluster::of(3).arg("--quota-backend-bytes=20000").start().await;
    cluster.client(0).put(put("fill", vec![b'x'; 19_000])).await;
    cluster.client(1).raise_nospace().await;
    for member in 0..3 {
        let client = cluster.client(member);
        wait::until("the alarm", async || client.alarms().await.len() == 1).await;
        assert_refusals! {
            client.kv().put(put("k", "v")) => ResourceExhausted, FULL;
            client.kv().txn(txn(vec![], vec![op_put("k", "v")], vec![])) => ResourceExhausted, FULL;
            client.lease().lease_grant(grant(60, 7)) => ResourceExhausted, FULL;
        }
        client.delete(delete("nothing")).await;
        assert!(client.text("fill").await.is_some());
        let errors = client.status().await.errors;
        assert!(errors.iter().any(|error| error.contains("NOSPACE")), "{errors:?}");
        assert_eq!(client.http_get("/health").await.status, 503);
        assert_eq!(client.http_get("/readyz").await.status, 200);
    }

    let client = cluster.client(2);
    client.delete(delete("fill")).await;
    client.compact(client.revision().await).await;
    // A member that has space again may have disarmed it already.
    let id = cluster.client(1).member_id().await;
    client.disarm(AlarmType::Nospace, id).await;
    for member in 0..3 {
        let client = cluster.client(member);
        client.put_when_possible("k", "v").await;
        assert_eq!(client.alarms().await, []);
    }
}

#[tokio::test]
async fn exceeding_the_quota_at_one_member_raises_the_alarm_at_all() {
    let cluster = LocalCluster::of(3).arg("--quota-backend-bytes=200000").start().await;
    let (leader, followers) = cluster.roles().await;
    let writer = cluster.client(followers[0]);
    let refused = wait::until("the quota to be exceeded", async || {
        let key = format!("k{}", writer.status().await.raft_index);
        writer.kv().put(put(key, vec![b'x'; 20_000])).await.err()
    })
    .await;
    assert_refused(Err::<(), _>(refused), Code::ResourceExhausted, FULL);
    for member in [leader, followers[1]] {
        let client = cluster.client(member);
        wait::until("the alarm", async || !client.alarms().await.is_empty()).await;
        assert_refused(client.kv().put(put("k", "v")).await, Code::ResourceExhausted, FULL);
    }
}
