//! Tests the use of the quota and the reaction to a NOSPACE alarm.

use serde_json::{Value, json};
use taffrail_crds::{CAUSE, ConditionType, EtcdDefragmentation};

use super::observe::Observed;
use super::plan::upkeep::{self, NOSPACE, Remedy, remedy};
use super::space::{advice, quota_bytes};
use super::status::space::conditions;
use crate::testing::space::{self, GIB, MIB, cluster, down, facts, now, observed};
use taffrail_etcd_client::{Alarm, AlarmKind};

#[test]
fn effective_quota_is_the_declared_or_default_one() {
    let table = [
        (json!({}), 2 * GIB),
        (json!({"quota": "4Gi"}), 4 * GIB),
        (json!({"quota": "0"}), 2 * GIB),
    ];
    for (spec, expected) in table {
        assert_eq!(quota_bytes(&cluster(spec).spec), expected);
    }
}

#[test]
fn recommended_quota_fits_the_volume() {
    let table = [
        (json!({"storage": {"size": "8Gi"}}), 2 * GIB, "set spec.quota to 4Gi"),
        (
            json!({"storage": {"size": "20Gi"}, "quota": "4Gi"}),
            4 * GIB,
            "set spec.quota to 8Gi",
        ),
        (
            json!({"storage": {"size": "3Gi"}, "quota": "16Mi"}),
            16 * MIB,
            "set spec.quota to 1Gi",
        ),
        (
            json!({"storage": {"size": "4Gi"}}),
            2 * GIB,
            "set spec.storage.size to 7Gi or more, and then spec.quota to 4Gi",
        ),
        (
            json!({"storage": {"size": "90Gi"}, "quota": "8Gi"}),
            7 * GIB,
            "delete data: quotas of more than 8Gi make members slow to start",
        ),
    ];
    for (spec, in_use, expected) in table {
        assert_eq!(advice(&cluster(spec).spec, in_use), expected);
    }
}

fn condition(observed: &Observed, kind: ConditionType) -> Option<(bool, &'static str, String)> {
    let found = conditions(observed).into_iter().find(|one| one.0 == kind)?;
    Some((found.1, found.2, found.3))
}

#[test]
fn status_reports_high_usage_and_a_reached_quota() {
    let mut one = observed(3, json!({"quota": "4Gi"}));
    assert!(
        !condition(&one, ConditionType::SpaceLow).unwrap().0,
        "a quarter is in use"
    );
    assert!(!condition(&one, ConditionType::NoSpace).unwrap().0);
    facts(&mut one, 1).db_size_in_use_bytes = 4 * GIB * 80 / 100 + 1;
    let (low, _, message) = condition(&one, ConditionType::SpaceLow).unwrap();
    assert!(low && message.contains("set spec.storage.size to 13Gi"), "{message}");
    full(&mut one, 1);
    let (none, _, message) = condition(&one, ConditionType::NoSpace).unwrap();
    assert!(none && message.contains("demo-1"), "{message}");
    (0..3).for_each(|at| down(&mut one, at));
    assert_eq!(condition(&one, ConditionType::SpaceLow), None, "nobody knows");
}

#[test]
fn status_warns_of_a_volume_below_the_recommended_size() {
    for (size, warns) in [("3Gi", true), ("3328Mi", false)] {
        let cluster = observed(3, json!({"storage": {"size": size}}));
        let (is_low, _, message) = condition(&cluster, ConditionType::SpaceLow).unwrap();
        assert!(!is_low);
        assert_eq!(message.contains("set spec.storage.size to 4Gi"), warns, "{message}");
    }
}

#[test]
fn invalid_schedule_is_reported() {
    let of = |policy: Value| {
        let observed = observed(1, json!({"defragmentation": policy}));
        condition(&observed, ConditionType::DefragmentationScheduled).map(|one| (one.0, one.1))
    };
    assert_eq!(of(json!({"schedule": "@daily"})), Some((true, "Scheduled")));
    assert_eq!(
        of(json!({"schedule": "@daily", "suspend": true})),
        Some((false, "Suspended"))
    );
    assert_eq!(of(json!({"schedule": "at noon"})), Some((false, "InvalidSchedule")));
    assert_eq!(
        condition(&observed(1, json!({})), ConditionType::DefragmentationScheduled),
        None
    );
}

