//! Reads names from certificates and checks them, with the semantics and error texts of Go's crypto/x509.

use std::net::IpAddr;

use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, Error};
use taffrail_x509::Certificate;
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::config::AllowedNames;

/// The host names and IP addresses of a certificate.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct CertificateNames {
    pub ips: Vec<IpAddr>,
    pub dns: Vec<String>,
}

/// Parses the member's own certificate leniently: it is for the other side to judge.
pub(super) fn parse<'a>(der: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    Some(X509Certificate::from_der(der).ok()?.1)
}

/// Returns the last common name of the subject, or an empty text.
pub(super) fn common_name(der: &CertificateDer<'_>) -> String {
    Certificate::parse(der)
        .map(|certificate| certificate.common_name().to_owned())
        .unwrap_or_default()
}

pub(super) fn names(der: &CertificateDer<'_>) -> CertificateNames {
    let names = Certificate::parse(der).map(|certificate| CertificateNames {
        ips: certificate.ip_addresses().collect(),
        dns: certificate.dns_names().map(str::to_owned).collect(),
    });
    names.unwrap_or_default()
}

/// Returns whether the certificate is valid for this host name or address.
pub(super) fn is_valid_for(der: &CertificateDer<'_>, host: &str) -> bool {
    Certificate::parse(der).is_ok_and(|certificate| certificate.is_valid_for(host))
}

/// Checks whether the certificate has an allowed name. The other side gets the alert `bad certificate`, as from etcd.
pub(super) fn check_allowed(allowed: &AllowedNames, der: &CertificateDer<'_>) -> Result<(), Error> {
    let fits = match allowed {
        AllowedNames::Anybody => true,
        AllowedNames::CommonNames(names) => names.contains(&common_name(der)),
        AllowedNames::Hosts(hosts) => hosts.iter().any(|host| is_valid_for(der, host)),
    };
    if fits {
        Ok(())
    } else {
        Err(CertificateError::NotValidForName.into())
    }
}

/// Returns Go's error text for a certificate that is not valid for the host.
pub(super) fn mismatch_text(names: &CertificateNames, host: &str) -> String {
    let valid: Vec<String> = if host.parse::<IpAddr>().is_ok() {
        if names.ips.is_empty() {
            return format!("x509: cannot validate certificate for {host} because it doesn't contain any IP SANs");
        }
        names.ips.iter().map(ToString::to_string).collect()
    } else {
        names.dns.clone()
    };
    if valid.is_empty() {
        return format!("x509: certificate is not valid for any names, but wanted to match {host}");
    }
    format!("x509: certificate is valid for {}, not {host}", valid.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn certificate(hosts: &[&str], common_name: &str) -> CertificateDer<'static> {
        let hosts: Vec<String> = hosts.iter().map(|host| (*host).to_owned()).collect();
        let mut params = rcgen::CertificateParams::new(hosts).expect("names");
        params.distinguished_name.push(rcgen::DnType::CommonName, common_name);
        let key = rcgen::KeyPair::generate().expect("a key");
        params.self_signed(&key).expect("signed").der().clone()
    }

    #[test]
    fn names_are_found() {
        let certificate = certificate(&["127.0.0.1", "::1", "a.example", "*.b.example"], "root");
        let expected = CertificateNames {
            ips: vec!["127.0.0.1".parse().expect("ip"), "::1".parse().expect("ip")],
            dns: vec!["a.example".into(), "*.b.example".into()],
        };
        assert_eq!(names(&certificate), expected);
        assert_eq!(common_name(&certificate), "root");
        for (host, fits) in [
            ("127.0.0.1", true),
            ("[::1]", true),
            ("x.b.example", true),
            ("b.example", false),
        ] {
            assert_eq!(is_valid_for(&certificate, host), fits, "{host}");
        }
    }

    #[test]
    fn only_allowed_names_pass() {
        let certificate = certificate(&["a.example"], "root");
        let list = |name: &str| vec!["other".to_owned(), name.to_owned()];
        for (allowed, passes) in [
            (AllowedNames::Anybody, true),
            (AllowedNames::CommonNames(list("root")), true),
            (AllowedNames::CommonNames(list("a.example")), false),
            (AllowedNames::Hosts(list("a.example")), true),
            (AllowedNames::Hosts(list("root")), false),
        ] {
            assert_eq!(check_allowed(&allowed, &certificate).is_ok(), passes, "{allowed:?}");
        }
    }

    #[test]
    fn errors_have_gos_texts() {
        let (both, none) = (
            names(&certificate(&["127.0.0.1", "a.example"], "")),
            CertificateNames::default(),
        );
        assert_eq!(
            mismatch_text(&both, "10.0.0.1"),
            "x509: certificate is valid for 127.0.0.1, not 10.0.0.1"
        );
        assert_eq!(
            mismatch_text(&both, "b"),
            "x509: certificate is valid for a.example, not b"
        );
        assert!(mismatch_text(&none, "b").ends_with("not valid for any names, but wanted to match b"));
        assert!(mismatch_text(&none, "::1").ends_with("for ::1 because it doesn't contain any IP SANs"));
    }
}
