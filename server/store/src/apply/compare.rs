//! The conditions of a transaction, by etcd's rules.

use std::cmp::Ordering;

use bytes::Bytes;
use taffrail_proto::etcdserverpb::Compare;
use taffrail_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use taffrail_proto::mvccpb::KeyValue;

use crate::StoreFailure;
use crate::mvcc::{Current, KeyRange};

pub(super) fn all_hold(current: Current<'_>, compares: &[Compare]) -> Result<bool, StoreFailure> {
    for compare in compares {
        if !holds(current, compare)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Every key in the range must satisfy the condition. If the range has no keys, a comparison of values fails, and in
/// all others the key's side counts as zero.
fn holds(current: Current<'_>, compare: &Compare) -> Result<bool, StoreFailure> {
    let of_value = compare.target == CompareTarget::Value as i32;
    let (mut any, mut load) = (false, current.loader());
    for found in current.heads(&KeyRange::new(&compare.key, &compare.range_end)) {
        let (key, head) = found?;
        let kv = if of_value {
            load(&key, head)?.key_value(key)
        } else {
            head.without_value(&[])
        };
        any = true;
        if !satisfies(compare, &kv) {
            return Ok(false);
        }
    }

    Ok(any || (!of_value && satisfies(compare, &KeyValue::default())))
}

fn satisfies(compare: &Compare, kv: &KeyValue) -> bool {
    let order = order(compare, kv);
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => order == Ordering::Equal,
        Ok(CompareResult::NotEqual) => order != Ordering::Equal,
        Ok(CompareResult::Greater) => order == Ordering::Greater,
        Ok(CompareResult::Less) => order == Ordering::Less,
        Err(_) => true,
    }
}

/// Compares the key with the operand. A missing or mismatched operand counts as zero.
fn order(compare: &Compare, kv: &KeyValue) -> Ordering {
    let requested = compare.target_union.as_ref();
    let number = |found: i64, pick: fn(&TargetUnion) -> Option<i64>| found.cmp(&requested.and_then(pick).unwrap_or(0));
    match CompareTarget::try_from(compare.target) {
        Ok(CompareTarget::Value) => match requested {
            Some(TargetUnion::Value(value)) => kv.value.cmp(value),
            _ => kv.value.cmp(&Bytes::new()),
        },
        Ok(CompareTarget::Version) => number(kv.version, |union| match union {
            TargetUnion::Version(version) => Some(*version),
            _ => None,
        }),
        Ok(CompareTarget::Create) => number(kv.create_revision, |union| match union {
            TargetUnion::CreateRevision(revision) => Some(*revision),
            _ => None,
        }),
        Ok(CompareTarget::Mod) => number(kv.mod_revision, |union| match union {
            TargetUnion::ModRevision(revision) => Some(*revision),
            _ => None,
        }),
        Ok(CompareTarget::Lease) => number(kv.lease, |union| match union {
            TargetUnion::Lease(lease) => Some(*lease),
            _ => None,
        }),
        Err(_) => Ordering::Equal,
    }
}
