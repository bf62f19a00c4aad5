//! The trusted certificates, with the trust settings that OpenSSL appends to a `TRUSTED CERTIFICATE`.

use std::collections::BTreeMap;

use crate::der::{Der, SEQUENCE, constructed, require};
use crate::{Certificate, Malformed, Usage};

/// The content of a trusted CA file, indexed by subject.
#[derive(Debug, Default)]
pub struct Anchors(BTreeMap<Vec<u8>, Vec<Anchor>>);

#[derive(Debug, PartialEq, Eq)]
struct Anchor {
    der: Vec<u8>,
    rejected_for: Vec<Usage>,
}

impl Anchors {
    /// Adds a DER certificate, which may be followed by OpenSSL's trust settings.
    pub fn add(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        let der = without_trust_settings(bytes);
        let subject = Certificate::parse(der)?.subject.der;
        let rejected_for = rejected_usages(Der(&bytes[der.len()..]));
        let anchor = Anchor {
            der: der.to_vec(),
            rejected_for: rejected_for.ok_or_else(|| Malformed("invalid OpenSSL trust settings".into()))?,
        };
        let namesakes = self.0.entry(subject.to_vec()).or_default();
        if !namesakes.contains(&anchor) {
            namesakes.push(anchor);
        }
        Ok(())
    }

    /// Returns the DER of each distinct subject.
    pub fn subjects(&self) -> impl Iterator<Item = &[u8]> {
        self.0.keys().map(Vec::as_slice)
    }

    pub(crate) fn named(&self, subject: &[u8]) -> Vec<Certificate<'_>> {
        let anchors = self.0.get(subject).into_iter().flatten();
        anchors
            .filter_map(|anchor| Certificate::parse(&anchor.der).ok())
            .collect()
    }

    pub(crate) fn contain(&self, certificate: &Certificate<'_>) -> bool {
        let mut anchors = self.0.get(certificate.subject.der).into_iter().flatten();
        anchors.any(|anchor| anchor.der == certificate.der)
    }

    /// A rejection also holds if the certificate is listed again without it, or has a trusted issuer. Keys are compared,
    /// because the holder of a certificate can change the bytes of its signature without invalidating it.
    pub(crate) fn reject(&self, certificate: &Certificate<'_>, usage: Usage) -> bool {
        let mut anchors = self.0.get(certificate.subject.der).into_iter().flatten();
        anchors.any(|anchor| {
            anchor.rejected_for.contains(&usage)
                && Certificate::parse(&anchor.der).is_ok_and(|rejected| rejected.key.der == certificate.key.der)
        })
    }
}

/// Returns the certificate at the start of the bytes, or all of them if they are not DER.
pub fn without_trust_settings(bytes: &[u8]) -> &[u8] {
    Der(bytes).raw_sequence().unwrap_or(bytes)
}

/// Reads what `openssl x509 -addtrust` and `-addreject` write. A list of trusted usages rejects all others.
fn rejected_usages(mut appended: Der<'_>) -> Option<Vec<Usage>> {
    let mut settings = appended.optional(SEQUENCE)?;
    require(appended.0.is_empty())?;
    let trusted = settings.optional(SEQUENCE)?.list(Der::oid)?;
    let rejected = settings.optional(constructed(0))?.list(Der::oid)?;
    let usages = [Usage::Client, Usage::Server].into_iter();
    Some(
        usages
            .filter(|usage| usage.is_among(&rejected) || !usage.is_allowed_by(&trusted))
            .collect(),
    )
}
