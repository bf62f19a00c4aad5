//! Waiting for conditions.

use std::time::{Duration, Instant};

const POLL: Duration = Duration::from_millis(10);
/// Long enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// What a poll returns: `true` or a value once the condition holds.
pub trait Condition {
    type Output;
    fn met(self) -> Option<Self::Output>;
}

impl Condition for bool {
    type Output = ();
    fn met(self) -> Option<()> {
        self.then_some(())
    }
}

impl<T> Condition for Option<T> {
    type Output = T;
    fn met(self) -> Option<T> {
        self
    }
}

/// Polls until the condition holds. Panics after [`TIMEOUT`], naming `what` was waited for.
pub async fn until<C: Condition>(what: &str, poll: impl AsyncFnMut() -> C) -> C::Output {
    until_within(what, TIMEOUT, poll).await
}

pub async fn until_within<C: Condition>(what: &str, timeout: Duration, mut poll: impl AsyncFnMut() -> C) -> C::Output {
    let start = Instant::now();
    loop {
        if let Some(output) = poll().await.met() {
            return output;
        }
        assert!(
            start.elapsed() < timeout,
            "timed out after {timeout:?} waiting for {what}"
        );
        tokio::time::sleep(POLL).await;
    }
}

/// Awaits `future`. Panics after [`TIMEOUT`], naming `what` was waited for.
pub async fn timeout<T>(what: &str, future: impl Future<Output = T>) -> T {
    timeout_within(what, TIMEOUT, future).await
}

pub async fn timeout_within<T>(what: &str, limit: Duration, future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(limit, future).await;
    result.unwrap_or_else(|_| panic!("timed out after {limit:?} waiting for {what}"))
}
