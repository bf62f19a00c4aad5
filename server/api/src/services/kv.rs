//! etcdserverpb.KV

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::Stream;
use prost::Message;
use taffrail_member::{Caller, DeferredRows, RangeError, ReadError, RowSizes, TxnError, is_read_only};
use taffrail_proto::etcdserverpb as pb;
use taffrail_proto::etcdserverpb::kv_server::Kv;
use taffrail_proto::etcdserverpb::request_op::Request as Operation;
use tonic::{Request, Response, Status};

use super::GrpcResult;
use super::in_process_client::InProcessClient;
use super::range_stream;
use crate::outgoing::{Outgoing, StreamedRange};
use crate::overload::{Reservation, Sender, is_long, is_long_txn, run_to_completion};
use crate::status::{self, APPLIED_WITHOUT_RESPONSE, NO_RANGE_STREAM};
use crate::{Api, validate};

#[tonic::async_trait]
impl Kv for Api {
    async fn range(&self, request: Request<pb::RangeRequest>) -> GrpcResult<pb::RangeResponse> {
        let budget = self.0.overload.budget_of(request.extensions());
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let request = request.into_inner();
        if !request.serializable {
            self.require_voter()?;
        }
        validate::range(&request)?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let (watched, key) = (self.0.slow.watch(&request), request.key.clone());
        let mut reservation = Reservation::for_range(budget);
        let (mut answer, mut deferred) = self.read_range(&sender, &caller, &request, &mut reservation).await?;
        while is_too_large(&answer) && reservation.restart_with_more(&sender).await? {
            (answer, deferred) = self.read_range(&sender, &caller, &request, &mut reservation).await?;
        }
        let sizes = deferred.as_ref().map(|rows| rows.sizes());
        reservation
            .resize(
                &sender,
                sizes.map_or(reservation.used_bytes(), |sizes| sizes.streaming_bytes()),
            )
            .await?;
        let deferred_bytes = sizes.map_or(0, |sizes| sizes.encoded_bytes);
        watched.answered_with(&answer, deferred_bytes);
        self.0.usage.record(&sender.client, &key, || {
            answer.as_ref().map_or(0, Message::encoded_len) + deferred_bytes
        });
        let mut response = self.respond(answer.map_err(status::read)?)?;
        let is_large = deferred.is_some() || reservation.used_bytes() > RowSizes::BATCH_BYTES;
        let range = is_large.then(|| StreamedRange::take_from(response.get_mut(), deferred));
        Ok(Outgoing { reservation, range }.attach(response))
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
        let budget = self.0.overload.budget_of(request.extensions());
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let request = request.into_inner();
        validate::put(&request)?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let bytes = request.encoded_len();
        let mut reservation = Reservation::new(budget);
        if request.prev_kv {
            let txn = pb::TxnRequest::new(vec![request.clone().into()], Vec::new());
            Box::pin(self.admit_write(&sender, &caller, &txn, &mut reservation)).await?;
        }
        let slot = self.0.overload.request(&sender, bytes).await?;
        let (watched, key) = (self.0.slow.watch(&request), request.key.clone());
        let answer = self.member().put(&caller, request).await;
        drop(slot);
        let outgoing = reserve_after_write(&sender, reservation, &answer).await?;
        watched.answered(&answer);
        self.0.usage.record(&sender.client, &key, || bytes);
        Ok(outgoing.attach(self.respond(answer.map_err(status::write)?)?))
    }

    async fn delete_range(&self, request: Request<pb::DeleteRangeRequest>) -> GrpcResult<pb::DeleteRangeResponse> {
        let budget = self.0.overload.budget_of(request.extensions());
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let request = request.into_inner();
        validate::delete_range(&request)?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let bytes = request.encoded_len();
        let mut reservation = Reservation::new(budget);
        let _disk = if request.prev_kv || !request.range_end.is_empty() || self.member().is_disk_short() {
            let txn = pb::TxnRequest::new(vec![request.clone().into()], Vec::new());
            Some(Box::pin(self.admit_write(&sender, &caller, &txn, &mut reservation)).await?)
        } else {
            None
        };
        let slot = self.0.overload.request(&sender, bytes).await?;
        let (watched, key) = (self.0.slow.watch(&request), request.key.clone());
        let answer = self.member().delete_range(&caller, request).await;
        drop(slot);
        let outgoing = reserve_after_write(&sender, reservation, &answer).await?;
        watched.answered(&answer);
        self.0.usage.record(&sender.client, &key, || bytes);
        Ok(outgoing.attach(self.respond(answer.map_err(status::write)?)?))
    }

