//! Verifies client certificates.

use std::sync::Arc;

use anyhow::{Context, Result};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};
use x509_parser::prelude::{X509Certificate, X509Version};

use super::certificate::{self, Side};
use super::crl::{Revoked, trimmed};
use super::files::{Authorities, trusted};
use crate::config::{AllowedNames, Security};
use crate::hex::hex;

/// Verifies the chain, then etcd's additional rules: not revoked, and an allowed name.
#[derive(Debug)]
pub(super) struct ClientCheck {
    chain: Arc<dyn ClientCertVerifier>,
    authorities: Arc<Authorities>,
    algorithms: WebPkiSupportedAlgorithms,
    revoked: Revoked,
    allowed: AllowedNames,
}

/// Errors of webpki for certificates that Go accepts.
const REFUSED_BY_WEBPKI: [&str; 2] = ["CaUsedAsEndEntity", "UnsupportedCertVersion"];

/// etcd's error text (transport, checkCRL).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("transport: certificate serial {0} revoked")]
struct SerialRevoked(String);

impl ClientCheck {
    pub fn new(security: &Security, provider: &Arc<CryptoProvider>) -> Result<Arc<Self>> {
        let authorities = trusted(security.authorities.as_deref())?;
        let revoked = match &security.revoked {
            Some(path) => Revoked::read(path).context("cannot use the CRL file")?,
            None => Revoked::default(),
        };
        let chain = WebPkiClientVerifier::builder_with_provider(authorities.roots.clone(), provider.clone());
        Ok(Arc::new(ClientCheck {
            chain: chain.build().context("cannot verify with the trusted CA file")?,
            authorities,
            algorithms: provider.signature_verification_algorithms,
            revoked,
            allowed: security.allowed.clone(),
        }))
    }

    fn check_revoked(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        if self.revoked.is_empty() {
            return Ok(());
        }
        let parsed = certificate::parse(certificate).ok_or(CertificateError::BadEncoding)?;
        let serial = parsed.raw_serial();
        if self.revoked.has(serial) {
            let revoked = SerialRevoked(hex(trimmed(serial)));
            return Err(CertificateError::Other(OtherError(Arc::new(revoked))).into());
        }
        Ok(())
    }
}

fn of_version_1<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    certificate::parse(certificate).filter(|parsed| parsed.version() == X509Version::V1)
}

impl ClientCertVerifier for ClientCheck {
    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self.chain.verify_client_cert(end_entity, intermediates, now);
        // webpki does not accept the certificate of an authority, nor one of version 1 or for any usage.
        let is_known = match &verified {
            Err(Error::InvalidCertificate(CertificateError::Other(why))) => {
                REFUSED_BY_WEBPKI.contains(&why.0.to_string().as_str())
                    && self.authorities.have_signed(end_entity, self.algorithms.all)
            }
            Err(Error::InvalidCertificate(CertificateError::InvalidPurposeContext { .. })) => {
                self.authorities.have_signed(end_entity, self.algorithms.all)
            }
            _ => false,
        };
        if (is_known || self.authorities.has(end_entity)) && certificate::is_usable(end_entity, Side::Client) {
            // Go accepts these, too.
        } else {
            verified?;
        }
        for certificate in std::iter::once(end_entity).chain(intermediates) {
            self.check_revoked(certificate)?;
        }
        certificate::check_allowed(&self.allowed, end_entity)?;
        Ok(ClientCertVerified::assertion())
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.chain.root_hint_subjects()
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let Some(old) = of_version_1(certificate) else {
            return self.chain.verify_tls12_signature(message, certificate, signature);
        };
        let key = &old.public_key().subject_public_key.data;
        let of_scheme = self
            .algorithms
            .mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signature.scheme);
        match of_scheme
            .flat_map(|(_, all)| *all)
            .any(|by| by.verify_signature(key, message, signature.signature()).is_ok())
        {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match of_version_1(certificate) {
            Some(old) => {
                let key = SubjectPublicKeyInfoDer::from(old.public_key().raw);
                verify_tls13_signature_with_raw_key(message, &key, signature, &self.algorithms)
            }
            None => self.chain.verify_tls13_signature(message, certificate, signature),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chain.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, date_time_ymd};

    use super::super::testing::Authority;
    use super::*;

    #[test]
    fn certificates_of_old_guides_are_accepted_from_whom_an_authority_has_signed_them() {
        let (authority, other) = (Authority::new(), Authority::new());
        let security = authority.secure(Security::default());
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let check = ClientCheck::new(&security, &provider).expect("valid");
        let is_accepted =
            |certificate: &CertificateDer<'_>| check.verify_client_cert(certificate, &[], UnixTime::now()).is_ok();

        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        let plain = authority.sign(&params);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let marked = authority.sign(&params);
        let old = authority.sign_version_1(&plain);
        assert_eq!(certificate::parse(&old).expect("valid").version(), X509Version::V1);
        for certificate in [&plain, &marked, &old] {
            check
                .verify_client_cert(certificate, &[], UnixTime::now())
                .expect("accepted");
            let changed: Vec<u8> = certificate[..certificate.len() - 1]
                .iter()
                .copied()
                .chain([0x55])
                .collect();
            assert!(!is_accepted(&changed.into()));
        }
        assert!(!is_accepted(&other.sign(&params)));
        assert!(!is_accepted(&other.sign_version_1(&plain)));

        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        assert!(!is_accepted(&authority.sign(&params)));
        params.extended_key_usages = Vec::new();
        params.not_after = date_time_ymd(2020, 1, 1);
        assert!(!is_accepted(&authority.sign(&params)));
    }
}
