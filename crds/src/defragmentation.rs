//! `EtcdDefragmentation`: defragments the members of a cluster once. `EtcdCluster.spec.defragmentation`: the schedule
//! for it.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ClusterRef;
use crate::tls::is_false;

/// Defragments the members of an EtcdCluster, one at a time.
#[derive(CustomResource, KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[kube(
    group = "etcd.taffrail.dev",
    version = "v1alpha1",
    kind = "EtcdDefragmentation",
    plural = "etcddefragmentations",
    namespaced,
    status = "EtcdDefragmentationStatus",
    shortname = "etcddefrag",
    derive = "PartialEq",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Reclaimed", type_ = "integer", json_path = ".status.reclaimedBytes"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.reason", priority = 1),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    validation = Rule::new("self.spec == oldSelf.spec").message("the spec of a defragmentation cannot be changed: create another EtcdDefragmentation")
)]
#[serde(rename_all = "camelCase")]
pub struct EtcdDefragmentationSpec {
    pub cluster_ref: ClusterRef,
    /// Only defragment members that reach all of these thresholds. Absent: all members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_if: Option<DefragmentationThresholds>,
    /// Timeout in seconds for each member. A stock etcd serves no requests while it is defragmented.
    #[serde(default = "five_minutes")]
    #[schemars(range(min = 1, max = 86400))]
    pub timeout_seconds: i64,
}

/// A member is defragmented if it reaches all thresholds that are set.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct DefragmentationThresholds {
    /// Minimum number of bytes that are allocated but not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = Rule::new("isQuantity(self)").message("must be a quantity: 256Mi"))]
    pub min_free_bytes: Option<String>,
    /// Minimum percentage of the allocated space that is not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub min_free_percent: Option<i32>,
    /// Minimum percentage of the quota that is allocated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub min_quota_percent: Option<i32>,
}

/// `EtcdCluster.spec.defragmentation`: defragments members on a schedule.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct DefragmentationPolicy {
    /// A cron expression with five fields, or `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`.
    #[schemars(length(min = 1, max = 128))]
    pub schedule: String,
    /// Time zone of the schedule, for example `Europe/Berlin`. Default: UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: Option<String>,
    /// Skip members with fewer bytes that are allocated but not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    #[x_kube(validation = Rule::new("isQuantity(self)").message("must be a quantity: 256Mi"))]
    pub min_free_bytes: Option<String>,
    /// Skip members with a lower percentage of allocated space that is not in use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub min_free_percent: Option<i32>,
    /// Skip members that have allocated a lower percentage of the quota.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 100))]
    pub min_quota_percent: Option<i32>,
    /// Start no scheduled defragmentations while this is true.
    #[serde(default, skip_serializing_if = "is_false")]
    pub suspend: bool,
}

impl DefragmentationPolicy {
    /// Returns the thresholds, or None if none is set: then every member is defragmented each time.
    pub fn thresholds(&self) -> Option<DefragmentationThresholds> {
        let thresholds = DefragmentationThresholds {
            min_free_bytes: self.min_free_bytes.clone(),
            min_free_percent: self.min_free_percent,
            min_quota_percent: self.min_quota_percent,
        };
        (thresholds != DefragmentationThresholds::default()).then_some(thresholds)
    }
}

/// The state of a defragmentation.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Default)]
#[serde(rename_all = "camelCase")]
pub struct EtcdDefragmentationStatus {
    /// `Pending`: waiting, see `message`. `Running`: members are being defragmented. `Succeeded`: all are done.
    /// `Failed`: a member could not be defragmented, and the members after it were not touched.
    #[serde(default)]
    pub phase: DefragmentationPhase,
    /// The reason in one word.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// What happened, what it is waiting for, or what to do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// When the first member was due (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub started_at: Option<String>,
    /// When it succeeded or failed (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub completed_at: Option<String>,
    /// The member that is being defragmented.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub current: Option<DefragmentingMember>,
    /// Results of the members that are done, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["name".into()]))]
    pub members: Vec<DefragmentedMember>,
    /// Bytes that were reclaimed in total.
    #[serde(default)]
    pub reclaimed_bytes: i64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[x_kube(merge_strategy = ListMerge::Map(vec!["type".into()]))]
    pub conditions: Vec<Condition>,
}

#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum DefragmentationPhase {
    /// It has not started, because a member is down or another change is under way.
    #[default]
    Pending,
    Running,
    Succeeded,
    /// A member could not be defragmented. The members after it were not touched.
    Failed,
}

/// The member that is being defragmented.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct DefragmentingMember {
    pub name: String,
    /// Size of its database before.
    #[serde(default)]
    pub before_bytes: i64,
    /// RFC 3339.
    #[serde(default)]
    pub started_at: String,
}

/// The result for one member.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct DefragmentedMember {
    pub name: String,
    /// Size of its database before.
    #[serde(default)]
    pub before_bytes: i64,
    /// Size of its database after.
    #[serde(default)]
    pub after_bytes: i64,
    /// Duration in seconds.
    #[serde(default)]
    pub took_seconds: i64,
    /// Why the member was skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub skipped: Option<String>,
    /// Why the member could not be defragmented.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

fn five_minutes() -> i64 {
    300
}

impl EtcdDefragmentation {
    pub fn is_over(&self) -> bool {
        let phase = self.status.as_ref().map(|status| status.phase);
        matches!(
            phase,
            Some(DefragmentationPhase::Succeeded | DefragmentationPhase::Failed)
        )
    }
}
