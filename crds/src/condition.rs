//! Conditions of an EtcdCluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::{AdoptionPhase, EtcdCluster, EtcdClusterStatus};

/// The types of conditions on an EtcdCluster.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, IntoStaticStr)]
pub enum ConditionType {
    /// Every member is healthy and runs what the spec declares.
    Ready,
    /// A quorum of members serves clients.
    Available,
    /// The operator can reach the running members. Otherwise it changes nothing.
    Reachable,
    /// A change is being rolled out.
    Progressing,
    /// A member that was healthy no longer is, or the spec cannot be satisfied.
    Degraded,
    /// The remaining members cannot form a quorum.
    QuorumLost,
    /// All certificates exist and are valid.
    CertificatesValid,
    /// Volumes are being resized.
    StorageResizing,
    /// Authentication and passwords are as declared.
    AuthReady,
    /// The clients of the old cluster use this one. Only for clusters that take over another.
    Adopted,
    /// The newest backup is stored and not too old. Only for clusters with backups.
    BackupReady,
    /// A member raised the NOSPACE alarm, so nothing can be written.
    NoSpace,
    /// The data are close to the quota, and defragmentation would not help.
    SpaceLow,
    /// The defragmentation schedule is valid and active. Only if one is declared.
    DefragmentationScheduled,
    /// `spec.paused` is true, so the operator does not change or repair members.
    Paused,
    /// The safety check refuses a step, because it would endanger the data or the quorum.
    Vetoed,
}

impl ConditionType {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// Returns whether a condition is True.
pub fn is_true(conditions: &[Condition], kind: &str) -> bool {
    conditions.iter().any(|one| one.type_ == kind && one.status == "True")
}

impl EtcdClusterStatus {
    /// Returns whether the condition is True.
    pub fn has(&self, kind: ConditionType) -> bool {
        is_true(&self.conditions, kind.name())
    }
}

impl EtcdCluster {
    /// Returns whether the clients still use the old cluster, so that this one must not be changed.
    pub fn is_adopting(&self) -> bool {
        let adoption = self.status.as_ref().and_then(|status| status.adoption.as_ref());
        adoption.is_some_and(|adoption| adoption.phase != AdoptionPhase::Switched)
    }

    /// Returns whether the condition is True.
    pub fn has(&self, kind: ConditionType) -> bool {
        self.status.as_ref().is_some_and(|status| status.has(kind))
    }
}

/// A condition that keeps the time of its last transition from `before` while its status has not changed.
pub fn condition(
    before: &[Condition],
    kind: &str,
    status: bool,
    (reason, message): (&str, &str),
    (now, generation): (Time, Option<i64>),
) -> Condition {
    let status = if status { "True" } else { "False" };
    let same = before.iter().find(|old| old.type_ == kind && old.status == status);
    Condition {
        type_: kind.into(),
        status: status.into(),
        reason: reason.into(),
        message: message.into(),
        last_transition_time: same.map_or(now, |old| old.last_transition_time.clone()),
        observed_generation: generation,
    }
}
