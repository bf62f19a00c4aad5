//! Disk space: allocated bytes, used bytes, and the quota. Pure.

use taffrail_crds::{DefragmentationThresholds, EtcdClusterSpec, bytes_of};
use taffrail_etcd_client::MemberFacts;

/// etcd's default quota (`DefaultQuotaBytes`).
const QUOTA_BYTES: i64 = 2 * GIB;
/// Maximum quota that etcd's documentation recommends.
const QUOTA_BYTES_MAX: i64 = 8 * GIB;
const GIB: i64 = 1024 * 1024 * 1024;
/// Used percentage of the quota from which SpaceLow warns.
pub const HIGH_USAGE_PERCENT: i64 = 80;
/// Allocated percentage of the quota below which there is space again.
const ROOM_PERCENT: i64 = 90;

/// Database size of one member in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskUsage {
    pub allocated: i64,
    pub in_use: i64,
}

impl DiskUsage {
    pub fn of(facts: &MemberFacts) -> Self {
        Self {
            allocated: facts.db_size_bytes,
            in_use: facts.db_size_in_use_bytes,
        }
    }

    /// Returns why a defragmentation is not worthwhile, or None if it is.
    pub fn why_not_worthwhile(self, thresholds: &DefragmentationThresholds, quota: i64) -> Option<String> {
        let free = (self.allocated - self.in_use).max(0);
        let least = thresholds.min_free_bytes.as_deref().and_then(bytes_of);
        let least = least.map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
        if let Some(least) = least.filter(|least| free < *least) {
            return Some(format!("only {free} bytes are free, less than the minimum of {least}"));
        }
        let rules = [
            (
                thresholds.min_free_percent,
                percent(free, self.allocated),
                "of the allocated space is free",
            ),
            (
                thresholds.min_quota_percent,
                percent(self.allocated, quota),
                "of the quota is allocated",
            ),
        ];
        let short = rules
            .into_iter()
            .find_map(|(least, is, what)| Some((least?, is, what)).filter(|one| is < one.0.into()));
        short.map(|(least, is, what)| format!("only {is} % {what}, less than the minimum of {least} %"))
    }

    pub fn is_full(self, quota: i64) -> bool {
        percent(self.allocated, quota) >= ROOM_PERCENT
    }

    pub fn is_nearly_full(self, quota: i64) -> bool {
        percent(self.in_use, quota) >= HIGH_USAGE_PERCENT
    }
}

fn percent(part: i64, whole: i64) -> i64 {
    let percent = i128::from(part) * 100 / i128::from(whole.max(1));
    i64::try_from(percent).unwrap_or(i64::MAX)
}

/// The effective quota.
pub fn quota_bytes(spec: &EtcdClusterSpec) -> i64 {
    let declared = spec.quota.as_deref().and_then(bytes_of).filter(|bytes| *bytes > 0);
    declared.map_or(QUOTA_BYTES, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX))
}

/// Returns the recommended size of the volume for a quota, if the actual volume is smaller. Half the quota is added for
/// overwritten values and their merges, and 256 MiB for the raft log, the journals and the reserve.
pub fn larger_volume(spec: &EtcdClusterSpec, quota: i64) -> Option<i64> {
    let volume = bytes_of(&spec.storage.size).map_or(i64::MAX, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
    let recommended = quota.saturating_add(quota / 2).saturating_add(GIB / 4);
    (recommended > volume).then_some(recommended)
}

/// Advice for data that really are that large.
pub fn advice(spec: &EtcdClusterSpec, in_use: i64) -> String {
    let larger_quota = next_quota(quota_bytes(spec), in_use);
    if larger_quota > QUOTA_BYTES_MAX {
        return format!(
            "delete data: quotas of more than {} make members slow to start",
            in_gib(QUOTA_BYTES_MAX)
        );
    }
    match larger_volume(spec, larger_quota) {
        Some(volume) => format!(
            "set spec.storage.size to {} or more, and then spec.quota to {}",
            in_gib(volume),
            in_gib(larger_quota)
        ),
        None => format!("set spec.quota to {}", in_gib(larger_quota)),
    }
}

/// Returns the smallest power of two GiB that is larger than the quota and at least twice the data.
fn next_quota(quota: i64, in_use: i64) -> i64 {
    let mut next = GIB;
    while next <= quota || next / 2 < in_use {
        match next.checked_mul(2) {
            Some(double) => next = double,
            None => return i64::MAX,
        }
    }
    next
}

pub fn in_gib(bytes: i64) -> String {
    format!("{}Gi", bytes.saturating_add(GIB - 1) / GIB)
}
