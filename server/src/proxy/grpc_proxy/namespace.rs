//! Adds a prefix to all keys that is hidden from clients (etcd client/v3/namespace).

use bytes::Bytes;
use taffrail_client::after_prefix;
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::response_op::Response;
use taffrail_proto::mvccpb::{Event, KeyValue};

/// Translates between the keys of clients and those of the cluster. An empty prefix changes nothing.
#[derive(Debug, Clone, Default)]
pub struct Namespace(Bytes);

impl Namespace {
    pub fn new(prefix: &str) -> Self {
        Namespace(prefix.to_owned().into())
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the prefix to a range. An open range ends at the end of the namespace.
    pub fn add_prefix(&self, key: &mut Bytes, range_end: &mut Bytes) {
        if self.is_empty() {
            return;
        }
        *key = self.with_prefix(key);
        *range_end = match range_end.as_ref() {
            b"" => Bytes::new(),
            b"\0" => after_prefix(&self.0).into(),
            _ => self.with_prefix(range_end),
        };
    }

    fn with_prefix(&self, key: &[u8]) -> Bytes {
        [&self.0, key].concat().into()
    }

    fn remove_prefix(&self, key: &mut Bytes) {
        *key = key.slice(self.0.len().min(key.len())..);
    }

    fn remove_prefixes<'a>(&self, pairs: impl IntoIterator<Item = &'a mut KeyValue>) {
        pairs.into_iter().for_each(|pair| self.remove_prefix(&mut pair.key));
    }

    pub fn remove_event_prefix(&self, event: &mut Event) {
        self.remove_prefixes(event.kv.as_mut());
        self.remove_prefixes(event.prev_kv.as_mut());
    }

    pub fn range(&self, request: &mut pb::RangeRequest) {
        self.add_prefix(&mut request.key, &mut request.range_end);
    }

    pub fn map_range_response(&self, answer: &mut pb::RangeResponse) {
        self.remove_prefixes(&mut answer.kvs);
    }

    pub fn put(&self, request: &mut pb::PutRequest) {
        self.add_prefix(&mut request.key, &mut Bytes::new());
    }

    pub fn map_put_response(&self, answer: &mut pb::PutResponse) {
        self.remove_prefixes(answer.prev_kv.as_mut());
    }

    pub fn delete(&self, request: &mut pb::DeleteRangeRequest) {
        self.add_prefix(&mut request.key, &mut request.range_end);
    }

    pub fn map_delete_response(&self, answer: &mut pb::DeleteRangeResponse) {
        self.remove_prefixes(&mut answer.prev_kvs);
    }

    pub fn txn(&self, request: &mut pb::TxnRequest) {
        for compare in &mut request.compare {
            self.add_prefix(&mut compare.key, &mut compare.range_end);
        }
        for op in request.success.iter_mut().chain(&mut request.failure) {
            match &mut op.request {
                Some(Request::RequestRange(range)) => self.range(range),
                Some(Request::RequestPut(put)) => self.put(put),
                Some(Request::RequestDeleteRange(delete)) => self.delete(delete),
                Some(Request::RequestTxn(txn)) => self.txn(txn),
                None => {}
            }
        }
    }

    pub fn map_txn_response(&self, answer: &mut pb::TxnResponse) {
        for op in &mut answer.responses {
            match &mut op.response {
                Some(Response::ResponseRange(range)) => self.map_range_response(range),
                Some(Response::ResponsePut(put)) => self.map_put_response(put),
                Some(Response::ResponseDeleteRange(delete)) => self.map_delete_response(delete),
                Some(Response::ResponseTxn(txn)) => self.map_txn_response(txn),
                None => {}
            }
        }
    }

    /// Removes keys of other namespaces.
    pub fn map_time_to_live_response(&self, answer: &mut pb::LeaseTimeToLiveResponse) {
        answer.keys.retain(|key| key.starts_with(&self.0));
        answer.keys.iter_mut().for_each(|key| self.remove_prefix(key));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(key: &'static str, end: &'static str) -> (Bytes, Bytes) {
        let (mut key, mut end) = (Bytes::from(key), Bytes::from(end));
        Namespace::new("ns/").add_prefix(&mut key, &mut end);
        (key, end)
    }

    #[test]
    fn no_range_leaves_the_namespace() {
        assert_eq!(range("a", ""), ("ns/a".into(), "".into()));
        assert_eq!(range("a", "b"), ("ns/a".into(), "ns/b".into()));
        assert_eq!(range("\0", "\0"), ("ns/\0".into(), "ns0".into()));
    }

    #[test]
    fn keys_in_nested_transactions_are_translated() {
        let namespace = Namespace::new("ns/");
        let get = pb::RangeRequest::new("k", "");
        let inner = pb::TxnRequest::new(vec![pb::RequestOp::from(get)], vec![]);
        let mut outer = pb::TxnRequest {
            compare: vec![pb::Compare {
                key: "c".into(),
                ..pb::Compare::default()
            }],
            failure: vec![pb::RequestOp::from(inner)],
            ..pb::TxnRequest::default()
        };
        namespace.txn(&mut outer);
        assert_eq!(outer.compare[0].key, "ns/c");
        let Some(Request::RequestTxn(inner)) = &outer.failure[0].request else {
            panic!("{outer:?}")
        };
        let Some(Request::RequestRange(get)) = &inner.success[0].request else {
            panic!("{inner:?}")
        };
        assert_eq!(get.key, "ns/k");
        let found = KeyValue {
            key: get.key.clone(),
            ..KeyValue::default()
        };
        let mut answer = pb::RangeResponse {
            kvs: vec![found],
            ..pb::RangeResponse::default()
        };
        namespace.map_range_response(&mut answer);
        assert_eq!(answer.kvs[0].key, "k");
    }

    #[test]
    fn keys_of_other_namespaces_on_a_lease_are_hidden() {
        let mut answer = pb::LeaseTimeToLiveResponse {
            keys: vec!["ns/a".into(), "other".into()],
            ..pb::LeaseTimeToLiveResponse::default()
        };
        Namespace::new("ns/").map_time_to_live_response(&mut answer);
        assert_eq!(answer.keys, ["a"]);
    }
}
