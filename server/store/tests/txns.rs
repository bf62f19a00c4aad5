//! Guarantees for transactions.

mod common;

use common::*;
use taffrail_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use taffrail_proto::etcdserverpb::range_request::SortOrder;
use taffrail_proto::etcdserverpb::response_op::Response as OpResponse;
use taffrail_proto::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse};
use taffrail_store::{ApplyError, Compacted, KeyNotFound, Response};

fn is_missing(key: &str) -> Compare {
    let target_union = Some(TargetUnion::Version(0));
    let (result, target) = (CompareResult::Equal as i32, CompareTarget::Version as i32);
    Compare {
        result,
        target,
        key: bytes(key),
        target_union,
        ..Compare::default()
    }
}

fn puts(key: &str, value: &str) -> RequestOp {
    RequestOp::from(put_request(key, value))
}

fn reads(key: &str, revision: i64) -> RequestOp {
    RequestOp::from(RangeRequest {
        revision,
        ..range(key, "")
    })
}

fn run(fixture: &mut Fixture, request: TxnRequest) -> TxnResponse {
    match fixture.apply(txn(request)).answer {
        Ok(Response::Txn(response)) => response,
        other => panic!("{other:?}"),
    }
}

fn value(response: &TxnResponse, at: usize) -> Option<String> {
    match &response.responses[at].response {
        Some(OpResponse::ResponseRange(range)) => range
            .kvs
            .first()
            .map(|kv| String::from_utf8(kv.value.to_vec()).expect("values are text")),
        other => panic!("{other:?}"),
    }
}

#[test]
fn nested_compares_see_the_state_before_the_transaction() {
    let mut fixture = Fixture::new();
    let inner = TxnRequest {
        compare: vec![is_missing("k")],
        success: vec![puts("seen", "missing")],
        ..TxnRequest::default()
    };
    let success = vec![puts("k", "v"), RequestOp::from(inner)];
    run(&mut fixture, TxnRequest::new(success, vec![]));
    assert_eq!(fixture.get("seen", 0).as_deref(), Some("missing"));
    assert_eq!(fixture.view().revision(), 2);
}

#[test]
fn reads_see_the_transactions_own_writes_unless_they_name_a_revision() {
    let mut fixture = Fixture::new();
    fixture.put("k", "1");
    fixture.put("k", "2");
    let success = vec![puts("k", "3"), reads("k", 0), reads("k", 3), reads("k", 2)];
    // The earlier puts are not committed yet when the transaction reads them.
    let entries = [put("other", "x"), txn(TxnRequest::new(success, vec![]))];
    let applied = fixture.apply_all(&entries).remove(1);
    let Ok(Response::Txn(response)) = applied.answer else {
        panic!("refused")
    };
    let values = [1, 2, 3].map(|at| value(&response, at));
    assert_eq!(values.map(Option::unwrap), ["3", "2", "1"]);
}

#[test]
fn the_last_keys_of_a_range_are_read_in_a_transaction_too() {
    let mut fixture = Fixture::new();
    for key in ["a", "b", "c", "d"] {
        fixture.put(key, key);
    }
    let last = RangeRequest {
        limit: 1,
        sort_order: SortOrder::Descend.into(),
        ..range("a", "z")
    };
    for (written, expected) in [("a", "d"), ("e", "e")] {
        let success = vec![puts(written, written), RequestOp::from(last.clone())];
        let response = run(&mut fixture, TxnRequest::new(success, vec![]));
        assert_eq!(value(&response, 1).as_deref(), Some(expected));
    }
}

#[test]
fn a_compacted_read_refuses_the_whole_transaction() {
    let mut fixture = Fixture::new();
    fixture.put("k", "1");
    fixture.put("k", "2");
    fixture.compact(3);
    let success = vec![puts("k", "3"), reads("k", 2)];
    let applied = fixture.apply(txn(TxnRequest::new(success, vec![])));
    assert_eq!(
        applied.answer,
        Err(ApplyError::Compacted(Compacted {
            requested: 2,
            compacted: 3
        }))
    );
    assert_eq!((applied.revision, fixture.get("k", 0).as_deref()), (3, Some("2")));
}

