//! Waits for conditions.

use std::time::{Duration, Instant};

/// Long enough for every operation of the operator on a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(420);
/// Many tests poll the API server at the same time, on a small machine.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Polls until `probe` returns a value. Panics after [`TIMEOUT`] with a message that says what it waited for.
pub async fn until<T>(what: &str, probe: impl AsyncFnMut() -> Option<T>) -> T {
    until_within(what, TIMEOUT, probe).await
}

pub async fn until_within<T>(what: &str, timeout: Duration, probe: impl AsyncFnMut() -> Option<T>) -> T {
    let value = try_until(timeout, probe).await;
    value.unwrap_or_else(|| panic!("timed out after {} s while waiting until {what}", timeout.as_secs()))
}

/// Returns None after the timeout.
pub(crate) async fn try_until<T>(timeout: Duration, mut probe: impl AsyncFnMut() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    loop {
        let value = probe().await;
        if value.is_some() || start.elapsed() >= timeout {
            return value;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Panics as soon as the condition is false, until `duration` has passed.
pub async fn throughout(what: &str, duration: Duration, mut condition: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while start.elapsed() < duration {
        let seconds = start.elapsed().as_secs_f64();
        assert!(
            condition().await,
            "after {seconds:.1} s it was no longer true that {what}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
