//! Issues certificates from a CA that belongs to this cluster alone, and rotates them.

use super::manager::CertificateManager;
use super::{SurfaceCertificates, SurfaceResult, subjects};
use crate::error::CertificatesError;
use crate::kube::secrets::{SecretLookup, text};
use crate::names::Surface;
use taffrail_etcd_client::ClientTls;
use taffrail_pki::{
    self as pki, AuthorityRotation, Leaf, Pair, RotationStep, StoredAuthority, facts, issue, needs_renewal,
};

pub(super) async fn reconcile(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
) -> Result<Option<SurfaceResult>, CertificatesError> {
    let Some(authority) = authority(manager, surface).await? else {
        return Ok(None);
    };
    manager.note(&authority_name(surface), &authority.signing, authority.step);
    let extra = &manager.source(surface).extra_names;
    let desired = subjects::member(&manager.names, surface, extra, manager.leaf_life(surface));
    let name = manager.names.member_secret(surface);
    let Some(member) = leaf(manager, &name, certificate_name(surface), &desired, &authority).await? else {
        return Ok(None);
    };
    let (operator, application) = client_certificates(manager, surface, &authority).await?;
    Ok(Some(SurfaceResult {
        certificates: SurfaceCertificates {
            secret: name,
            probe: probe(&authority, operator.as_ref().unwrap_or(&member)),
            presented_ca: presented_ca(&authority),
            bundled_since: authority.since.filter(|_| authority.step == RotationStep::Bundled),
        },
        operator_tls: operator.map(|pair| tls(&authority.bundle, pair)),
        application: application.map(|pair| tls(&authority.bundle, pair)),
    }))
}

fn certificate_name(surface: Surface) -> &'static str {
    match surface {
        Surface::Client => "server",
        Surface::Peer => "peer",
    }
}

/// Returns the client certificates of the operator and of applications.
async fn client_certificates(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
    authority: &StoredAuthority,
) -> Result<(Option<Pair>, Option<Pair>), CertificatesError> {
    if surface == Surface::Peer {
        return Ok((None, None));
    }
    let life = manager.leaf_life(surface);
    let name = manager.names.operator_secret();
    let operator = leaf(manager, &name, "operator", &subjects::operator(life), authority).await?;
    let application = application_certificate(manager, authority).await?;
    Ok((operator, application))
}

/// Returns the client certificate for applications. The module `application` stores it together with the endpoints.
async fn application_certificate(
    manager: &mut CertificateManager<'_>,
    authority: &StoredAuthority,
) -> Result<Option<Pair>, CertificatesError> {
    let desired = subjects::application(&manager.names, manager.leaf_life(Surface::Client));
    let stored = match manager.secrets.find(&manager.names.application_secret()).await? {
        SecretLookup::Owned(secret) => pair_in(&secret),
        SecretLookup::Absent => None,
        // `application` reports the problem.
        SecretLookup::Foreign(_) => return Ok(None),
    };
    renewed_if_needed(manager, "client", stored, &desired, authority)
}

async fn authority(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
) -> Result<Option<StoredAuthority>, CertificatesError> {
    let name = manager.names.authority_secret(surface);
    let desired = rotation(manager, surface);
    match manager.secrets.find(&name).await? {
        SecretLookup::Absent => {
            let stored = pki::first_authority(remaining_bundle(manager, surface).await?.as_deref(), &desired)?;
            manager.secrets.ensure(&name, None, stored.to_data()).await?;
            report_if_replaced(manager, surface, &name).await;
            Ok(Some(stored))
        }
        SecretLookup::Foreign(problem) => {
            manager.problems.push(problem);
            Ok(None)
        }
        SecretLookup::Owned(secret) => match StoredAuthority::from_data(&crate::kube::secrets::data_of(&secret)) {
            Ok(stored) => {
                let next = pki::advance(&stored, &desired)?;
                let stored = next.unwrap_or(stored);
                manager.secrets.ensure(&name, Some(&secret), stored.to_data()).await?;
                Ok(Some(stored))
            }
            Err(flaw) => {
                manager.problem("CertificateAuthorityUnreadable", unreadable(&name, &flaw));
                Ok(None)
            }
        },
    }
}

fn authority_name(surface: Surface) -> String {
    format!("{}-ca", surface.word())
}

async fn report_if_replaced(manager: &CertificateManager<'_>, surface: Surface, secret: &str) {
    let (cluster, name) = (manager.cluster, authority_name(surface));
    if !cluster
        .status
        .iter()
        .any(|status| status.certificates.iter().any(|one| one.name == name))
    {
        return;
    }
    let consequence = match surface {
        Surface::Client => format!(
            "clients must read the Secret {} again",
            manager.names.application_secret()
        ),
        Surface::Peer => "members get new certificates, and there is nothing to do".to_owned(),
    };
    let note = format!("the Secret {secret} was missing, so there is a new CA: {consequence}");
    manager
        .context
        .outlets
        .events
        .warn(cluster, "CertificateAuthorityReplaced", &note)
        .await;
}

