//! Writes: admission control, proposal, response.

use std::sync::Arc;
use std::time::Duration;

use taffrail_proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse,
    PutRequest, PutResponse, TxnRequest, TxnResponse,
};
use taffrail_store::{Allowance, Caller, Response, UnreadTxn};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;

use crate::entry::{self, LogRequest};
use crate::maintenance::quota;
use crate::metrics::InProgress;
use crate::{Member, OwnedAllowance, ReadError, Timeout, WriteError, read};

/// How long a write waits if this member is far behind with applying entries.
const APPLY_LAG_WAIT_MAX: Duration = Duration::from_secs(1);
/// Applied transactions whose long ranges are read at the same time. Each keeps a core busy.
const TXN_READS_MAX: usize = 2;

/// Limits the total size of proposals in flight, and the reads that complete their answers.
pub(crate) struct Admission {
    inflight_bytes: Arc<Semaphore>,
    txn_reads: Arc<Semaphore>,
}

impl Admission {
    pub fn new(inflight_bytes_max: usize) -> Self {
        Admission {
            inflight_bytes: Arc::new(Semaphore::new(inflight_bytes_max)),
            txn_reads: Arc::new(Semaphore::new(TXN_READS_MAX)),
        }
    }

    fn admit(&self, bytes: usize) -> Result<OwnedSemaphorePermit, WriteError> {
        let bytes = u32::try_from(bytes).map_err(|_| WriteError::TooManyRequests)?;
        Arc::clone(&self.inflight_bytes)
            .try_acquire_many_owned(bytes)
            .map_err(|_| WriteError::TooManyRequests)
    }
}

/// Unwraps the response variant that belongs to the operation.
macro_rules! expect_answer {
    ($response:expr, $kind:ident) => {
        match $response {
            Response::$kind(answer) => Ok(answer),
            _ => Err(WriteError::Unexpected),
        }
    };
}
pub(crate) use expect_answer;

impl Member {
    pub async fn put(&self, caller: &Caller, put: PutRequest) -> Result<PutResponse, WriteError> {
        self.check_quota(quota::put_cost(&put)).await?;
        expect_answer!(self.propose(caller, put).await?, Put)
    }

    pub async fn delete_range(
        &self,
        caller: &Caller,
        delete: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, WriteError> {
        expect_answer!(self.propose(caller, delete).await?, DeleteRange)
    }

    /// Runs a transaction. A read-only transaction does not go through the log.
    pub async fn txn(
        &self,
        caller: &Caller,
        txn: TxnRequest,
        allowance: &mut impl OwnedAllowance,
    ) -> Result<TxnResponse, TxnError> {
        if read::is_read_only(&txn) {
            return Ok(self.read_txn(caller, Arc::new(txn), allowance).await?);
        }
        self.check_quota(quota::txn_cost(&txn)).await?;
        match self.propose(caller, txn).await? {
            // Boxed, so that the many other transactions that wait stay small.
            Response::UnreadTxn(unread) => Box::pin(self.read_ranges(unread, allowance)).await,
            response => Ok(expect_answer!(response, Txn)?),
        }
    }

    /// Reads the ranges of an applied transaction. It keeps an old state while it waits, so it must not wait for long.
    /// The error is a timeout, which tells clients that the transaction may have been applied.
    async fn read_ranges(
        &self,
        unread: Box<UnreadTxn>,
        allowance: &mut impl OwnedAllowance,
    ) -> Result<TxnResponse, TxnError> {
        let turn = Arc::clone(&self.0.admission.txn_reads).acquire_owned();
        let turn = tokio::time::timeout(self.0.config.request_timeout, turn).await;
        let turn = turn.map_err(|_| WriteError::TimedOut(Timeout::Unexplained))?;
        let _reading = InProgress::new(&self.metrics().long_reads);
        let read = move |allowance: &mut dyn Allowance| {
            let _turn = turn;
            unread.read(allowance)
        };
        Ok(read::off_worker_within(allowance, read).await?)
    }

    /// Raises the compaction floor. With `physical`, returns only after the disk space has been reclaimed.
    pub async fn compact(
        &self,
        caller: &Caller,
        compaction: CompactionRequest,
    ) -> Result<CompactionResponse, WriteError> {
        let physical = compaction.physical;
        let answer = expect_answer!(self.propose(caller, compaction).await?, Compaction)?;
        if physical {
            self.reclaim().await;
        }
        Ok(answer)
    }

    pub async fn alarm(&self, caller: &Caller, alarm: AlarmRequest) -> Result<AlarmResponse, WriteError> {
        expect_answer!(self.propose(caller, alarm).await?, Alarm)
    }

    /// Proposes one entry and waits until it is applied on this member.
    pub(crate) fn propose<'a, R: LogRequest>(
        &'a self,
        caller: &Caller,
        request: R,
    ) -> impl Future<Output = Result<Response, WriteError>> + Send + use<'a, R> {
        // Encode before the first await: thousands of requests may wait at the same time, and each then holds only its
        // entry.
        let id = self.0.ids.next();
        let entry = entry::encode(id, caller, &request);
        async move {
            self.wait_for_apply().await?;
            let _permit = self.admit(entry.len())?;
            let started = Instant::now();
            let answer = tokio::time::timeout(self.0.config.request_timeout, self.0.node.propose(id, entry)).await;
            let success = matches!(answer, Ok(Ok(Ok(_))));
            self.metrics()
                .request_finished(R::OPERATION, success, started.elapsed());
            Ok(answer.map_err(|_| WriteError::TimedOut(self.timeout_since(started)))???)
        }
    }

    /// Proposes one entry as the leader. A decision based on this leader's clock must not reach the log through the
    /// next leader, which may have newer information. So this neither waits for a leader nor retries.
    pub(crate) async fn propose_as_leader<R: LogRequest>(&self, request: &R) -> Result<Response, WriteError> {
        let entry = entry::encode(self.0.ids.next(), &self.internal_caller(), request);
        let proposed = self.0.node.propose_as_leader(entry);
        let answer = tokio::time::timeout(self.0.config.request_timeout, proposed).await;
        Ok(answer.map_err(|_| WriteError::TimedOut(Timeout::Unexplained))???)
    }

    /// Waits a moment if applying is far behind; etcd rejects such writes at once.
    async fn wait_for_apply(&self) -> Result<(), WriteError> {
        let progress = self.0.node.progress();
        let lag_limit = progress
            .committed_index
            .saturating_sub(self.0.config.limits.apply_lag_entries_max);
        if progress.applied_index >= lag_limit {
            return Ok(());
        }
        let caught_up = tokio::time::timeout(APPLY_LAG_WAIT_MAX, self.0.node.wait_applied(lag_limit)).await;
        caught_up.map_err(|_| WriteError::TooManyRequests)
    }

    fn admit(&self, bytes: usize) -> Result<OwnedSemaphorePermit, WriteError> {
        let limits = &self.0.config.limits;
        if bytes > limits.request_bytes_max {
            return Err(WriteError::TooLarge {
                bytes,
                max: limits.request_bytes_max,
            });
        }
        self.0.admission.admit(bytes)
    }
}

/// A transaction runs as a read or as a write, and fails with the error of either.
#[derive(Debug, thiserror::Error)]
pub enum TxnError {
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_in_flight_are_limited_and_released() {
        let admission = Admission::new(10);
        let first = admission.admit(8).expect("8 of 10");
        assert!(matches!(admission.admit(3), Err(WriteError::TooManyRequests)));
        drop(first);
        assert!(admission.admit(10).is_ok());
    }
}
