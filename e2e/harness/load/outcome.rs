//! Decides from an error whether the request was applied.

use tonic::{Code, Status};

use crate::history::Outcome;

/// Codes that etcd returns before it proposes anything, or when applying the entry has changed nothing.
const NOT_APPLIED: [Code; 8] = [
    Code::InvalidArgument,
    Code::NotFound,
    Code::AlreadyExists,
    Code::FailedPrecondition,
    Code::OutOfRange,
    Code::ResourceExhausted,
    Code::PermissionDenied,
    Code::Unimplemented,
];

pub fn of(status: &Status) -> Outcome {
    let text = format!("{:?}: {}", status.code(), status.message());
    if NOT_APPLIED.contains(&status.code()) {
        Outcome::Refused(text)
    } else {
        Outcome::Unknown(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_refusals_are_certainly_not_applied() {
        assert!(matches!(of(&Status::out_of_range("compacted")), Outcome::Refused(_)));
        for code in [Code::Unavailable, Code::DeadlineExceeded, Code::Unknown, Code::Internal] {
            assert!(matches!(of(&Status::new(code, "x")), Outcome::Unknown(_)));
        }
    }
}
