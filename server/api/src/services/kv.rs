//! etcdserverpb.KV

use std::pin::Pin;

use bytes::Bytes;
use futures::Stream;
use prost::Message;
use taffrail_member::{Caller, ReadError, TxnError};
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::kv_server::Kv;
use taffrail_proto::etcdserverpb::request_op::Request as Operation;
use tonic::{Request, Response, Status};

use super::GrpcResult;
use super::in_process_client::InProcessClient;
use super::range_stream;
use crate::overload::{Sender, is_long, is_long_txn, run_to_completion};
use crate::status::{self, NO_RANGE_STREAM};
use crate::{Api, validate};

#[tonic::async_trait]
impl Kv for Api {
    async fn range(&self, request: Request<pb::RangeRequest>) -> GrpcResult<pb::RangeResponse> {
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let request = request.into_inner();
        if !request.serializable {
            self.require_voter()?;
        }
        validate::range(&request)?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let (watched, key) = (self.0.slow.watch(&request), request.key.clone());
        let answer = if is_long(&request, || self.member().view()) {
            self.long_range(&sender, caller, request).await?
        } else {
            let _slot = self.0.overload.short_read(&sender, request.serializable).await?;
            self.member().range(&caller, request).await
        };
        watched.answered(&answer);
        self.0
            .usage
            .record(&sender.client, &key, || answer.as_ref().map_or(0, Message::encoded_len));
        self.respond(answer.map_err(status::read)?)
    }

    type RangeStreamStream = Pin<Box<dyn Stream<Item = Result<pb::RangeStreamResponse, Status>> + Send>>;

    /// Only available since etcd 3.7; clients of older versions fall back to Range.
    async fn range_stream(&self, request: Request<pb::RangeRequest>) -> GrpcResult<Self::RangeStreamStream> {
        if !self.member().supports(range_stream::SINCE) {
            return Err(NO_RANGE_STREAM.into());
        }
        let (client, request) = InProcessClient::of(self, request);
        validate::range(&request)?;
        range_stream::check(&request)?;
        let chunks = range_stream::chunks(client, request, self.request_bytes_max());
        Ok(Response::new(Box::pin(chunks)))
    }

    async fn put(&self, request: Request<pb::PutRequest>) -> GrpcResult<pb::PutResponse> {
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let request = request.into_inner();
        validate::put(&request)?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let bytes = request.encoded_len();
        let _slot = self.0.overload.request(&sender, bytes).await?;
        let (watched, key) = (self.0.slow.watch(&request), request.key.clone());
        let answer = self.member().put(&caller, request).await;
        watched.answered(&answer);
        self.0.usage.record(&sender.client, &key, || bytes);
        self.respond(answer.map_err(status::write)?)
    }

    async fn delete_range(&self, request: Request<pb::DeleteRangeRequest>) -> GrpcResult<pb::DeleteRangeResponse> {
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let request = request.into_inner();
        validate::delete_range(&request)?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let bytes = request.encoded_len();
        let _slot = self.0.overload.request(&sender, bytes).await?;
        let (watched, key) = (self.0.slow.watch(&request), request.key.clone());
        let answer = self.member().delete_range(&caller, request).await;
        watched.answered(&answer);
        self.0.usage.record(&sender.client, &key, || bytes);
        self.respond(answer.map_err(status::write)?)
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> GrpcResult<pb::TxnResponse> {
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let (request, bytes) = self.checked_txn(request.into_inner()).await?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let (watched, key) = (self.0.slow.watch(&request), first_key(&request));
        let answer = if is_long_txn(&request, || self.member().view()) {
            self.long_txn(&sender, caller, request).await?
        } else {
            let _slot = self.0.overload.request(&sender, bytes).await?;
            self.member().txn(&caller, request).await
        };
        watched.answered(&answer);
        self.0.usage.record(&sender.client, &key, || bytes);
        self.respond(answer.map_err(status::txn)?)
    }

    async fn compact(&self, request: Request<pb::CompactionRequest>) -> GrpcResult<pb::CompactionResponse> {
        let caller = self.require_admin(&self.credentials(&request)).await?;
        self.respond(
            self.member()
                .compact(&caller, request.into_inner())
                .await
                .map_err(status::write)?,
        )
    }
}

/// Larger transactions may have thousands of operations, so they are validated on a blocking thread.
const LARGE_TXN_BYTES: usize = 64 << 10;

impl Api {
    /// There are few slots for long reads, so a request waits for the quorum before it takes one.
    async fn long_range(
        &self,
        sender: &Sender,
        caller: Caller,
        mut request: pb::RangeRequest,
    ) -> Result<Result<pb::RangeResponse, ReadError>, Status> {
        if !request.serializable {
            if let Err(error) = self.member().barrier().await {
                return Ok(Err(error));
            }
            request.serializable = true;
        }
        let slot = self.0.overload.long_read(sender).await?;
        let member = self.member().clone();
        run_to_completion(slot, async move { member.range(&caller, request).await }).await
    }

    async fn long_txn(
        &self,
        sender: &Sender,
        caller: Caller,
        request: pb::TxnRequest,
    ) -> Result<Result<pb::TxnResponse, TxnError>, Status> {
        let mut ops = request.success.iter().chain(&request.failure);
        if ops.any(|op| !matches!(&op.request, Some(Operation::RequestRange(range)) if range.serializable))
            && let Err(error) = self.member().barrier().await
        {
            return Ok(Err(error.into()));
        }
        let slot = self.0.overload.long_read(sender).await?;
        let member = self.member().clone();
        run_to_completion(slot, async move { member.txn(&caller, request).await }).await
    }

    /// Returns the request and its encoded size if it is valid.
    async fn checked_txn(&self, request: pb::TxnRequest) -> Result<(pb::TxnRequest, usize), Status> {
        let (bytes, ops_max) = (request.encoded_len(), self.0.config.txn_ops_max);
        if bytes < LARGE_TXN_BYTES {
            validate::txn(&request, ops_max)?;
            return Ok((request, bytes));
        }
        let check = move || validate::txn(&request, ops_max).map(|()| request);
        let checked = tokio::task::spawn_blocking(check).await;
        let request = checked.map_err(|lost| Status::internal(lost.to_string()))??;
        Ok((request, bytes))
    }
}

/// Returns the first key that a transaction compares or accesses, for the usage statistics.
fn first_key(txn: &pb::TxnRequest) -> Bytes {
    let compared = txn.compare.first().map(|compare| &compare.key);
    let changed = txn.success.iter().find_map(|op| match &op.request {
        Some(Operation::RequestPut(put)) => Some(&put.key),
        Some(Operation::RequestDeleteRange(delete)) => Some(&delete.key),
        Some(Operation::RequestRange(range)) => Some(&range.key),
        _ => None,
    });
    compared.or(changed).cloned().unwrap_or_default()
}
