//! Tests which step a defragmentation takes in each observed state.

use std::sync::Arc;

use serde_json::{Value, json};
use taffrail_crds::{DefragmentationPhase, EtcdDefragmentation, EtcdDefragmentationStatus};

use super::observe::ClusterView;
use super::plan::{
    DefragmentationPlan, DefragmentationResult, DefragmentationState, DefragmentationStep, after, first_of, plan,
};
use crate::cluster::observe::Observed;
use crate::testing::space::{GIB, down, facts, lead, now, observed, task};
use taffrail_etcd_client::{Alarm, AlarmKind, EtcdError};

fn of(cluster: Observed, more: Value, status: Value) -> DefragmentationState {
    DefragmentationState {
        task: task("one", "2026-01-01T00:00:00Z", more, status),
        now: now(),
        before: None,
        view: ClusterView::Observed(Box::new(cluster)),
    }
}

fn planned(cluster: Observed) -> DefragmentationPlan {
    plan(&of(cluster, json!({}), Value::Null))
}

fn reason(plan: &DefragmentationPlan) -> &str {
    plan.status.reason.as_deref().unwrap()
}

/// Runs the defragmentation to its end with members that do as requested. Returns each defragmented member with the
/// leader at that time.
fn run_defragmentation(mut cluster: Observed, more: Value) -> (Vec<(String, String)>, EtcdDefragmentationStatus) {
    let (mut done, mut status) = (Vec::new(), Value::Null);
    for _ in 0..50 {
        let one = of(cluster.clone(), more.clone(), status.clone());
        let DefragmentationPlan {
            status: planned_status,
            step,
        } = plan(&one);
        let mut next = planned_status.clone();
        match step {
            DefragmentationStep::Over => return (done, planned_status),
            DefragmentationStep::GoOn => {}
            DefragmentationStep::MoveLeader { to, .. } => lead(&mut cluster, to as usize - 1),
            DefragmentationStep::Defragment { member, .. } => {
                let at = cluster.members.iter().position(|one| one.name() == member).unwrap();
                assert_eq!(
                    planned_status.current.as_ref().unwrap().name,
                    member,
                    "the member is recorded before it is defragmented"
                );
                done.push((member, cluster.leader().unwrap().name().to_owned()));
                facts(&mut cluster, at).db_size_bytes = GIB;
                let outcome = DefragmentationResult {
                    began: now(),
                    ended: now(),
                    after_bytes: Ok(GIB),
                };
                next = after(&one, &planned_status, outcome).unwrap();
            }
            DefragmentationStep::Wait(_) => panic!("{planned_status:?}"),
        }
        status = serde_json::to_value(next).unwrap();
    }
    panic!("the defragmentation does not end");
}

#[test]
fn followers_are_defragmented_first_and_the_leader_hands_over() {
    for (leader, order) in [(0, ["demo-1", "demo-2", "demo-0"]), (1, ["demo-0", "demo-2", "demo-1"])] {
        let mut cluster = observed(3, json!({"replicas": 3}));
        lead(&mut cluster, leader);
        let (done, status) = run_defragmentation(cluster, json!({}));
        let members: Vec<&str> = done.iter().map(|one| one.0.as_str()).collect();
        assert_eq!(members, order);
        assert!(done.iter().all(|(member, leader)| member != leader), "{done:?}");
        assert_eq!(
            (status.phase, status.reclaimed_bytes),
            (DefragmentationPhase::Succeeded, 9 * GIB)
        );
        assert!(status.completed_at.is_some() && status.conditions[0].status == "True");
    }
}

#[test]
fn single_member_is_defragmented_while_leading() {
    let (done, status) = run_defragmentation(observed(1, json!({"replicas": 1})), json!({}));
    assert_eq!(done, [("demo-0".to_owned(), "demo-0".to_owned())]);
    assert_eq!(status.phase, DefragmentationPhase::Succeeded);
}

#[test]
fn members_with_little_free_space_are_skipped_with_a_reason() {
    let table = [
        (json!({"minFreeBytes": "3Gi"}), 3),
        (json!({"minFreeBytes": "3073Mi"}), 0),
        (json!({"minFreePercent": 75}), 3),
        (json!({"minFreePercent": 76}), 0),
        (json!({"minQuotaPercent": 50}), 3),
        (json!({"minQuotaPercent": 51}), 0),
        (json!({"minFreeBytes": "1Gi", "minFreePercent": 80}), 0),
    ];
    for (thresholds, expected) in table {
        let cluster = observed(3, json!({"replicas": 3, "quota": "8Gi"}));
        let (done, status) = run_defragmentation(cluster, json!({"onlyIf": thresholds}));
        assert_eq!(
            (done.len(), status.phase),
            (expected, DefragmentationPhase::Succeeded),
            "{thresholds}"
        );
        let skipped = status.members.iter().filter(|one| one.skipped.is_some()).count();
        assert_eq!(skipped, 3 - expected, "{thresholds}");
    }
}

