//! Logs slow unary calls with their requests (etcd v3rpc/interceptor.go).
//!
//! The key-value service stores a note in a thread-local when a request was slow, and the poller of the call takes it
//! from there. Notes contain no values or passwords. At most one call per second is logged; at level debug every call
//! is.

use std::cell::Cell;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use prost::Message;
use taffrail_member::{LogRateLimit, request_text};
use taffrail_proto::etcdserverpb as pb;

use crate::methods::Method;
use crate::timestamp;

/// Writes one log message. A macro, because `tracing` needs the level at compile time.
macro_rules! log_call {
    ($level:ident, $method:expr, $spent:expr, $remote:expr, $note:expr) => {{
        let note = $note.map_or_else(Note::unknown, |note| *note);
        let started = SystemTime::now().checked_sub($spent).unwrap_or(UNIX_EPOCH);
        let started = started.duration_since(UNIX_EPOCH).unwrap_or_default();
        tracing::$level!(
            "start time" = timestamp(started.as_micros()),
            "time spent" = format!("{:?}", $spent),
            remote = $remote,
            "response type" = $method.path(),
            "request count" = note.request_count,
            "request size" = note.request_bytes,
            "response count" = note.response_count,
            "response size" = note.response_bytes,
            "request content" = note.content,
            "request stats"
        );
    }};
}
/// For larger requests only the size is logged.
const KEPT_BYTES_MAX: usize = 4096;

thread_local! {
    static NOTE: Cell<Option<Box<Note>>> = const { Cell::new(None) };
}

/// Details of a request and its response. A count or size of -1 means unknown.
struct Note {
    request_count: i64,
    request_bytes: i64,
    response_count: i64,
    response_bytes: i64,
    content: String,
}

/// A request of the key-value service whose details can be logged.
pub(crate) trait RequestNote: Message + Clone {
    type Answer: Message;
    fn text(&self) -> String;
    /// Returns the counts of operations in the request and of keys in the response.
    fn counts(&self, answer: Option<&Self::Answer>) -> (i64, i64);
}

pub(crate) struct SlowCallLog {
    expected: Duration,
    rate_limit: LogRateLimit,
}

/// A request in progress.
pub(crate) struct TimedRequest<A> {
    /// Boxed, because it is part of the future of every request.
    request: Option<Box<A>>,
    request_bytes: usize,
    started: Instant,
    expected: Duration,
}

impl SlowCallLog {
    pub fn new(expected: Duration) -> Self {
        SlowCallLog {
            expected,
            rate_limit: LogRateLimit::default(),
        }
    }

    pub fn watch<A: RequestNote>(&self, request: &A) -> TimedRequest<A> {
        let request_bytes = request.encoded_len();
        TimedRequest {
            request: (request_bytes <= KEPT_BYTES_MAX).then(|| Box::new(request.clone())),
            request_bytes,
            started: Instant::now(),
            expected: self.expected,
        }
    }

    /// Logs a call if it was slow. Must be called on the thread that has just polled it to completion.
    pub fn call_ended(&self, method: Method, started: Instant, remote: &str) {
        let note = NOTE.take();
        let spent = started.elapsed();
        if tracing::enabled!(tracing::Level::DEBUG) {
            log_call!(debug, method, spent, remote, note);
        } else if spent > self.expected && self.rate_limit.is_due() {
            log_call!(warn, method, spent, remote, note);
        }
    }
}

impl Note {
    fn unknown() -> Self {
        Note {
            request_count: -1,
            request_bytes: -1,
            response_count: -1,
            response_bytes: -1,
            content: String::new(),
        }
    }
}

impl<A: RequestNote> TimedRequest<A> {
    /// Stores a note if the call will be logged.
    pub fn answered<E>(self, answer: &Result<A::Answer, E>) {
        self.answered_with(answer, 0);
    }

    /// Like [`Self::answered`], for a response that lacks `deferred_bytes` of rows.
    pub fn answered_with<E>(self, answer: &Result<A::Answer, E>, deferred_bytes: usize) {
        if self.started.elapsed() <= self.expected && !tracing::enabled!(tracing::Level::DEBUG) {
            return;
        }
        let answer = answer.as_ref().ok();
        let counts = self.request.as_ref().map(|request| request.counts(answer));
        let (request_count, response_count) = counts.unwrap_or((-1, -1));
        NOTE.set(Some(Box::new(Note {
            request_count,
            request_bytes: self.request_bytes as i64,
            response_count,
            response_bytes: answer.map_or(0, |answer| (answer.encoded_len() + deferred_bytes) as i64),
            content: self.request.as_ref().map_or(String::new(), |request| request.text()),
        })));
    }
}

/// Implements [`RequestNote`] with the text and the counts of a request.
macro_rules! request_notes {
    ($($request:ident -> $answer:ident, $text:ident, |$this:ident, $found:ident| $counts:expr;)*) => {
        $(impl RequestNote for pb::$request {
            type Answer = pb::$answer;

            fn text(&self) -> String {
                request_text::$text(self)
            }

            fn counts(&self, answer: Option<&pb::$answer>) -> (i64, i64) {
                let ($this, $found) = (self, answer);
                $counts
            }
        })*
    };
}

request_notes! {
    RangeRequest -> RangeResponse, range, |_this, answer| (0, answer.map_or(0, |answer| answer.count));
    PutRequest -> PutResponse, put, |_this, _answer| (1, 0);
    DeleteRangeRequest -> DeleteRangeResponse, delete_range, |_this, answer| (0, answer.map_or(0, |answer| answer.deleted));
    TxnRequest -> TxnResponse, txn, |txn, answer| {
        let ran = answer.map(|answer| if answer.succeeded { &txn.success } else { &txn.failure });
        (ran.map_or(0, |ops| ops.len() as i64), 0)
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(value_bytes: usize) -> pb::PutRequest {
        pb::PutRequest::new("k", vec![b'x'; value_bytes])
    }

    fn noted(expected: Duration, request: &pb::PutRequest) -> Option<Box<Note>> {
        let watched = SlowCallLog::new(expected).watch(request);
        watched.answered(&Ok::<_, ()>(pb::PutResponse::default()));
        NOTE.take()
    }

    #[test]
    fn only_a_slow_request_leaves_a_note() {
        assert!(noted(Duration::MAX, &put(3)).is_none());
        let note = noted(Duration::ZERO, &put(3)).expect("everything takes longer than nothing");
        assert_eq!(
            (note.request_count, note.content.as_str()),
            (1, r#"key:"k" value_size:3"#)
        );
    }

    #[test]
    fn only_the_size_of_a_large_request_is_logged() {
        let note = noted(Duration::ZERO, &put(KEPT_BYTES_MAX)).expect("slow");
        assert!(note.content.is_empty() && note.request_bytes > KEPT_BYTES_MAX as i64);
    }
}
