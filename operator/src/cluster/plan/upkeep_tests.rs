//! Tests defragmentation policies and their schedules.

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use serde_json::{Value, json};
use taffrail_crds::{CAUSE, EtcdDefragmentation};

use super::upkeep::{POLICY, due, task};
use crate::testing::space::{self, cluster, now};

fn policy(more: Value) -> Value {
    let mut policy = json!({"schedule": "0 3 * * *"});
    policy
        .as_object_mut()
        .unwrap()
        .extend(more.as_object().unwrap().clone());
    json!({"defragmentation": policy})
}

/// A finished defragmentation that the policy created this many days ago.
fn over(days: i64) -> EtcdDefragmentation {
    let time = now().checked_sub(SignedDuration::from_hours(24 * days)).unwrap();
    let mut made = task(&cluster(json!({})), POLICY, time, None);
    made.status = serde_json::from_value(json!({"phase": "Succeeded"})).unwrap();
    made
}

fn name_of(time: &str) -> String {
    let time: Timestamp = time.parse().unwrap();
    format!("demo-policy-{}", time.as_second() / 60)
}

#[test]
fn due_defragmentation_is_created_with_a_deterministic_name() {
    let made = due(&cluster(policy(json!({"minFreePercent": 30}))), &[over(1)], now())
        .make
        .unwrap();
    assert_eq!(made.name_any(), name_of("2026-01-01T03:00:00Z"));
    assert_eq!(made.spec.only_if.as_ref().unwrap().min_free_percent, Some(30));
    assert_eq!(made.labels()[CAUSE], POLICY);
    assert_eq!(made.owner_references()[0].uid, "uid-1");
    assert_eq!(made.spec.cluster_ref.name, "demo");
    let zoned = cluster(policy(json!({"schedule": "0 4 * * *", "timeZone": "Europe/Berlin"})));
    assert!(due(&zoned, &[], now()).make.is_some(), "03:00 UTC");
}

#[test]
fn no_defragmentation_is_created_twice_or_beside_a_running_one() {
    let of = |spec: Value, all: &[EtcdDefragmentation]| due(&cluster(spec), all, now()).make;
    assert_eq!(of(policy(json!({})), &[over(0)]), None);
    let by_hand = space::task("mine", "2026-01-01T00:00:00Z", json!({}), Value::Null);
    assert_eq!(of(policy(json!({})), &[by_hand]), None);
    assert_eq!(of(policy(json!({"suspend": true})), &[]), None);
    assert_eq!(of(policy(json!({"schedule": "at noon"})), &[]), None);
    assert_eq!(
        of(policy(json!({"schedule": "0 2 * * *"})), &[]),
        None,
        "an hour late is too late"
    );
    assert_eq!(of(json!({}), &[]), None);
}

#[test]
fn policy_keeps_its_latest_three_defragmentations() {
    let mut all: Vec<EtcdDefragmentation> = (1..=5).map(over).collect();
    all.push(space::task(
        "mine",
        "2020-01-01T00:00:00Z",
        json!({}),
        json!({"phase": "Succeeded"}),
    ));
    let mut other = over(9);
    other.metadata.owner_references.as_mut().unwrap()[0].uid = "uid-of-a-namesake".into();
    all.push(other);
    let delete = due(&cluster(policy(json!({}))), &all, now()).delete;
    let names: Vec<String> = delete.iter().map(ResourceExt::name_any).collect();
    assert_eq!(names, [over(4).name_any(), over(5).name_any()]);
}

#[test]
fn requeue_happens_when_the_next_one_is_due() {
    let requeue_after =
        |schedule: &str| due(&cluster(policy(json!({"schedule": schedule}))), &[over(0)], now()).requeue_after;
    assert_eq!(requeue_after("* * * * *").unwrap().as_secs(), 30);
    assert_eq!(requeue_after("0 3 * * *").unwrap().as_secs(), 300);
}
