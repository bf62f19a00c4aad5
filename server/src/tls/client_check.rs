//! Verifies client certificates.

use std::sync::Arc;

use anyhow::{Context, Result};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme};
use taffrail_x509::{Anchors, Certificate, Requirements, Usage};

use super::crl::{Revoked, trimmed};
use super::files::trusted;
use super::{certificate, chain_check};
use crate::config::{AllowedNames, Security};
use crate::hex::hex;

/// Verifies the chain, then etcd's additional rules: not revoked, and an allowed name.
#[derive(Debug)]
pub(super) struct ClientCheck {
    anchors: Anchors,
    subjects: Vec<DistinguishedName>,
    algorithms: WebPkiSupportedAlgorithms,
    revoked: Revoked,
    allowed: AllowedNames,
}

/// etcd's error text (transport, checkCRL).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("transport: certificate serial {0} revoked")]
struct SerialRevoked(String);

impl ClientCheck {
    pub fn new(security: &Security, provider: &Arc<CryptoProvider>) -> Result<Arc<Self>> {
        let anchors = trusted(security.authorities.as_deref())?;
        let revoked = match &security.revoked {
            Some(path) => Revoked::read(path).context("cannot use the CRL file")?,
            None => Revoked::default(),
        };
        Ok(Arc::new(ClientCheck {
            subjects: anchors.subjects().map(|subject| subject.to_vec().into()).collect(),
            anchors,
            algorithms: provider.signature_verification_algorithms,
            revoked,
            allowed: security.allowed.clone(),
        }))
    }

    fn check_revoked(&self, certificate: &CertificateDer<'_>) -> Result<(), Error> {
        if self.revoked.is_empty() {
            return Ok(());
        }
        let parsed = Certificate::parse(certificate).map_err(|_| CertificateError::BadEncoding)?;
        let serial = parsed.serial();
        if self.revoked.has(serial) {
            let revoked = SerialRevoked(hex(trimmed(serial)));
            return Err(CertificateError::Other(OtherError(Arc::new(revoked))).into());
        }
        Ok(())
    }
}

impl ClientCertVerifier for ClientCheck {
    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let requirements = Requirements {
            anchors: &self.anchors,
            usage: Usage::Client,
            now,
            algorithms: self.algorithms.all,
        };
        taffrail_x509::verify(end_entity, intermediates, &requirements).map_err(chain_check::refuse_chain)?;
        for certificate in std::iter::once(end_entity).chain(intermediates) {
            self.check_revoked(certificate)?;
        }
        certificate::check_allowed(&self.allowed, end_entity)?;
        Ok(ClientCertVerified::assertion())
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.subjects
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        chain_check::verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        chain_check::verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{BasicConstraints, CertificateParams, ExtendedKeyUsagePurpose, IsCa, date_time_ymd};
    use x509_parser::prelude::X509Version;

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
                .chain([!certificate[certificate.len() - 1]])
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
