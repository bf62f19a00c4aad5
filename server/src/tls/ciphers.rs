//! TLS versions and cipher suites by the names of Go and etcd.

use std::sync::Arc;

use anyhow::{Result, bail, ensure};
use rustls::crypto::{CryptoProvider, ring};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion, version};

use crate::config::{Offer, TlsVersion};

/// Other suites that Go knows: those of TLS 1.3, and suites that are too weak to be supported here.
const KNOWN: [&str; 19] = [
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
    "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_RC4_128_SHA",
    "TLS_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA",
    "TLS_RSA_WITH_AES_256_CBC_SHA",
    "TLS_RSA_WITH_AES_128_CBC_SHA256",
    "TLS_RSA_WITH_AES_128_GCM_SHA256",
    "TLS_RSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_RC4_128_SHA",
    "TLS_ECDHE_RSA_WITH_3DES_EDE_CBC_SHA",
    "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
    "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
];

pub(super) fn versions(offer: &Offer) -> Vec<&'static SupportedProtocolVersion> {
    let all = [(TlsVersion::V12, &version::TLS12), (TlsVersion::V13, &version::TLS13)];
    let supported = all
        .iter()
        .filter(|(version, _)| (offer.min..=offer.max).contains(version));
    supported.map(|(_, version)| *version).collect()
}

/// Fails with etcd's error text for an unknown name, and also if none of the suites is supported.
pub(super) fn provider(offer: &Offer) -> Result<Arc<CryptoProvider>> {
    let mut provider = ring::default_provider();
    provider.signature_verification_algorithms.all = &super::ecdsa_sha512::WITH_THOSE_OF_RING;
    if !offer.suites.is_empty() {
        provider.cipher_suites = chosen(&offer.suites, &provider.cipher_suites)?;
    }
    Ok(Arc::new(provider))
}

/// Only suites of TLS 1.2 can be selected. Those of TLS 1.3 are always enabled, as in Go.
fn chosen(names: &[String], supported: &[SupportedCipherSuite]) -> Result<Vec<SupportedCipherSuite>> {
    let mut old = Vec::new();
    for name in names {
        let is_named = |suite: &&SupportedCipherSuite| {
            let full = suite.suite().as_str().unwrap_or_default();
            // Go also accepts an earlier name of the ChaCha20 suites.
            full == name || (name.ends_with("_POLY1305") && full.strip_suffix("_SHA256") == Some(name))
        };
        match supported.iter().find(is_named) {
            Some(suite) => old.push(*suite),
            None if KNOWN.contains(&name.as_str()) => {}
            None => bail!("unexpected TLS cipher suite {name:?}"),
        }
    }
    ensure!(
        !old.is_empty(),
        "none of --cipher-suites={} is supported by this version: choose ECDHE with AES-GCM or ChaCha20",
        names.join(",")
    );
    let new = supported.iter().filter(|suite| suite.tls13().is_some());
    Ok(new.copied().chain(old).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn offer(suites: &[&str], min: TlsVersion, max: TlsVersion) -> Offer {
        let suites = suites.iter().map(|name| (*name).to_owned()).collect();
        Offer { min, max, suites }
    }

    #[test]
    fn suites_are_selected_by_gos_names() {
        let names = ["TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305", "TLS_RSA_WITH_RC4_128_SHA"];
        let provider = provider(&offer(&names, TlsVersion::V12, TlsVersion::V13)).expect("valid");
        let old: Vec<_> = provider
            .cipher_suites
            .iter()
            .filter(|suite| suite.tls13().is_none())
            .collect();
        assert_eq!(old.len(), 1);
        assert_eq!(
            old[0].suite(),
            rustls::CipherSuite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256
        );
    }

    #[test]
    fn unknown_and_unsupported_suites_are_rejected() {
        let refused = |name| {
            provider(&offer(&[name], TlsVersion::V12, TlsVersion::V13))
                .expect_err(name)
                .to_string()
        };
        assert_eq!(refused("no_such"), "unexpected TLS cipher suite \"no_such\"");
        assert!(refused("TLS_RSA_WITH_RC4_128_SHA").starts_with("none of --cipher-suites="));
    }

    #[test]
    fn every_name_refers_to_an_existing_suite() {
        for cipher in [
            "AES_128_GCM_SHA256",
            "AES_256_GCM_SHA384",
            "CHACHA20_POLY1305_SHA256",
            "CHACHA20_POLY1305",
        ] {
            for name in ["RSA", "ECDSA"].map(|key| format!("TLS_ECDHE_{key}_WITH_{cipher}")) {
                let offer = offer(&[&name], TlsVersion::V12, TlsVersion::V13);
                assert!(provider(&offer).is_ok(), "{name}");
            }
        }
    }

    #[test]
    fn versions_are_a_range() {
        let count = |min, max| versions(&offer(&[], min, max)).len();
        assert_eq!(count(TlsVersion::V12, TlsVersion::V13), 2);
        assert_eq!(count(TlsVersion::V13, TlsVersion::V13), 1);
        assert_eq!(
            versions(&offer(&[], TlsVersion::V12, TlsVersion::V12)),
            [&version::TLS12]
        );
    }
}