fn full(observed: &mut Observed, at: usize) {
    let member_id = at as u64 + 1;
    let kind = AlarmKind::NoSpace;
    observed.alarms.push(Alarm { member_id, kind });
}

/// All members have 4 GiB of a quota of 4 GiB allocated and `in_use` bytes in use.
fn without_space(in_use: i64) -> Observed {
    let mut one = observed(3, json!({"quota": "4Gi"}));
    full(&mut one, 0);
    (0..3).for_each(|at| facts(&mut one, at).db_size_in_use_bytes = in_use);
    one
}

#[test]
fn space_is_reclaimed_only_with_an_alarm_and_known_sizes() {
    assert_eq!(remedy(&observed(3, json!({})), &[], false), Remedy::None);
    let mut one = without_space(GIB);
    down(&mut one, 1);
    assert_eq!(remedy(&one, &[], false), Remedy::Wait);
}

#[test]
fn free_space_is_reclaimed_without_compaction() {
    let one = without_space(GIB);
    let Remedy::Defragment(made) = remedy(&one, &[], false) else {
        panic!("{:?}", remedy(&one, &[], false));
    };
    assert_eq!(
        (made.labels_of(CAUSE), made.spec.only_if.is_none()),
        (NOSPACE.into(), true)
    );
    assert_eq!(
        remedy(&one, &[*made], false),
        Remedy::Wait,
        "the defragmentation is running"
    );
}

#[test]
fn compaction_happens_only_if_data_fill_the_quota() {
    let one = without_space(4 * GIB);
    assert_eq!(remedy(&one, &[], false), Remedy::Compact(4000));
    assert_eq!(remedy(&one, &[], true), Remedy::Full);
    let mut young = without_space(4 * GIB);
    (0..3).for_each(|at| facts(&mut young, at).revision = 1000);
    assert_eq!(remedy(&young, &[], false), Remedy::Full);
}

#[test]
fn alarm_of_a_full_disk_is_not_cleared() {
    let mut one = observed(3, json!({"quota": "16Gi", "storage": {"size": "5Gi"}}));
    full(&mut one, 1);
    assert!(
        matches!(remedy(&one, &[], false), Remedy::Disarm(_)),
        "the quota was the cause"
    );
    facts(&mut one, 1).errors = vec![taffrail_proto::agreements::DISK_IS_FULL.into()];
    assert!(matches!(remedy(&one, &[], false), Remedy::Compact(_)));
    assert_eq!(remedy(&one, &[], true), Remedy::DiskFull);
    let (is_on, reason, message) = condition(&one, ConditionType::NoSpace).unwrap();
    assert_eq!((is_on, reason), (true, "DiskFull"));
    assert!(
        message.contains("demo-1") && message.contains("spec.storage.size to 10Gi"),
        "{message}"
    );
}

#[test]
fn alarm_is_cleared_once_every_member_has_room() {
    let mut one = without_space(GIB);
    (0..2).for_each(|at| facts(&mut one, at).db_size_bytes = GIB);
    assert!(matches!(remedy(&one, &[], false), Remedy::Defragment(_)));
    facts(&mut one, 2).db_size_bytes = GIB;
    assert_eq!(remedy(&one, &[], false), Remedy::Disarm(one.alarms[0]));
}

#[test]
fn defragmentations_for_space_are_at_least_ten_minutes_apart() {
    let one = without_space(GIB);
    let made = |minutes: i64| {
        let time = now().checked_sub(jiff::SignedDuration::from_mins(minutes)).unwrap();
        let mut made = upkeep::task(&one.cluster, NOSPACE, time, None);
        made.metadata.creation_timestamp = Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(time));
        made.status = serde_json::from_value(json!({"phase": "Failed"})).unwrap();
        made
    };
    assert_eq!(remedy(&one, &[made(9)], false), Remedy::Wait);
    assert!(matches!(remedy(&one, &[made(10)], false), Remedy::Defragment(_)));
    let by_hand = space::task("mine", space::NOW, json!({}), json!({"phase": "Succeeded"}));
    assert!(matches!(remedy(&one, &[by_hand], false), Remedy::Defragment(_)));
}

trait Labelled {
    fn labels_of(&self, key: &str) -> String;
}

impl Labelled for EtcdDefragmentation {
    fn labels_of(&self, key: &str) -> String {
        kube::ResourceExt::labels(self).get(key).cloned().unwrap_or_default()
    }
}
