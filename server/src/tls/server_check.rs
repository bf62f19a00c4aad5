//! Verifies the certificate of a server that was dialled.

use std::sync::Arc;

use anyhow::Result;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{CertificateError, DigitallySignedStruct, Error, SignatureScheme};
use taffrail_x509::{Anchors, Requirements, Usage};

use super::certificate;
use super::chain_check::{refuse, refuse_chain, verify_tls12_signature, verify_tls13_signature};
use super::files::trusted;
use crate::config::{AllowedNames, Security};

#[derive(Debug)]
pub(super) struct ServerCheck {
    chain: Chain,
    provider: Arc<CryptoProvider>,
}

#[derive(Debug)]
enum Chain {
    /// Generated certificates cannot be verified. They protect against eavesdropping, not against impersonation.
    Anybody,
    Known(Anchors, AllowedNames),
}

impl ServerCheck {
    pub fn new(security: &Security, provider: Arc<CryptoProvider>) -> Result<Arc<Self>> {
        let chain = if security.auto {
            Chain::Anybody
        } else {
            Chain::Known(trusted(security.authorities.as_deref())?, security.allowed.clone())
        };
        Ok(Arc::new(ServerCheck { chain, provider }))
    }
}

impl ServerCertVerifier for ServerCheck {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let Chain::Known(anchors, allowed) = &self.chain else {
            return Ok(ServerCertVerified::assertion());
        };
        let requirements = Requirements {
            anchors,
            usage: Usage::Server,
            now,
            algorithms: self.provider.signature_verification_algorithms.all,
        };
        let leaf = taffrail_x509::verify(end_entity, intermediates, &requirements).map_err(refuse_chain)?;
        let host = name.to_str();
        if !leaf.is_valid_for(&host) {
            let why = certificate::mismatch_text(&certificate::names(end_entity), &host);
            return Err(refuse(CertificateError::NotValidForName, why));
        }
        certificate::check_allowed(allowed, end_entity)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(
            message,
            certificate,
            signature,
            &self.provider.signature_verification_algorithms,
        )
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