#[test]
fn defragmentation_waits_for_unhealthy_members_and_changes() {
    type Spoil = fn(&mut Observed);
    let condition = |kind: &str| {
        json!({"type": kind, "status": "True", "reason": "x", "message": "",
        "lastTransitionTime": "2026-01-01T00:00:00Z"})
    };
    fn with(observed: &mut Observed, condition: Value) {
        let status = Arc::make_mut(&mut observed.cluster).status.as_mut().unwrap();
        status.conditions.push(serde_json::from_value(condition).unwrap());
    }
    let table: [(Spoil, &str); 9] = [
        (|observed| down(observed, 2), "MemberUnhealthy"),
        (|observed| lead(observed, usize::MAX - 1), "QuorumAtRisk"),
        (
            |observed| observed.member_list = Err(EtcdError::NoQuorum("no leader".into())),
            "NoQuorum",
        ),
        (
            |observed| Arc::make_mut(&mut observed.cluster).spec.paused = true,
            "ClusterPaused",
        ),
        (
            |observed| Arc::make_mut(&mut observed.cluster).spec.replicas = 0,
            "ClusterHibernated",
        ),
        (
            |observed| Arc::make_mut(&mut observed.cluster).metadata.generation = Some(2),
            "ClusterChanging",
        ),
        (
            |observed| observed.member_list.as_mut().unwrap().members[1].is_learner = true,
            "ClusterChanging",
        ),
        (
            |observed| drop(observed.member_list.as_mut().unwrap().members.pop()),
            "ClusterChanging",
        ),
        (
            |observed| {
                observed.alarms.push(Alarm {
                    member_id: 1,
                    kind: AlarmKind::Corrupt,
                })
            },
            "MemberCorrupt",
        ),
    ];
    for (spoil, expected) in table {
        let mut cluster = observed(3, json!({"replicas": 3}));
        spoil(&mut cluster);
        let plan = planned(cluster);
        assert!(
            matches!(plan.step, DefragmentationStep::Wait(_)),
            "{expected}: {plan:?}"
        );
        assert_eq!((reason(&plan), plan.status.current.is_none()), (expected, true));
    }
    for kind in ["Progressing", "QuorumLost"] {
        let mut cluster = observed(3, json!({"replicas": 3}));
        with(&mut cluster, condition(kind));
        assert_eq!(reason(&planned(cluster)), "ClusterChanging");
    }
}

#[test]
fn nospace_alarm_does_not_delay_a_defragmentation() {
    let mut cluster = observed(3, json!({"replicas": 3}));
    cluster.alarms.push(Alarm {
        member_id: 1,
        kind: AlarmKind::NoSpace,
    });
    assert_eq!(run_defragmentation(cluster, json!({})).0.len(), 3);
}

#[test]
fn defragmentation_waits_for_its_cluster_and_for_earlier_ones() {
    let mut one = of(observed(3, json!({})), json!({}), Value::Null);
    one.before = Some("older".into());
    assert_eq!(reason(&plan(&one)), "Queued");
    for (view, expected) in [
        (ClusterView::Missing, "ClusterMissing"),
        (ClusterView::Unknown, "ClusterNotObserved"),
    ] {
        one.view = view;
        assert_eq!(reason(&plan(&one)), expected);
    }
}

#[test]
fn interrupted_defragmentation_is_repeated_and_removed_members_are_skipped() {
    let current = |name: &str| {
        json!({"phase": "Running", "current": {"name": name, "beforeBytes": 7,
        "startedAt": "2026-01-01T03:00:00Z"}})
    };
    let requeue_after = plan(&of(observed(3, json!({"replicas": 3})), json!({}), current("demo-2")));
    assert!(
        matches!(&requeue_after.step, DefragmentationStep::Defragment { member, .. } if member == "demo-2"),
        "{requeue_after:?}"
    );
    let is_leader = plan(&of(observed(3, json!({"replicas": 3})), json!({}), current("demo-0")));
    assert!(
        matches!(is_leader.step, DefragmentationStep::MoveLeader { .. }),
        "{is_leader:?}"
    );
    let gone = plan(&of(observed(3, json!({"replicas": 3})), json!({}), current("demo-9")));
    assert_eq!((gone.step, gone.status.current), (DefragmentationStep::GoOn, None));
    assert_eq!(
        gone.status.members[0].skipped.as_deref(),
        Some("it was removed from the cluster")
    );
}

#[test]
fn lost_connections_are_retried_for_a_while_and_timeouts_fail() {
    let begun = |at: &str| {
        let current = json!({"name": "demo-1", "beforeBytes": 9, "startedAt": at});
        of(
            observed(3, json!({})),
            json!({}),
            json!({"phase": "Running", "current": current}),
        )
    };
    let ended = |one: &DefragmentationState, error: EtcdError| {
        let outcome = DefragmentationResult {
            began: now(),
            ended: now(),
            after_bytes: Err(error),
        };
        after(one, one.task.status.as_ref().unwrap(), outcome)
    };
    let (fresh, old) = (begun("2026-01-01T03:00:00Z"), begun("2026-01-01T02:00:00Z"));
    let lost = || EtcdError::Unreachable("broken pipe".into());
    assert_eq!(ended(&fresh, lost()), None);
    for status in [ended(&old, lost()), ended(&fresh, EtcdError::TimedOut(300))] {
        let status = status.unwrap();
        assert_eq!((status.phase, status.current), (DefragmentationPhase::Failed, None));
        assert!(status.members[0].error.is_some() && status.message.unwrap().starts_with("demo-1: "));
    }
}

#[test]
fn oldest_defragmentation_runs_first_unless_another_is_running() {
    let open = |name: &str, born: &str| task(name, born, json!({}), Value::Null);
    let first = |all: &[EtcdDefragmentation]| first_of(all, "demo").unwrap().metadata.name.clone().unwrap();
    let mut all = vec![
        open("c", "2026-01-01T00:00:01Z"),
        open("b", "2026-01-01T00:00:00Z"),
        open("a", "2026-01-01T00:00:01Z"),
        task("old", "2025-01-01T00:00:00Z", json!({}), json!({"phase": "Failed"})),
    ];
    assert_eq!(first(&all), "b");
    all.remove(1);
    assert_eq!(first(&all), "a");
    all[0].status = serde_json::from_value(json!({"phase": "Running", "current": {"name": "demo-1"}})).unwrap();
    assert_eq!(first(&all), "c");
    assert!(first_of(&all, "other").is_none());
}
