//! Issues, reads, validates and rotates certificates. Knows nothing of Kubernetes; the time is passed in, keys are
//! random.
//!
//! Input: the stored state and the desired one. Output: the next state to store, or what is wrong with the stored one.
//! Invariant: a CA is removed from a bundle only after no certificate of it is in use, and a certificate is only
//! accepted if the verifier of a TLS connection would accept it.

mod authority;
pub mod bundle;
pub mod check;
pub mod facts;
mod leaf;
mod rotation;
mod stored;

use std::time::Duration;

use jiff::Timestamp;

pub use authority::{PkiError, create_authority, issue};
pub use check::{CertificateUse, Flaw, check, is_trusted};
pub use facts::{CertificateFacts, facts};
pub use leaf::{Leaf, is_issued_by, needs_renewal};
pub use rotation::{AuthorityRotation, advance, first_authority, patience};
pub use stored::{RotationStep, StoredAuthority};

/// A certificate, with intermediate certificates if there are any, and its key, both as PEM.
#[derive(Clone, PartialEq, Eq, Hash, Default)]
pub struct Pair {
    pub certificate: String,
    pub key: String,
}

/// Keys must never be logged.
impl std::fmt::Debug for Pair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pair").finish_non_exhaustive()
    }
}

/// New certificates are valid from this long before now, because clocks differ.
const BACKDATED: Duration = Duration::from_secs(300);

/// Returns the time at which two thirds of a validity period have passed.
pub(crate) fn two_thirds(from: Timestamp, until: Timestamp) -> Timestamp {
    let life = until.as_second().saturating_sub(from.as_second());
    Timestamp::from_second(from.as_second() + life / 3 * 2).unwrap_or(until)
}

#[cfg(test)]
pub(crate) mod testing {
    use jiff::Timestamp;

    pub const DAY: i64 = 24 * 3600;

    /// The given number of seconds after a fixed day in 2026.
    pub fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(1_790_000_000 + seconds).unwrap()
    }
}
