//! Why a step failed. The next reconcile starts again from the observed state.

use taffrail_pki::PkiError;

use crate::problem::{Problem, api_error_message};
use taffrail_etcd_client::EtcdError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("Kubernetes: {}", api_error_message(.0))]
    Kubernetes(#[from] kube::Error),
    #[error("etcd: {0}")]
    Etcd(#[from] EtcdError),
    #[error(transparent)]
    Certificates(#[from] CertificatesError),
    #[error(transparent)]
    Auth(#[from] AuthReconcileError),
    #[error("{kind} {name} already exists and does not belong to this cluster: rename or delete it")]
    Foreign { kind: &'static str, name: String },
    #[error("{0} no longer exists")]
    Gone(String),
    #[error("the operator needs its own image to copy or restore data, but does not know it: set --operator-image")]
    NoOperatorImage,
}

impl Error {
    /// Label value in metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Kubernetes(kube::Error::Api(status)) if status.code == 409 => "conflict",
            Self::Kubernetes(_) => "kubernetes",
            Self::Etcd(_) => "etcd",
            Self::Certificates(_) => "certificates",
            Self::Auth(_) => "auth",
            Self::Foreign { .. } => "foreign",
            Self::Gone(_) => "gone",
            Self::NoOperatorImage => "operator_image",
        }
    }

    /// Returns a problem for the status if a person must solve it, for example a quota, an admission rule or a missing
    /// permission.
    pub fn refusal(&self) -> Option<Problem> {
        let reason = match self {
            Self::Kubernetes(kube::Error::Api(status))
                if (400..500).contains(&status.code) && ![404, 409, 429].contains(&status.code) =>
            {
                "RequestRejected"
            }
            Self::Foreign { .. } => "NameTaken",
            Self::NoOperatorImage => "NoOperatorImage",
            _ => return None,
        };
        Some(Problem::new(reason, self.to_string()))
    }

    /// Returns the text for an event: of the API server only its message.
    pub fn text(&self) -> String {
        match self {
            Self::Kubernetes(refusal @ kube::Error::Api(_))
            | Self::Certificates(CertificatesError::Kube(refusal))
            | Self::Auth(AuthReconcileError::Kube(refusal)) => api_error_message(refusal),
            Self::Auth(AuthReconcileError::Etcd(error)) => error.to_string(),
            other => other.to_string(),
        }
    }

    /// Returns whether somebody else changed the object in the meantime, which is not a problem.
    pub fn is_conflict(&self) -> bool {
        match self {
            Self::Kubernetes(error)
            | Self::Certificates(CertificatesError::Kube(error))
            | Self::Auth(AuthReconcileError::Kube(error)) => {
                matches!(error, kube::Error::Api(status) if status.code == 409)
            }
            _ => false,
        }
    }
}

/// Why the certificates could not be reconciled. The reconcile is retried.
#[derive(Debug, thiserror::Error)]
pub enum CertificatesError {
    #[error("certificates: {}", api_error_message(.0))]
    Kube(#[from] kube::Error),
    #[error("certificates: {0}")]
    Pki(#[from] PkiError),
    #[error("the safety check keeps the Secret {secret} unchanged, because {why}")]
    Vetoed { secret: String, why: String },
}

/// Why authentication could not be configured. The reconcile is retried.
#[derive(Debug, thiserror::Error)]
pub enum AuthReconcileError {
    #[error("authentication: {}", api_error_message(.0))]
    Kube(#[from] kube::Error),
    #[error("authentication: {0}")]
    Etcd(#[from] EtcdError),
}
