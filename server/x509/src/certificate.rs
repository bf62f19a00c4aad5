//! Parses a certificate (RFC 5280 section 4.1) as strictly as Go does.

use std::net::IpAddr;

use jiff::civil::DateTime;
use rustls_pki_types::{SignatureVerificationAlgorithm, alg_id};

use crate::der::{Der, INTEGER, SET, constructed, primitive, require};
use crate::extensions::Extensions;
use crate::names::{AltName, matches_host};
use crate::refusal::{Malformed, quoted};

const COMMON_NAME: &[u8] = b"\x55\x04\x03";
const RSA_KEY: &[u8] = b"\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01";
const EC_KEY: &[u8] = b"\x2a\x86\x48\xce\x3d\x02\x01";
const ED25519_KEY: &[u8] = b"\x2b\x65\x70";
/// P-224, P-256, P-384 and P-521, with the lengths of their uncompressed points.
const CURVES: [(&[u8], usize); 4] = [
    (b"\x2b\x81\x04\x00\x21", 57),
    (b"\x2a\x86\x48\xce\x3d\x03\x01\x07", 65),
    (b"\x2b\x81\x04\x00\x22", 97),
    (b"\x2b\x81\x04\x00\x23", 133),
];

/// A well-formed certificate. Only [`verify`](crate::verify) tells whether it can be trusted.
pub struct Certificate<'a> {
    pub(crate) der: &'a [u8],
    pub(crate) signature: Signature<'a>,
    pub(crate) version: u64,
    serial: &'a [u8],
    pub(crate) issuer: DistinguishedName<'a>,
    pub(crate) subject: DistinguishedName<'a>,
    pub(crate) not_before: DateTime,
    pub(crate) not_after: DateTime,
    pub(crate) key: PublicKey<'a>,
    pub(crate) extensions: Extensions<'a>,
}

impl<'a> Certificate<'a> {
    pub fn parse(der: &'a [u8]) -> Result<Self, Malformed> {
        let invalid = |part: &str| Malformed(format!("invalid {part}"));
        let (signature, mut fields) = Signature::parse(der).ok_or_else(|| invalid("DER encoding"))?;
        let version = version(&mut fields).ok_or_else(|| invalid("version"))?;
        let serial = fields
            .unsigned(INTEGER)
            .ok_or_else(|| invalid("or negative serial number"))?;
        if algorithm(&mut fields) != Some(signature.algorithm) {
            return Err(invalid("signature algorithm"));
        }
        let issuer = DistinguishedName::parse(&mut fields).ok_or_else(|| invalid("issuer"))?;
        let validity = fields.sequence().and_then(|mut times| times.time().zip(times.time()));
        let (not_before, not_after) = validity.ok_or_else(|| invalid("validity"))?;
        let subject = DistinguishedName::parse(&mut fields).ok_or_else(|| invalid("subject"))?;
        let key = PublicKey::parse(&mut fields).ok_or_else(|| invalid("or unsupported public key"))?;
        let extensions = Extensions::parse(extension_list(fields, version).ok_or_else(|| invalid("extensions"))?)?;
        Ok(Certificate {
            der,
            signature,
            version,
            serial,
            issuer,
            subject,
            not_before,
            not_after,
            key,
            extensions,
        })
    }

    /// Returns the serial number in big-endian order, possibly with a leading zero.
    pub fn serial(&self) -> &'a [u8] {
        self.serial
    }

    /// Returns the last common name of the subject, or an empty string.
    pub fn common_name(&self) -> &str {
        self.subject.common_name().unwrap_or_default()
    }

    /// Returns the DER of the SubjectPublicKeyInfo.
    pub fn public_key_info(&self) -> &'a [u8] {
        self.key.der
    }

    pub fn dns_names(&self) -> impl Iterator<Item = &str> {
        self.extensions.names.iter().filter_map(|name| match name {
            AltName::Dns(name) => Some(*name),
            _ => None,
        })
    }

    pub fn ip_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.extensions.names.iter().filter_map(|name| match name {
            AltName::Ip(address) => Some(address.to_canonical()),
            _ => None,
        })
    }

    /// Returns whether a subject alternative name matches this host name or IP address.
    pub fn is_valid_for(&self, host: &str) -> bool {
        let bracketed = host.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        match bracketed.unwrap_or(host).parse::<IpAddr>() {
            Ok(wanted) => self.ip_addresses().any(|address| address == wanted.to_canonical()),
            Err(_) => self.dns_names().any(|pattern| matches_host(pattern, host)),
        }
    }

    /// Returns whether the algorithm fits this certificate's key, and that key has signed the message.
    pub fn has_signed(&self, message: &[u8], signature: &[u8], algorithm: &dyn SignatureVerificationAlgorithm) -> bool {
        *algorithm.public_key_alg_id() == *self.key.algorithm
            && algorithm.verify_signature(self.key.bytes, message, signature).is_ok()
    }
}

