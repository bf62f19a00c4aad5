//! Checks the stored backup in a pod before the running cluster is stopped for a roll-back.

use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use taffrail_crds::RestoreStatus;

use super::{Observed, own_pod};
use crate::error::Error;
use crate::kube::pods;
use crate::problem::Problem;
use crate::state::context::Context;
use crate::work::restore::{CHECKED, backup_hash, check_name};
use crate::work::result::{self, failure};

/// The backup may have been damaged or deleted since an older check.
const CHECK_AGE_MAX: SignedDuration = SignedDuration::from_mins(60);
/// Then a temporary failure is retried.
const FAILURE_AGE_MAX: SignedDuration = SignedDuration::from_mins(2);

#[derive(Clone, Debug, Default)]
pub enum BackupCheck {
    #[default]
    None,
    Running,
    Passed(Pod),
    Failed {
        problem: Problem,
        permanent: bool,
    },
    /// It was about another backup or request, or is too old.
    Outdated(Pod),
}

impl BackupCheck {
    pub fn result(&self) -> Result<(), Problem> {
        match self {
            Self::Failed { problem, .. } => Err(problem.clone()),
            _ => Ok(()),
        }
    }
}

pub async fn observe(context: &Context, observed: &Observed, backup: &RestoreStatus) -> Result<BackupCheck, Error> {
    let pod = own_pod(context, observed, &check_name(&observed.names)).await?;
    Ok(pod.map_or(BackupCheck::None, |pod| {
        state(pod, &subject(observed, backup), observed.now)
    }))
}

/// Identifies a check. Its result counts only for the request that it was made for.
pub fn subject(observed: &Observed, backup: &RestoreStatus) -> String {
    let request = observed.confirmed_rollback().and_then(ResourceExt::uid);
    format!("{}/{}", backup_hash(backup), request.unwrap_or_default())
}

fn state(pod: Pod, subject: &str, now: Timestamp) -> BackupCheck {
    let is_same = pod.annotations().get(CHECKED).is_some_and(|checked| checked == subject);
    let age = |since: Option<Timestamp>| since.map_or(SignedDuration::ZERO, |since| now.duration_since(since));
    let created = pod.creation_timestamp().map(|time| time.0);
    match result::phase(&pod) {
        _ if pods::is_terminating(&pod) => BackupCheck::Running,
        _ if !is_same || age(created) > CHECK_AGE_MAX => BackupCheck::Outdated(pod),
        "Succeeded" => BackupCheck::Passed(pod),
        "Failed" if !failure(&pod).permanent && age(pods::ended_at(&pod).or(created)) > FAILURE_AGE_MAX => {
            BackupCheck::Outdated(pod)
        }
        "Failed" => {
            let why = failure(&pod);
            let message = format!("the cluster is not rolled back: {}: {}", why.reason, why.message);
            BackupCheck::Failed {
                problem: Problem::new("BackupCheckFailed", message),
                permanent: why.permanent,
            }
        }
        _ => BackupCheck::Running,
    }
}
