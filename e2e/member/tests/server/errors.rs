//! Codes and texts of errors, on which clients rely.

use taffrail_e2e::requests::{
    FROM_KEY, With, compact, delete, delete_range, get, grant, op, op_delete, op_get, op_put, op_txn, put, txn,
    version_is,
};
use taffrail_e2e::{Member, assert_refusals, program};
use taffrail_proto::etcdserverpb::downgrade_request::DowngradeAction;
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{
    DowngradeRequest, HashKvRequest, LeaseRevokeRequest, MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest,
    MemberUpdateRequest, MoveLeaderRequest, RequestOp, TxnRequest,
};

/// Starts a member at revision 6, compacted at 4, with the key `k` and the lease 7.
async fn prepared() -> Member {
    let member = Member::fresh().await;
    for value in ["2", "3", "4", "5", "6"] {
        member.put(put("k", value)).await;
    }
    member.compact(4).await;
    member.grant(grant(600, 7)).await;
    member
}

#[tokio::test]
async fn invalid_operations_on_keys_are_refused() {
    let member = prepared().await;
    let mut kv = member.kv();
    let with_lease = |lease| put("k", "v").with(|put| put.lease = lease);
    assert_refusals! {
        kv.put(put("", "v")) => InvalidArgument, "key is not provided";
        kv.range(get("")) => InvalidArgument, "key is not provided";
        kv.delete_range(delete("")) => InvalidArgument, "key is not provided";
        kv.put(put("k", "v").with(|put| put.ignore_value = true)) => InvalidArgument, "value is provided";
        kv.put(put("absent", "").with(|put| put.ignore_value = true)) => InvalidArgument, "key not found";
        kv.put(with_lease(7).with(|put| put.ignore_lease = true)) => InvalidArgument, "lease is provided";
        kv.put(put("absent", "v").with(|put| put.ignore_lease = true)) => InvalidArgument, "key not found";
        kv.put(with_lease(99)) => NotFound, "requested lease not found";
        kv.range(get("k").with(|range| range.sort_order = 9)) => InvalidArgument, "invalid sort option";
        kv.range(get("k").with(|range| range.sort_target = 9)) => InvalidArgument, "invalid sort option";
    }
}

#[tokio::test]
async fn compacted_and_future_revisions_are_refused() {
    let member = prepared().await;
    let (mut kv, mut maintenance) = (member.kv(), member.maintenance());
    let at = |revision| get("k").with(|range| range.revision = revision);
    let txn_at = |revision| {
        txn(
            vec![],
            vec![op_put("x", "v"), op(Request::RequestRange(at(revision)))],
            vec![],
        )
    };
    let compacted = "mvcc: required revision has been compacted";
    let future = "mvcc: required revision is a future revision";
    assert_refusals! {
        kv.range(at(3)) => OutOfRange, compacted;
        kv.range(at(7)) => OutOfRange, future;
        kv.compact(compact(4)) => OutOfRange, compacted;
        kv.compact(compact(3)) => OutOfRange, compacted;
        kv.compact(compact(7)) => OutOfRange, future;
        maintenance.hash_kv(HashKvRequest { revision: 3 }) => OutOfRange, compacted;
        maintenance.hash_kv(HashKvRequest { revision: 7 }) => OutOfRange, future;
        kv.txn(txn_at(3)) => OutOfRange, compacted;
        kv.txn(txn_at(7)) => OutOfRange, future;
    }
}

