//! Checks every write of a Secret with certificates, so that no CA is lost while something depends on it. Pure.
//!
//! 1. A bundle keeps the CA of every valid certificate that its readers are presented with.
//! 2. A bundle loses no CA while members may still present the certificates from before a rotation.
//! 3. The key of a CA is only overwritten by that of its announced successor, and the old CA stays trusted.
//! 4. A CA is deleted with its cluster only if all volumes are. The operator itself cannot delete Secrets.

use jiff::Timestamp;
use taffrail_pki::{StoredAuthority, bundle, is_trusted};

use crate::kube::secrets::Data;

/// What depends on a Secret.
#[derive(Default)]
pub struct Dependents<'a> {
    /// Certificates in use that the readers of the Secret must accept.
    pub certificates: Vec<&'a str>,
    /// A rotation is in progress, and not every member was seen with a certificate of the new CA.
    pub has_unconfirmed_members: bool,
    /// A volume will remain when the cluster is deleted.
    pub has_retained_volumes: bool,
}

/// Contents that may be written. Only [`approve`] constructs it.
pub struct ApprovedSecret {
    data: Data,
    outlives_cluster: bool,
}

impl ApprovedSecret {
    pub fn data(&self) -> &Data {
        &self.data
    }

    pub fn outlives_cluster(&self) -> bool {
        self.outlives_cluster
    }
}

/// Why a Secret must stay as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuthorityVeto {
    #[error("it would lose the CA of a certificate that is in use")]
    CertificateInUse,
    #[error("it would lose a CA before all members present certificates of the new one")]
    MembersUnconfirmed,
    #[error("the key of its CA would be overwritten without a rotation")]
    KeyOverwritten,
}

/// Decides whether `after` may replace `before`, which is empty for a new Secret.
pub fn approve(
    before: &Data,
    after: Data,
    dependents: &Dependents,
    now: Timestamp,
) -> Result<ApprovedSecret, AuthorityVeto> {
    let (old, new) = (authorities(before), authorities(&after));
    if !bundle::contains(new, old) {
        let is_locked_out =
            |certificate: &&str| is_trusted(certificate, old, now) && !is_trusted(certificate, new, now);
        if dependents.certificates.iter().any(is_locked_out) {
            return Err(AuthorityVeto::CertificateInUse);
        }
        if dependents.has_unconfirmed_members {
            return Err(AuthorityVeto::MembersUnconfirmed);
        }
    }
    let successor = authority(&after);
    if let Some(stored) = authority(before) {
        let signing = successor.as_ref().map(|successor| &successor.signing);
        let is_known = signing.is_some_and(|pair| *pair == stored.signing || Some(pair) == stored.next.as_ref());
        if !is_known || !bundle::contains(new, &stored.signing.certificate) {
            return Err(AuthorityVeto::KeyOverwritten);
        }
    }
    Ok(ApprovedSecret {
        outlives_cluster: successor.is_some() && dependents.has_retained_volumes,
        data: after,
    })
}

fn authorities(data: &Data) -> &str {
    data.get("ca.crt")
        .and_then(|bytes| str::from_utf8(bytes).ok())
        .unwrap_or_default()
}

/// Only the Secret of a CA has the key `step`.
fn authority(data: &Data) -> Option<StoredAuthority> {
    data.get("step").and_then(|_| StoredAuthority::from_data(data).ok())
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use taffrail_pki::{Leaf, Pair, RotationStep, create_authority, issue};

    use super::AuthorityVeto::{CertificateInUse, KeyOverwritten, MembersUnconfirmed};
    use super::*;

    fn stored(signing: &Pair, next: Option<&Pair>, bundle: &str) -> Data {
        let stored = StoredAuthority {
            signing: signing.clone(),
            bundle: bundle.into(),
            next: next.cloned(),
            probe: None,
            step: RotationStep::Steady,
            since: None,
            rotation: None,
        };
        stored.to_data()
    }

    #[test]
    fn authority_is_only_given_up_by_a_complete_rotation() {
        let (now, life) = ("2026-01-01T00:00:00Z".parse().unwrap(), Duration::from_secs(1000));
        let [old, new] = ["old", "new"].map(|name| create_authority(name, now, life).unwrap());
        let [old_leaf, new_leaf] = [&old, &new].map(|ca| issue(ca, &Leaf::client("a", life), now).unwrap());
        let both = bundle::joined(&old.certificate, &new.certificate);
        let (first, bundled) = (stored(&old, None, &old.certificate), stored(&old, Some(&new), &both));
        let (signed, last) = (stored(&new, None, &both), stored(&new, None, &new.certificate));
        let empty = Data::new();
        let table = [
            (&first, &bundled, &old_leaf, true, None),
            (&bundled, &signed, &old_leaf, true, None),
            (&signed, &last, &new_leaf, false, None),
            (&signed, &last, &old_leaf, false, Some(CertificateInUse)),
            (&signed, &last, &new_leaf, true, Some(MembersUnconfirmed)),
            (&first, &signed, &new_leaf, false, Some(KeyOverwritten)),
            (&bundled, &last, &new_leaf, false, Some(KeyOverwritten)),
            (&first, &empty, &new_leaf, false, Some(KeyOverwritten)),
        ];
        for (row, (before, after, leaf, has_unconfirmed_members, veto)) in table.into_iter().enumerate() {
            let dependents = Dependents {
                certificates: vec![&leaf.certificate],
                has_unconfirmed_members,
                has_retained_volumes: false,
            };
            assert_eq!(
                approve(before, after.clone(), &dependents, now).err(),
                veto,
                "row {row}"
            );
        }
    }
}
