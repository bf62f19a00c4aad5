//! Validates certificates with the same verifier that TLS connections use.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{VerifierBuilderError, WebPkiServerVerifier, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::CertifiedKey;
use rustls::{CertificateError, RootCertStore};

use super::facts::{certificates, of};
use super::{CertificateFacts, Pair};

/// Why a certificate is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("it contains no certificate")]
    NoCertificate,
    #[error("it is not valid PEM: {0}")]
    BrokenPem(String),
    #[error("the key cannot be read: {0}")]
    BrokenKey(String),
    #[error("the key does not belong to the certificate")]
    KeyDoesNotFit,
    #[error("ca.crt cannot be used: {0}")]
    Authorities(String),
    #[error("it expired at {0}")]
    Expired(Timestamp),
    #[error("it is not valid before {0}")]
    NotYetValid(Timestamp),
    #[error("it was not signed by a CA in ca.crt")]
    NotSigned,
    #[error("it is not valid for the name {0}")]
    NotForName(String),
    #[error("its extended key usage does not allow {0}")]
    NotForUse(&'static str),
    #[error("{0}")]
    Other(String),
}

/// What a certificate is used for.
pub enum CertificateUse {
    /// Presented by clients.
    Client,
    /// Presented by a server with these names.
    Server(Vec<String>),
}

/// Checks whether a peer that trusts `authorities` (PEM) would accept `pair` now, and returns the certificate's
/// contents. Returns the first flaw, in the order of how easily a person can understand it.
pub fn check(pair: &Pair, authorities: &str, what: &CertificateUse, now: Timestamp) -> Result<CertificateFacts, Flaw> {
    let chain = certificates(&pair.certificate)?;
    let read = of(&chain[0])?;
    key_fits(pair, &chain)?;
    in_time(&read, now)?;
    let roots = roots(authorities)?;
    match what {
        CertificateUse::Client => verify_client(roots, &chain, now)?,
        CertificateUse::Server(names) => verify_server(roots, &chain, names, now)?,
    }
    Ok(read)
}

/// Returns whether the certificate is valid now under one of the CAs, for a client or for a server of any name.
pub fn is_trusted(certificate: &str, authorities: &str, now: Timestamp) -> bool {
    let (Ok(chain), Ok(roots)) = (certificates(certificate), roots(authorities)) else {
        return false;
    };
    let algorithms = provider().signature_verification_algorithms.all;
    let as_server = ParsedCertificate::try_from(&chain[0])
        .and_then(|leaf| verify_server_cert_signed_by_trust_anchor(&leaf, &roots, &chain[1..], unix(now), algorithms));
    as_server.is_ok() || verify_client(roots, &chain, now).is_ok()
}

