//! Counts the parts of an encoded transaction without decoding it.

use prost::encoding::{WireType, decode_key, decode_varint};

/// The field of a `RequestOp` that contains another transaction.
const REQUEST_TXN: u32 = 4;
/// The field of a `TxnRequest` with its compares. Its other two contain operations.
const COMPARE: u32 = 1;
/// prost refuses deeper messages.
const DEPTH_MAX: usize = 100;

/// Returns how many compares and operations a transaction has, with those of nested ones. Returns
/// `parts_max` if there are more, or if it cannot be read. The time depends on `parts_max`, not on the size.
pub(super) fn parts(txn: &[u8], parts_max: usize) -> usize {
    let mut left = parts_max;
    count_txn(txn, 0, &mut left).map_or(parts_max, |()| parts_max - left)
}

fn count_txn(mut txn: &[u8], depth: usize, left: &mut usize) -> Option<()> {
    while !txn.is_empty() {
        *left = left.checked_sub(1).filter(|_| depth < DEPTH_MAX)?;
        let (number, content) = take_field(&mut txn)?;
        if number != COMPARE {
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

/// Removes the first field, and returns its number and content. All fields of both messages are messages.
fn take_field<'a>(message: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    let (number, WireType::LengthDelimited) = decode_key(message).ok()? else {
        return None;
    };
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
    fn what_cannot_be_read_counts_as_the_most() {
        let whole = txn(1, vec![PutRequest::new("key", "value").into()]).encode_to_vec();
        assert_eq!(parts(&whole[..whole.len() - 1], 1000), 1000);
        let around = |inner, _| TxnRequest {
            success: vec![nested(inner)],
            ..TxnRequest::default()
        };
        let deep = (0..DEPTH_MAX).fold(TxnRequest::default(), around);
        assert_eq!(parts(&deep.encode_to_vec(), 1000), 1000);
    }
}
