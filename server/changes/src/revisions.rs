//! Turns the events of a watch back into transactions.

use std::collections::BTreeSet;

use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::mvccpb::event::EventType;
use taffrail_proto::mvccpb::{Event, KeyValue};

/// etcd's default limit of operations in a transaction. Nested transactions count with all those around them.
const TXN_OPS_MAX: usize = 128;

/// Everything that changed at one revision.
#[derive(Debug, Clone, PartialEq)]
pub struct Revision {
    pub number: i64,
    events: Vec<Event>,
}

/// Groups events, which arrive in the order of their revisions.
pub fn by_revision(events: Vec<Event>) -> Vec<Revision> {
    let mut revisions: Vec<Revision> = Vec::new();
    for event in events {
        let number = event.kv.as_ref().map_or(0, |kv| kv.mod_revision);
        match revisions.last_mut().filter(|last| last.number == number) {
            Some(last) => last.events.push(event),
            None => revisions.push(Revision {
                number,
                events: vec![event],
            }),
        }
    }
    revisions
}

impl Revision {
    pub fn events(&self) -> &[Event] {
        &self.events
    }

    pub fn into_events(self) -> Vec<Event> {
        self.events
    }

    /// Returns the leases to which keys are attached.
    pub fn leases(&self) -> impl Iterator<Item = i64> {
        let leases = self
            .events
            .iter()
            .filter_map(|event| event.kv.as_ref())
            .map(|kv| kv.lease);
        leases.filter(|lease| *lease != 0)
    }

    fn first_put(&self) -> Option<&KeyValue> {
        let mut puts = self.events.iter().filter(|event| event.r#type() == EventType::Put);
        puts.next()?.kv.as_ref()
    }

    pub fn only_deletes(&self) -> bool {
        self.first_put().is_none()
    }

    /// If this deletes very many keys in order, returns the range from the first one to the last.
    pub fn large_deletion(&self) -> Option<pb::DeleteRangeRequest> {
        let mut keys = self.events.iter().filter_map(|event| Some(&event.kv.as_ref()?.key));
        if self.events.len() <= TXN_OPS_MAX || !self.only_deletes() || !keys.clone().is_sorted() {
            return None;
        }
        Some(pb::DeleteRangeRequest::new(
            keys.next()?.clone(),
            [&keys.next_back()?[..], b"\0"].concat(),
        ))
    }

    /// Returns a transaction that deletes the range, unless a later revision has written to it.
    pub fn delete_once(&self, range: pb::DeleteRangeRequest) -> pb::TxnRequest {
        let first = KeyValue {
            key: range.key.clone(),
            ..KeyValue::default()
        };
        let is_older = pb::Compare {
            range_end: range.range_end.clone(),
            ..compare_revision(&first, CompareResult::Less, self.number)
        };
        pb::TxnRequest {
            compare: vec![is_older],
            ..txn(vec![range.into()])
        }
    }

    /// Returns whether these changes may be what a cluster still has of this revision. A compaction at this revision may
    /// have removed deletions.
    pub fn is_repeated_by(&self, later: &Revision) -> bool {
        let mut known = self.events.iter();
        self.number == later.number && later.events.iter().all(|event| known.any(|one| one == event))
    }

    /// Returns a condition that holds from this revision until the next one. There is none if it only deletes keys.
    pub fn exists(&self) -> Option<pb::Compare> {
        let put = self.first_put()?;
        Some(compare_revision(put, CompareResult::Equal, self.number))
    }

    /// Returns conditions that hold before this revision, and not after it. The exception is a revision that only creates
    /// keys, once the first of them is deleted: no comparison tells a deleted key from one that never existed.
    fn is_missing(&self) -> Vec<pb::Compare> {
        let mut created = BTreeSet::new();
        let mut kvs = self.events.iter().filter_map(|event| event.kv.as_ref());
        let existing = kvs.find(|kv| {
            created.extend((kv.create_revision == self.number).then_some(kv.key.clone()));
            !created.contains(&kv.key)
        });
        let is_older = existing
            .or(self.first_put())
            .map(|kv| compare_revision(kv, CompareResult::Less, self.number));
        let exists = existing.map(|kv| compare_revision(kv, CompareResult::Greater, 0));
        is_older.into_iter().chain(exists).collect()
    }

    /// Returns a transaction that changes the same keys in the same order, if the condition holds. Afterwards it has no
    /// effect, so it can be sent again if the answer is lost.
    pub fn into_txn(self, condition: Option<pb::Compare>) -> pb::TxnRequest {
        pb::TxnRequest {
            compare: condition.into_iter().chain(self.is_missing()).collect(),
            ..txn(nested(self.events.into_iter().filter_map(operation).collect()))
        }
    }
}

fn compare_revision(kv: &KeyValue, result: CompareResult, revision: i64) -> pb::Compare {
    pb::Compare {
        result: result as i32,
        target: CompareTarget::Mod as i32,
        key: kv.key.clone(),
        target_union: Some(TargetUnion::ModRevision(revision)),
        ..pb::Compare::default()
    }
}

fn operation(event: Event) -> Option<pb::RequestOp> {
    let is_put = event.r#type() == EventType::Put;
    let kv = event.kv?;
    let request = match is_put {
        true => Request::RequestPut(pb::PutRequest {
            lease: kv.lease,
            ..pb::PutRequest::new(kv.key, kv.value)
        }),
        false => Request::RequestDeleteRange(pb::DeleteRangeRequest::new(kv.key, "")),
    };
    Some(pb::RequestOp { request: Some(request) })
}

fn txn(operations: Vec<pb::RequestOp>) -> pb::TxnRequest {
    pb::TxnRequest {
        success: operations,
        ..pb::TxnRequest::default()
    }
}

/// One revoked lease or deleted range can change any number of keys.
fn nested(mut operations: Vec<pb::RequestOp>) -> Vec<pb::RequestOp> {
    let fits = |levels: &usize| (TXN_OPS_MAX / levels).pow(*levels as u32) >= operations.len();
    let width = TXN_OPS_MAX / (1..16).find(fits).unwrap_or(16);
    while operations.len() > width {
        let inner = operations.chunks(width).map(|part| pb::RequestOp {
            request: Some(Request::RequestTxn(txn(part.to_vec()))),
        });
        operations = inner.collect();
    }
    operations
}

#[cfg(test)]
mod tests {
    use super::*;

