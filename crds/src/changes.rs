//! Point-in-time recovery: the changes between two backups are stored, too.

use std::fmt;
use std::str::FromStr;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Artifact;

/// How much later than its recorded time a snapshot may begin, including the difference between two clocks.
const SNAPSHOT_START: SignedDuration = SignedDuration::from_secs(3);

/// How changes are recorded.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
pub struct ChangeRecording {
    /// How long changes wait until they are stored: `500ms`, `5s`. With a shorter time less is lost together with the
    /// cluster, and the store gets more requests.
    #[serde(default = "half_a_second")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]*(ms|s|m)$')").message("must be a number followed by ms, s or m: 500ms, 5s"))]
    pub interval: String,
}

/// Which changes are stored.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RecordedChanges {
    /// The last stored revision.
    #[serde(default)]
    pub revision: i64,
    /// Since when no change is missing, up to `revision` (RFC 3339). Only backups from after this time can be restored
    /// together with later changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_since: Option<String>,
    /// All changes before this time are stored (RFC 3339).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_until: Option<String>,
    /// Why later changes are not stored. They will be once the reason is gone, unless they are compacted before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Which moments can be restored from a schedule's store.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct Recoverable {
    /// When the store was listed (RFC 3339). Changes that were recorded since then are added once a minute.
    #[serde(default)]
    pub listed_at: String,
    /// Oldest first. Moments between two ranges cannot be restored. Empty while retention deletes backups.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<RecoverableRange>,
    /// Number of ranges between the first and the second one that are not shown. `kubectl taffrail backups` lists all.
    #[serde(default)]
    pub omitted: u32,
}

/// Backups that recorded changes connect without a gap, or a single backup.
#[derive(Serialize, Deserialize, JsonSchema, Clone, Debug, PartialEq, Eq, Default)]
#[serde(rename_all = "camelCase")]
pub struct RecoverableRange {
    /// The history that the revisions belong to.
    pub history: String,
    /// The first moment (RFC 3339).
    pub from: String,
    /// The last moment (RFC 3339). It stays at the last change while the cluster is idle.
    pub until: String,
    /// The first revision.
    pub from_revision: i64,
    /// The last revision.
    pub until_revision: i64,
}

/// A revision or a moment. Set exactly one field.
#[derive(KubeSchema, Serialize, Deserialize, Clone, Debug, PartialEq, Eq)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.revision) != has(self.time)").message("must have either revision or time"))]
pub struct PointInTime {
    /// The last revision to restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub revision: Option<i64>,
    /// The last moment to restore (RFC 3339). In the future: everything that is stored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<MicroTime>,
}

/// A revision such as `1234`, or a time such as `2026-12-21T10:15:00Z`.
impl FromStr for PointInTime {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (revision, time) = (text.parse().ok(), text.parse().ok());
        // The API server stores no more digits.
        let time = time.and_then(|time: Timestamp| Timestamp::from_microsecond(time.as_microsecond()).ok());
        match revision.is_some_and(|revision: i64| revision > 0) || time.is_some() {
            true => Ok(Self {
                revision,
                time: time.map(MicroTime),
            }),
            false => Err("is neither a revision nor a time such as 2026-12-21T10:15:00Z"),
        }
    }
}

impl fmt::Display for PointInTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.revision, &self.time) {
            (Some(revision), _) => revision.fmt(f),
            (None, time) => time.as_ref().map_or(Ok(()), |time| time.0.fmt(f)),
        }
    }
}

impl PointInTime {
    /// Everything that is stored.
    pub fn latest() -> Self {
        "9999-01-01T00:00:00Z".parse().expect("it is a time")
    }

    /// Returns whether something that happened at this revision and time is to be restored.
    pub fn includes(&self, revision: i64, time: Timestamp) -> bool {
        self.revision.is_none_or(|last| revision <= last) && self.time.as_ref().is_none_or(|last| time <= last.0)
    }
}

impl Artifact {
    /// Returns whether the backup has nothing from after this point in time.
    pub fn is_before(&self, until: &PointInTime) -> bool {
        let (revision, time) = self.latest_content();
        until.includes(revision, time)
    }

    /// Returns the latest revision and time from which the backup may have data.
    pub fn latest_content(&self) -> (i64, Timestamp) {
        let taken_at = self.taken_at.parse().unwrap_or(Timestamp::MAX);
        let start = taken_at.saturating_add(SNAPSHOT_START).unwrap_or(Timestamp::MAX);
        (self.last_revision.max(self.revision), start)
    }
}

fn half_a_second() -> String {
    "500ms".into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn points_in_time_are_the_same_after_they_were_stored() {
        for text in ["1234", "2026-12-21T10:15:00Z", "2026-12-21T10:15:00.123456789Z"] {
            let parsed: PointInTime = text.parse().unwrap();
            let stored = serde_json::to_value(&parsed).unwrap();
            assert_eq!(serde_json::from_value::<PointInTime>(stored).unwrap(), parsed, "{text}");
        }
        for text in ["", "0", "-1", "yesterday", "2026-12-21"] {
            assert!(text.parse::<PointInTime>().is_err(), "{text}");
        }
    }
}
