//! Reads: a read barrier if the read is linearizable, then a response from one view of the store.

use std::sync::Arc;
use std::time::Instant;

use taffrail_proto::etcdserverpb::request_op::Request;
use taffrail_proto::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use taffrail_store::{Allowance, Caller, DeferredRows, RangeError, StoreFailure, Unlimited, View};

use crate::metrics::InProgress;
use crate::{Member, ReadError};

/// Ranges that may read more rows than this run on a blocking thread, because they could block all other requests of an
/// async worker: values may be large, and there may be many deleted keys between two others.
const INLINE_ROWS_MAX: usize = 1;

/// An allowance that can move to a blocking thread, where it stays if the request is cancelled.
pub trait OwnedAllowance: Allowance + Default + Send + 'static {}

impl<T: Allowance + Default + Send + 'static> OwnedAllowance for T {}

impl Member {
    /// Reads a range. Unless the request is serializable, it sees every write acknowledged before the call.
    pub async fn range(&self, caller: &Caller, request: RangeRequest) -> Result<RangeResponse, ReadError> {
        self.range_within(caller, &request, &mut Unlimited).await.0
    }

    /// Like [`Self::range`]. If the rows exceed the allowance, the response has none, and all of them are deferred.
    pub async fn range_within(
        &self,
        caller: &Caller,
        request: &RangeRequest,
        allowance: &mut impl OwnedAllowance,
    ) -> (Result<RangeResponse, ReadError>, Option<Box<DeferredRows>>) {
        let started = Instant::now();
        let (answer, deferred) = match self.range_now(caller, request, allowance).await {
            Ok((response, deferred)) => (Ok(response), deferred),
            Err(error) => (Err(error), None),
        };
        let took = started.elapsed();
        self.metrics().request_finished("Range", answer.is_ok(), took);
        if self.0.listener.slow.is_slow(took) {
            self.metrics().slow_applies.inc();
            let deferred = deferred.as_ref().map(|rows| rows.sizes()).unwrap_or_default();
            self.0.listener.slow.range(took, request, &answer, deferred);
        }
        (answer, deferred)
    }

    async fn range_now(
        &self,
        caller: &Caller,
        request: &RangeRequest,
        allowance: &mut impl OwnedAllowance,
    ) -> Result<(RangeResponse, Option<Box<DeferredRows>>), ReadError> {
        self.0.listener.metrics.ranges.inc();
        if !request.serializable {
            self.barrier().await?;
        }
        let view = self.0.store.view();
        view.permit_range(caller, request)?;
        let started = Instant::now();
        let answer = if view.reads_at_most(request, INLINE_ROWS_MAX) {
            view.range_within(request, allowance).map_err(ReadError::from)
        } else {
            let request = request.clone();
            let _reading = InProgress::new(&self.metrics().long_reads);
            off_worker_within(allowance, move |allowance| view.range_within(&request, allowance)).await
        };
        self.metrics().range_read(answer.is_ok(), started.elapsed());
        answer
    }

    /// Evaluates a transaction that consists of compares and plain ranges without going through the log.
    pub async fn read_txn(
        &self,
        caller: &Caller,
        request: Arc<TxnRequest>,
        allowance: &mut impl OwnedAllowance,
    ) -> Result<TxnResponse, ReadError> {
        let started = Instant::now();

        let answer = self.read_txn_now(caller, &request, allowance).await;
        let took = started.elapsed();
        self.metrics().request_finished("ReadonlyTxn", answer.is_ok(), took);
        if self.0.listener.slow.is_slow(took) {
            self.metrics().slow_applies.inc();
            self.0.listener.slow.read_txn(took, &request, &answer);
        }
        answer
    }

    async fn read_txn_now(
        &self,
        caller: &Caller,
        request: &Arc<TxnRequest>,
        allowance: &mut impl OwnedAllowance,
    ) -> Result<TxnResponse, ReadError> {
        self.0.listener.metrics.txns.inc();
        if !is_serializable(request) {
            self.barrier().await?;
        }
        let view = self.0.store.view();
        view.permit_txn(caller, request)?;
        let request = Arc::clone(request);
        let _reading = InProgress::new(&self.metrics().long_reads);
        off_worker_within(allowance, move |allowance| view.txn(&request, allowance)).await
    }

    /// Returns once everything that was acknowledged before the call is applied here.
    pub async fn barrier(&self) -> Result<(), ReadError> {
        let passed = tokio::time::timeout(self.0.config.request_timeout, self.0.node.read_barrier());
        let result = match passed.await {
            Ok(result) => result.map_err(ReadError::from),
            Err(_) => {
                self.0.listener.metrics.read_barriers_slow.inc();
                Err(ReadError::TimedOut)
            }
        };
        if result.is_err() {
            self.0.listener.metrics.read_barriers_failed.inc();
        }
        result
    }

    /// Returns the newest state applied here, which may be behind what the cluster has acknowledged.
    pub fn view(&self) -> View {
        self.0.store.view()
    }
}

/// Returns true if any member may answer the transaction without a read barrier. Unlike etcd, a transaction that only
/// compares is linearizable.
fn is_serializable(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure).peekable();
    ops.peek().is_some() && ops.all(|op| matches!(&op.request, Some(Request::RequestRange(r)) if r.serializable))
}

/// Runs a read on a blocking thread. Use it where the duration depends on the amount of data.
pub(crate) async fn off_worker<T: Send + 'static, E: Send + 'static>(
    read: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Result<T, ReadError>
where
    ReadError: From<E>,
{
    match tokio::task::spawn_blocking(read).await {
        Ok(result) => Ok(result?),
        Err(lost) => Err(StoreFailure::from(std::io::Error::other(lost)).into()),
    }
}

/// Like [`off_worker`], for a read with an allowance.
pub(crate) async fn off_worker_within<T: Send + 'static>(
    allowance: &mut impl OwnedAllowance,
    read: impl FnOnce(&mut dyn Allowance) -> Result<T, RangeError> + Send + 'static,
) -> Result<T, ReadError> {
    let mut moved = std::mem::take(allowance);
    let (result, returned) = off_worker(move || Ok::<_, RangeError>((read(&mut moved), moved))).await?;
    *allowance = returned;
    Ok(result?)
}

/// Returns true if the transaction cannot change anything: all its operations are plain ranges (etcd txn.go).
pub fn is_read_only(request: &TxnRequest) -> bool {
    let mut ops = request.success.iter().chain(&request.failure);
    ops.all(|op| matches!(op.request, Some(Request::RequestRange(_))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use taffrail_proto::etcdserverpb::{PutRequest, RequestOp};

    fn range(serializable: bool) -> RequestOp {
        RequestOp::from(RangeRequest {
            serializable,
            ..Default::default()
        })
    }

    #[test]
    fn a_nested_transaction_is_never_read_only() {
        let nested = RequestOp::from(TxnRequest::default());
        assert!(!is_read_only(&TxnRequest::new(vec![nested], vec![])));
    }

    #[test]
    fn a_put_in_either_branch_makes_a_write() {
        let put = RequestOp::from(PutRequest::default());
        assert!(!is_read_only(&TxnRequest::new(vec![range(false)], vec![put])));
    }

    #[test]
    fn one_linearizable_range_makes_the_transaction_linearizable() {
        assert!(is_serializable(&TxnRequest::new(vec![range(true)], vec![])));
        assert!(!is_serializable(&TxnRequest::new(
            vec![range(true), range(false)],
            vec![]
        )));
        assert!(!is_serializable(&TxnRequest::default()));
    }
}
