//! Detects requests that block an async worker.
//!
//! A worker polls one future until it waits. If a poll takes longer than a few milliseconds, it delays all other
//! requests of that worker, so such work belongs on a blocking thread.

use std::cell::Cell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use taffrail_api::Metrics;
use taffrail_member::LogRateLimit;
use tokio::runtime::{Handle, RuntimeFlavor};

/// Longer than any request should be polled, even without compiler optimizations.
const LONG_POLL: Duration = Duration::from_millis(10);

#[derive(Clone)]
pub(super) struct PollTimer {
    metrics: Arc<Metrics>,
    reported: Arc<LogRateLimit>,
}

impl PollTimer {
    pub fn new(metrics: Arc<Metrics>) -> Self {
        PollTimer {
            metrics,
            reported: Arc::default(),
        }
    }

    /// Runs a future and measures the time of each poll.
    pub fn time<F: Future + Unpin>(self, work: F) -> Timed<F> {
        Timed { timer: self, work }
    }

    fn record(&self, held: Duration) {
        if held < LONG_POLL {
            return;
        }
        self.metrics.long_polls.inc();
        if self.reported.is_due() {
            tracing::warn!(?held, "a request blocked an async worker and delayed other requests");
        }
    }
}

/// Not an `async fn`, which would take the space of the future twice, for every connection and every request.
pub(super) struct Timed<F> {
    timer: PollTimer,
    work: F,
}

impl<F: Future + Unpin> Future for Timed<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let before = NOT_COUNTED.replace(Duration::ZERO);
        let started = now();
        let polled = Pin::new(&mut self.work).poll(cx);
        let took = now().saturating_sub(started);
        self.timer.record(took.saturating_sub(NOT_COUNTED.get()));
        NOT_COUNTED.set(before + took);
        polled
    }
}

thread_local! {
    /// Time of the current poll that does not count: another thread had taken over the worker's tasks, or a future
    /// within this one was polled, which is measured by itself.
    static NOT_COUNTED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Runs work of several milliseconds in the middle of a poll. Another thread takes over the other tasks of this worker.
pub(super) fn run_blocking(work: &mut dyn FnMut()) {
    let workers = Handle::try_current().map(|runtime| runtime.runtime_flavor());
    if !matches!(workers, Ok(RuntimeFlavor::MultiThread)) {
        return work();
    }
    let started = now();
    tokio::task::block_in_place(work);
    NOT_COUNTED.set(NOT_COUNTED.get() + now().saturating_sub(started));
}

/// Uses the CPU time of the thread in debug builds, so that a busy machine does not cause false reports in tests.
/// Release builds use the monotonic clock, which is cheaper to read.
fn now() -> Duration {
    let clock = if cfg!(debug_assertions) {
        rustix::time::ClockId::ThreadCPUTime
    } else {
        rustix::time::ClockId::Monotonic
    };
    let time = rustix::time::clock_gettime(clock);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