fn key_fits(pair: &Pair, chain: &[CertificateDer<'static>]) -> Result<(), Flaw> {
    let key = PrivateKeyDer::from_pem_slice(pair.key.as_bytes()).map_err(|error| Flaw::BrokenKey(error.to_string()))?;
    let signer = ring::sign::any_supported_type(&key).map_err(|error| Flaw::BrokenKey(error.to_string()))?;
    CertifiedKey::new(chain.to_vec(), signer)
        .keys_match()
        .map_err(|_| Flaw::KeyDoesNotFit)
}

fn in_time(read: &CertificateFacts, now: Timestamp) -> Result<(), Flaw> {
    if now >= read.not_after {
        return Err(Flaw::Expired(read.not_after));
    }
    if now < read.not_before {
        return Err(Flaw::NotYetValid(read.not_before));
    }
    Ok(())
}

fn roots(authorities: &str) -> Result<Arc<RootCertStore>, Flaw> {
    let mut roots = RootCertStore::empty();
    for der in certificates(authorities).map_err(|flaw| Flaw::Authorities(flaw.to_string()))? {
        roots.add(der).map_err(|error| Flaw::Authorities(error.to_string()))?;
    }
    Ok(Arc::new(roots))
}

fn verify_client(roots: Arc<RootCertStore>, chain: &[CertificateDer<'_>], now: Timestamp) -> Result<(), Flaw> {
    let verifier = WebPkiClientVerifier::builder_with_provider(roots, provider())
        .build()
        .map_err(invalid_authorities)?;
    let verified = verifier.verify_client_cert(&chain[0], &chain[1..], unix(now));
    verified.map(drop).map_err(|error| flaw(error, "", "clientAuth"))
}

fn verify_server(
    roots: Arc<RootCertStore>,
    chain: &[CertificateDer<'_>],
    names: &[String],
    now: Timestamp,
) -> Result<(), Flaw> {
    let verifier = WebPkiServerVerifier::builder_with_provider(roots, provider())
        .build()
        .map_err(|error: VerifierBuilderError| Flaw::Authorities(error.to_string()))?;
    for name in names {
        let host = ServerName::try_from(name.as_str()).map_err(|_| Flaw::NotForName(name.clone()))?;
        verifier
            .verify_server_cert(&chain[0], &chain[1..], &host, &[], unix(now))
            .map_err(|error| flaw(error, name, "serverAuth"))?;
    }
    Ok(())
}

fn flaw(error: rustls::Error, name: &str, usage: &'static str) -> Flaw {
    let rustls::Error::InvalidCertificate(why) = error else {
        return Flaw::Other(error.to_string());
    };
    match why {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => Flaw::NotSigned,
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            Flaw::NotForName(name.into())
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => Flaw::NotForUse(usage),
        other => Flaw::Other(other.to_string()),
    }
}

fn invalid_authorities(error: rustls::server::VerifierBuilderError) -> Flaw {
    Flaw::Authorities(error.to_string())
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

fn unix(now: Timestamp) -> UnixTime {
    UnixTime::since_unix_epoch(Duration::from_secs(u64::try_from(now.as_second()).unwrap_or(0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DAY, at};
    use crate::{Leaf, create_authority, issue};

    const LIFE: Duration = Duration::from_secs(90 * 86_400);

    fn server(names: &[&str]) -> CertificateUse {
        CertificateUse::Server(names.iter().map(|&name| name.into()).collect())
    }

    #[test]
    fn every_certificate_problem_is_reported() {
        let authority = create_authority("a", at(0), LIFE * 2).unwrap();
        let other = create_authority("b", at(0), LIFE * 2).unwrap();
        let wild = Leaf::server("a", ["*.p.ns.svc", "127.0.0.1"].map(String::from), LIFE);
        let good = issue(&authority, &wild, at(0)).unwrap();
        let asks = issue(&authority, &Leaf::client("root", LIFE), at(0)).unwrap();
        let foreign = Pair {
            key: asks.key.clone(),
            ..good.clone()
        };
        let keyless = Pair {
            key: "?".into(),
            ..good.clone()
        };
        let member = server(&["a-0.p.ns.svc", "127.0.0.1"]);
        let named = Flaw::NotForName("a.b.p.ns.svc".into());
        let ca = &authority.certificate;
        let both = format!("{}{ca}", other.certificate);
        let table = [
            (&good, ca, &member, 0, Ok(())),
            (&good, &both, &member, 0, Ok(())),
            (&good, ca, &CertificateUse::Client, 0, Ok(())),
            (&asks, ca, &CertificateUse::Client, 0, Ok(())),
            (
                &asks,
                ca,
                &server(&["a-0.p.ns.svc"]),
                0,
                Err(Flaw::NotForUse("serverAuth")),
            ),
            (&good, ca, &server(&["a.b.p.ns.svc"]), 0, Err(named)),
            (&good, &other.certificate, &member, 0, Err(Flaw::NotSigned)),
            (&good, ca, &member, 90 * DAY, Err(Flaw::Expired(at(90 * DAY)))),
            (&good, ca, &member, -301, Err(Flaw::NotYetValid(at(-300)))),
            (&foreign, ca, &member, 0, Err(Flaw::KeyDoesNotFit)),
        ];
        for (row, (pair, authorities, what, seconds, expected)) in table.into_iter().enumerate() {
            let result = check(pair, authorities, what, at(seconds)).map(drop);
            // A certificate for clients alone has no names either: which is said first does not matter.
            let nameless = matches!(
                (&result, &expected),
                (Err(Flaw::NotForName(_)), Err(Flaw::NotForUse(_)))
            );
            assert!(result == expected || nameless, "row {row}: {result:?} {expected:?}");
        }
        let keyless = check(&keyless, ca, &member, at(0));
        assert!(matches!(keyless, Err(Flaw::BrokenKey(_))));
        assert!(matches!(check(&good, "", &member, at(0)), Err(Flaw::Authorities(_))));
    }
}