#[tokio::test]
async fn invalid_transactions_are_refused() {
    let member = prepared().await;
    let mut kv = member.kv();
    let ops = |ops: &[RequestOp]| txn(vec![], ops.to_vec(), vec![]);
    let many: Vec<_> = (0..129).map(|number| op_get(format!("{number}"))).collect();
    let inner = txn(vec![], vec![], vec![op_put("k", "2")]);
    let twice = "duplicate key given in txn request";
    assert_refusals! {
        kv.txn(ops(&many)) => InvalidArgument, "too many operations in txn request";
        kv.txn(ops(&[op_put("k", "1"), op_put("k", "2")])) => InvalidArgument, twice;
        kv.txn(ops(&[op_put("k", "1"), op_delete("a", "z")])) => InvalidArgument, twice;
        kv.txn(ops(&[op_delete("a", "z"), op_put("k", "1")])) => InvalidArgument, twice;
        kv.txn(ops(&[op_put("k", "1"), op_txn(inner)])) => InvalidArgument, twice;
        kv.txn(ops(&[RequestOp { request: None }])) => InvalidArgument, "key not found";
        kv.txn(ops(&[op_put("", "v")])) => InvalidArgument, "key is not provided";
        kv.txn(txn(vec![version_is("", 0)], vec![], vec![])) => InvalidArgument, "key is not provided";
    }
}

#[tokio::test]
async fn open_ended_deletes_with_puts_are_refused() {
    // etcd accepts them and loses data.
    if !program::is_taffrail() {
        return;
    }
    let member = prepared().await;
    let success = vec![op_delete("a", FROM_KEY), op_put("k", "1")];
    let request = TxnRequest::default().with(|txn| txn.success = success);
    assert_refusals! { member.kv().txn(request) => InvalidArgument, "duplicate key given in txn request"; }
}

#[tokio::test]
async fn invalid_lease_requests_are_refused() {
    let member = prepared().await;
    let mut lease = member.lease();
    assert_refusals! {
        lease.lease_grant(grant(600, 7)) => FailedPrecondition, "lease already exists";
        lease.lease_grant(grant(9_000_000_001, 8)) => OutOfRange, "too large lease TTL";
        lease.lease_revoke(LeaseRevokeRequest { id: 99 }) => NotFound, "requested lease not found";
    }
}

#[tokio::test]
async fn requests_that_are_too_large_are_refused() {
    let member = prepared().await;
    let large = put("k", vec![0; 1_700_000]);
    assert_refusals! { member.kv().put(large) => InvalidArgument, "request is too large"; }
    let huge = member.kv().put(put("k", vec![0; 3 << 20])).await.unwrap_err();
    assert_eq!(huge.code(), tonic::Code::ResourceExhausted);
}

#[tokio::test]
async fn invalid_membership_changes_are_refused() {
    let member = prepared().await;
    let (mut cluster, mut maintenance) = (member.cluster(), member.maintenance());
    let own = member.member_id().await;
    let update = MemberUpdateRequest {
        id: 1,
        peer_ur_ls: vec!["http://127.0.0.1:1".to_owned()],
    };
    let add = MemberAddRequest {
        peer_ur_ls: vec!["not a url".to_owned()],
        is_learner: false,
    };
    let voter = "can only promote a learner member";
    assert_refusals! {
        cluster.member_remove(MemberRemoveRequest { id: 1 }) => NotFound, "member not found";
        cluster.member_promote(MemberPromoteRequest { id: 1 }) => NotFound, "member not found";
        cluster.member_update(update) => NotFound, "member not found";
        cluster.member_promote(MemberPromoteRequest { id: own }) => FailedPrecondition, voter;
        cluster.member_add(add) => InvalidArgument, "given member URLs are invalid";
        maintenance.move_leader(MoveLeaderRequest { target_id: 1 }) => FailedPrecondition, "bad leader transferee";
    }
}

#[tokio::test]
async fn invalid_downgrade_versions_are_refused() {
    let member = prepared().await;
    let validate = |version: &str| DowngradeRequest {
        action: DowngradeAction::Validate.into(),
        version: version.into(),
    };
    let mut maintenance = member.maintenance();
    assert_refusals! {
        maintenance.downgrade(validate("abc")) => InvalidArgument, "wrong downgrade target version format";
        maintenance.downgrade(validate("3.1.0")) => InvalidArgument, "invalid downgrade target version";
    }
}

#[tokio::test]
async fn a_range_that_ends_before_it_starts_is_no_error() {
    let member = prepared().await;
    assert_eq!(member.delete(delete_range("z", "a")).await.deleted, 0);
}
