//! Why a chain is refused. Messages begin with Go's text, which people search for, and end with the remedy.

use jiff::civil::DateTime;

use crate::Usage;

const QUOTED_CHARS_MAX: usize = 128;
const UNKNOWN: &str = "certificate signed by unknown authority";
const OUT_OF_DATE: &str = "certificate has expired or is not yet valid";

/// Escapes and shortens text from a certificate for the log.
pub(crate) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(QUOTED_CHARS_MAX).collect::<String>())
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("malformed certificate: {0}")]
pub struct Malformed(pub(crate) String);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("x509: {cause} (certificate {certificate})")]
pub struct Refusal {
    /// Names the certificate that is at fault.
    pub certificate: String,
    pub cause: Cause,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    #[error("{0}; issue it again")]
    Malformed(Malformed),
    #[error("{UNKNOWN}: add its issuer {0} to the trusted CA file, or send the missing intermediate certificate")]
    UnknownIssuer(String),
    #[error("{UNKNOWN}: the signature does not match the key of {0}; check whether that CA was replaced")]
    BadSignature(String),
    #[error(
        "{UNKNOWN}: the signature algorithm or the issuer's key is not supported; sign with SHA-256 or stronger, and with P-256, P-384, Ed25519 or RSA of 2048 to 8192 bits"
    )]
    UnsupportedAlgorithm,
    #[error("{UNKNOWN}: the issuer is not a CA; use one with basicConstraints CA:TRUE")]
    NotCa,
    #[error("{UNKNOWN}: the CA may not sign certificates; issue it again with the key usage keyCertSign")]
    NoCertSign,
    #[error(
        "{UNKNOWN}: OpenSSL trust settings in the trusted CA file reject it for {0}; use another CA or change them"
    )]
    Rejected(Usage),
    #[error("{OUT_OF_DATE}: it has expired at {0}Z; renew it")]
    Expired(DateTime),
    #[error("{OUT_OF_DATE}: it is not yet valid, only from {0}Z; check the clocks")]
    NotYetValid(DateTime),
    #[error("unhandled critical extension {0}; issue the certificate again without marking it critical")]
    UnhandledExtension(String),
    #[error(
        "too many intermediates for path length constraint: the CA allows {0}; shorten the chain or raise its pathlen"
    )]
    PathTooLong(u64),
    #[error("certificate specifies an incompatible key usage: issue it again with the extended key usage {0}")]
    WrongUsage(Usage),
    #[error(
        "a root or intermediate certificate is not authorized to sign for this name: its name constraints do not allow {0}; remove the name or use another CA"
    )]
    NameNotAllowed(String),
    #[error("no valid chains built: invalid policies; issue the certificate with a policy that all its CAs allow")]
    InvalidPolicies,
    #[error("signature check attempts limit reached while verifying certificate chain; send fewer intermediates")]
    TooManySignatures,
    #[error("too many names to compare with name constraints; use fewer of either")]
    TooManyNames,
}
