//! Reads certificates, keys and trusted CA certificates from PEM files.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, ensure};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use taffrail_x509::{Anchors, without_trust_settings};

use super::{certificate, text};
use crate::config::KeyPair;

pub(super) fn read(path: &Path) -> Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

/// Returns at least one certificate.
pub(super) fn certificates(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    Ok(with_trust_settings(path)?.into_iter().map(only_certificate).collect())
}

/// Returns at least one certificate, each followed by its OpenSSL trust settings if it has any.
fn with_trust_settings(path: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let mut text = read(path)?;
    if let Some(plain) = without_trust(&text) {
        text = plain;
    }
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&text).collect();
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
    without_trust_settings(&der).to_vec().into()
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

/// Reads the trusted CA file, or the system's CAs if there is none.
pub(super) fn trusted(path: Option<&Path>) -> Result<Anchors> {
    path.map_or_else(system_anchors, file_anchors)
        .context("cannot use the trusted CA file")
}

fn file_anchors(path: &Path) -> Result<Anchors> {
    let mut anchors = Anchors::default();
    for (certificate, position) in with_trust_settings(path)?.iter().zip(1..) {
        anchors.add(certificate).with_context(|| {
            let path = path.display();
            format!("{path} contains an invalid certificate at position {position}, remove or replace it")
        })?;
    }
    Ok(anchors)
}

fn system_anchors() -> Result<Anchors> {
    let found = rustls_native_certs::load_native_certs();
    for error in found.errors {
        tracing::warn!(%error, "some of the system's authorities cannot be read");
    }
    let mut anchors = Anchors::default();
    for certificate in found.certs {
        if let Err(error) = anchors.add(&certificate) {
            tracing::debug!(%error, "skipped one of the system's authorities");
        }
    }
    ensure!(
        anchors.subjects().next().is_some(),
        "no certificate found in the system's authorities"
    );
    Ok(anchors)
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
    fn trust_settings_are_not_sent_with_a_certificate() {
        let marked = b"-----BEGIN TRUSTED CERTIFICATE-----\nMAA=\n-----END TRUSTED CERTIFICATE-----\n";
        let plain = b"-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n";
        assert_eq!(without_trust(marked).as_deref(), Some(&plain[..]));
        assert_eq!(without_trust(plain), None);
        for (header, length) in [
            (&b"\x30\x02"[..], 2),
            (b"\x30\x81\x80", 128),
            (b"\x30\x82\x01\x00", 256),
        ] {
            let certificate = [header, &vec![0; length]].concat();
            let with_notes = [&certificate[..], b"\x30\x00"].concat();
            assert_eq!(&only_certificate(with_notes.into())[..], certificate);
            let cut = certificate[..certificate.len() - 1].to_vec();
            assert_eq!(&only_certificate(cut.clone().into())[..], cut);
        }
    }
}
