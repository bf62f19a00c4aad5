//! Rotates a CA without interrupting connections.
//!
//! Servers and clients must never see a certificate of a CA that they do not trust yet. So the next CA is first added
//! to the trusted bundle (Bundled), then signs (Signed), and the old one is removed only after nobody presents a
//! certificate of it any more. Each step is one write of one Secret and depends only on its contents, so a rotation
//! continues after a crash.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::bundle::joined;
use super::facts::facts;
use super::{Leaf, Pair, PkiError, RotationStep, StoredAuthority, create_authority, is_issued_by, issue, two_thirds};

/// The desired CA, and how far its users have followed a rotation.
#[derive(Clone, Debug)]
pub struct AuthorityRotation {
    /// Beginning of the CA's common name.
    pub name: String,
    pub life: Duration,
    /// A new value starts a rotation.
    pub requested: Option<String>,
    /// How long applications have to reload the bundle, both before and after the new CA signs.
    pub overlap: Duration,
    /// The leaf that the next CA issues to find out who trusts it.
    pub probe: Leaf,
    /// Every member trusts the next CA.
    pub all_trust_next: bool,
    /// Every member presents a certificate of the new CA.
    pub all_show_next: bool,
    pub now: Timestamp,
}

/// Creates the first CA of a surface.
pub fn first_authority(desired: &AuthorityRotation) -> Result<StoredAuthority, PkiError> {
    let signing = create_authority(&desired.name, desired.now, desired.life)?;
    Ok(StoredAuthority {
        bundle: signing.certificate.clone(),
        signing,
        next: None,
        probe: None,
        step: RotationStep::Steady,
        since: None,
        rotation: desired.requested.clone(),
    })
}

/// Returns the next state to store, or None if nothing is to be done. Advances by at most one step.
pub fn advance(stored: &StoredAuthority, desired: &AuthorityRotation) -> Result<Option<StoredAuthority>, PkiError> {
    let complete_bundle = bundled(stored);
    if complete_bundle != stored.bundle {
        return Ok(Some(StoredAuthority {
            bundle: complete_bundle,
            ..stored.clone()
        }));
    }
    match (stored.step, &stored.next) {
        (RotationStep::Steady, _) if is_due(stored, desired)? => begin(stored, desired).map(Some),
        (RotationStep::Bundled, None) => begin(stored, desired).map(Some),
        (RotationStep::Bundled, Some(next)) if may_sign(stored, desired)? => Ok(Some(sign(stored, next, desired.now))),
        (RotationStep::Bundled, Some(next)) => renew_probe(stored, next, desired),
        (RotationStep::Signed, _) if may_drop(stored, desired) => Ok(Some(drop_old(stored))),
        _ => Ok(None),
    }
}

fn is_due(stored: &StoredAuthority, desired: &AuthorityRotation) -> Result<bool, PkiError> {
    let read = facts(&stored.signing.certificate)?;
    let requested = desired.requested.is_some() && desired.requested != stored.rotation;
    Ok(requested || stored.signing.key.is_empty() || desired.now >= two_thirds(read.not_before, read.not_after))
}

fn begin(stored: &StoredAuthority, desired: &AuthorityRotation) -> Result<StoredAuthority, PkiError> {
    let next = create_authority(&desired.name, desired.now, desired.life)?;
    Ok(StoredAuthority {
        bundle: joined(&stored.bundle, &next.certificate),
        probe: Some(issue(&next, &desired.probe, desired.now)?),
        next: Some(next),
        step: RotationStep::Bundled,
        since: Some(desired.now),
        rotation: desired.requested.clone().or_else(|| stored.rotation.clone()),
        signing: stored.signing.clone(),
    })
}

/// Returns whether the next CA may sign: everybody trusts it and applications have had time to reload, or the old CA
/// has expired, so that waiting would only do harm.
fn may_sign(stored: &StoredAuthority, desired: &AuthorityRotation) -> Result<bool, PkiError> {
    let end = facts(&stored.signing.certificate)?.not_after;
    let since = stored.since.unwrap_or(desired.now);
    let waited = desired.now >= since + patience(since, end, desired.overlap);
    Ok(desired.now >= end || (desired.all_trust_next && waited))
}

/// Returns how long to wait for applications. Shorter than `overlap` if the old CA expires soon.
pub fn patience(since: Timestamp, end: Timestamp, overlap: Duration) -> SignedDuration {
    let left = SignedDuration::from_secs(end.as_second().saturating_sub(since.as_second()).max(0) / 4);
    SignedDuration::try_from(overlap).map_or(left, |overlap| overlap.min(left))
}

fn sign(stored: &StoredAuthority, next: &Pair, now: Timestamp) -> StoredAuthority {
    StoredAuthority {
        signing: next.clone(),
        next: None,
        step: RotationStep::Signed,
        since: Some(now),
        ..stored.clone()
    }
}

/// Renews the probe certificate if it has expired.
fn renew_probe(
    stored: &StoredAuthority,
    next: &Pair,
    desired: &AuthorityRotation,
) -> Result<Option<StoredAuthority>, PkiError> {
    if stored
        .probe
        .as_ref()
        .is_some_and(|probe| is_issued_by(probe, next, desired.now))
    {
        return Ok(None);
    }
    let probe = issue(next, &desired.probe, desired.now)?;
    Ok(Some(StoredAuthority {
        probe: Some(probe),
        ..stored.clone()
    }))
}

fn may_drop(stored: &StoredAuthority, desired: &AuthorityRotation) -> bool {
    let waited = stored.since.is_none_or(|since| desired.now >= since + desired.overlap);
    desired.all_show_next && waited
}

fn drop_old(stored: &StoredAuthority) -> StoredAuthority {
    StoredAuthority {
        bundle: stored.signing.certificate.clone(),
        probe: None,
        next: None,
        step: RotationStep::Steady,
        since: None,
        ..stored.clone()
    }
}

/// Returns the bundle with all CAs that must be in it.
fn bundled(stored: &StoredAuthority) -> String {
    let with_signing = joined(&stored.bundle, &stored.signing.certificate);
    match (&stored.next, stored.step) {
        (Some(next), RotationStep::Bundled) => joined(&with_signing, &next.certificate),
        _ => with_signing,
    }
}

#[cfg(test)]
#[path = "rotation_tests.rs"]
mod tests;
