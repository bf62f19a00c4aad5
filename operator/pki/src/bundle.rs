//! Compares and combines bundles of CA certificates in PEM format.

use jiff::Timestamp;

use super::check::is_trusted;
use super::facts::certificates;

/// Returns the readable certificates of a bundle, each as PEM.
fn entries(bundle: &str) -> impl Iterator<Item = &str> {
    let blocks = bundle.split_inclusive("-----END CERTIFICATE-----");
    blocks.map(str::trim).filter(|block| certificates(block).is_ok())
}

/// Returns whether every CA of `other` is in `bundle`.
pub fn contains(bundle: &str, other: &str) -> bool {
    let known = certificates(bundle).unwrap_or_default();
    let others = certificates(other).unwrap_or_default();
    others.iter().all(|authority| known.contains(authority))
}

/// Appends the CAs of `more` that `bundle` lacks. An unreadable bundle is discarded.
pub fn joined(bundle: &str, more: &str) -> String {
    let mut all = certificates(bundle).map_or_else(|_| String::new(), |_| bundle.to_owned());
    for authority in entries(more) {
        if !contains(&all, authority) {
            all = format!("{}\n{authority}\n", all.trim_end()).trim_start().to_owned();
        }
    }
    all
}

/// Returns the CAs of `bundle` under which the certificate is valid now.
pub fn issuers(bundle: &str, certificate: &str, now: Timestamp) -> String {
    let issuers = entries(bundle).filter(|authority| is_trusted(certificate, authority, now));
    issuers.flat_map(|authority| [authority, "\n"]).collect()
}