fn unreadable(name: &str, flaw: &pki::Flaw) -> String {
    format!("the CA in Secret {name} cannot be read: {flaw}. Restore the Secret, or delete it to rotate to a new CA")
}

/// Returns the CA certificates that members still trust although the CA's Secret is gone.
async fn remaining_bundle(
    manager: &CertificateManager<'_>,
    surface: Surface,
) -> Result<Option<String>, CertificatesError> {
    Ok(
        match manager.secrets.find(&manager.names.member_secret(surface)).await? {
            SecretLookup::Owned(secret) => text(&secret, "ca.crt"),
            _ => None,
        },
    )
}

fn rotation(manager: &CertificateManager<'_>, surface: Surface) -> AuthorityRotation {
    let (all_trust_next, all_show_next) = match surface {
        Surface::Client => (manager.trust.client_trusts_next, manager.trust.members_show_next_client),
        Surface::Peer => (manager.trust.peers_trust_next, manager.trust.members_show_next_peer),
    };
    AuthorityRotation {
        name: format!("{} {} CA", manager.names.cluster, surface.word()),
        life: manager.authority_life(surface),
        requested: manager.source(surface).ca_rotation.clone(),
        overlap: manager.context.settings.authority_overlap,
        probe: probing(manager, surface),
        all_trust_next,
        all_show_next,
        now: manager.now,
    }
}

/// Returns the leaf for the probe. The peer probe has no hostnames, because etcd verifies those of a peer that has
/// some.
fn probing(manager: &CertificateManager<'_>, surface: Surface) -> Leaf {
    let life = manager.leaf_life(surface);
    match surface {
        Surface::Client => subjects::operator(life),
        Surface::Peer => Leaf::client("probe", life),
    }
}

/// Ensures that the Secret contains a valid leaf certificate.
async fn leaf(
    manager: &mut CertificateManager<'_>,
    name: &str,
    certificate_name: &str,
    desired: &Leaf,
    authority: &StoredAuthority,
) -> Result<Option<Pair>, CertificatesError> {
    let before = match manager.secrets.find(name).await? {
        SecretLookup::Foreign(problem) => {
            manager.problems.push(problem);
            return Ok(None);
        }
        SecretLookup::Owned(secret) => Some(*secret),
        SecretLookup::Absent => None,
    };
    let stored = before.as_ref().and_then(pair_in);
    let Some(pair) = renewed_if_needed(manager, certificate_name, stored, desired, authority)? else {
        return Ok(None);
    };
    let data = super::application::data(&tls(&authority.bundle, pair.clone()));
    manager.secrets.ensure(name, before.as_ref(), data).await?;
    Ok(Some(pair))
}

/// Returns the stored leaf if it is still valid and as desired, or else a new one.
fn renewed_if_needed(
    manager: &mut CertificateManager<'_>,
    certificate_name: &str,
    stored: Option<Pair>,
    desired: &Leaf,
    authority: &StoredAuthority,
) -> Result<Option<Pair>, CertificatesError> {
    let good = |pair: &Pair| pki::is_issued_by(pair, &authority.signing, manager.now);
    let pair = match stored {
        Some(pair) if !needs_renewal(desired, Some(&pair), &authority.signing, manager.now) => pair,
        Some(pair) if authority.signing.key.is_empty() && good(&pair) => pair,
        _ if authority.signing.key.is_empty() => {
            manager.problem("CertificateAuthorityKeyLost", lost(certificate_name));
            return Ok(None);
        }
        _ => issue(&authority.signing, desired, manager.now)?,
    };
    manager.note(certificate_name, &pair, RotationStep::Steady);
    Ok(Some(pair))
}

fn lost(certificate_name: &str) -> String {
    format!(
        "the certificate {certificate_name} cannot be issued, because the key of its CA was lost. It will be issued by \
        the next CA"
    )
}

fn probe(authority: &StoredAuthority, current: &Pair) -> Option<ClientTls> {
    match authority.step {
        RotationStep::Steady => None,
        RotationStep::Bundled => authority.probe.clone().map(|pair| tls(&authority.bundle, pair)),
        RotationStep::Signed => Some(tls(&authority.signing.certificate, current.clone())),
    }
}

fn presented_ca(authority: &StoredAuthority) -> Option<String> {
    let read = facts(&authority.signing.certificate).ok()?;
    (authority.step == RotationStep::Signed).then_some(read.fingerprint)
}

pub(super) fn tls(authorities: &str, pair: Pair) -> ClientTls {
    ClientTls {
        authorities: authorities.into(),
        certificate: pair.certificate,
        key: pair.key,
    }
}

pub(super) fn pair_in(secret: &k8s_openapi::api::core::v1::Secret) -> Option<Pair> {
    Some(Pair {
        certificate: text(secret, "tls.crt")?,
        key: text(secret, "tls.key")?,
    })
}