#[test]
fn keeping_the_value_of_a_missing_key_refuses_the_whole_transaction() {
    let mut fixture = Fixture::new();
    let keep = PutRequest {
        ignore_value: true,
        ..put_request("k", "")
    };
    let success = vec![puts("a", "1"), RequestOp::from(keep)];
    let applied = fixture.apply(txn(TxnRequest::new(success, vec![])));
    assert_eq!(applied.answer, Err(ApplyError::KeyNotFound(KeyNotFound)));
    assert_eq!(fixture.get("a", 0), None);
}

#[test]
fn deleting_and_keeping_in_one_transaction_neither_panics_nor_corrupts() {
    let mut fixture = Fixture::new();
    fixture.put("k", "v");
    let keep = PutRequest {
        ignore_value: true,
        ignore_lease: true,
        ..put_request("k", "")
    };
    let success = vec![RequestOp::from(delete_request("a", "\0")), RequestOp::from(keep)];
    run(&mut fixture, TxnRequest::new(success, vec![]));
    fixture.compact(3);
    fixture.store.clean().unwrap();
    let fixture = fixture.reopen();
    assert_eq!(fixture.get("k", 3).as_deref(), Some(""));
    assert_eq!(
        fixture.view().events(3, 10, 1 << 20, &|_| true).unwrap().events.len(),
        2
    );
}

#[test]
fn a_transaction_that_changes_nothing_keeps_the_revision() {
    let mut fixture = Fixture::new();
    let response = run(
        &mut fixture,
        TxnRequest {
            compare: vec![is_missing("k")],
            ..TxnRequest::default()
        },
    );
    assert_eq!((response.succeeded, response.header.unwrap().revision), (true, 1));
}

#[test]
fn a_view_answers_transactions_of_reads() {
    let mut fixture = Fixture::new();
    fixture.put("k", "1");
    fixture.put("k", "2");
    let success = vec![reads("k", 0), reads("k", 2)];
    let response = fixture
        .view()
        .txn(&TxnRequest::new(success, vec![]), &mut taffrail_store::Unlimited)
        .unwrap();
    assert_eq!([0, 1].map(|at| value(&response, at).unwrap()), ["2", "1"]);
    assert_eq!(response.header.unwrap().revision, 3);
}

#[test]
fn long_ranges_are_read_later_and_see_the_state_of_their_place_in_the_transaction() {
    let mut fixture = Fixture::new();
    let keys: Vec<_> = (0..3000).map(|number| put(&format!("k{number:04}"), "old")).collect();
    fixture.apply_all(&keys);
    let first = || {
        RequestOp::from(RangeRequest {
            limit: 1,
            ..range("k", "l")
        })
    };
    let deletes = RequestOp::from(taffrail_proto::etcdserverpb::DeleteRangeRequest::new("k0", "k2"));
    let success = vec![first(), deletes, first(), puts("k", "new"), first()];
    let requests = [put("k0000", "same batch"), txn(TxnRequest::new(success, vec![]))];
    let entries = requests.map(|request| fixture.entry(&request));
    let before = fixture.view();
    let Ok(Response::UnreadTxn(unread)) = fixture.applier.apply(&entries).unwrap().remove(1).answer else {
        panic!("the apply thread has read 3,000 keys");
    };
    let last = fixture.delete("k", "l").revision;
    fixture.compact(last);
    fixture.store.clean().unwrap();
    assert_eq!(fixture.range(range("k", "l")).count, 0);

    let response = unread.read(&mut taffrail_store::Unlimited).unwrap();
    assert_eq!(
        [0, 2, 4].map(|at| value(&response, at).unwrap()),
        ["same batch", "old", "new"]
    );
    let counts = response.responses.iter().filter_map(|op| match &op.response {
        Some(OpResponse::ResponseRange(range)) => Some(range.count),
        _ => None,
    });
    assert_eq!(counts.collect::<Vec<_>>(), [3000, 1000, 1001]);
    assert_eq!(before.range(&range("k", "l")).unwrap().kvs.len(), 3000);
}
