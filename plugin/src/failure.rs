//! Errors of commands, with their exit codes.

use kube::core::Status;
use taffrail_worker::{Reason, WorkFailure};

/// One variant per exit code.
#[derive(Debug, thiserror::Error)]
pub enum CommandError {
    #[error("{0}")]
    Failed(String),
    #[error("{0}")]
    Wrong(String),
    #[error("{0}")]
    Missing(String),
    #[error("{0}")]
    Forbidden(String),
    #[error("{0}")]
    Unreachable(String),
    #[error("{0}")]
    TimeOver(String),
}

const NO_CRDS: &str = "the Taffrail CRDs (etcd.taffrail.dev/v1alpha1) are not installed in this Kubernetes cluster: \
    install the operator first, or check --context";

impl CommandError {
    pub fn code(&self) -> u8 {
        match self {
            Self::Failed(_) => 1,
            Self::Wrong(_) => 2,
            Self::Missing(_) => 3,
            Self::Forbidden(_) => 4,
            Self::Unreachable(_) => 5,
            Self::TimeOver(_) => 6,
        }
    }

    /// Converts an API error. `doing` completes the sentence "cannot ...", for example `read the EtcdCluster demo`.
    pub fn of(error: kube::Error, doing: &str) -> Self {
        match error {
            kube::Error::Api(status) => Self::refused(&status, doing),
            other => Self::Unreachable(format!(
                "cannot {doing}: the API server does not answer: {}",
                chain(&other)
            )),
        }
    }

    fn refused(status: &Status, doing: &str) -> Self {
        let message = &status.message;
        match status.code {
            401 => Self::Forbidden(format!(
                "cannot {doing}: the API server does not accept your credentials: {message}"
            )),
            403 => Self::Forbidden(format!("not allowed to {doing}: {message}")),
            404 if is_of_no_object(status) => Self::Missing(NO_CRDS.into()),
            404 => Self::Missing(format!("cannot {doing}: {message}")),
            400 | 409 | 422 => Self::Wrong(format!("cannot {doing}: {message}")),
            _ => Self::Unreachable(format!("cannot {doing}: {message}")),
        }
    }
}

impl From<WorkFailure> for CommandError {
    fn from(failure: WorkFailure) -> Self {
        let message = failure.message.replace(char::is_control, " ");
        match failure.reason {
            Reason::InvalidConfiguration | Reason::BackupAmbiguous => Self::Wrong(message),
            Reason::NoSuchBucket | Reason::NotFound | Reason::BackupMissing | Reason::ChangesMissing => {
                Self::Missing(message)
            }
            Reason::AccessDenied | Reason::CredentialsExpired => Self::Forbidden(format!(
                "{message} (this command takes credentials from the environment: see --help)"
            )),
            Reason::DecryptionFailed => {
                Self::Forbidden(format!("{message} (this command takes the key from --identity FILE)"))
            }
            Reason::Stalled | Reason::StoreUnreachable | Reason::StoreUnavailable => Self::Unreachable(message),
            _ => Self::Failed(message),
        }
    }
}

/// Returns whether the error names no object, which means that the API server does not know the kind.
fn is_of_no_object(status: &Status) -> bool {
    status.details.as_ref().is_none_or(|details| details.name.is_empty())
}

/// Returns the error with all its causes. The last one is usually the most specific.
pub fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        next = cause.source();
    }
    text
}
