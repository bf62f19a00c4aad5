//! Exponential backoff with jitter after errors. A success resets it.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use crate::names::ClusterKey;

const FIRST: Duration = Duration::from_secs(1);
const LONGEST: Duration = Duration::from_secs(300);
/// Doubling 1 s this often exceeds the maximum.
const DOUBLINGS_MAX: u32 = 9;

/// Consecutive errors per object, by namespace and name.
#[derive(Clone, Default)]
pub struct Backoff(Arc<Mutex<HashMap<ClusterKey, u32>>>);

impl Backoff {
    /// Counts an error, and returns the delay. `chance` selects the jitter of up to 20 % in either direction.
    pub fn failed(&self, key: &ClusterKey, chance: u8) -> Duration {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let count = counts.entry(key.clone()).or_default();
        let pause = (FIRST * (1 << (*count).min(DOUBLINGS_MAX))).min(LONGEST);
        *count = count.saturating_add(1);
        pause.mul_f64(0.8 + 0.4 * f64::from(chance) / 255.0)
    }

    pub fn succeeded(&self, key: &ClusterKey) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).remove(key);
    }

    /// Removes the entries of deleted objects.
    pub fn retain(&self, exists: impl Fn(&ClusterKey) -> bool) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        counts.retain(|key, _| exists(key));
    }
}

/// Returns a random byte. Without a source of randomness returns 128, which only removes the jitter.
pub fn chance() -> u8 {
    let mut byte = [128];
    let _ = getrandom::fill(&mut byte);
    byte[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> ClusterKey {
        ("ns".into(), name.into())
    }

    #[test]
    fn backoff_grows_to_a_limit_and_resets_after_a_success() {
        let backoff = Backoff::default();
        let waits: Vec<_> = (0..12).map(|_| backoff.failed(&key("a"), 128).as_secs()).collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300, 300]);
        assert_eq!(
            backoff.failed(&key("b"), 128).as_secs(),
            1,
            "errors are counted per object"
        );
        backoff.succeeded(&key("a"));
        assert_eq!(backoff.failed(&key("a"), 128).as_secs(), 1);
        backoff.retain(|one| *one == key("a"));
        assert_eq!(backoff.0.lock().unwrap().len(), 1);
    }

    #[test]
    fn backoff_has_bounded_jitter() {
        let backoff = Backoff::default();
        assert_eq!(backoff.failed(&key("a"), 0), FIRST.mul_f64(0.8));
        assert_eq!(backoff.failed(&key("b"), 255), FIRST.mul_f64(1.2));
    }
}
