//! Starts and runs scenarios.

use std::sync::Arc;

use serde_json::json;
use taffrail_operator::cluster::reconcile;

use crate::expectations::members;
use crate::mishaps::{MISHAPS, with_mishaps};
use crate::world::{Reconcile, Scenario, Summary, World, operator, two_operators, with_crashes};

const PLAIN: &str = "tls: {client: {mode: Disabled}, peer: {mode: Disabled}}";
/// Number of random orders for the calls of two operators.
const ORDERS: u64 = 8;

pub fn production() -> Reconcile {
    operator(reconcile)
}

pub fn creating(replicas: usize) -> Scenario {
    creating_with(replicas, PLAIN)
}

/// `rest`: additional fields of the spec, as YAML.
pub fn creating_with(replicas: usize, rest: &str) -> Scenario {
    let spec = format!("{{replicas: {replicas}, {rest}}}");
    let meta = "apiVersion: etcd.taffrail.dev/v1alpha1, kind: EtcdCluster, metadata: {name: main}";
    let cluster = format!("{{{meta}, spec: {spec}}}");
    let begin = World::new();
    begin.control(|rules| rules.only_what_is_granted = true);
    Scenario {
        name: "create",
        begin,
        disturb: Arc::new(move |world| drop(world.create(&cluster))),
        goal: Arc::new(members(replicas)),
        passes_max: 200,
    }
}

/// Applies `disturb` to a stable cluster of `replicas` members and expects `goal`.
pub async fn to_members(
    replicas: usize,
    name: &'static str,
    disturb: impl Fn(&World) + Send + Sync + 'static,
    goal: impl Fn(&World) -> Result<(), String> + Send + Sync + 'static,
) -> Scenario {
    creating(replicas).then(&production(), name, disturb, goal).await
}

pub fn scaling_to(replicas: usize) -> impl Fn(&World) + Send + Sync + 'static {
    changing(json!({"replicas": replicas}))
}

/// Applies a merge patch to the spec.
pub fn changing(patch: serde_json::Value) -> impl Fn(&World) + Send + Sync + 'static {
    move |world| world.change("EtcdCluster", "main", json!({"spec": patch}))
}

/// Crashes per scenario if `CRASH_TESTS` is a number.
const CRASHES_IN_TURN: usize = 4;

/// `CRASH_TESTS=all` tests every crash, order of two operators and mishap. A number, by default 0, selects a few of each,
/// and the next number selects others. `once` runs the scenario without crashes, and `mishaps` with all mishaps.
pub async fn run_scenario(scenario: Scenario) {
    let how = std::env::var("CRASH_TESTS").unwrap_or_else(|_| "0".into());
    let (crashes_max, turn, orders) = match (how.as_str(), how.parse::<u32>()) {
        ("once", _) => return run_once(scenario).await,
        ("mishaps", _) => return with_mishaps(&scenario, 0..MISHAPS).await,
        ("all", _) => (usize::MAX, 0, 0..ORDERS),
        (_, Ok(turn)) => {
            let order = u64::from(turn) % ORDERS;
            (CRASHES_IN_TURN, turn as usize, order..order + 1)
        }
        _ => panic!("CRASH_TESTS must be all, once, mishaps or a number, not {how}"),
    };
    let shown = with_crashes(&scenario, &production(), crashes_max, turn).await;
    println!("{}: {shown:?}", scenario.name);
    two_operators(&scenario, &production(), orders).await;
    let one = (turn + scenario.name.len()) % MISHAPS;
    with_mishaps(&scenario, if how == "all" { 0..MISHAPS } else { one..one + 1 }).await;
}

async fn run_once(scenario: Scenario) {
    let (world, writes, passes) = scenario.once(&production()).await;
    let versions = Summary::of(&world).versions;
    println!(
        "{}: {} writes, {passes} passes, {versions:?}",
        scenario.name,
        writes.len()
    );
}
