//! Tests the explorer itself: each oracle detects an operator with a planted fault.

use std::sync::Arc;

use futures::FutureExt;
use serde_json::json;

use crate::case::Event::{ChangeSpec, Crash, DeleteClaimAndPod, Evict, Kubectl, RestartOperator};
use crate::case::Target::Nth;
use crate::case::{Case, Event, Pause, Start};
use crate::oracles::Oracle;
use crate::search::shrink;
use crate::simulation::{PRODUCTION, Subject, production, run_case};
use crate::world::{Reconcile, World, run};

fn case(events: impl IntoIterator<Item = Event>) -> Case {
    Case {
        start: Start {
            replicas: 3,
            stock_etcd: false,
            tls: false,
        },
        local_volumes: false,
        events: events.into_iter().map(|event| (event, Pause::Ticks(0))).collect(),
    }
}

/// Returns the real operator, which makes a mistake before each reconcile once the spec has a quota.
fn faulty(world: &World, mistake: fn(&World)) -> Reconcile {
    let world = world.clone();
    Arc::new(move |cluster, context| {
        if cluster.spec.quota.is_some() {
            mistake(&world);
        }
        production()(cluster, context)
    })
}

fn idle(_: &World) -> Reconcile {
    Arc::new(|_, _| async { Ok(()) }.boxed())
}

async fn violated_oracle(reconcile: fn(&World) -> Reconcile, event: Event) -> Option<Oracle> {
    let outcome = run_case(
        &case([event]),
        Subject {
            reconcile,
            ..PRODUCTION
        },
    )
    .await;
    outcome.verdict.err().map(|violation| violation.oracle)
}

#[test]
fn each_oracle_detects_its_fault() {
    run(async {
        let trigger = || ChangeSpec(json!({"quota": "1Gi"}));
        let erases = |world: &World| {
            faulty(world, |world| {
                (0..3).for_each(|serial| world.empty_volume(&format!("data-main-{serial}")))
            })
        };
        assert_eq!(violated_oracle(erases, trigger()).await, Some(Oracle::Safety));
        let forgets = |world: &World| faulty(world, |world| world.state().histories[0].log[0] = 0);
        assert_eq!(violated_oracle(forgets, trigger()).await, Some(Oracle::Safety));
        let stops_two = |world: &World| {
            faulty(world, |world| {
                (0..2).for_each(|serial| world.delete("Pod", &format!("main-{serial}")))
            })
        };
        assert_eq!(violated_oracle(stops_two, trigger()).await, Some(Oracle::Availability));
        let removes_the_wrong_one = |world: &World| {
            faulty(world, |world| {
                world.state().histories[0]
                    .members
                    .retain(|_, member| member.name != "main-1");
            })
        };
        let shrinks = case([Evict(Nth(2)), ChangeSpec(json!({"quota": "1Gi", "replicas": 2}))]);
        let outcome = run_case(
            &shrinks,
            Subject {
                reconcile: removes_the_wrong_one,
                ..PRODUCTION
            },
        )
        .await;
        assert_eq!(outcome.verdict.unwrap_err().oracle, Oracle::Availability);
        assert_eq!(violated_oracle(idle, Evict(Nth(0))).await, Some(Oracle::Honesty));
        let scale_in = ChangeSpec(json!({"replicas": 1}));
        assert_eq!(violated_oracle(idle, scale_in).await, Some(Oracle::Liveness));
    });
}

#[test]
fn requested_loss_of_data_is_no_violation() {
    run(async {
        let rollback = case([Kubectl("taffrail roll-back main --to a --accept-data-loss main".into())]);
        let lost_quorum = case([DeleteClaimAndPod(Nth(0)), DeleteClaimAndPod(Nth(1))]);
        for (case, expected) in [(rollback, "restores a cluster"), (lost_quorum, "recover-from=main-2")] {
            let outcome = run_case(&case, PRODUCTION).await;
            assert_eq!(outcome.verdict, Ok(()), "{}", outcome.trace);
            assert!(outcome.trace.contains(expected), "{}", outcome.trace);
        }
    });
}

#[test]
fn shrinking_keeps_only_the_events_that_matter() {
    run(async {
        let subject = Subject {
            reconcile: idle,
            ..PRODUCTION
        };
        let long = case([
            Crash(Nth(1)),
            RestartOperator,
            Evict(Nth(0)),
            Crash(Nth(2)),
            RestartOperator,
        ]);
        assert_eq!(shrink(long, subject, Oracle::Honesty).await, case([Evict(Nth(0))]));
    });
}
