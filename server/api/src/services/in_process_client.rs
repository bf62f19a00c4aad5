//! A client for this member's own services that uses the caller's credentials.
//!
//! Locks and elections consist of reads, writes and watches. These go through the services with the caller's metadata
//! and extensions, so that the caller has the same permissions as without a lock.

use std::collections::VecDeque;

use futures::StreamExt;
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::kv_server::Kv;
use taffrail_proto::etcdserverpb::lease_server::Lease;
use taffrail_proto::etcdserverpb::watch_request::RequestUnion;
use taffrail_proto::mvccpb::Event;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Status};

use super::watch::WatchResponses;
use crate::Api;
use crate::outgoing::{Outgoing, Rows};
use crate::overload::Reservation;
use crate::status::{NO_STREAM_MEMORY, STOPPED};

#[derive(Clone)]
pub(crate) struct InProcessClient {
    api: Api,
    metadata: MetadataMap,
    extensions: Extensions,
}

impl InProcessClient {
    /// Splits a request into a client with the caller's credentials and the message.
    pub fn of<T>(api: &Api, request: Request<T>) -> (Self, T) {
        let (metadata, extensions, message) = request.into_parts();
        let api = api.clone();
        (
            InProcessClient {
                api,
                metadata,
                extensions,
            },
            message,
        )
    }

    fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), self.extensions.clone(), message)
    }

    /// Reads a range with a limit of one.
    pub async fn range(&self, range: pb::RangeRequest) -> Result<pb::RangeResponse, Status> {
        Ok(self.first_rows(range).await?.0)
    }

    /// Returns as many rows of a range as fit into memory, at least one. `more` is set if some are left out.
    pub async fn first_rows(&self, range: pb::RangeRequest) -> Result<(pb::RangeResponse, Reservation), Status> {
        let (_, mut response, mut extensions) = Kv::range(&self.api, self.request(range)).await?.into_parts();
        let Outgoing { reservation, range } = Outgoing::detach(&mut extensions).unwrap_or_default();
        match range.map(|range| range.rows) {
            None => {}
            Some(Rows::InMemory(rows)) => response.kvs = rows.into(),
            Some(Rows::Deferred(rows)) => {
                let all_rows = rows.sizes().rows;
                let mut batches = std::pin::pin!(Rows::Deferred(rows).batches(|batch| batch));
                response.kvs = batches.next().await.transpose()?.unwrap_or_default();
                response.more |= response.kvs.len() < all_rows;
            }
        }
        Ok((response, reservation))
    }

    pub async fn txn(&self, txn: pb::TxnRequest) -> Result<pb::TxnResponse, Status> {
        Ok(Kv::txn(&self.api, self.request(txn)).await?.into_inner())
    }

    pub async fn delete(&self, delete: pb::DeleteRangeRequest) -> Result<pb::DeleteRangeResponse, Status> {
        Ok(Kv::delete_range(&self.api, self.request(delete)).await?.into_inner())
    }

    pub async fn grant(&self, grant: pb::LeaseGrantRequest) -> Result<pb::LeaseGrantResponse, Status> {
        Ok(Lease::lease_grant(&self.api, self.request(grant)).await?.into_inner())
    }

    /// Watches all of the given keys on one stream.
    pub fn watch(&self, creates: Vec<pb::WatchCreateRequest>) -> WatchedEvents {
        let requests = creates.into_iter().map(|create| {
            Ok(pb::WatchRequest {
                request_union: Some(RequestUnion::CreateRequest(create)),
            })
        });
        WatchedEvents {
            responses: self.api.start_watch(self.request(futures::stream::iter(requests))),
            ready: VecDeque::new(),
        }
    }
}

/// The events of a watch, one at a time.
pub(crate) struct WatchedEvents {
    responses: WatchResponses,
    /// Events of the last response that were not returned yet.
    ready: VecDeque<WatchedEvent>,
}

/// An event with the header of its response.
pub(crate) struct WatchedEvent {
    pub header: Option<pb::ResponseHeader>,
    pub event: Event,
}

impl WatchedEvents {
    /// Returns None if the watch was cancelled because its revision is compacted. The caller must then read the current
    /// state again.
    pub async fn next(&mut self) -> Result<Option<WatchedEvent>, Status> {
        loop {
            if let Some(watched) = self.ready.pop_front() {
                return Ok(Some(watched));
            }
            let response = self.responses.next().await.unwrap_or_else(|| Err(STOPPED.into()))?;
            if response.canceled {
                return refused_or_lost(&response);
            }
            let pb::WatchResponse { header, events, .. } = response;
            self.ready
                .extend(events.into_iter().map(|event| WatchedEvent { header, event }));
        }
    }
}

/// A watch that was cancelled by a compaction has a compact revision; any other has a reason.
fn refused_or_lost(response: &pb::WatchResponse) -> Result<Option<WatchedEvent>, Status> {
    if response.compact_revision > 0 {
        return Ok(None);
    }
    if response.cancel_reason == NO_STREAM_MEMORY.text {
        return Err(NO_STREAM_MEMORY.into());
    }
    Err(Status::permission_denied(response.cancel_reason.clone()))
}
