//! The conditions about the quota, full disks and scheduled defragmentations. Pure.

use taffrail_crds::{ConditionType, EtcdClusterSpec, bytes_of};
use taffrail_etcd_client::{AlarmKind, MemberFacts};

use crate::cluster::observe::{Observed, ObservedMember};
use crate::cluster::space::{DiskUsage, HIGH_USAGE_PERCENT, advice, in_gib, larger_volume, quota_bytes};
use crate::cron::Timetable;

/// Type, status, reason and message of one condition.
pub type SpaceCondition = (ConditionType, bool, &'static str, String);

/// Returns the conditions about space. Leaves out those that need data of members if no member answers.
pub fn conditions(observed: &Observed) -> Vec<SpaceCondition> {
    let known: Vec<DiskUsage> = observed
        .members
        .iter()
        .filter_map(|member| member.facts.as_ref().ok())
        .map(DiskUsage::of)
        .collect();
    let mut all = Vec::new();
    if observed.member_list.is_ok() {
        all.push(no_space(observed));
    }
    if let Some(in_use) = known.iter().map(|sizes| sizes.in_use).max() {
        all.push(space_low(observed, in_use));
    }
    all.extend(scheduled(observed));
    all
}

fn no_space(observed: &Observed) -> SpaceCondition {
    let raised = observed.alarms.iter().filter(|alarm| alarm.kind == AlarmKind::NoSpace);
    let names: Vec<String> = raised.map(|alarm| named(observed, alarm.member_id)).collect();
    let is_full = |member: &&ObservedMember| member.facts.as_ref().is_ok_and(MemberFacts::is_disk_full);
    let full: Vec<&str> = observed
        .members
        .iter()
        .filter(is_full)
        .map(ObservedMember::name)
        .collect();
    let (reason, message) = match (names.is_empty(), full.is_empty()) {
        (true, _) => ("BelowQuota", "no member has reached its quota".to_owned()),
        (false, false) => ("DiskFull", disk_full(&observed.cluster.spec, &full)),
        (false, true) => (
            "QuotaReached",
            format!(
                "etcd rejects writes, because the quota is reached on {}",
                names.join(", ")
            ),
        ),
    };
    (ConditionType::NoSpace, !names.is_empty(), reason, message)
}

fn disk_full(spec: &EtcdClusterSpec, members: &[&str]) -> String {
    let size = bytes_of(&spec.storage.size).unwrap_or_default();
    let double = i64::try_from(size.saturating_mul(2)).unwrap_or(i64::MAX);
    format!(
        "etcd rejects writes, because the volumes of {} are nearly full. Set spec.storage.size to {} or more, or \
        delete keys that are no longer needed",
        members.join(", "),
        in_gib(double)
    )
}

fn named(observed: &Observed, id: u64) -> String {
    observed
        .by_id(id)
        .map_or_else(|| format!("{id:x}"), |member| member.name().to_owned())
}

/// The message contains no exact figure, because it would change, and be written, all the time.
fn space_low(observed: &Observed, in_use: i64) -> SpaceCondition {
    let spec = &observed.cluster.spec;
    let sizes = DiskUsage {
        allocated: in_use,
        in_use,
    };
    let quota = quota_bytes(spec);
    if sizes.is_nearly_full(quota) {
        let message = format!(
            "the data use more than {HIGH_USAGE_PERCENT} % of the quota: {}",
            advice(spec, in_use)
        );
        return (ConditionType::SpaceLow, true, "QuotaNearlyReached", message);
    }
    // A small volume does not make the condition true, because that would start a compaction of the history.
    let warning = larger_volume(spec, quota).map_or_else(String::new, |volume| {
        format!(
            ", but the volumes may fill up before the quota: set spec.storage.size to {} or more, or lower spec.quota",
            in_gib(volume)
        )
    });
    let message = format!("the data use less than {HIGH_USAGE_PERCENT} % of the quota{warning}");
    (ConditionType::SpaceLow, false, "BelowQuota", message)
}

fn scheduled(observed: &Observed) -> Option<SpaceCondition> {
    let policy = observed.cluster.spec.defragmentation.as_ref()?;
    let kind = ConditionType::DefragmentationScheduled;
    Some(match Timetable::new(&policy.schedule, policy.time_zone.as_deref()) {
        Err(error) => (kind, false, "InvalidSchedule", error.to_string()),
        Ok(_) if policy.suspend => (kind, false, "Suspended", "spec.defragmentation.suspend is true".into()),
        Ok(_) => (
            kind,
            true,
            "Scheduled",
            "waiting for the next scheduled defragmentation".into(),
        ),
    })
}
