//! A queue of keys under one name, ordered by creation. The first one holds the lock or is the leader (etcd
//! client/v3/concurrency).
//!
//! Invariant: when a waiter gets the lock, its key still exists and is the first one, both at the same revision. So a
//! waiter whose lease has expired never gets the lock. A waiter that gives up deletes its key.

use std::time::Duration;

use bytes::Bytes;
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use taffrail_proto::etcdserverpb::range_request::{SortOrder, SortTarget};
use taffrail_proto::etcdserverpb::response_op::Response;
use taffrail_proto::mvccpb::KeyValue;
use taffrail_proto::mvccpb::event::EventType;
use tokio::sync::oneshot;
use tonic::Status;

use super::in_process_client::InProcessClient;
use crate::status::{STOPPED, WireError};

/// TTL of the lease that is created for a caller without one (etcd concurrency/session.go).
const LEASE_TTL_S: i64 = 60;

/// Returns the caller's lease, or grants a new one that is not kept alive.
pub(crate) async fn lease(client: &InProcessClient, lease: i64) -> Result<i64, Status> {
    if lease != 0 {
        return Ok(lease);
    }
    let ttl = LEASE_TTL_S;
    Ok(client.grant(pb::LeaseGrantRequest { ttl, id: 0 }).await?.id)
}

/// The queue of all keys under one name.
#[derive(Clone)]
pub(crate) struct WaitQueue {
    prefix: Bytes,
}

impl WaitQueue {
    pub fn of(name: &[u8]) -> Self {
        WaitQueue {
            prefix: [name, b"/"].concat().into(),
        }
    }

    /// Returns the key of a waiter with this lease.
    pub(super) fn key(&self, lease: i64) -> Bytes {
        let sign = if lease < 0 { "-" } else { "" };
        let number = format!("{sign}{:x}", lease.unsigned_abs());
        [&self.prefix, number.as_bytes()].concat().into()
    }

    /// Returns the end of the prefix: the character after a slash.
    fn end(&self) -> Bytes {
        [&self.prefix[..self.prefix.len() - 1], b"0"].concat().into()
    }

    /// Selects the key that was created first.
    pub fn first(&self) -> pb::RangeRequest {
        pb::RangeRequest {
            key: self.prefix.clone(),
            range_end: self.end(),
            limit: 1,
            sort_order: SortOrder::Ascend.into(),
            sort_target: SortTarget::Create.into(),
            ..Default::default()
        }
    }

    /// Watches the whole queue from `start_revision` on.
    pub fn watch(&self, start_revision: i64) -> pb::WatchCreateRequest {
        pb::WatchCreateRequest {
            key: self.prefix.clone(),
            range_end: self.end(),
            start_revision,
            ..Default::default()
        }
    }

    /// Selects the last key that was created before `create_revision`.
    pub(super) fn previous(&self, create_revision: i64) -> pb::RangeRequest {
        pb::RangeRequest {
            sort_order: SortOrder::Descend.into(),
            max_create_revision: create_revision - 1,
            ..self.first()
        }
    }
}

/// What a waiter adds to the queue.
pub(crate) struct WaiterSpec {
    pub queue: WaitQueue,
    pub lease: i64,
    pub value: Bytes,
    /// The error if its key has been deleted.
    pub expired: WireError,
}

/// Pauses between attempts to delete the key.
const LEAVE_PAUSES_S: [u64; 6] = [1, 2, 4, 8, 16, 32];

/// A key in the queue. Dropping it deletes the key, unless it is kept.
pub(crate) struct QueuePosition {
    client: InProcessClient,
    queue: WaitQueue,
    pub key: Bytes,
    pub create_revision: i64,
    /// The header of the transaction that created the key or found it.
    pub header: Option<pb::ResponseHeader>,
    /// The existing key, if there was one.
    pub found: Option<KeyValue>,
    /// Whether this key was the first in the queue.
    first: bool,
    expired: WireError,
    kept: bool,
}

impl QueuePosition {
    /// Adds a key to the queue, or finds the existing key of the same lease.
    ///
    /// The work runs in a task of its own and is not cancelled with the caller. Otherwise the key could be created
    /// after the caller has left.
    pub async fn take(client: &InProcessClient, spec: WaiterSpec) -> Result<QueuePosition, Status> {
        let (sender, receiver) = oneshot::channel();
        let client = client.clone();
        // If the caller has left, the position is dropped, which deletes the key.
        tokio::spawn(async move { drop(sender.send(join_queue(client, spec).await)) });
        receiver.await.map_err(|_| Status::from(STOPPED))?
    }

    /// Waits until all earlier keys are deleted. Fails if the own key is deleted, because its lease expired or somebody
    /// deleted it.
    pub async fn wait(&self) -> Result<Option<pb::ResponseHeader>, Status> {
        if self.first {
            return Ok(self.header);
        }
        loop {
            let view = self.read_queue().await?;
            let Some(previous) = view.previous else {
                return Ok(view.header);
            };
            let since = view.header.as_ref().map_or(0, |header| header.revision) + 1;
            self.wait_for_delete(previous, since).await?;
        }
    }

    /// Reads the own key and the previous one in one revision. With two reads, a lease that expires in between would be
    /// missed.
    async fn read_queue(&self) -> Result<QueueView, Status> {
        let both = vec![get(&self.key), range(self.queue.previous(self.create_revision))];
        let answer = self.client.txn(txn(Vec::new(), both, Vec::new())).await?;
        let mut kvs = answer.responses.into_iter().map(|response| first_of(response.response));
        let (own, previous) = (kvs.next().flatten(), kvs.next().flatten());
        let is_ours = own.is_some_and(|own| own.create_revision == self.create_revision);
        if !is_ours {
            return Err(self.expired.into());
        }
        Ok(QueueView {
            header: answer.header,
            previous: previous.map(|kv| kv.key),
        })
    }

