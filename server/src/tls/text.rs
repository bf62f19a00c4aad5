//! Translates errors of rustls to Go's texts, which etcd's users, tests and alerts expect in the log.

use std::io;

use rustls::{AlertDescription as Alert, CertificateError, Error, InvalidMessage, PeerIncompatible};

/// Returns the text for a failed handshake or stream.
pub(super) fn of(error: &io::Error) -> String {
    match cause(error) {
        Some(cause) => of_tls(cause),
        None if error.kind() == io::ErrorKind::UnexpectedEof => "EOF".to_owned(),
        None => error.to_string(),
    }
}

/// Returns whether the other side closed the connection in the middle, as health checks of load balancers do.
pub(super) fn is_eof(error: &io::Error) -> bool {
    cause(error).is_none() && error.kind() == io::ErrorKind::UnexpectedEof
}

/// Returns the text of an alert that the other side has sent.
pub(super) fn alert(error: &io::Error) -> Option<String> {
    match cause(error)? {
        alert @ Error::AlertReceived(_) => Some(of_tls(alert)),
        _ => None,
    }
}

fn cause(error: &io::Error) -> Option<&Error> {
    error.get_ref()?.downcast_ref()
}

pub(super) fn of_tls(error: &Error) -> String {
    match error {
        Error::AlertReceived(alert) => format!("remote error: tls: {}", name(*alert)),
        Error::NoCertificatesPresented => "tls: client didn't provide a certificate".to_owned(),
        Error::InvalidCertificate(error) => of_certificate(error),
        Error::InvalidMessage(InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion) => {
            "tls: first record does not look like a TLS handshake".to_owned()
        }
        Error::PeerIncompatible(PeerIncompatible::NoCipherSuitesInCommon) => {
            "tls: no cipher suite supported by both client and server".to_owned()
        }
        Error::PeerIncompatible(
            PeerIncompatible::SupportedVersionsExtensionRequired
            | PeerIncompatible::Tls12NotOffered
            | PeerIncompatible::Tls12NotOfferedOrEnabled
            | PeerIncompatible::Tls13RequiredForQuic,
        ) => "tls: client offered only unsupported versions".to_owned(),
        Error::NoApplicationProtocol => "tls: client requested unsupported application protocols".to_owned(),
        other => format!("tls: {other}"),
    }
}

/// Handles the errors that `chain_check` does not explain.
fn of_certificate(error: &CertificateError) -> String {
    match error {
        CertificateError::NotValidForName => "client certificate authentication failed".to_owned(),
        CertificateError::Other(error) => error.0.to_string(),
        other => format!("tls: failed to verify certificate: x509: {other}"),
    }
}

/// Returns Go's text for an alert (RFC 8446 section 6.2).
fn name(alert: Alert) -> String {
    let known = match alert {
        Alert::BadCertificate => "bad certificate",
        Alert::UnsupportedCertificate => "unsupported certificate",
        Alert::CertificateRevoked => "revoked certificate",
        Alert::CertificateExpired => "expired certificate",
        Alert::CertificateUnknown => "unknown certificate",
        Alert::CertificateRequired => "certificate required",
        Alert::UnknownCA => "unknown certificate authority",
        Alert::AccessDenied => "access denied",
        Alert::HandshakeFailure => "handshake failure",
        Alert::ProtocolVersion => "protocol version not supported",
        Alert::InsufficientSecurity => "insufficient security level",
        Alert::InternalError => "internal error",
        Alert::DecodeError => "error decoding message",
        Alert::DecryptError => "error decrypting message",
        Alert::NoApplicationProtocol => "no application protocol",
        other => return format!("alert {other:?}"),
    };
    known.to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text_of(error: Error) -> String {
        of(&io::Error::new(io::ErrorKind::InvalidData, error))
    }

    #[test]
    fn errors_have_gos_texts() {
        for (error, text) in [
            (
                Error::AlertReceived(Alert::BadCertificate),
                "remote error: tls: bad certificate",
            ),
            (
                Error::NoCertificatesPresented,
                "tls: client didn't provide a certificate",
            ),
            (
                CertificateError::NotValidForName.into(),
                "client certificate authentication failed",
            ),
            (
                Error::InvalidMessage(InvalidMessage::InvalidContentType),
                "tls: first record does not look like a TLS handshake",
            ),
        ] {
            assert_eq!(text_of(error), text);
        }
    }

    #[test]
    fn an_unexpected_eof_is_reported_as_eof() {
        assert!(is_eof(&io::ErrorKind::UnexpectedEof.into()));
        assert!(!is_eof(&io::ErrorKind::ConnectionReset.into()));
    }
}
