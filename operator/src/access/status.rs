//! The status of an EtcdUser or EtcdRole.

use std::time::Duration;

use jiff::Timestamp;
use taffrail_crds::{AccessStatus, is_true};

use super::observe::{ClusterEra, EtcdTarget, NOT_OBSERVED_YET};
use super::{AccessObject, AccessPlan};
use crate::error::Error;
use crate::kube::conditions::set;
use crate::kube::objects::write_status;
use crate::problem::Problem;
use crate::state::context::Context;

const READY: &str = "Ready";
/// Requeue interval while the operator or another object is about to remove the cause.
const SHORTLY: Duration = Duration::from_secs(2);
/// Requeue interval for problems that pass by themselves.
const SOON: Duration = Duration::from_secs(15);
/// Requeue interval for problems that a person must solve. That change triggers a reconcile of its own.
const LATER: Duration = Duration::from_secs(60);

/// Result of a reconcile.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccessOutcome {
    /// Nothing was changed in etcd.
    Unready(Problem),
    Kept {
        era: ClusterEra,
        /// Whether it exists in etcd as this object declares it.
        made: bool,
        password_hash: Option<String>,
        problem: Option<Problem>,
        auth: bool,
    },
}

impl AccessOutcome {
    pub fn of(target: &EtcdTarget, plan: &AccessPlan) -> Self {
        Self::Kept {
            era: target.era.clone(),
            made: plan.made,
            password_hash: plan.password_hash.clone(),
            problem: plan.problem.clone(),
            auth: target.auth,
        }
    }

    fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Unready(problem) => Some(problem),
            Self::Kept { problem, .. } => problem.as_ref(),
        }
    }

    /// Returns whether the old status is still valid, because the operator has only just started and knows nothing new.
    fn keeps_last_status<K: AccessObject>(&self, object: &K) -> bool {
        let reason = self.problem().map(|problem| problem.reason);
        reason == Some(NOT_OBSERVED_YET) && object.last_status().is_some()
    }

    /// Returns when to reconcile again. `resync`: the interval without problems.
    pub fn requeue_after(&self, resync: Duration) -> Duration {
        match self.problem().map(|problem| problem.reason) {
            None => resync,
            Some("AwaitingCleanup" | "ClusterNotBootstrapped" | NOT_OBSERVED_YET) => SHORTLY,
            Some("ClusterUnavailable" | "ClusterChanging" | "Unauthorized" | "RoleMissing") => SOON,
            Some(_) => LATER,
        }
    }
}

/// Returns whether the object was applied at the last reconcile and has not changed since. Then a difference in etcd is
/// drift.
pub fn was_applied<K: AccessObject>(object: &K, target: &EtcdTarget) -> bool {
    let Some(status) = object.last_status() else {
        return false;
    };
    let same_era = status.cluster_id.as_ref() == Some(&target.era.cluster_id) && status.recovery == target.era.recovery;
    same_era && is_true(&status.conditions, READY) && status.observed_generation == object.meta().generation
}

pub fn status<K: AccessObject>(object: &K, outcome: &AccessOutcome, now: Timestamp) -> AccessStatus {
    let mut status = object.last_status().cloned().unwrap_or_default();
    status.observed_generation = object.meta().generation;
    status.name = Some(object.name_in_etcd());
    if let AccessOutcome::Kept {
        era,
        made: true,
        password_hash,
        ..
    } = outcome
    {
        status.cluster_id = Some(era.cluster_id.clone());
        status.recovery = era.recovery.clone();
        status.password_hash = password_hash.clone();
    }
    let (ready, reason, message) = match (outcome.problem(), outcome) {
        (Some(problem), _) => (false, problem.reason, problem.message.as_str()),
        (None, AccessOutcome::Kept { auth: false, .. }) => (
            true,
            "AuthDisabled",
            "etcd matches the spec, but authentication is disabled: set spec.auth.enabled of the EtcdCluster to true \
            to enforce users and roles",
        ),
        (None, _) => (true, "Synced", "etcd matches the spec"),
    };
    let at = (now, object.meta().generation);
    set(&mut status.conditions, READY, ready, (reason, message), at);
    status
}

