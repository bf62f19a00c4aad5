//! The count of a transaction's parts before decoding is at least what decoding creates, also if that fails halfway.

#[path = "../../api/src/overload/txn_size.rs"]
mod parser;

use prost::Message;
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{Compare, PutRequest, RangeRequest, TxnRequest};

use crate::Target;
use crate::allocations::unmeasured;

pub const TARGET: Target = Target {
    seeds,
    parse,
    expansion_max: 0,
};

fn parse(input: &[u8]) -> bool {
    let counted = parser::parts(input, usize::MAX);
    assert_eq!(parser::parts(input, 5), counted.min(5));
    unmeasured(|| {
        let mut txn = TxnRequest::default();
        let is_valid = txn.merge(input).is_ok();
        assert!(parts(&txn) <= counted, "counted {counted} of {} parts", parts(&txn));
        is_valid
    })
}

fn parts(txn: &TxnRequest) -> usize {
    let operations = txn
        .success
        .iter()
        .chain(&txn.failure)
        .map(|operation| match &operation.request {
            Some(Request::RequestTxn(nested)) => 1 + parts(nested),
            _ => 1,
        });
    txn.compare.len() + operations.sum::<usize>()
}

fn seeds() -> Vec<Vec<u8>> {
    let flat = TxnRequest {
        compare: vec![Compare::default(); 2],
        success: vec![PutRequest::new("key", "value").into()],
        failure: vec![RangeRequest::new("a", "z").into()],
    };
    let nested = |depth| (0..depth).fold(flat.clone(), |inner, _| TxnRequest::new(vec![inner.into()], Vec::new()));
    [0, 2, 48].map(|depth| nested(depth).encode_to_vec()).into()
}
