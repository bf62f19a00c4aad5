//! Prepares TLS and authentication for one reconcile: how the operator connects.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use taffrail_crds::{CertificateStatus, ConditionType};

use super::auth;
use super::certificates::{self, Certificates};
use super::failure::Task;
use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::rollout::stored_pod;
use crate::error::Error;
use crate::names::{CLIENT_SCHEME, key_of};
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_etcd_client::ClientCredentials;

/// Certificates from an earlier step of the same reconcile.
pub struct CachedCertificates {
    generation: Option<i64>,
    certificates: Certificates,
}

/// Ensures that the certificates exist. Stores the operator's TLS access and any problems in the observed state.
pub async fn certificates(
    context: &Context,
    observed: &mut Observed,
    cached: &mut Option<CachedCertificates>,
) -> Result<Vec<CertificateStatus>, Error> {
    let generation = observed.cluster.metadata.generation;
    let certificates = match cached.take().filter(|cached| cached.generation == generation) {
        Some(cached) => cached.certificates,
        None => certificates::reconcile(context, observed).await?,
    };
    store(context, observed, &certificates);
    let statuses = certificates.statuses.clone();
    if statuses.iter().all(|status| status.rotation.is_none()) {
        *cached = Some(CachedCertificates {
            generation,
            certificates,
        });
    }
    Ok(statuses)
}

fn store(context: &Context, observed: &mut Observed, certificates: &Certificates) {
    let cause = || {
        let pending = || Problem::new("CertificatesPending", "the certificates do not exist yet");
        certificates.problems.first().cloned().unwrap_or_else(pending)
    };
    observed.credentials.tls = certificates.operator_tls.clone();
    if certificates.is_operator_tls_unknown {
        observed.credentials.tls = last_credentials(context, observed).tls;
        observed.incomplete = observed.credentials.tls.is_none().then(cause);
    }
    observed.blocked_pods = (!certificates.are_mountable).then(cause);
    observed
        .needs_restart_for_ca
        .clone_from(&certificates.members_to_restart);
    observed.problems.extend(certificates.problems.iter().cloned());
}

/// Returns the credentials of the last reconcile, for use while their Secrets cannot be read.
fn last_credentials(context: &Context, observed: &Observed) -> ClientCredentials {
    let session = context.outlets.watchlist.watched(&key_of(&*observed.cluster));
    session.map(|session| session.credentials).unwrap_or_default()
}

/// Stores the user with which members are queried.
pub async fn user(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    match auth::user(context, &observed.cluster, observed.credentials.tls.as_ref()).await {
        Ok(user) => observed.credentials.user = user,
        Err(error) => {
            observed.credentials.user = last_credentials(context, observed).user;
            report_auth(context, observed, error.into()).await?;
        }
    }
    Ok(())
}

/// Applies the declared passwords and the auth setting, and returns whether authentication is enabled. Keeps the last
/// known state if that fails.
pub async fn passwords(context: &Context, observed: &mut Observed) -> Result<bool, Error> {
    let was_enabled = observed.cluster.status.iter().any(|status| status.auth_enabled);
    if observed.member_list.is_err() || observed.cluster_id().is_none() {
        return Ok(was_enabled);
    }
    if !was_enabled && awaits_tls(observed) {
        let message =
            "authentication will be enabled once all members run with TLS, which the operator needs to log in";
        observed
            .problems
            .push(Problem::new("AuthWaitsForTls", message).of(ConditionType::AuthReady));
        return Ok(false);
    }
    match auth::reconcile(context, &observed.cluster, observed.session()).await {
        Ok(state) => {
            observed.credentials.user = state.user;
            let problems = state.problems.into_iter();
            observed
                .problems
                .extend(problems.map(|problem| problem.of(ConditionType::AuthReady)));
            Ok(state.enabled)
        }
        Err(error) => report_auth(context, observed, error.into()).await.map(|()| was_enabled),
    }
}

/// Returns whether authentication is declared while a member serves plain HTTP, or may return to a pod that does.
fn awaits_tls(observed: &Observed) -> bool {
    let is_plain = |pod: &Pod| {
        pod.annotations()
            .get(CLIENT_SCHEME)
            .is_some_and(|scheme| scheme == "http")
    };
    let may_be_plain = |member: &ObservedMember| {
        member.pod.as_ref().is_some_and(is_plain)
            || (!member.is_healthy() && stored_pod(observed).as_ref().is_some_and(is_plain))
    };
    let spec = &observed.cluster.spec;
    spec.tls.client.is_on()
        && spec.auth.as_ref().is_some_and(|auth| auth.enabled)
        && observed.staying().any(may_be_plain)
}

async fn report_auth(context: &Context, observed: &mut Observed, error: Error) -> Result<(), Error> {
    let problem = Task::Auth.failed(context, &observed.cluster, error).await?;
    if !observed.problems.contains(&problem) {
        observed.problems.push(problem);
    }
    Ok(())
}