/// Updates the status if it changed. Fails with a conflict if the object has changed since it was read.
pub async fn write<K: AccessObject>(context: &Context, object: &K, outcome: &AccessOutcome) -> Result<(), Error> {
    let status = status(object, outcome, context.now());
    if object.last_status() == Some(&status) || outcome.keeps_last_status(object) {
        return Ok(());
    }
    write_status(&context.client, object, object.last_status(), &status).await?;
    warn(context, object, outcome).await;
    Ok(())
}

/// Records a warning event if the problem is new. Called only after a successful update, so that each problem gets one
/// event.
async fn warn<K: AccessObject>(context: &Context, object: &K, outcome: &AccessOutcome) {
    let Some(problem) = outcome.problem() else { return };
    let mut before = object.last_status().into_iter().flat_map(|status| &status.conditions);
    if !before.any(|one| one.type_ == READY && one.reason == problem.reason) {
        context
            .outlets
            .events
            .warn(object, problem.reason, &problem.message)
            .await;
    }
}

#[cfg(test)]
mod tests {
    use taffrail_crds::EtcdRole;

    use serde_json::{Value, json};

    use super::*;

    fn role(status: Value) -> EtcdRole {
        let meta = json!({"name": "app", "namespace": "ns", "generation": 2});
        let spec = json!({"clusterRef": {"name": "a"}});
        let head = "etcd.taffrail.dev/v1alpha1";
        let role = json!({"apiVersion": head, "kind": "EtcdRole", "metadata": meta, "spec": spec, "status": status});
        serde_json::from_value(role).unwrap()
    }

    fn kept(made: bool, auth: bool) -> AccessOutcome {
        AccessOutcome::Kept {
            era: ClusterEra {
                cluster_id: "c1".into(),
                recovery: None,
            },
            made,
            password_hash: Some("d".into()),
            problem: None,
            auth,
        }
    }

    fn reason(status: &AccessStatus) -> (&str, &str) {
        let ready = &status.conditions[0];
        (ready.status.as_str(), ready.reason.as_str())
    }

    #[test]
    fn ready_message_mentions_disabled_authentication() {
        let now = Timestamp::UNIX_EPOCH;
        assert_eq!(
            reason(&status(&role(Value::Null), &kept(true, true), now)),
            ("True", "Synced")
        );
        let without = status(&role(Value::Null), &kept(true, false), now);
        assert_eq!(reason(&without), ("True", "AuthDisabled"));
    }

    #[test]
    fn applied_state_is_kept_in_the_status_during_errors() {
        let now = Timestamp::UNIX_EPOCH;
        let made = status(&role(Value::Null), &kept(true, true), now);
        assert_eq!(
            (made.cluster_id.as_deref(), made.password_hash.as_deref()),
            (Some("c1"), Some("d"))
        );
        let role = role(serde_json::to_value(&made).unwrap());
        let outcome = status(&role, &AccessOutcome::Unready(Problem::new("ClusterPaused", "x")), now);
        assert_eq!(
            (outcome.cluster_id.as_deref(), reason(&outcome)),
            (Some("c1"), ("False", "ClusterPaused"))
        );
    }

    #[test]
    fn restarted_operator_keeps_the_status() {
        let outcome = AccessOutcome::Unready(Problem::new(NOT_OBSERVED_YET, "x"));
        assert!(!outcome.keeps_last_status(&role(Value::Null)));
        assert!(outcome.keeps_last_status(&role(json!({"name": "app"}))));
        let missing = AccessOutcome::Unready(Problem::new("ClusterMissing", "x"));
        assert!(!missing.keeps_last_status(&role(json!({"name": "app"}))));
    }

    #[test]
    fn failed_changes_are_not_reported_as_applied() {
        let outcome = status(&role(Value::Null), &kept(false, true), Timestamp::UNIX_EPOCH);
        assert_eq!((outcome.cluster_id, outcome.password_hash), (None, None));
    }
}
