//! Certificate policy validation (RFC 5280 section 6.1).
//!
//! etcd asks for no particular policy, so it only matters whether some policy is valid along the whole chain. That needs
//! the lowest level of the RFC's policy tree, but not the tree, which can grow exponentially.

use std::collections::BTreeSet;

use crate::Certificate;

const ANY_POLICY: &[u8] = &[0x55, 29, 32, 0];

/// The policy extensions of one certificate. A number says how many certificates may follow before its rule applies.
#[derive(Default)]
pub struct Policies<'a> {
    pub asserted: BTreeSet<&'a [u8]>,
    /// Pairs of a policy of the issuer and its equivalent for the subject.
    pub mappings: Vec<(&'a [u8], &'a [u8])>,
    pub require_explicit: Option<u64>,
    pub inhibit_mapping: Option<u64>,
    pub inhibit_any: Option<u64>,
}

impl<'a> Policies<'a> {
    /// Returns those of the expected policies that this certificate asserts.
    fn narrow(&self, expected: BTreeSet<&'a [u8]>, honours_any: bool) -> BTreeSet<&'a [u8]> {
        let mut valid = self.asserted.clone();
        let asserts_any = valid.remove(ANY_POLICY);
        valid.retain(|policy| expected.contains(policy) || expected.contains(ANY_POLICY));
        if asserts_any && honours_any {
            valid.extend(expected);
        }
        valid
    }
}

/// Checks a path from the leaf to the trust anchor. The anchor's own policy extensions do not count.
pub fn are_valid(path: &[&Certificate<'_>]) -> bool {
    let [leaf, intermediates @ .., _anchor] = path else {
        return true;
    };
    let mut expected = BTreeSet::from([ANY_POLICY]);
    let [mut until_explicit, mut mappings_left, mut any_left] = [u64::MAX; 3];
    for certificate in intermediates.iter().rev() {
        let policies = &certificate.extensions.policies;
        let self_issued = certificate.subject.der == certificate.issuer.der;
        let valid = policies.narrow(expected, any_left > 0 || self_issued);
        expected = &valid - &policies.mappings.iter().map(|(from, _)| *from).collect();
        if mappings_left > 0 {
            for &(from, to) in &policies.mappings {
                if from == ANY_POLICY || to == ANY_POLICY {
                    return false;
                }
                if valid.contains(from) || valid.contains(ANY_POLICY) {
                    expected.insert(to);
                }
            }
        }
        let count_down = |left: u64, limit: Option<u64>| {
            left.saturating_sub(u64::from(!self_issued))
                .min(limit.unwrap_or(u64::MAX))
        };
        until_explicit = count_down(until_explicit, policies.require_explicit);
        mappings_left = count_down(mappings_left, policies.inhibit_mapping);
        any_left = count_down(any_left, policies.inhibit_any);
    }
    let policies = &leaf.extensions.policies;
    let is_required = until_explicit <= 1 || policies.require_explicit == Some(0);
    !is_required || !policies.narrow(expected, any_left > 0).is_empty()
}
