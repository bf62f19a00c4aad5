//! Validates certificate chains by the rules of Go's crypto/x509, which decide whom etcd admits.
//!
//! Input: DER bytes, the time and the signature algorithms. Output: the leaf certificate, or a [`Refusal`]. Invariants:
//! the trust anchor is checked like the other certificates of the chain, the work for one chain is bounded, and there is
//! no I/O. The entry point is [`verify`]. `e2e/member/tests/chains` compares it with etcd and feeds it mutated certificates.

mod anchors;
mod certificate;
mod chain;
mod constraints;
mod der;
mod extensions;
mod names;
mod policies;
mod refusal;

pub use anchors::{Anchors, without_trust_settings};
pub use certificate::Certificate;
pub use chain::{Requirements, verify};
pub use extensions::Usage;
pub use refusal::{Cause, Malformed, Refusal};
