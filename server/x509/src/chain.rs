//! Searches for a valid path from a leaf certificate to a trust anchor.

use jiff::civil::{DateTime, datetime};
use rustls_pki_types::{SignatureVerificationAlgorithm, UnixTime};

use crate::der::dotted;
use crate::refusal::quoted;
use crate::{Anchors, Cause, Certificate, Refusal, Usage, policies};

/// Go's limit for one chain. It also bounds the depth of the recursion.
const SIGNATURE_CHECKS_MAX: usize = 100;
const NAME_COMPARISONS_MAX: usize = 250_000;
const RSA_MODULUS_BYTES: std::ops::RangeInclusive<usize> = 256..=1024;

/// What a chain is validated against.
pub struct Requirements<'a> {
    pub anchors: &'a Anchors,
    pub usage: Usage,
    pub now: UnixTime,
    pub algorithms: &'a [&'a dyn SignatureVerificationAlgorithm],
}

/// Validates the DER certificates that the other side has sent, and returns the leaf. The intermediates may be in any
/// order and include unrelated ones. The caller checks the host name and the possession of the private key.
pub fn verify<'a>(
    leaf: &'a [u8],
    intermediates: &'a [impl AsRef<[u8]>],
    requirements: &Requirements<'_>,
) -> Result<Certificate<'a>, Refusal> {
    let parse = |(der, position): (&'a [u8], usize)| {
        Certificate::parse(der).map_err(|malformed| Refusal {
            certificate: format!("number {position} of the chain"),
            cause: Cause::Malformed(malformed),
        })
    };
    let leaf = parse((leaf, 1))?;
    let intermediates: Vec<_> = intermediates
        .iter()
        .map(AsRef::as_ref)
        .zip(2..)
        .map(parse)
        .collect::<Result<_, _>>()?;
    let since_epoch = std::time::Duration::from_secs(requirements.now.as_secs());
    let mut search = Search {
        requirements,
        intermediates: &intermediates,
        now: datetime(1970, 1, 1, 0, 0, 0, 0).saturating_add(since_epoch),
        signature_checks: 0,
        name_comparisons: 0,
    };
    search.check_certificate(&leaf)?;
    if requirements.anchors.contain(&leaf) {
        search.check_path(&[&leaf])?;
    } else {
        search.extend(&[&leaf])?;
    }
    Ok(leaf)
}

fn refusal(certificate: &Certificate<'_>, cause: Cause) -> Refusal {
    Refusal {
        certificate: certificate.subject.label(),
        cause,
    }
}

/// A depth-first search. Paths begin with the leaf.
struct Search<'a> {
    requirements: &'a Requirements<'a>,
    intermediates: &'a [Certificate<'a>],
    now: DateTime,
    signature_checks: usize,
    name_comparisons: usize,
}

