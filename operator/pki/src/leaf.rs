//! Leaf certificates: their desired contents, and when they must be renewed.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use super::authority::canonical;
use super::{BACKDATED, CertificateUse, Pair, check, facts, two_thirds};

/// Desired contents of a leaf certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leaf {
    pub common_name: String,
    /// DNS names and IP addresses. Empty for clients.
    pub names: BTreeSet<String>,
    /// Whether servers present it as well, not only clients.
    pub serves: bool,
    pub life: Duration,
}

impl Leaf {
    /// For a server that is also a client. etcd's gateway is a client of its own listener, and members are clients of
    /// their peers.
    pub fn server(common_name: &str, names: impl IntoIterator<Item = String>, life: Duration) -> Self {
        Self {
            common_name: common_name.into(),
            names: names.into_iter().map(|name| canonical(&name)).collect(),
            serves: true,
            life,
        }
    }

    /// For a client only. etcd uses the common name as the user name.
    pub fn client(common_name: &str, life: Duration) -> Self {
        Self {
            common_name: common_name.into(),
            names: BTreeSet::new(),
            serves: false,
            life,
        }
    }

    /// Returns whether the certificate is still as desired: names, lifetime, age, CA and validity.
    fn is(&self, pair: &Pair, authority: &Pair, now: Timestamp) -> bool {
        let (Ok(read), Ok(issuer)) = (facts(&pair.certificate), facts(&authority.certificate)) else {
            return false;
        };
        read.common_name == self.common_name
            && read.names == self.names
            && is_issued_by(pair, authority, now)
            && now < two_thirds(read.not_before, read.not_after)
            && read.not_after == issuer.not_after.min(read.not_before + BACKDATED + self.life)
    }
}

/// Returns whether a new leaf must be issued, because the old one is missing, not as desired, or past two thirds of its
/// life.
pub fn needs_renewal(leaf: &Leaf, stored: Option<&Pair>, authority: &Pair, now: Timestamp) -> bool {
    !stored.is_some_and(|pair| leaf.is(pair, authority, now))
}

/// Returns whether this CA signed the certificate, it is valid now, and its key matches.
pub fn is_issued_by(pair: &Pair, authority: &Pair, now: Timestamp) -> bool {
    check(pair, &authority.certificate, &CertificateUse::Client, now).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{DAY, at};
    use crate::{create_authority, issue};

    const LIFE: Duration = Duration::from_secs(90 * 86_400);

    #[test]
    fn leaf_is_renewed_only_if_age_names_or_authority_require_it() {
        let authority = create_authority("a client CA", at(0), LIFE * 10).unwrap();
        let other = create_authority("a client CA", at(0), LIFE * 10).unwrap();
        let desired = Leaf::server("a", ["a.b".to_owned()], LIFE);
        let more = Leaf::server("a", ["a.b".to_owned(), "c.d".to_owned()], LIFE);
        let shorter = Leaf::server("a", ["a.b".to_owned()], LIFE / 3);
        let renamed = Leaf::server("b", ["a.b".to_owned()], LIFE);
        let pair = issue(&authority, &desired, at(0)).unwrap();
        let table = [
            ("fresh", &desired, &authority, 0, false),
            ("just before two thirds", &desired, &authority, 59 * DAY, false),
            ("after two thirds", &desired, &authority, 60 * DAY + 1, true),
            ("expired", &desired, &authority, 91 * DAY, true),
            ("another name", &more, &authority, 0, true),
            ("another common name", &renamed, &authority, 0, true),
            ("a shorter lifetime was requested", &shorter, &authority, 0, true),
            ("another authority", &desired, &other, 0, true),
        ];
        for (what, leaf, by, seconds, renewed) in table {
            assert_eq!(needs_renewal(leaf, Some(&pair), by, at(seconds)), renewed, "{what}");
        }
        assert!(needs_renewal(&desired, None, &authority, at(0)));
    }

    #[test]
    fn leaf_with_a_mismatched_key_is_renewed() {
        let authority = create_authority("a client CA", at(0), LIFE * 10).unwrap();
        let desired = Leaf::client("root", LIFE);
        let mut pair = issue(&authority, &desired, at(0)).unwrap();
        pair.key = issue(&authority, &desired, at(0)).unwrap().key;
        assert!(needs_renewal(&desired, Some(&pair), &authority, at(0)));
    }
}