    async fn txn(&self, request: Request<pb::TxnRequest>) -> GrpcResult<pb::TxnResponse> {
        let budget = self.0.overload.budget_of(request.extensions());
        let (sender, credentials) = (Sender::of(request.extensions()), self.credentials(&request));
        let (request, bytes) = self.checked_txn(request.into_inner()).await?;
        let caller = self.caller(&credentials).await?;
        let sender = sender.logged_in_as(&caller);
        let (watched, key) = (self.0.slow.watch(&request), first_key(&request));
        let mut reservation = Reservation::new(budget);
        let answer = if is_read_only(&request) {
            // Boxed, so that the many transactions that write stay small.
            Box::pin(self.read_txn(&sender, &caller, request, &mut reservation))
                .await?
                .map_err(TxnError::from)
        } else {
            let _disk = if self.needs_estimate(&request) {
                Some(Box::pin(self.admit_write(&sender, &caller, &request, &mut reservation)).await?)
            } else {
                None
            };
            let slot = self.0.overload.request(&sender, bytes).await?;
            let answer = self.member().txn(&caller, request, &mut reservation).await;
            drop(slot);
            if matches!(answer, Err(TxnError::Read(ReadError::Range(RangeError::TooLarge)))) {
                return Err(APPLIED_WITHOUT_RESPONSE.into());
            }
            reservation = reserve_after_write(&sender, reservation, &answer).await?.reservation;
            answer
        };
        watched.answered(&answer);
        self.0.usage.record(&sender.client, &key, || bytes);
        Ok(Outgoing {
            reservation,
            range: None,
        }
        .attach(self.respond(answer.map_err(status::txn)?)?))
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
    async fn read_range(
        &self,
        sender: &Sender,
        caller: &Caller,
        request: &pb::RangeRequest,
        reservation: &mut Reservation,
    ) -> Result<(Result<pb::RangeResponse, ReadError>, Option<Box<DeferredRows>>), Status> {
        if !is_long(request, || self.member().view()) {
            let _slot = self.0.overload.short_read(sender, request.serializable).await?;
            return Ok(self.member().range_within(caller, request, reservation).await);
        }
        // There are few slots for long reads, so a request waits for the quorum before it takes one.
        if !request.serializable
            && let Err(error) = self.member().barrier().await
        {
            return Ok((Err(error), None));
        }
        let request = pb::RangeRequest {
            serializable: true,
            ..request.clone()
        };
        let (member, caller) = (self.member().clone(), caller.clone());
        let read = |mut moved| async move { (member.range_within(&caller, &request, &mut moved).await, moved) };
        Box::pin(self.read_long(sender, reservation, read)).await
    }

    /// If the response does not fit into the memory that is free, this waits for more and reads again.
    async fn read_txn(
        &self,
        sender: &Sender,
        caller: &Caller,
        request: pb::TxnRequest,
        reservation: &mut Reservation,
    ) -> Result<Result<pb::TxnResponse, ReadError>, Status> {
        let request = Arc::new(request);
        let mut answer = self.read_txn_once(sender, caller, request.clone(), reservation).await?;
        while is_too_large(&answer) && reservation.restart_with_more(sender).await? {
            answer = self.read_txn_once(sender, caller, request.clone(), reservation).await?;
        }
        reservation.resize(sender, reservation.used_bytes()).await?;
        Ok(answer)
    }

    async fn read_txn_once(
        &self,
        sender: &Sender,
        caller: &Caller,
        request: Arc<pb::TxnRequest>,
        reservation: &mut Reservation,
    ) -> Result<Result<pb::TxnResponse, ReadError>, Status> {
        if !is_long_txn(&request, || self.member().view()) {
            let _slot = self.0.overload.request(sender, request.encoded_len()).await?;
            return Ok(self.member().read_txn(caller, request, reservation).await);
        }
        let mut ops = request.success.iter().chain(&request.failure);
        if ops.any(|op| !matches!(&op.request, Some(Operation::RequestRange(range)) if range.serializable))
            && let Err(error) = self.member().barrier().await
        {
            return Ok(Err(error));
        }
        let (member, caller) = (self.member().clone(), caller.clone());
        let read = |mut moved| async move { (member.read_txn(&caller, request, &mut moved).await, moved) };
        self.read_long(sender, reservation, read).await
    }

    /// Runs a read that keeps its slot and its reservation even if the request is cancelled.
    async fn read_long<T: Send + 'static, F: Future<Output = (T, Reservation)> + Send + 'static>(
        &self,
        sender: &Sender,
        reservation: &mut Reservation,
        read: impl FnOnce(Reservation) -> F,
    ) -> Result<T, Status> {
        let slot = self.0.overload.long_read(sender).await?;
        let (answer, returned) = run_to_completion(slot, read(std::mem::take(reservation))).await?;
        *reservation = returned;
        Ok(answer)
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

fn is_too_large<T>(answer: &Result<T, ReadError>) -> bool {
    matches!(answer, Err(ReadError::Range(RangeError::TooLarge)))
}

/// Waits until the response to a write may be encoded. Release the slot first: others hold memory while they wait for one.
async fn reserve_after_write<E>(
    sender: &Sender,
    mut reservation: Reservation,
    answer: &Result<impl Message, E>,
) -> Result<Outgoing, Status> {
    let bytes = answer.as_ref().map_or(0, Message::encoded_len);
    reservation
        .resize_existing(sender, bytes, bytes)
        .await
        .map_err(|_| APPLIED_WITHOUT_RESPONSE)?;
    Ok(Outgoing {
        reservation,
        range: None,
    })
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