fn version(fields: &mut Der<'_>) -> Option<u64> {
    if !fields.next_is(constructed(0)) {
        return Some(1);
    }
    let mut field = fields.read(constructed(0))?;
    let number = field.number(INTEGER)?;
    (number < 3 && field.0.is_empty()).then_some(number + 1)
}

/// Returns the content of an AlgorithmIdentifier.
fn algorithm<'a>(fields: &mut Der<'a>) -> Option<&'a [u8]> {
    let content = fields.sequence()?;
    let mut parameters = content;
    parameters.oid()?;
    parameters.list(Der::any)?;
    Some(content.0)
}

/// Skips the unique identifiers. Before version 3, extensions are ignored.
fn extension_list(mut fields: Der<'_>, version: u64) -> Option<Der<'_>> {
    fields.optional(primitive(1))?;
    fields.optional(primitive(2))?;
    if version == 3 && fields.next_is(constructed(3)) {
        fields.read(constructed(3))?.sequence()
    } else {
        Some(Der::default())
    }
}

pub(crate) struct Signature<'a> {
    pub message: &'a [u8],
    pub algorithm: &'a [u8],
    pub bytes: &'a [u8],
}

impl<'a> Signature<'a> {
    /// Splits a certificate into its signature and the signed fields.
    fn parse(certificate: &'a [u8]) -> Option<(Self, Der<'a>)> {
        let mut input = Der(certificate);
        let mut parts = input.sequence()?;
        require(input.0.is_empty())?;
        let message = parts.raw_sequence()?;
        let signature = Signature {
            message,
            algorithm: algorithm(&mut parts)?,
            bytes: parts.aligned_bits()?,
        };
        Some((signature, Der(message).sequence()?))
    }
}

pub(crate) struct PublicKey<'a> {
    pub der: &'a [u8],
    pub algorithm: &'a [u8],
    bytes: &'a [u8],
    pub rsa_modulus_bytes: Option<usize>,
}

impl<'a> PublicKey<'a> {
    fn parse(fields: &mut Der<'a>) -> Option<Self> {
        let der = fields.raw_sequence()?;
        let mut parts = Der(der).sequence()?;
        let (algorithm, bytes) = (algorithm(&mut parts)?, parts.aligned_bits()?);
        let mut identifiers = Der(algorithm);
        let mut rsa_modulus_bytes = None;
        require(match identifiers.oid()? {
            RSA_KEY => {
                let mut numbers = Der(bytes).sequence()?;
                let modulus = numbers.unsigned(INTEGER)?;
                rsa_modulus_bytes = Some(modulus.strip_prefix(&[0]).unwrap_or(modulus).len());
                *algorithm == *alg_id::RSA_ENCRYPTION
                    && modulus != [0]
                    && (1..1 << 31).contains(&numbers.number(INTEGER)?)
            }
            EC_KEY => CURVES.contains(&(identifiers.oid()?, bytes.len())) && bytes.starts_with(&[4]),
            ED25519_KEY => identifiers.0.is_empty() && bytes.len() == 32,
            _ => true,
        })?;
        Some(PublicKey {
            der,
            algorithm,
            bytes,
            rsa_modulus_bytes,
        })
    }
}

pub(crate) struct DistinguishedName<'a> {
    /// Names are compared byte by byte.
    pub der: &'a [u8],
    attributes: Vec<(&'a [u8], String)>,
}

impl<'a> DistinguishedName<'a> {
    fn parse(fields: &mut Der<'a>) -> Option<Self> {
        let der = fields.raw_sequence()?;
        let mut attributes = Vec::new();
        for set in Der(der).sequence()?.list(|sets| sets.read(SET))? {
            for mut attribute in set.list(Der::sequence)? {
                attributes.push((attribute.oid()?, attribute.string()?));
            }
        }
        Some(DistinguishedName { der, attributes })
    }

    fn common_name(&self) -> Option<&str> {
        Some(&self.attributes.iter().rfind(|(oid, _)| *oid == COMMON_NAME)?.1)
    }

    /// Returns the common name, or else the last attribute, for messages.
    pub fn label(&self) -> String {
        let last = self.attributes.last().map(|(_, value)| value.as_str());
        quoted(self.common_name().or(last).unwrap_or_default())
    }
}
