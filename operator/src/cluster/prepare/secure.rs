//! Prepares TLS and authentication for one reconcile: how the operator connects.

use taffrail_crds::{CertificateStatus, ConditionType, EtcdCluster};

use super::auth::{self, AuthState};
use super::certificates::{self, Certificates, SurfaceCertificates, Trust};
use crate::cluster::observe::{Observed, ObservedMember};
use crate::error::{AuthReconcileError, Error};
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_etcd_client::Endpoint;

/// Valid certificates from an earlier step of the same reconcile. Reading all their Secrets again after each step would
/// cause most of the operator's requests to the API server.
pub struct CachedCertificates {
    generation: Option<i64>,
    certificates: Certificates,
}

impl CachedCertificates {
    fn of(cluster: &EtcdCluster, certificates: Certificates) -> Option<Self> {
        let is_rotating = certificates.statuses.iter().any(|one| one.rotation.is_some());
        let generation = cluster.metadata.generation;
        (certificates.problems.is_empty() && !is_rotating).then_some(Self {
            generation,
            certificates,
        })
    }
}

/// Ensures that the certificates exist. Stores the operator's TLS access and any problems in the observed state.
pub async fn certificates(
    context: &Context,
    observed: &mut Observed,
    cached: &mut Option<CachedCertificates>,
) -> Result<Vec<CertificateStatus>, Error> {
    let valid = cached
        .take()
        .filter(|one| one.generation == observed.cluster.metadata.generation);
    let reconciled = match valid {
        Some(valid) => valid.certificates,
        None => certificates::reconcile(context, &observed.cluster, &Trust::default()).await?,
    };
    store_certificates(observed, &reconciled);
    let statuses = reconciled.statuses.clone();
    *cached = CachedCertificates::of(&observed.cluster, reconciled);
    Ok(statuses)
}

/// Checks whether all members trust the next CA, or present a certificate of it, and if so continues the rotation.
pub async fn rotate(
    context: &Context,
    observed: &mut Observed,
    before: Vec<CertificateStatus>,
) -> Result<Vec<CertificateStatus>, Error> {
    if before.iter().all(|one| one.rotation.is_none()) {
        return Ok(before);
    }
    let reconciled = certificates::reconcile(context, &observed.cluster, &Trust::default()).await?;
    let refusing_clients =
        members_refusing_probe(context, observed, reconciled.client.as_ref(), Observed::endpoint).await;
    let refusing_peers =
        members_refusing_probe(context, observed, reconciled.peer.as_ref(), Observed::peer_endpoint).await;
    observed.needs_restart_for_ca = needs_restart_for_ca(observed, reconciled.client.as_ref(), &refusing_clients);
    observed.needs_restart_for_ca.extend(needs_restart_for_ca(
        observed,
        reconciled.peer.as_ref(),
        &refusing_peers,
    ));
    let all = |surface: &Option<SurfaceCertificates>, members_refusing_probe: &[String]| {
        let has_probe = surface.as_ref().is_some_and(|one| one.probe.is_some());
        has_probe && members_refusing_probe.is_empty() && !observed.members.is_empty()
    };
    let (client, refusing_peers) = (
        all(&reconciled.client, &refusing_clients),
        all(&reconciled.peer, &refusing_peers),
    );
    let signed = |surface: &Option<SurfaceCertificates>| surface.as_ref().is_some_and(|one| one.presented_ca.is_some());
    let trust = Trust {
        client_trusts_next: client && !signed(&reconciled.client),
        peers_trust_next: refusing_peers && !signed(&reconciled.peer),
        members_show_next_client: client && signed(&reconciled.client),
        members_show_next_peer: refusing_peers && signed(&reconciled.peer),
    };
    if trust == Trust::default() {
        return Ok(reconciled.statuses);
    }
    let reconciled = certificates::reconcile(context, &observed.cluster, &trust).await?;
    store_certificates(observed, &reconciled);
    Ok(reconciled.statuses)
}

type EndpointOf = fn(&Observed, &ObservedMember) -> Option<Endpoint>;

/// Seconds that a member gets to load a changed file. Kubernetes updates mounted Secrets within a minute or two.
const LOADING_SECONDS: i64 = 180;

/// Returns the members that do not accept the probe certificate. A member without a running pod counts as well: it may
/// only be cut off, and still run with the old files.
async fn members_refusing_probe(
    context: &Context,
    observed: &Observed,
    surface: Option<&SurfaceCertificates>,
    at: EndpointOf,
) -> Vec<String> {
    let Some(probe) = surface.and_then(|one| one.probe.as_ref()) else {
        return Vec::new();
    };
    let mut members_refusing_probe = Vec::new();
    for member in &observed.members {
        let answers = match at(observed, member) {
            Some(endpoint) => context.etcd.trusts(probe, &endpoint).await == Ok(true),
            None => false,
        };
        if !answers {
            members_refusing_probe.push(member.name().to_owned());
        }
    }
    members_refusing_probe
}

/// Returns the refusing members that have run since before the next CA was added and have had time to load it. Their
/// etcd reads its CA file only at start.
fn needs_restart_for_ca(
    observed: &Observed,
    surface: Option<&SurfaceCertificates>,
    members_refusing_probe: &[String],
) -> Vec<String> {
    let Some(since) = surface.and_then(|one| one.bundled_since) else {
        return Vec::new();
    };
    let started_before = |name: &&String| {
        let pod = observed.member(name).and_then(|member| member.running());
        let created = pod.and_then(|pod| pod.metadata.creation_timestamp.as_ref());
        created.is_some_and(|created| created.0 <= since)
    };
    let still_loading = observed.now.as_second() < since.as_second() + LOADING_SECONDS;
    members_refusing_probe
        .iter()
        .filter(started_before)
        .filter(|_| !still_loading)
        .cloned()
        .collect()
}

fn store_certificates(observed: &mut Observed, reconciled: &Certificates) {
    observed.credentials.tls = reconciled.operator_tls.clone();
    let tls = &observed.cluster.spec.tls;
    let missing =
        (tls.client.is_on() && reconciled.client.is_none()) || (tls.peer.is_on() && reconciled.peer.is_none());
    let unknown = || Problem::new("CertificatesPending", "the certificates do not exist yet");
    observed.blocked_pods = missing.then(|| reconciled.problems.first().cloned().unwrap_or_else(unknown));
    observed.problems.retain(|one| !reconciled.problems.contains(one));
    observed.problems.extend(reconciled.problems.iter().cloned());
}

/// Applies the declared passwords and the auth setting. Keeps the last known state if etcd cannot be reached.
pub async fn passwords(context: &Context, observed: &mut Observed) -> Result<bool, Error> {
    if observed.member_list.is_err() || observed.cluster_id().is_none() {
        return Ok(was_enabled(observed));
    }
    let reconciled = match auth::reconcile(context, &observed.cluster, observed.session()).await {
        Err(AuthReconcileError::Etcd(error)) => {
            let message = format!("authentication could not be configured, will retry: {error}");
            observed
                .problems
                .push(Problem::new("AuthConfigurationFailed", message).of(ConditionType::AuthReady));
            return Ok(was_enabled(observed));
        }
        reconciled => reconciled?,
    };
    let AuthState {
        enabled,
        user,
        problems,
    } = reconciled;
    observed.credentials.user = user;
    let problems = problems.into_iter().map(|one| one.of(ConditionType::AuthReady));
    observed.problems.extend(problems);
    Ok(enabled)
}

fn was_enabled(observed: &Observed) -> bool {
    observed
        .cluster
        .status
        .as_ref()
        .is_some_and(|status| status.auth_enabled)
}
