//! Storage of members.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The volumes of members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Storage {
    /// Size of each member's volume. It can grow if the storage class allows it, but never shrink. An increase that no
    /// volume claim has accepted can be taken back.
    #[serde(default = "default_size")]
    #[x_kube(
        validation = Rule::new("isQuantity(self)").message("must be a quantity: 8Gi"),
        validation = Rule::new("!isQuantity(self) || quantity(self).compareTo(quantity('64Mi')) >= 0").message("must be at least 64Mi")
    )]
    #[schemars(length(min = 1, max = 32))]
    pub size: String,
    /// Storage class of the volumes. Default: the default class of the Kubernetes cluster. A change replaces the
    /// members one at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class_name: Option<String>,
    /// What happens to volume claims that are no longer used. `Retain`: they are kept. `Delete`: they are deleted.
    #[serde(default)]
    pub retention: Retention,
}

/// What happens to volumes of removed members.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq)]
#[serde(rename_all = "camelCase")]
pub struct Retention {
    /// What happens to the volume claim of a member that was removed or replaced. The other members have the same data.
    #[serde(default = "delete")]
    pub when_scaled: WhenGone,
    /// What happens to the volume claims when the EtcdCluster is deleted.
    #[serde(default)]
    pub when_deleted: WhenGone,
    /// With `whenScaled: Delete`: seconds for which the volume claim of a member that the operator gave up is kept. At
    /// most three are kept. Default: 86400 (24 hours).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub after_repair_seconds: Option<i32>,
}

impl Retention {
    pub fn seconds_after_repair(&self) -> i64 {
        self.after_repair_seconds.map_or(24 * 3600, i64::from)
    }
}

/// `Retain`: keep the volume claim. `Delete`: delete it with its member.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum WhenGone {
    #[default]
    Retain,
    Delete,
}

fn default_size() -> String {
    "8Gi".into()
}

fn delete() -> WhenGone {
    WhenGone::Delete
}

impl Default for Storage {
    fn default() -> Self {
        Self {
            size: default_size(),
            class_name: None,
            retention: Retention::default(),
        }
    }
}

impl Default for Retention {
    fn default() -> Self {
        Self {
            when_scaled: WhenGone::Delete,
            when_deleted: WhenGone::Retain,
            after_repair_seconds: None,
        }
    }
}
