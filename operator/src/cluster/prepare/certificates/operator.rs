//! Issues certificates from a CA that belongs to this cluster alone, and rotates them.

use kube::ResourceExt;
use taffrail_crds::WhenGone;

use super::manager::CertificateManager;
use super::published::Published;
use super::{CertificateSet, certificate_name, members, subjects};
use crate::cluster::observe::Observed;
use crate::cluster::safety::authority::Dependents;
use crate::error::CertificatesError;
use crate::kube::secrets::Data;
use crate::names::Surface;
use taffrail_etcd_client::ClientTls;
use taffrail_pki::{self as pki, AuthorityRotation, Leaf, Pair, RotationStep, StoredAuthority, issue, needs_renewal};

pub(super) async fn reconcile(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
    published: &Published,
) -> Result<Option<CertificateSet>, CertificatesError> {
    let Some(authority) = authority(manager, surface, published).await? else {
        return Ok(None);
    };
    manager.note(&authority_name(surface), &authority.signing.certificate, authority.step);
    let (names, life) = (&manager.observed.names, manager.leaf_life(surface));
    let desired = subjects::member(names, surface, &manager.source(surface).extra_names, life);
    let mut leaf = |name, stored: &Option<ClientTls>, desired| {
        renewed_if_needed(manager, name, stored.as_ref().map(pair_of), &desired, &authority)
    };
    let member = leaf(certificate_name(surface), &published.member, desired)?;
    let (operator, application) = match surface {
        Surface::Client => (
            leaf("operator", &published.operator, subjects::operator(life))?,
            leaf("client", &published.application, subjects::application(names, life))?,
        ),
        Surface::Peer => (None, None),
    };
    Ok(member.map(|member| CertificateSet {
        member,
        operator,
        application,
        files: Data::new(),
    }))
}

/// Creates the CA, or advances its rotation.
async fn authority(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
    published: &Published,
) -> Result<Option<StoredAuthority>, CertificatesError> {
    let name = manager.names.authority_secret(surface);
    let found = manager.find(&name).await?;
    let before = found.data();
    let mut desired = rotation(manager, surface);
    let next = match before.as_ref().map(StoredAuthority::from_data) {
        None => pki::first_authority(&desired)?,
        Some(Ok(stored)) => {
            probe_members(manager, surface, &stored, &mut desired).await?;
            pki::advance(&stored, &desired)?.unwrap_or(stored)
        }
        Some(Err(flaw)) => {
            manager.problem("CertificateAuthorityUnreadable", unreadable(&name, &flaw));
            return Ok(None);
        }
    };
    // Nobody mounts this bundle. The clients' certificates are checked when it is passed on to the members.
    let dependents = Dependents {
        has_unconfirmed_members: !desired.all_show_next,
        has_retained_volumes: has_retained_volumes(manager.observed),
        ..published.dependents(&[&published.member])
    };
    let is_new = before.is_none();
    let approved = manager.approve(&name, &before.unwrap_or_default(), next.to_data(), &dependents)?;
    if !manager.write(&name, &found, &approved).await? {
        return Ok(None);
    }
    if is_new {
        report_if_replaced(manager, surface, &name).await;
    }
    Ok(Some(next))
}

/// Finds out whether all members trust the next CA, or present a certificate of the new one.
async fn probe_members(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
    stored: &StoredAuthority,
    rotation: &mut AuthorityRotation,
) -> Result<(), CertificatesError> {
    match (stored.step, &stored.probe) {
        (RotationStep::Bundled, Some(probe)) => {
            let probes = [tls(&stored.bundle, probe.clone())];
            rotation.all_trust_next = members::follow(manager, surface, &probes, stored.since).await;
        }
        (RotationStep::Signed, _) => {
            let probe = issue(&stored.signing, &rotation.probe, manager.now)?;
            let probes = [tls(&stored.signing.certificate, probe)];
            rotation.all_show_next = members::follow(manager, surface, &probes, stored.since).await;
        }
        _ => {}
    }
    Ok(())
}

fn has_retained_volumes(observed: &Observed) -> bool {
    let mut others = observed.kept.iter().chain(&observed.left_claims);
    observed.cluster.spec.storage.retention.when_deleted != WhenGone::Delete
        || others.any(|claim| claim.owner_references().is_empty())
}

fn authority_name(surface: Surface) -> String {
    format!("{}-ca", surface.word())
}

async fn report_if_replaced(manager: &CertificateManager<'_>, surface: Surface, secret: &str) {
    let (cluster, name) = (manager.cluster, authority_name(surface));
    let mut known = cluster.status.iter().flat_map(|status| &status.certificates);
    let observed = manager.observed;
    let has_old_volumes = !observed.left_claims.is_empty() || !observed.kept.is_empty();
    let is_created_again = has_old_volumes && observed.cluster_id().is_none();
    if !is_created_again && !known.any(|certificate| certificate.name == name) {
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

fn rotation(manager: &CertificateManager<'_>, surface: Surface) -> AuthorityRotation {
    AuthorityRotation {
        name: format!("{} {} CA", manager.names.cluster, surface.word()),
        life: manager.authority_life(surface),
        requested: manager.source(surface).ca_rotation.clone(),
        overlap: manager.context.settings.authority_overlap,
        probe: probing(manager, surface),
        all_trust_next: false,
        all_show_next: false,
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

/// Returns the stored leaf if it is still valid and as desired, or else a new one.
fn renewed_if_needed(
    manager: &mut CertificateManager<'_>,
    certificate_name: &str,
    stored: Option<Pair>,
    desired: &Leaf,
    authority: &StoredAuthority,
) -> Result<Option<ClientTls>, CertificatesError> {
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
    Ok(Some(tls(&authority.bundle, pair)))
}

fn lost(certificate_name: &str) -> String {
    format!(
        "the certificate {certificate_name} cannot be issued, because the key of its CA was lost. It will be issued by \
        the next CA"
    )
}

pub(super) fn tls(authorities: &str, pair: Pair) -> ClientTls {
    ClientTls {
        authorities: authorities.into(),
        certificate: pair.certificate,
        key: pair.key,
    }
}

pub(super) fn pair_of(tls: &ClientTls) -> Pair {
    Pair {
        certificate: tls.certificate.clone(),
        key: tls.key.clone(),
    }
}
