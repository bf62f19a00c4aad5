//! Sends the requests of a history, and converts the responses.

use taffrail_proto::etcdserverpb as wire;
use taffrail_proto::etcdserverpb::compare::{CompareResult, TargetUnion};
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::lease_client::LeaseClient;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_proto::etcdserverpb::range_request::SortOrder;
use taffrail_proto::etcdserverpb::request_op::Request as Op;
use taffrail_proto::etcdserverpb::response_op::Response as OpResponse;
use taffrail_proto::mvccpb::KeyValue;
use tonic::Status;
use tonic::transport::Channel;

use crate::history::{
    Answer, Body, Compare, Delete, Key, Pair, Put, Range, Relation, Request, Step, Target, Txn, bytes, parse,
};
use crate::requests::{self, With};

pub const RECEIVE_BYTES_MAX: usize = 1 << 28;

/// `answer!(CALL, RESPONSE => BODY)`
macro_rules! answer {
    ($call:expr, $response:ident => $body:expr) => {{
        let $response = $call.await?.into_inner();
        let revision = $response.header.as_ref().map_or(0, |header| header.revision);
        Ok(Answer { revision, body: $body })
    }};
}

pub async fn call(channel: Channel, request: &Request) -> Result<Answer, Status> {
    let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(RECEIVE_BYTES_MAX);
    let mut leases = LeaseClient::new(channel.clone());
    match request {
        Request::Put(put) => answer!(kv.put(put_request(put)), response => put_body(&response)),
        Request::Delete(delete) => answer!(kv.delete_range(delete_request(delete)), response => delete_body(&response)),
        Request::Range(range) => answer!(kv.range(range_request(range)), response => range_body(&response)),
        Request::Txn(txn) => answer!(kv.txn(txn_request(txn)), response => txn_body(&response)),
        Request::Compact { revision } => answer!(kv.compact(requests::compact(*revision)), response => Body::Done),
        Request::Hash { revision } => {
            let (revision, mut maintenance) = (*revision, MaintenanceClient::new(channel));
            answer!(maintenance.hash_kv(wire::HashKvRequest { revision }), response => Body::Hash {
                hash: response.hash,
                compacted: response.compact_revision,
            })
        }
        Request::Grant { lease, ttl } => {
            let request = requests::grant(*ttl, *lease);
            answer!(leases.lease_grant(request), response => Body::Lease { ttl: response.ttl })
        }
        Request::Revoke { lease } => {
            answer!(leases.lease_revoke(wire::LeaseRevokeRequest { id: *lease }), response => Body::Done)
        }
        Request::KeepAlive { lease } => keep_alive(leases, *lease).await,
    }
}

async fn keep_alive(mut client: LeaseClient<Channel>, id: i64) -> Result<Answer, Status> {
    let once = futures::stream::iter([wire::LeaseKeepAliveRequest { id }]);
    let response = client.lease_keep_alive(once).await?.into_inner().message().await?;
    let response = response.ok_or_else(|| Status::aborted("the stream ended without a response"))?;
    Ok(Answer {
        revision: response.header.map_or(0, |header| header.revision),
        body: Body::Lease { ttl: response.ttl },
    })
}

fn put_request(put: &Put) -> wire::PutRequest {
    requests::put(put.key.wire(), bytes(put.value)).with(|request| {
        request.lease = put.lease;
        request.prev_kv = put.prev;
    })
}

fn delete_request(delete: &Delete) -> wire::DeleteRangeRequest {
    let (key, end) = delete.span.wire();
    requests::delete_range(key, end).with(|request| request.prev_kv = delete.prev)
}

fn range_request(range: &Range) -> wire::RangeRequest {
    let (key, end) = range.span.wire();
    let order = if range.descending {
        SortOrder::Descend
    } else {
        SortOrder::None
    };
    wire::RangeRequest {
        revision: range.revision,
        serializable: range.serializable,
        limit: range.limit,
        sort_order: order.into(),
        ..requests::range(key, end)
    }
}

fn txn_request(txn: &Txn) -> wire::TxnRequest {
    let steps = |steps: &[Step]| steps.iter().map(step_request).collect();
    let compares = txn.compares.iter().map(compare).collect();
    requests::txn(compares, steps(&txn.success), steps(&txn.failure))
}

fn step_request(step: &Step) -> wire::RequestOp {
    requests::op(match step {
        Step::Put(put) => Op::RequestPut(put_request(put)),
        Step::Delete(delete) => Op::RequestDeleteRange(delete_request(delete)),
        Step::Range(range) => Op::RequestRange(range_request(range)),
    })
}

fn compare(compare: &Compare) -> wire::Compare {
    let result = match compare.relation {
        Relation::Equal => CompareResult::Equal,
        Relation::NotEqual => CompareResult::NotEqual,
        Relation::Greater => CompareResult::Greater,
        Relation::Less => CompareResult::Less,
    };
    let target = match compare.target {
        Target::Modified(revision) => TargetUnion::ModRevision(revision),
        Target::Created(revision) => TargetUnion::CreateRevision(revision),
        Target::Version(version) => TargetUnion::Version(version),
        Target::Value(value) => TargetUnion::Value(bytes(value)),
    };
    requests::compare(compare.key.wire(), result, target)
}

fn put_body(response: &wire::PutResponse) -> Body {
    let prev = response.prev_kv.as_ref().map(pair);
    Body::Put { prev }
}

fn delete_body(response: &wire::DeleteRangeResponse) -> Body {
    Body::Delete {
        count: response.deleted,
        prev: response.prev_kvs.iter().map(pair).collect(),
    }
}

fn range_body(response: &wire::RangeResponse) -> Body {
    Body::Range {
        pairs: response.kvs.iter().map(pair).collect(),
        count: response.count,
        more: response.more,
    }
}

fn txn_body(response: &wire::TxnResponse) -> Body {
    let step = |op: &wire::ResponseOp| match &op.response {
        Some(OpResponse::ResponsePut(response)) => put_body(response),
        Some(OpResponse::ResponseDeleteRange(response)) => delete_body(response),
        Some(OpResponse::ResponseRange(response)) => range_body(response),
        Some(OpResponse::ResponseTxn(response)) => txn_body(response),
        None => Body::Done,
    };
    Body::Txn {
        succeeded: response.succeeded,
        steps: response.responses.iter().map(step).collect(),
    }
}

pub fn pair(wire: &KeyValue) -> Pair {
    Pair {
        key: Key::parse(&wire.key),
        value: parse(&wire.value),
        created: wire.create_revision,
        modified: wire.mod_revision,
        version: wire.version,
        lease: wire.lease,
    }
}

/// Converts the pair of a delete event, which has no value.
pub fn tombstone(wire: &KeyValue) -> Pair {
    let value = if wire.value.is_empty() { 0 } else { parse(&wire.value) };
    Pair { value, ..pair(wire) }
}
