//! Connects `taffrail_x509` to rustls, for incoming and outgoing connections alike.

use std::cell::Cell;
use std::io;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, DigitallySignedStruct, Error};
use taffrail_x509::{Cause, Certificate, Refusal};

tokio::task_local! {
    /// Why the current handshake refused a certificate. rustls derives the TLS alert from the variant of the error, and
    /// the variants with etcd's alerts have no room for a message.
    static EXPLANATION: Cell<Option<String>>;
}

/// Runs a handshake. If it refuses a certificate, the error says why.
pub(super) async fn explained<T>(handshake: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let explain = |error: io::Error| match EXPLANATION.with(Cell::take) {
        Some(why) => io::Error::new(error.kind(), format!("tls: failed to verify certificate: {why}")),
        None => error,
    };
    EXPLANATION
        .scope(Cell::new(None), async { handshake.await.map_err(explain) })
        .await
}

/// Returns the error for rustls, and keeps the explanation if called within [`explained`].
pub(super) fn refuse(error: CertificateError, why: String) -> Error {
    let _ = EXPLANATION.try_with(|explanation| explanation.set(Some(why)));
    error.into()
}

/// Selects one of Go's three alerts: `unknown certificate authority`, `expired certificate` or `bad certificate`.
pub(super) fn refuse_chain(refusal: Refusal) -> Error {
    let error = match refusal.cause {
        Cause::UnknownIssuer(_)
        | Cause::BadSignature(_)
        | Cause::UnsupportedAlgorithm
        | Cause::NotCa
        | Cause::NoCertSign
        | Cause::Rejected(_) => CertificateError::UnknownIssuer,
        Cause::Expired(_) | Cause::NotYetValid(_) => CertificateError::Expired,
        _ => CertificateError::BadEncoding,
    };
    refuse(error, refusal.to_string())
}

fn parse<'a>(der: &'a CertificateDer<'_>) -> Result<Certificate<'a>, Error> {
    Certificate::parse(der).map_err(|malformed| refuse(CertificateError::BadEncoding, format!("x509: {malformed}")))
}

/// Replaces the function of rustls, whose parser refuses certificates that Go accepts.
pub(super) fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let certificate = parse(certificate)?;
    let of_scheme = algorithms
        .mapping
        .iter()
        .filter(|(scheme, _)| *scheme == signature.scheme);
    let mut candidates = of_scheme.flat_map(|(_, algorithms)| *algorithms);
    if candidates.any(|algorithm| certificate.has_signed(message, signature.signature(), *algorithm)) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// Does the same as [`verify_tls12_signature`] for TLS 1.3.
pub(super) fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
    algorithms: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = parse(certificate)?.public_key_info().into();
    verify_tls13_signature_with_raw_key(message, &key, signature, algorithms)
}
