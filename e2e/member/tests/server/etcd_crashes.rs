//! Requests that crash etcd 3.6.17, and that Taffrail refuses.

use taffrail_e2e::requests::{With, delete, delete_range, get, op, op_delete, put, range, txn};
use taffrail_e2e::{Member, assert_refusals};
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{AlarmRequest, PutRequest, TxnRequest};

/// Deletes all keys from `a` on, and puts one of them.
fn delete_and_put(put: PutRequest) -> TxnRequest {
    txn(vec![], vec![op_delete("a", "\0"), op(Request::RequestPut(put))], vec![])
}

#[tokio::test]
async fn unknown_alarm_actions_and_open_ended_deletes_with_puts_are_refused() {
    let member = Member::fresh().await;
    member.put(put("k", "kept")).await;
    let mut kv = member.kv();
    let twice = "duplicate key given in txn request";
    let unknown = AlarmRequest::default().with(|alarm| alarm.action = 9);
    let keep_lease = put("k", "v").with(|put| put.ignore_lease = true);
    let keep_value = put("k", "").with(|put| put.ignore_value = true);
    assert_refusals! {
        member.maintenance().alarm(unknown) => InvalidArgument, "unknown alarm action";
        kv.txn(delete_and_put(put("k", "v"))) => InvalidArgument, twice;
        kv.txn(delete_and_put(keep_lease)) => InvalidArgument, twice;
        kv.txn(delete_and_put(keep_value)) => InvalidArgument, twice;
    }
    assert_eq!(member.range(get("k")).await.kvs[0].value, "kept");
}

#[tokio::test]
async fn requests_with_keys_of_any_length_are_answered() {
    let member = Member::fresh().await;
    for bytes in [32_736, 32_737, 65_535, 65_536, 200_000] {
        let (key, all) = (vec![b'k'; bytes], vec![0]);
        let stored = member.kv().put(put(key.clone(), "v")).await;
        assert_eq!(stored.is_ok(), bytes <= 32_736, "{bytes} bytes: {stored:?}");
        let found = member.range(get(key.clone())).await;
        assert_eq!(found.count, i64::from(stored.is_ok()), "{bytes} bytes");
        member.range(range(key.clone(), all.clone())).await;
        member.range(range("a", key.clone())).await;
        member.delete(delete(key.clone())).await;
        member.delete(delete_range(key, all)).await;
    }
}
