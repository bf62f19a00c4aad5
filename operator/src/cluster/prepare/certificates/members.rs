//! Finds out which certificates the members use and accept.

use futures::future::join_all;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;

use super::manager::CertificateManager;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::plan::majority;
use crate::cluster::prepare::conversion::binaries;
use crate::names::Surface;
use taffrail_etcd_client::{ClientTls, Endpoint};

/// Time that a member gets to load a changed file. Kubernetes updates mounted Secrets within a minute or two.
const LOADING: SignedDuration = SignedDuration::from_mins(3);
/// Time after which a person is told that a rotation does not advance.
const STALLED: SignedDuration = SignedDuration::from_mins(10);

/// Returns for each pod the Secret that it mounts for the surface.
pub(super) fn mounts(observed: &Observed, surface: Surface) -> impl Iterator<Item = Option<&str>> {
    let pods = observed.members.iter().filter_map(|member| member.pod.as_ref());
    pods.map(move |pod| mount(pod, surface))
}

fn mount(pod: &Pod, surface: Surface) -> Option<&str> {
    let volumes = pod.spec.as_ref()?.volumes.as_ref()?;
    let volume = volumes.iter().find(|volume| volume.name == surface.word())?;
    volume.secret.as_ref()?.secret_name.as_deref()
}

/// Returns whether a member uses TLS on the surface, whatever the spec says.
pub(super) fn use_tls(observed: &Observed, surface: Surface) -> bool {
    let has_https_url = |member: &ObservedMember| member.record.spec.peer_url.starts_with("https://");
    mounts(observed, surface).any(|secret| secret.is_some())
        || (surface == Surface::Peer && observed.members.iter().any(has_https_url))
}

/// Returns whether a handshake with each probe succeeds with every member. A member without a running pod fails: it may
/// only be cut off, and still run with the old files. Members that have not loaded the Secret that changed at `since`
/// are restarted once, and later reported.
pub(super) async fn follow(
    manager: &mut CertificateManager<'_>,
    surface: Surface,
    probes: &[ClientTls],
    since: Option<Timestamp>,
) -> bool {
    let (observed, etcd, now) = (manager.observed, &manager.context.etcd, manager.now);
    let handshakes = observed.members.iter().map(|member| async move {
        let endpoint = tls_endpoint(observed, member, surface)?;
        let answers = join_all(probes.iter().map(|probe| etcd.trusts(probe, &endpoint))).await;
        Some(answers.iter().all(|answer| *answer == Ok(true)))
    });
    let answers = join_all(handshakes).await;
    for (member, answer) in observed.members.iter().zip(&answers) {
        let (Some(false), Some(since), name) = (answer, since, member.name()) else {
            continue;
        };
        let created = member.running().and_then(ResourceExt::creation_timestamp);
        if now >= since + LOADING && created.is_some_and(|created| created.0 < since + LOADING) {
            manager.result.members_to_restart.push(name.to_owned());
        }
        if now >= since + STALLED && !manager.has_problem("CertificateRotationStalled") {
            let message = format!(
                "the change of the CA waits, because the operator cannot connect to the {} port of {name} with the new \
                certificates. Check that NetworkPolicies allow it, or restart the member: kubectl delete pod {name}",
                surface.word()
            );
            manager.problem("CertificateRotationStalled", message);
        }
    }
    !answers.is_empty() && answers.iter().all(|answer| *answer == Some(true))
}

/// Returns whether this peer certificate, which replaces a deleted one, would disconnect members that still have a quorum.
/// Stock etcd presents a new certificate at once, but trusts its CA only after a restart. Taffrail reloads both together.
pub(super) async fn would_lose_quorum(manager: &mut CertificateManager<'_>, replacement: &ClientTls) -> bool {
    let (observed, etcd) = (manager.observed, &manager.context.etcd);
    let voters = || observed.members.iter().filter(|member| member.was_voter());
    let ready = voters().filter(|member| member.is_ready()).count();
    if ready < majority(voters().count()).max(2) || binaries(observed).all(|binary| binary == "taffrail") {
        return false;
    }
    let endpoints: Vec<Endpoint> = voters()
        .filter_map(|member| tls_endpoint(observed, member, Surface::Peer))
        .collect();
    let answers = join_all(endpoints.iter().map(|endpoint| etcd.trusts(replacement, endpoint))).await;
    if answers.is_empty() || answers.contains(&Ok(true)) {
        return false;
    }
    let pods: Vec<&str> = observed
        .members
        .iter()
        // Deleting the pod would complete the deletion of its volume.
        .filter(|member| member.pod.is_some() && !member.is_losing_its_volume())
        .map(ObservedMember::name)
        .collect();
    let message = format!(
        "the Secret {} was deleted, and no running member accepts its replacement on the peer port. Pods cannot start \
        without it. Restore the Secret, or restart all members together, which interrupts clients: kubectl delete pod {}",
        manager
            .names
            .mounted_secret(Surface::Peer, manager.source(Surface::Peer).mode),
        pods.join(" ")
    );
    manager.problem("PeerCertificateLost", message);
    true
}

fn tls_endpoint(observed: &Observed, member: &ObservedMember, surface: Surface) -> Option<Endpoint> {
    let endpoint = match surface {
        Surface::Client => observed.endpoint(member),
        Surface::Peer => observed.peer_endpoint(member),
    };
    endpoint.filter(|endpoint| endpoint.url.starts_with("https://"))
}
