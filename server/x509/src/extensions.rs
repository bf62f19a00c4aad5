//! Parses the certificate extensions that Go knows (RFC 5280 section 4.2).

use std::collections::BTreeSet;
use std::fmt;

use crate::constraints::NameConstraints;
use crate::der::{Der, INTEGER, OCTET_STRING, constructed, dotted, primitive, require};
use crate::names::{self, AltName};
use crate::policies::Policies;
use crate::refusal::Malformed;

const SUBJECT_KEY_ID: &[u8] = &[0x55, 29, 14];
const KEY_USAGE: &[u8] = &[0x55, 29, 15];
const SUBJECT_ALT_NAME: &[u8] = &[0x55, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[0x55, 29, 19];
const NAME_CONSTRAINTS: &[u8] = &[0x55, 29, 30];
const CRL_DISTRIBUTION_POINTS: &[u8] = &[0x55, 29, 31];
const CERTIFICATE_POLICIES: &[u8] = &[0x55, 29, 32];
const POLICY_MAPPINGS: &[u8] = &[0x55, 29, 33];
const AUTHORITY_KEY_ID: &[u8] = &[0x55, 29, 35];
const POLICY_CONSTRAINTS: &[u8] = &[0x55, 29, 36];
const EXTENDED_KEY_USAGE: &[u8] = &[0x55, 29, 37];
const INHIBIT_ANY_POLICY: &[u8] = &[0x55, 29, 54];
const AUTHORITY_INFO_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];

const ANY_USAGE: &[u8] = &[0x55, 29, 37, 0];
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
/// Bits in the first and in the second byte of keyUsage.
const KEY_CERT_SIGN: u8 = 0x04;
const DECIPHER_ONLY: u8 = 0x80;

/// The side of a connection that presents a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    Client,
    Server,
}

impl Usage {
    pub(crate) fn is_among(self, oids: &[&[u8]]) -> bool {
        let own = match self {
            Usage::Client => CLIENT_AUTH,
            Usage::Server => SERVER_AUTH,
        };
        oids.contains(&own) || oids.contains(&ANY_USAGE)
    }

    /// An empty list does not restrict the usage.
    pub(crate) fn is_allowed_by(self, oids: &[&[u8]]) -> bool {
        oids.is_empty() || self.is_among(oids)
    }
}

impl fmt::Display for Usage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Usage::Client => "clientAuth",
            Usage::Server => "serverAuth",
        })
    }
}

#[derive(Default)]
pub(crate) struct Extensions<'a> {
    pub is_ca: bool,
    pub path_length_max: Option<u64>,
    /// Key usages are listed, and keyCertSign is not among them.
    pub lacks_cert_sign: bool,
    pub extended_usages: Vec<&'a [u8]>,
    pub names: Vec<AltName<'a>>,
    pub constraints: NameConstraints<'a>,
    pub policies: Policies<'a>,
    pub subject_key_id: &'a [u8],
    pub authority_key_id: &'a [u8],
    /// The identifier of a critical extension that cannot be enforced.
    pub unhandled: Option<&'a [u8]>,
}

impl<'a> Extensions<'a> {
    pub fn parse(list: Der<'a>) -> Result<Self, Malformed> {
        let entries = list.list(|list| {
            let mut entry = list.sequence()?;
            Some((entry.oid()?, entry.flag()?, entry.read(OCTET_STRING)?))
        });
        let (mut extensions, mut seen) = (Self::default(), BTreeSet::new());
        for (oid, critical, value) in entries.ok_or_else(|| Malformed("invalid extensions".into()))? {
            let malformed = |problem| Malformed(format!("extension {} {problem}", dotted(oid)));
            if !seen.insert(oid) {
                return Err(malformed("occurs twice"));
            }
            if critical && [SUBJECT_KEY_ID, AUTHORITY_KEY_ID, AUTHORITY_INFO_ACCESS].contains(&oid) {
                return Err(malformed("must not be critical"));
            }
            let understood = extensions.add(oid, value).ok_or_else(|| malformed("is invalid"))?;
            if critical && !understood {
                extensions.unhandled = Some(oid);
            }
        }
        Ok(extensions)
    }

    /// Returns whether the extension is understood, or None if it is invalid.
    fn add(&mut self, oid: &[u8], mut value: Der<'a>) -> Option<bool> {
        match oid {
            BASIC_CONSTRAINTS => {
                let mut fields = value.sequence()?;
                self.is_ca = fields.flag()?;
                self.path_length_max = fields.optional_number(INTEGER)?;
            }
            KEY_USAGE => {
                let bits = value.bits()?;
                let [first, second] = [0, 1].map(|index| bits.get(index).copied().unwrap_or(0));
                self.lacks_cert_sign = (first != 0 || second & DECIPHER_ONLY != 0) && first & KEY_CERT_SIGN == 0;
            }
            EXTENDED_KEY_USAGE => self.extended_usages = value.sequence()?.list(Der::oid)?,
            SUBJECT_ALT_NAME => {
                self.names = names::parse(value)?;
                return Some(!self.names.is_empty());
            }
            NAME_CONSTRAINTS => {
                self.constraints = NameConstraints::parse(value)?;
                return Some(!self.constraints.has_unknown_types);
            }
            CERTIFICATE_POLICIES => {
                for mut policy in value.sequence()?.list(Der::sequence)? {
                    require(self.policies.asserted.insert(policy.policy_oid()?))?;
                }
            }
            POLICY_MAPPINGS => {
                for mut pair in value.sequence()?.list(Der::sequence)? {
                    self.policies.mappings.push((pair.policy_oid()?, pair.policy_oid()?));
                }
            }
            POLICY_CONSTRAINTS => {
                let mut fields = value.sequence()?;
                self.policies.require_explicit = fields.optional_number(primitive(0))?;
                self.policies.inhibit_mapping = fields.optional_number(primitive(1))?;
            }
            INHIBIT_ANY_POLICY => self.policies.inhibit_any = Some(value.number(INTEGER)?),
            SUBJECT_KEY_ID => self.subject_key_id = value.read(OCTET_STRING)?.0,
            AUTHORITY_KEY_ID => self.authority_key_id = value.sequence()?.optional(primitive(0))?.0,
            // The URLs in these two are not used, but Go refuses a certificate in which they are malformed.
            CRL_DISTRIBUTION_POINTS => {
                for mut point in value.sequence()?.list(Der::sequence)? {
                    if point.next_is(constructed(0)) {
                        point.read(constructed(0))?.read(constructed(0))?.list(Der::any)?;
                    }
                }
            }
            AUTHORITY_INFO_ACCESS => {
                for mut access in value.sequence()?.list(Der::sequence)? {
                    access.oid()?;
                    access.optional(names::URI)?;
                }
            }
            _ => return Some(false),
        }
        Some(true)
    }
}
