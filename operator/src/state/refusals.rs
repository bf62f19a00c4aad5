//! Remembers why the last step of each cluster was rejected, so that the status can show it until a step succeeds.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::error::Error;
use crate::names::ClusterKey;
use crate::problem::Problem;

/// At most one per cluster. Removed together with the cluster.
#[derive(Clone, Default)]
pub struct Refusals(Arc<Mutex<BTreeMap<ClusterKey, Problem>>>);

impl Refusals {
    /// Records the result of a step. Temporary errors are not stored.
    pub fn note(&self, key: ClusterKey, failed: Option<&Error>) {
        self.set(key, failed.and_then(Error::refusal));
    }

    pub fn set(&self, key: ClusterKey, problem: Option<Problem>) {
        match problem {
            Some(problem) => drop(self.all().insert(key, problem)),
            None => self.forget(&key),
        }
    }

    pub fn of(&self, key: &ClusterKey) -> Option<Problem> {
        self.all().get(key).cloned()
    }

    pub fn forget(&self, key: &ClusterKey) {
        self.all().remove(key);
    }

    fn all(&self) -> MutexGuard<'_, BTreeMap<ClusterKey, Problem>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answered(code: u16, message: &str) -> Error {
        Error::Kubernetes(kube::Error::Api(Box::new(
            kube::core::Status::failure(message, "Forbidden").with_code(code),
        )))
    }

    #[test]
    fn rejected_step_is_reported_until_a_step_succeeds() {
        let (refusals, key) = (Refusals::default(), ("ns".to_owned(), "a".to_owned()));
        refusals.note(key.clone(), Some(&answered(403, "exceeded quota: few")));
        let rejection = refusals.of(&key).unwrap();
        assert!(rejection.reason == "RequestRejected" && rejection.message.contains("exceeded quota"));
        refusals.note(key.clone(), None);
        assert_eq!(refusals.of(&key), None);
    }

    #[test]
    fn transient_errors_are_not_rejections() {
        for passing in [
            answered(409, ""),
            answered(429, ""),
            answered(500, ""),
            Error::Gone("it".into()),
        ] {
            assert_eq!(passing.refusal(), None, "{passing}");
        }
        assert!(Error::NoOperatorImage.refusal().is_some());
    }
}