impl Search<'_> {
    /// Tries each possible issuer of the last certificate, because a CA may have been renewed or cross-signed.
    fn extend(&mut self, path: &[&Certificate<'_>]) -> Result<(), Refusal> {
        let child = path[path.len() - 1];
        let anchors = self.requirements.anchors.named(child.issuer.der);
        let sent = self
            .intermediates
            .iter()
            .filter(|issuer| issuer.subject.der == child.issuer.der);
        let mut issuers: Vec<_> = anchors.iter().map(|anchor| (anchor, true)).collect();
        issuers.extend(sent.map(|issuer| (issuer, false)));
        issuers.sort_by_key(|(issuer, is_anchor)| {
            (
                !is_anchor,
                issuer.extensions.subject_key_id != child.extensions.authority_key_id,
            )
        });

        let mut refusals = Vec::new();
        for (issuer, is_anchor) in issuers {
            self.signature_checks += 1;
            if self.signature_checks > SIGNATURE_CHECKS_MAX {
                return Err(refusal(path[0], Cause::TooManySignatures));
            }
            if !path.iter().any(|earlier| is_same_entity(earlier, issuer)) {
                match self.try_issuer(path, issuer, is_anchor) {
                    Ok(()) => return Ok(()),
                    Err(refused) => refusals.push(refused),
                }
            }
        }
        // A fault of the real issuer says more than the mismatch with another CA of the same name.
        let is_mismatch = |refused: &Refusal| matches!(refused.cause, Cause::BadSignature(_));
        let best = refusals.into_iter().min_by_key(is_mismatch);
        Err(best.unwrap_or_else(|| refusal(child, Cause::UnknownIssuer(child.issuer.label()))))
    }

    fn try_issuer(
        &mut self,
        path: &[&Certificate<'_>],
        issuer: &Certificate<'_>,
        is_anchor: bool,
    ) -> Result<(), Refusal> {
        self.check_signature(path[path.len() - 1], issuer)?;
        check_authority(issuer, is_anchor, path.len() as u64 - 1)?;
        self.check_certificate(issuer)?;
        let longer = [path, &[issuer]].concat();
        if is_anchor {
            self.check_path(&longer)
        } else {
            self.extend(&longer)
        }
    }

    fn check_signature(&self, child: &Certificate<'_>, issuer: &Certificate<'_>) -> Result<(), Refusal> {
        let (signature, algorithms) = (&child.signature, self.requirements.algorithms);
        let named = || {
            algorithms
                .iter()
                .filter(|algorithm| *algorithm.signature_alg_id() == *signature.algorithm)
        };
        if named().any(|algorithm| issuer.has_signed(signature.message, signature.bytes, *algorithm)) {
            return Ok(());
        }
        let is_supported = named().next().is_some()
            && algorithms
                .iter()
                .any(|algorithm| *algorithm.public_key_alg_id() == *issuer.key.algorithm)
            && issuer
                .key
                .rsa_modulus_bytes
                .is_none_or(|bytes| RSA_MODULUS_BYTES.contains(&bytes));
        let cause = if is_supported {
            Cause::BadSignature(issuer.subject.label())
        } else {
            Cause::UnsupportedAlgorithm
        };
        Err(refusal(child, cause))
    }

    /// Applies the rules that hold at every position of a path.
    fn check_certificate(&self, certificate: &Certificate<'_>) -> Result<(), Refusal> {
        let Requirements { anchors, usage, .. } = *self.requirements;
        let cause = if let Some(oid) = certificate.extensions.unhandled {
            Cause::UnhandledExtension(dotted(oid))
        } else if self.now < certificate.not_before {
            Cause::NotYetValid(certificate.not_before)
        } else if self.now > certificate.not_after {
            Cause::Expired(certificate.not_after)
        } else if anchors.reject(certificate, usage) {
            Cause::Rejected(usage)
        } else {
            return Ok(());
        };
        Err(refusal(certificate, cause))
    }

    /// Applies the rules for a complete path. Strangers do not get this far, so they cannot cause this work.
    fn check_path(&mut self, path: &[&Certificate<'_>]) -> Result<(), Refusal> {
        let usage = self.requirements.usage;
        for (position, certificate) in path.iter().enumerate() {
            if !usage.is_allowed_by(&certificate.extensions.extended_usages) {
                return Err(refusal(certificate, Cause::WrongUsage(usage)));
            }
            let constraints = &certificate.extensions.constraints;
            for name in path[..position].iter().flat_map(|below| &below.extensions.names) {
                self.name_comparisons += constraints.count().max(1);
                if self.name_comparisons > NAME_COMPARISONS_MAX {
                    return Err(refusal(certificate, Cause::TooManyNames));
                }
                if !constraints.allow(name) {
                    return Err(refusal(certificate, Cause::NameNotAllowed(quoted(&name.to_string()))));
                }
            }
        }
        if policies::are_valid(path) {
            Ok(())
        } else {
            Err(refusal(path[0], Cause::InvalidPolicies))
        }
    }
}

/// Checks that a certificate may sign others. Versions 1 and 2 have no CA flag, and count as CAs only if they are trusted.
fn check_authority(issuer: &Certificate<'_>, is_anchor: bool, intermediates_below: u64) -> Result<(), Refusal> {
    let extensions = &issuer.extensions;
    let is_ca = extensions.is_ca || (is_anchor && issuer.version < 3);
    let cause = if !is_ca {
        Cause::NotCa
    } else if extensions.lacks_cert_sign {
        Cause::NoCertSign
    } else if let Some(allowed) = extensions
        .path_length_max
        .filter(|allowed| intermediates_below > *allowed)
    {
        Cause::PathTooLong(allowed)
    } else {
        return Ok(());
    };
    Err(refusal(issuer, cause))
}

/// Detects loops, including those of CAs that have signed each other.
fn is_same_entity(one: &Certificate<'_>, other: &Certificate<'_>) -> bool {
    one.subject.der == other.subject.der
        && one.key.der == other.key.der
        && one.extensions.names == other.extensions.names
}