    /// Waits until one of the keys is deleted or the watch is lost. The caller then checks the queue again.
    async fn wait_for_delete(&self, previous: Bytes, since: i64) -> Result<(), Status> {
        let creates = [previous, self.key.clone()].map(|key| pb::WatchCreateRequest {
            key,
            start_revision: since,
            ..Default::default()
        });
        let mut events = self.client.watch(creates.into());
        while let Some(watched) = events.next().await? {
            if watched.event.r#type() == EventType::Delete {
                break;
            }
        }
        Ok(())
    }

    /// Compares that the key is still the one that was created here.
    pub fn is_held(&self) -> pb::Compare {
        created_at(&self.key, self.create_revision)
    }

    /// Keeps the key after the lock was acquired, until it is released or its lease expires.
    pub fn keep(mut self) -> Self {
        self.kept = true;
        self
    }
}

impl Drop for QueuePosition {
    fn drop(&mut self) {
        if self.kept {
            return;
        }
        let (client, leave) = (self.client.clone(), delete_unchanged(&self.key, self.create_revision));
        tokio::spawn(async move {
            // All later waiters wait until this key is deleted, so retry if the member is overloaded or has no leader.
            for pause_s in LEAVE_PAUSES_S {
                if client.txn(leave.clone()).await.is_ok() {
                    return;
                }
                tokio::time::sleep(Duration::from_secs(pause_s)).await;
            }
            if let Err(status) = client.txn(leave).await {
                tracing::warn!(%status, "cannot delete the key of a waiter, it stays until its lease expires");
            }
        });
    }
}

struct QueueView {
    header: Option<pb::ResponseHeader>,
    /// The key to wait for.
    previous: Option<Bytes>,
}

async fn join_queue(client: InProcessClient, spec: WaiterSpec) -> Result<QueuePosition, Status> {
    let WaiterSpec {
        queue,
        lease,
        value,
        expired,
    } = spec;
    let key = queue.key(lease);
    let create = put(&key, value, lease);
    let first = range(queue.first());
    let (create, find) = (vec![create, first.clone()], vec![get(&key), first]);
    let answer = client.txn(txn(vec![created_at(&key, 0)], create, find)).await?;
    let mut kvs = answer.responses.into_iter().map(|each| first_of(each.response));
    let (found, first) = (kvs.next().flatten(), kvs.next().flatten());
    let created_now = answer.header.as_ref().map_or(0, |header| header.revision);
    let create_revision = found.as_ref().map_or(created_now, |kv| kv.create_revision);
    Ok(QueuePosition {
        create_revision,
        first: first.is_some_and(|first| first.create_revision == create_revision),
        client,
        queue,
        key,
        header: answer.header,
        found,
        expired,
        kept: false,
    })
}

/// Deletes a key if it was not recreated.
pub(crate) fn delete_unchanged(key: &Bytes, create_revision: i64) -> pb::TxnRequest {
    let delete = pb::DeleteRangeRequest::new(key.clone(), "");
    txn(vec![created_at(key, create_revision)], vec![delete.into()], Vec::new())
}

/// Changes the value of a key if it was not recreated.
pub(crate) fn proclaim(held: pb::Compare, value: Bytes, lease: i64) -> pb::TxnRequest {
    let put = put(&held.key, value, lease);
    txn(vec![held], vec![put], Vec::new())
}

pub(crate) fn created_at(key: &Bytes, revision: i64) -> pb::Compare {
    pb::Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Create.into(),
        key: key.clone(),
        target_union: Some(TargetUnion::CreateRevision(revision)),
        ..Default::default()
    }
}

pub(super) fn txn(
    compare: Vec<pb::Compare>,
    success: Vec<pb::RequestOp>,
    failure: Vec<pb::RequestOp>,
) -> pb::TxnRequest {
    pb::TxnRequest {
        compare,
        success,
        failure,
    }
}

pub(super) fn put(key: &Bytes, value: Bytes, lease: i64) -> pb::RequestOp {
    pb::RequestOp::from(pb::PutRequest {
        key: key.clone(),
        value,
        lease,
        ..Default::default()
    })
}

pub(super) fn get(key: &Bytes) -> pb::RequestOp {
    range(pb::RangeRequest::new(key.clone(), ""))
}

pub(super) fn range(range: pb::RangeRequest) -> pb::RequestOp {
    pb::RequestOp::from(range)
}

pub(super) fn first_of(response: Option<Response>) -> Option<KeyValue> {
    match response {
        Some(Response::ResponseRange(found)) => found.kvs.into_iter().next(),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_queue_contains_only_the_keys_under_its_name() {
        let queue = WaitQueue::of(b"my/lock");
        assert_eq!(queue.key(0x7b), "my/lock/7b");
        assert_eq!(queue.key(-0x7b), "my/lock/-7b");
        assert_eq!(queue.first().key, "my/lock/");
        assert_eq!(queue.end(), "my/lock0");
        assert_eq!(WaitQueue::of(b"").first().key, "/");
    }

    #[test]
    fn the_previous_waiter_is_the_last_one_created_earlier() {
        let previous = WaitQueue::of(b"l").previous(7);
        assert_eq!((previous.max_create_revision, previous.limit), (6, 1));
        assert_eq!(previous.sort_order(), SortOrder::Descend);
        assert_eq!(previous.sort_target(), SortTarget::Create);
    }
}
