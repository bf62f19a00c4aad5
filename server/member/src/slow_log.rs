//! Logs requests that take longer than expected (etcd txn/util.go).
//!
//! All slow requests are counted, but at most one per second is logged.

use std::sync::OnceLock;
use std::time::Duration;

use prost::Message;
use taffrail_proto::etcdserverpb::response_op::Response as OpResponse;
use taffrail_proto::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest, TxnResponse};
use taffrail_store::{ApplyResult, Response, RowSizes};

use crate::log_rate_limit::LogRateLimit;
use crate::{ReadError, request_text};

#[derive(Debug, Default)]
pub(crate) struct SlowApplyLog {
    expected: OnceLock<Duration>,
    rate_limit: LogRateLimit,
}

impl SlowApplyLog {
    /// Sets the threshold. Until then no request counts as slow.
    pub fn warn_above(&self, expected: Duration) {
        // The value is set only once, when the member starts.
        let _ = self.expected.set(expected);
    }

    pub fn is_slow(&self, took: Duration) -> bool {
        self.expected.get().is_some_and(|expected| took > *expected)
    }

    pub fn entry(&self, took: Duration, entry: &[u8], answer: &ApplyResult) {
        let response = || answer.as_ref().map_or(String::new(), size);
        self.log(took, "", || request_text::entry(entry), response, answer.as_ref().err());
    }

    pub fn range(
        &self,
        took: Duration,
        request: &RangeRequest,
        answer: &Result<RangeResponse, ReadError>,
        deferred: RowSizes,
    ) {
        let response = || {
            answer
                .as_ref()
                .map_or(String::new(), |answer| range_size(answer, deferred))
        };
        let request = || request_text::range(request);
        self.log(took, "read-only range ", request, response, answer.as_ref().err());
    }

    pub fn read_txn(&self, took: Duration, request: &TxnRequest, answer: &Result<TxnResponse, ReadError>) {
        let response = || answer.as_ref().map_or(String::new(), txn_size);
        let request = || request_text::txn(request);
        self.log(took, "read-only txn ", request, response, answer.as_ref().err());
    }

    fn log<E: std::fmt::Display>(
        &self,
        took: Duration,
        prefix: &str,
        request: impl FnOnce() -> String,
        response: impl FnOnce() -> String,
        error: Option<&E>,
    ) {
        if !self.rate_limit.is_due() {
            return;
        }
        tracing::warn!(
            took = format!("{took:?}"),
            expected_duration = format!("{:?}", self.expected.get().copied().unwrap_or_default()),
            prefix,
            request = request(),
            response = response(),
            error = error.map(tracing::field::display),
            "apply request took too long"
        );
    }
}

fn range_size(answer: &RangeResponse, deferred: RowSizes) -> String {
    format!(
        "range_response_count:{} size:{}",
        answer.kvs.len() + deferred.rows,
        answer.encoded_len() + deferred.encoded_bytes
    )
}

fn txn_size(answer: &TxnResponse) -> String {
    let count = |op: &OpResponse| match op {
        OpResponse::ResponseRange(range) => Some(format!("range_response_count:{}", range.kvs.len())),
        _ => None,
    };
    let ops = answer.responses.iter().filter_map(|op| op.response.as_ref());
    let counts: Vec<_> = ops.filter_map(count).collect();
    format!("responses:<{}> size:{}", counts.join(" "), answer.encoded_len())
}

fn size(answer: &Response) -> String {
    let bytes = match answer {
        Response::Put(answer) => answer.encoded_len(),
        Response::DeleteRange(answer) => answer.encoded_len(),
        Response::Txn(answer) => answer.encoded_len(),
        Response::Compaction(answer) => answer.encoded_len(),
        Response::LeaseGrant(answer) => answer.encoded_len(),
        Response::LeaseRevoke { answer, .. } => answer.encoded_len(),
        Response::Alarm(answer) => answer.encoded_len(),
        Response::Nothing
        | Response::UnreadTxn(_)
        | Response::LeaseCheckpoint
        | Response::Auth
        | Response::Authenticated { .. } => {
            return String::new();
        }
    };
    format!("size:{bytes}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_slow_before_the_threshold_is_set() {
        let slow = SlowApplyLog::default();
        assert!(!slow.is_slow(Duration::MAX));
        slow.warn_above(Duration::from_millis(100));
        assert!(!slow.is_slow(Duration::from_millis(100)));
        assert!(slow.is_slow(Duration::from_millis(101)));
    }
}
