//! Turns an error during the preparation of a cluster into a problem for its status, and a warning.

use kube::ResourceExt;
use taffrail_crds::{ConditionType, EtcdCluster};

use crate::error::Error;
use crate::problem::Problem;
use crate::state::context::Context;

/// A part of the preparation that can fail without the others.
#[derive(Clone, Copy)]
pub enum Task<'a> {
    /// Updating the named objects.
    Update(&'a str),
    Certificates,
    Auth,
    Observation,
}

impl Task<'_> {
    /// Reports the error and returns its problem. A conflict stays an error.
    pub async fn failed(self, context: &Context, cluster: &EtcdCluster, error: Error) -> Result<Problem, Error> {
        if error.is_conflict() {
            return Err(error);
        }
        let problem = self.problem(&error);
        context.outlets.metrics.reconcile_failed(error.label());
        tracing::warn!(cluster = cluster.name_any(), "{}", problem.message);
        context
            .outlets
            .events
            .warn(cluster, problem.reason, &problem.message)
            .await;
        Ok(problem)
    }

    fn problem(self, error: &Error) -> Problem {
        let cause = error.text();
        match self {
            // A person must solve what the API server rejects, for example an immutable field or a quota.
            Self::Update(what) if error.refusal().is_some() => {
                Problem::new("RequestRejected", format!("{what}: {cause}"))
            }
            Self::Update(what) => Problem::new(
                "UpdateFailed",
                format!("{what} could not be updated, will retry: {cause}"),
            ),
            Self::Certificates => {
                let message = format!("certificates or their Secrets could not be updated, will retry: {cause}");
                Problem::new("CertificateUpdateFailed", message).of(ConditionType::CertificatesValid)
            }
            Self::Auth => {
                let message = format!("authentication could not be configured, will retry: {cause}");
                Problem::new("AuthConfigurationFailed", message).of(ConditionType::AuthReady)
            }
            Self::Observation => {
                let message = format!("the operator only recreates lost pods until this read succeeds: {cause}");
                Problem::new("ObservationFailed", message)
            }
        }
    }
}
