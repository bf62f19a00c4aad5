//! Counts the parts of an encoded transaction without decoding it.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// The field of a `RequestOp` that contains another transaction.
const REQUEST_TXN: u32 = 4;
/// The fields of a `TxnRequest` that contain operations.
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
/// prost refuses deeper messages.
const DEPTH_MAX: usize = 100;

/// Returns how many compares and operations a transaction has, with those of nested ones, but at most `parts_max`. If it
/// is malformed, these are the ones before that place, where decoding ends too.
pub(super) fn parts(txn: &[u8], parts_max: usize) -> usize {
    let mut left = parts_max;
    count_txn(txn, 0, &mut left);
    parts_max - left
}

fn count_txn(mut txn: &[u8], depth: usize, left: &mut usize) -> Option<()> {
    while !txn.is_empty() {
        let (number, content) = take_field(&mut txn)?;
        *left = left.checked_sub(1).filter(|_| depth < DEPTH_MAX)?;
        if let SUCCESS | FAILURE = number {
            count_operation(content, depth + 1, left)?;
        }
    }
    Some(())
}

fn count_operation(mut operation: &[u8], depth: usize, left: &mut usize) -> Option<()> {
    while !operation.is_empty() {
        if let (REQUEST_TXN, txn) = take_field(&mut operation)? {
            count_txn(txn, depth + 1, left)?;
        }
        // The first field is the operation itself, which is already counted.
        *left = left.checked_sub(usize::from(!operation.is_empty()))?;
    }
    Some(())
}

/// Removes the first field, and returns its number, and its content if it can be a message.
fn take_field<'a>(message: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (number, kind) = decode_key(message).ok()?;
    if kind != WireType::LengthDelimited {
        skip_field(kind, number, message, DecodeContext::default()).ok()?;
        return Some((number, &[]));
    }
    let length = usize::try_from(decode_varint(message).ok()?).ok()?;
    Some((number, message.split_off(..length)?))
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use taffrail_proto::etcdserverpb::request_op::Request;
    use taffrail_proto::etcdserverpb::{Compare, PutRequest, RequestOp, TxnRequest};

    use super::*;

    fn txn(compares: usize, operations: Vec<RequestOp>) -> TxnRequest {
        TxnRequest {
            compare: vec![Compare::default(); compares],
            success: operations.clone(),
            failure: operations,
        }
    }

    fn nested(txn: TxnRequest) -> RequestOp {
        RequestOp {
            request: Some(Request::RequestTxn(txn)),
        }
    }

    #[test]
    fn compares_and_operations_are_counted_at_every_depth_and_values_are_not() {
        let put = RequestOp::from(PutRequest::new("key", txn(500, vec![]).encode_to_vec()));
        let inner = txn(1, vec![put.clone(), RequestOp::default()]);
        let outer = txn(3, vec![put, nested(inner)]).encode_to_vec();
        assert_eq!(parts(&[], 100), 0);
        assert_eq!(parts(&outer, 100), 3 + 2 * (2 + 1 + 2 * 2));
        assert_eq!(parts(&outer, 10), 10);
    }

    #[test]
    fn unknown_fields_do_not_hide_what_follows_them() {
        let operations = txn(0, vec![RequestOp::default(); 50]).encode_to_vec();
        // Field 9 as a number, as bytes that are no message, and as a group.
        for unknown in [&[0x48, 1][..], &[0x4a, 1, 0xff], &[0x4b, 0x4c]] {
            let outer = [unknown, &operations].concat();
            let inner = [&[0x12, unknown.len() as u8], unknown, &operations].concat();
            for encoded in [outer, inner] {
                assert!(TxnRequest::decode(&encoded[..]).is_ok());
                assert_eq!(parts(&encoded, 1000), 101);
            }
        }
    }

    #[test]
    fn counting_ends_where_decoding_fails() {
        let whole = txn(1, vec![PutRequest::new("key", "value").into()]).encode_to_vec();
        assert_eq!(parts(&whole[..whole.len() - 1], 1000), 2);
        let around = |inner, _| TxnRequest {
            success: vec![nested(inner)],
            ..TxnRequest::default()
        };
        let deep = |levels| (0..levels).fold(TxnRequest::default(), around).encode_to_vec();
        for levels in 45..55 {
            let is_counted = parts(&deep(levels), 1000) == levels;
            assert_eq!(is_counted, TxnRequest::decode(&deep(levels)[..]).is_ok(), "{levels}");
        }
    }
}
