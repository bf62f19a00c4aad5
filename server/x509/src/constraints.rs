//! Name constraints (RFC 5280 section 4.2.1.10). As in Go, they apply to alternative names, not to the subject.

use std::net::IpAddr;

use crate::der::{Der, constructed, require};
use crate::names::{AltName, DNS, EMAIL, IP, URI, ascii, ip, is_domain, mailbox};

#[derive(Default)]
pub struct NameConstraints<'a> {
    permitted: Vec<Subtree<'a>>,
    excluded: Vec<Subtree<'a>>,
    pub has_unknown_types: bool,
}

enum Subtree<'a> {
    Dns(&'a str),
    Uri(&'a str),
    EmailDomain(&'a str),
    Mailbox((&'a str, &'a str)),
    Network { address: IpAddr, prefix_bits: u32 },
}

impl<'a> NameConstraints<'a> {
    pub fn parse(mut value: Der<'a>) -> Option<Self> {
        let mut lists = value.sequence()?;
        let mut constraints = Self::default();
        constraints.permitted = constraints.subtrees(lists.optional(constructed(0))?)?;
        constraints.excluded = constraints.subtrees(lists.optional(constructed(1))?)?;
        require(value.0.is_empty() && lists.0.is_empty())?;
        (constraints.count() > 0 || constraints.has_unknown_types).then_some(constraints)
    }

    fn subtrees(&mut self, list: Der<'a>) -> Option<Vec<Subtree<'a>>> {
        let mut subtrees = Vec::new();
        for (tag, bytes) in list.list(|list| list.sequence()?.any())? {
            let domain =
                || ascii(bytes).filter(|name| *name != "." && is_domain(name.strip_prefix('.').unwrap_or(name)));
            match tag {
                DNS => subtrees.push(Subtree::Dns(domain()?)),
                URI => subtrees.push(Subtree::Uri(domain().filter(|name| !is_address(name))?)),
                EMAIL if bytes.contains(&b'@') => subtrees.push(Subtree::Mailbox(mailbox(ascii(bytes)?)?)),
                EMAIL => subtrees.push(Subtree::EmailDomain(domain()?)),
                IP => {
                    let (address, mask) = bytes.split_at(bytes.len() / 2);
                    let (address, mask) = (ip(address)?, left_aligned(ip(mask)?));
                    let prefix_bits = mask.leading_ones();
                    require(prefix_bits == mask.count_ones())?;
                    subtrees.push(Subtree::Network { address, prefix_bits });
                }
                _ => self.has_unknown_types = true,
            }
        }
        Some(subtrees)
    }

    pub fn count(&self) -> usize {
        self.permitted.len() + self.excluded.len()
    }

    /// Constraints of any type refuse a name that cannot be compared, such as a URI without a domain.
    pub fn allow(&self, name: &AltName<'_>) -> bool {
        let is_comparable = match name {
            AltName::Dns(name) => is_domain(name),
            AltName::Email(address) => mailbox(address).is_some(),
            AltName::Uri { host, .. } => !host.is_empty() && is_domain(host) && !is_address(host),
            AltName::Ip(_) => true,
        };
        let permitted = self
            .permitted
            .iter()
            .filter_map(|subtree| subtree.matches(name, contains));
        (is_comparable || self.count() == 0)
            && permitted.reduce(|earlier, next| earlier || next).unwrap_or(true)
            && !self
                .excluded
                .iter()
                .any(|subtree| subtree.matches(name, overlaps) == Some(true))
    }
}

impl Subtree<'_> {
    /// Returns None for a name of another type.
    fn matches(&self, name: &AltName<'_>, compare_domains: fn(&str, &str) -> bool) -> Option<bool> {
        Some(match (self, name) {
            (Subtree::Dns(domain), AltName::Dns(host)) | (Subtree::Uri(domain), AltName::Uri { host, .. }) => {
                compare_domains(domain, host)
            }
            (Subtree::EmailDomain(domain), AltName::Email(address)) => {
                compare_domains(domain, address.split_once('@')?.1)
            }
            (Subtree::Mailbox((local, domain)), AltName::Email(address)) => {
                let (user, host) = address.split_once('@')?;
                user == *local && host.eq_ignore_ascii_case(domain)
            }
            (Subtree::Network { address, prefix_bits }, AltName::Ip(host)) => {
                address.is_ipv4() == host.is_ipv4()
                    && address.to_canonical().is_ipv4() == host.to_canonical().is_ipv4()
                    && (left_aligned(*address) ^ left_aligned(*host)).leading_zeros() >= *prefix_bits
            }
            _ => return None,
        })
    }
}

fn is_address(host: &str) -> bool {
    host.starts_with('[') || host.parse::<IpAddr>().is_ok()
}

fn left_aligned(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => u128::from(address.to_bits()) << 96,
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// A domain with a leading dot contains only its subdomains, and the empty domain contains all names.
fn contains(domain: &str, host: &str) -> bool {
    let parts = host
        .len()
        .checked_sub(domain.len())
        .and_then(|start| host.split_at_checked(start));
    parts.is_some_and(|(prefix, suffix)| {
        suffix.eq_ignore_ascii_case(domain)
            && (domain.is_empty() || domain.starts_with('.') || prefix.is_empty() || prefix.ends_with('.'))
    })
}

/// Excluding `a.example` also excludes `*.example`, which would be valid for it.
fn overlaps(domain: &str, host: &str) -> bool {
    let have_same_parent = || Some(domain.split_once('.')?.1.eq_ignore_ascii_case(host.split_once('.')?.1));
    contains(domain, host) || (host.starts_with('*') && have_same_parent() == Some(true))
}
