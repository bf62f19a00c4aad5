//! The syntax of subject alternative names, and how they match host names.

use std::fmt;
use std::net::{IpAddr, Ipv6Addr};

use crate::der::{Der, primitive, require};

pub const EMAIL: u8 = primitive(1);
pub const DNS: u8 = primitive(2);
pub const URI: u8 = primitive(6);
pub const IP: u8 = primitive(7);

#[derive(PartialEq, Eq)]
pub enum AltName<'a> {
    Email(&'a str),
    Dns(&'a str),
    Uri { text: &'a str, host: &'a str },
    Ip(IpAddr),
}

impl fmt::Display for AltName<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AltName::Email(text) | AltName::Dns(text) | AltName::Uri { text, .. } => text.fmt(formatter),
            AltName::Ip(address) => address.fmt(formatter),
        }
    }
}

/// Parses a subjectAltName extension. Names of other types are skipped.
pub fn parse(mut value: Der<'_>) -> Option<Vec<AltName<'_>>> {
    let mut names = Vec::new();
    for (tag, bytes) in value.sequence()?.list(Der::any)? {
        names.push(match tag {
            EMAIL => AltName::Email(ascii(bytes)?),
            DNS => AltName::Dns(ascii(bytes)?),
            URI => {
                let text = ascii(bytes)?;
                AltName::Uri {
                    text,
                    host: uri_host(text)?,
                }
            }
            IP => AltName::Ip(ip(bytes)?),
            _ => continue,
        });
    }
    Some(names)
}

pub fn ascii(bytes: &[u8]) -> Option<&str> {
    str::from_utf8(bytes).ok().filter(|text| text.is_ascii())
}

pub fn ip(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}

fn is_alphanumeric_or(others: &str, text: &str) -> bool {
    text.chars()
        .all(|character| character.is_ascii_alphanumeric() || others.contains(character))
}

/// Returns whether the name is empty or consists of labels of visible characters.
pub fn is_domain(name: &str) -> bool {
    name.is_empty() || (name.bytes().all(|byte| byte.is_ascii_graphic()) && !name.split('.').any(str::is_empty))
}

/// Splits an email address into local part and domain. Quoted and escaped local parts are not supported.
pub fn mailbox(address: &str) -> Option<(&str, &str)> {
    let is_atom = |atom: &str| !atom.is_empty() && is_alphanumeric_or("!#$%&'*+-/=?^_`{|}~", atom);
    address
        .split_once('@')
        .filter(|(local, domain)| local.split('.').all(is_atom) && is_domain(domain))
}

/// Returns the host of a URI, which may be empty, or None if Go's net/url would refuse the URI.
fn uri_host(uri: &str) -> Option<&str> {
    let has_valid_escapes = |text: &str| {
        text.split('%')
            .skip(1)
            .all(|rest| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2)
    };
    let (uri, fragment) = uri.split_once('#').unwrap_or((uri, ""));
    require(has_valid_escapes(fragment) && !uri.bytes().any(|byte| byte.is_ascii_control()))?;
    let mut rest = uri.split('?').next()?;
    if let Some((scheme, after)) = rest.split_once(':').filter(|(scheme, _)| !scheme.contains('/')) {
        require(scheme.bytes().next()?.is_ascii_alphabetic() && is_alphanumeric_or("+-.", scheme))?;
        if !after.starts_with('/') {
            return Some("");
        }
        rest = after;
    }
    require(has_valid_escapes(rest))?;
    let authority = rest.strip_prefix("//").unwrap_or_default().split('/').next()?;
    let (user, address) = authority.rsplit_once('@').unwrap_or(("", authority));
    let (host, port) = address
        .rsplit_once(':')
        .filter(|_| !address.ends_with(']'))
        .unwrap_or((address, ""));
    require(is_alphanumeric_or("-._~!$&'()*+,;=:%@", user) && port.bytes().all(|byte| byte.is_ascii_digit()))?;
    let is_host = match host.strip_prefix('[') {
        Some(literal) => literal.strip_suffix(']')?.parse::<Ipv6Addr>().is_ok(),
        None => is_alphanumeric_or("-._~!$&'()*+,;=<>\"", host),
    };
    (is_host && is_domain(address)).then_some(host)
}

/// A wildcard stands for exactly one leftmost label. Names that are not valid host names must be equal.
pub fn matches_host(pattern: &str, host: &str) -> bool {
    let relative = host.strip_suffix('.').unwrap_or(host);
    let is_label = |label: &str| !label.is_empty() && !label.starts_with('-') && is_alphanumeric_or("-_", label);
    let matches = match pattern.strip_prefix("*.") {
        Some(domain) => relative
            .split_once('.')
            .is_some_and(|(_, parent)| parent.eq_ignore_ascii_case(domain)),
        None => relative.eq_ignore_ascii_case(pattern),
    };
    (matches && relative.split('.').all(is_label)) || (!relative.is_empty() && host.eq_ignore_ascii_case(pattern))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_matches_one_label() {
        for (pattern, host, matches) in [
            ("a.example", "A.Example.", true),
            ("a.example.", "a.example", false),
            ("*.example", "a.example", true),
            ("*.example", "a.b.example", false),
            ("*.example", "example", false),
            ("*.example", ".example", false),
            ("a*.example", "ab.example", false),
            ("*", "example", false),
            ("", "", false),
        ] {
            assert_eq!(matches_host(pattern, host), matches, "{pattern} {host}");
        }
    }
}
