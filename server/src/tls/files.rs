//! Reads certificates, keys and trusted CA certificates from PEM files.

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, SignatureVerificationAlgorithm};
use rustls::sign::CertifiedKey;

use super::{certificate, text};
use crate::config::KeyPair;

pub(super) fn read(path: &Path) -> Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Returns at least one certificate.
pub(super) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let mut text = read(path)?;
    if let Some(plain) = without_trust(&text) {
        text = plain;
    }
    let found = CertificateDer::pem_slice_iter(&text).map(|found| found.map(only_certificate));
    let found: Result<Vec<_>, _> = found.collect();
    let found = found.with_context(|| format!("{} is not PEM", path.display()))?;
    ensure!(
        !found.is_empty(),
        "failed to find any PEM data of a certificate in {}",
        path.display()
    );
    Ok(found)
}

/// OpenSSL marks certificates of authorities for which it has written what they are trusted for.
fn without_trust(text: &[u8]) -> Option<Vec<u8>> {
    let text = str::from_utf8(text).ok()?;
    let marked = " TRUSTED CERTIFICATE-----";
    text.contains(marked)
        .then(|| text.replace(marked, " CERTIFICATE-----").into())
}

/// Removes what OpenSSL has appended.
fn only_certificate(der: CertificateDer<'static>) -> CertificateDer<'static> {
    let length = match &der[..] {
        [_, long @ 0x81..=0x84, rest @ ..] => {
            let digits = usize::from(long & 0x7f);
            let length = rest
                .iter()
                .take(digits)
                .fold(0, |sum, byte| sum << 8 | usize::from(*byte));
            2 + digits + length
        }
        [_, short, ..] => 2 + usize::from(*short),
        _ => 0,
    };
    match der.get(..length) {
        Some(certificate) => certificate.to_vec().into(),
        None => der,
    }
}

fn key(path: &Path) -> Result<PrivateKeyDer<'static>> {
    let key = PrivateKeyDer::from_pem_slice(&read(path)?);
    key.with_context(|| format!("failed to find any PEM data of a key in {}", path.display()))
}

/// Returns a certificate chain with its private key.
pub(super) fn certified(pair: &KeyPair, provider: &CryptoProvider) -> Result<Arc<CertifiedKey>> {
    let KeyPair { cert, key: key_file } = pair;
    let (chain, key) = (certificates(cert)?, key(key_file)?);
    let certified = with_key(chain, key, provider).map_err(|error| anyhow!(text::of_tls(&error)));
    let certified = certified.with_context(|| {
        let (cert, key) = (cert.display(), key_file.display());
        format!("the certificate {cert} and the key {key} cannot be used together")
    });
    Ok(Arc::new(certified?))
}

/// rustls would also refuse version 1, which is for the other side to judge.
fn with_key(
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
    provider: &CryptoProvider,
) -> Result<CertifiedKey, rustls::Error> {
    let certified = CertifiedKey::new(chain, provider.key_provider.load_private_key(key)?);
    let own = certificate::parse(certified.end_entity_cert()?).ok_or(rustls::CertificateError::BadEncoding)?;
    if certified
        .key
        .public_key()
        .is_some_and(|key| key.as_ref() != own.public_key().raw)
    {
        return Err(rustls::InconsistentKeys::KeyMismatch.into());
    }
    Ok(certified)
}

#[derive(Debug)]
pub(super) struct Authorities {
    pub roots: Arc<RootCertStore>,
    /// A CA may present its own certificate. Go accepts it as an end-entity certificate, webpki does not.
    themselves: HashSet<CertificateDer<'static>>,
}

impl Authorities {
    pub fn read(path: Option<&Path>) -> Result<Self> {
        let (certificates, whose) = match path {
            Some(path) => (certificates(path)?, path.display().to_string()),
            None => (system(), "the system's authorities".to_owned()),
        };
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            let added = roots.add(certificate.clone());
            ensure!(
                path.is_none() || added.is_ok(),
                "{whose} contains an invalid certificate: {added:?}"
            );
        }
        ensure!(!roots.is_empty(), "no certificate found in {whose}");
        Ok(Authorities {
            roots: Arc::new(roots),
            themselves: certificates.into_iter().collect(),
        })
    }

    pub fn has(&self, certificate: &CertificateDer<'_>) -> bool {
        self.themselves.contains(certificate)
    }

    /// Returns whether one of the authorities itself has signed a certificate. Those that may only sign some names do not
    /// count.
    pub fn have_signed(&self, certificate: &CertificateDer<'_>, by: &[&dyn SignatureVerificationAlgorithm]) -> bool {
        let Some(certificate) = certificate::parse(certificate) else {
            return false;
        };
        let (signed, signature) = (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
        let mut authorities = self.themselves.iter().filter_map(certificate::parse);
        authorities.any(|authority| {
            let key = &authority.public_key().subject_public_key.data;
            authority.subject().as_raw() == certificate.issuer().as_raw()
                && authority.validity().is_valid()
                && matches!(authority.name_constraints(), Ok(None))
                && by.iter().any(|by| by.verify_signature(key, signed, signature).is_ok())
        })
    }
}

fn system() -> Vec<CertificateDer<'static>> {
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "some of the system's authorities cannot be read");
    }
    found.certs
}

/// Reads the CA file. Errors name the flag it belongs to.
pub(super) fn trusted(path: Option<&Path>) -> Result<Arc<Authorities>> {
    Authorities::read(path)
        .context("cannot use the trusted CA file")
        .map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_own_certificate_may_have_version_1_but_needs_its_key() {
        let authority = crate::tls::testing::Authority::new();
        let (own, other) = (authority.issue("own", &["own"]), authority.issue("other", &["other"]));
        let old = authority.sign_version_1(&certificates(&own.cert).unwrap()[0]);
        let provider = rustls::crypto::ring::default_provider();
        let fits = |pair: &KeyPair| with_key(vec![old.clone()], key(&pair.key).unwrap(), &provider).is_ok();
        assert!(fits(&own) && !fits(&other));
    }

    #[test]
    fn notes_of_openssl_about_trust_are_ignored() {
        let marked = b"-----BEGIN TRUSTED CERTIFICATE-----\nMAA=\n-----END TRUSTED CERTIFICATE-----\n";
        let plain = b"-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        assert_eq!(without_trust(marked).as_deref(), Some(&plain[..]));
        assert_eq!(without_trust(plain), None);
        for header in [&b"\x30\x02"[..], b"\x30\x81\x02", b"\x30\x82\x00\x02"] {
            let certificate = [header, b"ab"].concat();
            let with_notes = [&certificate[..], b"\x30\x00"].concat();
            assert_eq!(&only_certificate(with_notes.into())[..], certificate);
            let cut = certificate[..certificate.len() - 1].to_vec();
            assert_eq!(&only_certificate(cut.clone().into())[..], cut);
        }
    }
}
