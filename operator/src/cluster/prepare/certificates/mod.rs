//! Manages the certificates of one cluster: creates or reads them, validates and rotates them.
//!
//! A source (`operator`, `cert_manager`, `provided`) supplies the desired certificates. `transition` decides how much
//! of them members and clients get now, and `published` writes that. Invariant: Secrets of other owners are not written,
//! and an invalid certificate is not handed out.

mod application;
mod cert_manager;
mod manager;
mod members;
mod operator;
mod provided;
mod published;
mod subjects;
mod transition;

#[cfg(test)]
mod tests;

use taffrail_crds::{CertificateStatus, ConditionType, TlsMode};

use super::failure::Task;
use crate::cluster::observe::Observed;
use crate::error::{CertificatesError, Error};
use crate::kube::secrets::Data;
use crate::names::Surface;
use crate::problem::Problem;
use crate::state::context::Context;
use manager::CertificateManager;
use published::Published;
use taffrail_etcd_client::ClientTls;
use taffrail_pki::RotationStep;
use transition::{Acceptance, Stage, Transition};

/// The certificates of one cluster.
#[derive(Clone, Default)]
pub struct Certificates {
    /// Whether the Secrets that the declared pods mount are up to date. If not, no member is restarted.
    pub are_mountable: bool,
    /// The client certificate with which the operator reaches members that use TLS.
    pub operator_tls: Option<ClientTls>,
    /// Whether a failed request is the reason why there is none.
    pub is_operator_tls_unknown: bool,
    /// Members that did not load a changed Secret. Stock etcd reads its CA file only at start.
    pub members_to_restart: Vec<String>,
    pub statuses: Vec<CertificateStatus>,
    pub problems: Vec<Problem>,
}

/// The certificates of one surface, each with the CAs that its holder trusts.
#[derive(Clone)]
struct CertificateSet {
    member: ClientTls,
    /// Only for the client surface, like `application`.
    operator: Option<ClientTls>,
    application: Option<ClientTls>,
    /// Files that members get besides their certificate, such as a revocation list.
    files: Data,
}

/// Reconciles the cluster's certificates and returns the present ones. A rotation advances by at most one step per
/// call. Fails only with a conflict.
pub async fn reconcile(context: &Context, observed: &Observed) -> Result<Certificates, Error> {
    let mut manager = CertificateManager::new(context, observed);
    let mut are_mountable = true;
    for surface in [Surface::Client, Surface::Peer] {
        let outcome = reconcile_surface(&mut manager, surface).await;
        if surface == Surface::Client && members::use_tls(observed, surface) {
            manager.result.is_operator_tls_unknown = outcome.is_err() && manager.result.operator_tls.is_none();
        }
        are_mountable &= manager.or_report(outcome).unwrap_or(false);
    }
    let mut result = Certificates {
        are_mountable,
        ..manager.result
    };
    for problem in &mut result.problems {
        problem.condition = Some(ConditionType::CertificatesValid);
    }
    // Alerts about expiry must continue while a certificate cannot be read or renewed.
    if !are_mountable {
        for known in observed.cluster.status.iter().flat_map(|status| &status.certificates) {
            if result.statuses.iter().all(|status| status.name != known.name) {
                result.statuses.push(known.clone());
            }
        }
    }
    for error in manager.errors {
        result.problems.push(
            Task::Certificates
                .failed(context, &observed.cluster, error.into())
                .await?,
        );
    }
    result.problems.dedup();
    Ok(result)
}

/// Returns whether pods can be created as declared.
async fn reconcile_surface(manager: &mut CertificateManager<'_>, surface: Surface) -> Result<bool, CertificatesError> {
    let source = manager.source(surface);
    let published = if source.is_on() || members::use_tls(manager.observed, surface) {
        Published::read(manager, surface).await?
    } else {
        Published::default()
    };
    if surface == Surface::Client {
        manager.result.operator_tls = published.operator_or_substitute(manager.now);
    }
    let is_peer_secret_lost =
        surface == Surface::Peer && published.member.is_none() && members::use_tls(manager.observed, surface);
    let desired = match source.mode {
        TlsMode::Operator => operator::reconcile(manager, surface, &published).await,
        TlsMode::CertManager => cert_manager::reconcile(manager, surface).await,
        TlsMode::Secrets => provided::reconcile(manager, surface).await,
        // Until the last member with an https peer URL is replaced, every pod needs this Secret.
        TlsMode::Disabled if is_peer_secret_lost => operator::reconcile(manager, surface, &published).await,
        TlsMode::Disabled => Ok(None),
    };
    let Some(desired) = manager.or_report(desired).flatten() else {
        published.keep(manager, surface).await?;
        if surface == Surface::Client {
            application::reconcile(manager, &published, None).await;
        }
        return Ok(!source.is_on());
    };
    if is_peer_secret_lost && members::would_lose_quorum(manager, &desired.member).await {
        return Ok(false);
    }
    let (next, stage, is_confirmed) = advance(manager, surface, &published, desired).await;
    if !published
        .write_member(manager, surface, &next, stage, is_confirmed)
        .await?
    {
        return Ok(false);
    }
    let step = stage.map_or(RotationStep::Steady, |stage| stage.step);
    manager.note(certificate_name(surface), &next.member.certificate, step);
    if let Some(tls) = &next.operator {
        let written = published.write_operator(manager, tls).await;
        manager.or_report(written);
        manager.result.operator_tls = Some(tls.clone());
    }
    if surface == Surface::Client {
        application::reconcile(manager, &published, next.application.as_ref()).await;
    }
    Ok(true)
}

/// Returns what to publish now, and whether members are known not to present certificates of an earlier CA.
async fn advance(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
    published: &Published,
    desired: CertificateSet,
) -> (CertificateSet, Option<Stage>, bool) {
    let Some(transition) = Transition::between(published, &desired, manager.now) else {
        return (desired, None, true);
    };
    let since = published.stage.map(|stage| stage.since);
    let acceptance = if !members::follow(manager, surface, &transition.probes(), since).await {
        Acceptance::Pending
    } else if transition.is_signed() || members::follow(manager, surface, &desired.clients(), None).await {
        Acceptance::Complete
    } else {
        Acceptance::TrustsNewAuthority
    };
    // Only applications need time. Members are asked.
    let overlap = (surface == Surface::Client).then_some(manager.context.settings.authority_overlap);
    let (next, stage) = transition.next(acceptance, overlap.unwrap_or_default());
    (
        next,
        stage,
        transition.is_signed() && acceptance == Acceptance::Complete,
    )
}

/// Returns the name of the members' certificate in the status.
fn certificate_name(surface: Surface) -> &'static str {
    match surface {
        Surface::Client => "server",
        Surface::Peer => "peer",
    }
}