    fn deleted(key: usize, revision: i64) -> Event {
        let kv = KeyValue {
            key: key.to_string().into(),
            mod_revision: revision,
            ..KeyValue::default()
        };
        Event {
            r#type: EventType::Delete as i32,
            kv: Some(kv),
            prev_kv: None,
        }
    }

    /// Returns the keys in the order of the changes, and the most operations on the way to one of them.
    fn keys(txn: &pb::TxnRequest) -> (Vec<String>, usize) {
        let mut found = (Vec::new(), 0);
        for operation in &txn.success {
            match operation.request.as_ref().unwrap() {
                Request::RequestDeleteRange(delete) => {
                    found.0.push(String::from_utf8(delete.key.to_vec()).unwrap());
                }
                Request::RequestTxn(inner) => {
                    let (keys, operations) = keys(inner);
                    found.0.extend(keys);
                    found.1 = found.1.max(operations);
                }
                other => panic!("{other:?}"),
            }
        }
        (found.0, found.1 + txn.success.len())
    }

    #[test]
    fn a_copy_that_arrives_late_neither_deletes_nor_brings_back_a_key() {
        use taffrail_store::{Entry, Options, Position, Store};
        let folder = tempfile::tempdir().unwrap();
        let (_store, mut applier) = Store::open(folder.path(), &Options::default()).unwrap();
        let mut index = 0;
        let mut apply = |txn: pb::TxnRequest| {
            index += 1;
            let entry = Entry::request(Position::new(1, index), txn);
            by_revision(applier.apply(&[entry]).unwrap().remove(0).events).pop()
        };
        let put = || txn(vec![pb::PutRequest::new("k", "v").into()]);
        apply(put());
        let update = apply(put()).unwrap();
        let deletion = apply(txn(vec![pb::DeleteRangeRequest::new("k", "").into()])).unwrap();
        assert_eq!(apply(update.into_txn(None)), None);
        apply(put());
        assert_eq!(apply(deletion.into_txn(None)), None);
    }

    #[test]
    fn events_are_grouped_by_revision() {
        let revisions = by_revision(vec![deleted(1, 5), deleted(2, 5), deleted(1, 7)]);
        let sizes: Vec<_> = revisions.iter().map(|at| (at.number, at.events.len())).collect();
        assert_eq!(sizes, [(5, 2), (7, 1)]);
    }

    #[test]
    fn a_revision_of_many_keys_fits_into_the_default_limit() {
        for count in [1, 128, 129, 4_096, 4_097, 100_000] {
            let revision = by_revision((0..count).map(|key| deleted(key, 5)).collect()).remove(0);
            let (changed, operations) = keys(&revision.into_txn(None));
            assert!(operations <= TXN_OPS_MAX, "{operations} for {count} keys");
            assert!(changed.into_iter().eq((0..count).map(|key| key.to_string())));
        }
    }
}
