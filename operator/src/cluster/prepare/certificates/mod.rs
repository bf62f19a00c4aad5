//! Manages the certificates of one cluster: creates or reads them, validates and rotates them.
//!
//! Input: the EtcdCluster, and which members already trust a new CA. Output: the Secrets that members mount, the
//! operator's client certificate, and problems for the user to solve. Invariant: Secrets of other owners are never
//! written, and an invalid certificate is never handed out.

mod application;
mod cert_manager;
mod manager;
mod operator;
mod provided;
mod subjects;

#[cfg(test)]
mod tests;

use jiff::Timestamp;
use taffrail_crds::{CertificateStatus, ConditionType, EtcdCluster, TlsMode};

use crate::error::CertificatesError;
use crate::names::Surface;
use crate::problem::Problem;
use crate::state::context::Context;
use manager::CertificateManager;
use taffrail_etcd_client::ClientTls;

/// How far members have followed a CA rotation, as found out with the [`SurfaceCertificates::probe`] of the last call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Trust {
    pub client_trusts_next: bool,
    pub peers_trust_next: bool,
    pub members_show_next_client: bool,
    pub members_show_next_peer: bool,
}

/// The certificates of one cluster.
#[derive(Clone, Default)]
pub struct Certificates {
    /// None if clients use plain HTTP. Also None if there is a problem with the certificates: then no member may be
    /// created or changed.
    pub client: Option<SurfaceCertificates>,
    /// The same for connections between members.
    pub peer: Option<SurfaceCertificates>,
    /// The operator's client certificate, if clients use TLS.
    pub operator_tls: Option<ClientTls>,
    pub statuses: Vec<CertificateStatus>,
    pub problems: Vec<Problem>,
}

/// The certificates of one surface: the client port or the peer port.
#[derive(Clone)]
pub struct SurfaceCertificates {
    /// The Secret that members mount: `ca.crt`, `tls.crt`, `tls.key`.
    pub secret: String,
    /// In the rotation step Bundled, a certificate of the next CA: a member accepts it only if it already trusts that
    /// CA. In the step Signed, a client that trusts only the new CA: its handshake succeeds only with members that
    /// present a certificate of that CA.
    pub probe: Option<ClientTls>,
    /// SHA-256 of the CA certificate in the rotation step Signed.
    pub presented_ca: Option<String>,
    /// In the rotation step Bundled, the time from which members could load the next CA.
    pub bundled_since: Option<Timestamp>,
}

/// The certificates of one surface and of its clients.
struct SurfaceResult {
    certificates: SurfaceCertificates,
    /// Client certificate of the operator. Only for the client surface.
    operator_tls: Option<ClientTls>,
    /// Client certificate for applications. Only for the client surface.
    application: Option<ClientTls>,
}

/// Reconciles the cluster's certificates and returns the present ones. A rotation advances by at most one step per
/// call.
pub async fn reconcile(
    context: &Context,
    cluster: &EtcdCluster,
    trust: &Trust,
) -> Result<Certificates, CertificatesError> {
    let mut manager = CertificateManager::new(context, cluster, *trust);
    let client = surface(&mut manager, Surface::Client).await?;
    let peer = surface(&mut manager, Surface::Peer).await?;
    application::reconcile(&mut manager, client.as_ref()).await?;
    Ok(Certificates {
        operator_tls: client.as_ref().and_then(|client| client.operator_tls.clone()),
        client: client.map(|client| client.certificates),
        peer: peer.map(|peer| peer.certificates),
        statuses: manager.statuses,
        problems: manager
            .problems
            .into_iter()
            .map(|one| one.of(ConditionType::CertificatesValid))
            .collect(),
    })
}

async fn surface(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
) -> Result<Option<SurfaceResult>, CertificatesError> {
    match manager.source(surface).mode {
        TlsMode::Operator => operator::reconcile(manager, surface).await,
        TlsMode::CertManager => cert_manager::reconcile(manager, surface).await,
        TlsMode::Secrets => provided::reconcile(manager, surface).await,
        TlsMode::Disabled => Ok(None),
    }
}
