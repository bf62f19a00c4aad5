//! The operator and the members that it manages in one simulation: Kubernetes is that of the operator's tests, and the
//! members really replicate. Clients write all the time while the operator replaces, adds, removes and restarts members,
//! and is killed now and then itself.
#![cfg(target_os = "linux")]

mod members;
mod operator;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use taffrail_e2e::checker;
use taffrail_e2e::history::{History, Recorder};
use taffrail_e2e::load::{self, Endpoints, Load};
use taffrail_e2e::random::Random;
use taffrail_simulation::machine::{self, MachineSettings};
use taffrail_simulation::network::{Latency, Network};
use taffrail_simulation::trace;
use taffrail_world as world;
use world::{Summary, World};

use members::{Members, connect_to_ready_member};
use operator::Operator;

const CLUSTER: &str = "{apiVersion: etcd.taffrail.dev/v1alpha1, kind: EtcdCluster, metadata: {name: main}, \
                       spec: {replicas: 3, tls: {client: {mode: Disabled}, peer: {mode: Disabled}}}}";
/// The number of slots for clients. There are never more members to choose from, so each has a client.
const MEMBERS_MAX: usize = 5;
const PASSES_BETWEEN_CHANGES_MAX: u64 = 12;
const LATENCY: Latency = Latency {
    min_micros: 500,
    max_micros: 3_000,
    lost_one_in: 5_000,
};

/// `SIMULATION_SEED` chooses another run. `SIMULATION_TRACE` prints what the operator and the members log.
#[test]
#[ignore = "slow"]
fn clients_lose_nothing_while_the_operator_changes_members_that_replicate() {
    let seed = std::env::var("SIMULATION_SEED").map_or(1, |seed| seed.parse().expect("a number"));
    match std::env::var_os("SIMULATION_TRACE") {
        Some(_) => trace::start(),
        None => trace::start_silently(),
    }
    let root = machine::folder_in_memory();
    let settings = MachineSettings {
        seed,
        root: root.clone(),
        calls_per_preemption: 20_000,
    };
    let history = root.join("history.jsonl");
    // On a thread of its own, because simulated threads cannot wake those of the test harness.
    let simulation =
        std::thread::spawn(move || machine::run(&settings, move || simulate(&Random::new(seed), &history)));
    let outcome = simulation.join();
    // The simulator records panics instead of printing them.
    drop(std::panic::take_hook());
    let removed = std::fs::remove_dir_all(root);
    let violations = outcome.expect("the simulator does not panic").expect("nothing panics");
    let violations = violations.unwrap_or_else(|error| panic!("seed {seed}: {error:#}"));
    assert!(violations.is_empty(), "seed {seed}: {violations:#?}");
    removed.expect("the folder of the disks can be removed");
}

/// Returns the violated guarantees and invariants.
fn simulate(random: &Random, history: &Path) -> Result<Vec<String>> {
    let runtime = machine::runtime()?;
    let world = World::new();
    let network = Network::new(random.split(1), LATENCY);
    let members = Members::new(&world, &network, random.split(2))?;
    let load = async || start_load(&world, &network, history, &random.split(4)).await;
    let outcome = runtime.block_on(async {
        let operator = Operator::new(&world, &network, random.split(3));
        tokio::select! {
            ended = members.run() => ended.map(|never| match never {}),
            changed = change_cluster(&world, operator, random.split(5), load) => changed,
        }
    });
    // Threads of killed members remain, so nothing is cleaned up.
    std::mem::forget(runtime);
    outcome.with_context(|| world.trace())?;
    let report = checker::check(&History::read(history)?);
    let mut violations = [world.violations(), machine::take_panics()].concat();
    violations.extend(
        report
            .violations
            .iter()
            .map(|one| format!("{:?}: {}", one.guarantee, one.text)),
    );
    println!("{:?}, {:?}", machine::summary(), report.figures);
    Ok(violations)
}

async fn start_load(world: &World, network: &Network, history: &Path, random: &Random) -> Result<Load> {
    let (world, network) = (world.clone(), network.clone());
    let connect = move |slot| connect_to_ready_member(&world, &network, slot);
    let settings = load::Settings {
        clients_per_member: 1,
        lease_holders_per_member: 0,
        watchers_per_member: 1,
        operations_per_second: 4,
        ..load::Settings::default()
    };
    let endpoints = Endpoints::connected_by(MEMBERS_MAX, connect);
    Ok(Load::start(endpoints, Recorder::create(history)?, random, settings))
}

/// Makes several changes, some of them before the one before is complete.
async fn change_cluster(
    world: &World,
    mut operator: Operator,
    mut random: Random,
    start_load: impl AsyncFnOnce() -> Result<Load>,
) -> Result<()> {
    world.create(CLUSTER);
    operator.work_until(is_as_declared).await.context("created")?;
    let load = start_load().await?;
    let (scale_out, scale_in): (Change, Change) = (|world, _| scale(world, 5), |world, _| scale(world, 3));
    let steps: [(&str, &[Change]); 4] = [
        ("volume lost", &[lose_volume]),
        ("scaled out and configured", &[scale_out, configure]),
        ("scaled in, volume lost", &[scale_in, lose_volume]),
        ("configured, volume lost", &[configure, lose_volume]),
    ];
    for (name, changes) in steps {
        for change in changes {
            change(world, &mut random);
            for _ in 0..random.below(PASSES_BETWEEN_CHANGES_MAX) {
                operator.pass().await;
            }
        }
        operator.work_until(is_as_declared).await.context(name)?;
        let agree = load.shared.members_agree().await;
        ensure!(agree, "{name}: the members have different data");
    }
    load.finish().await?;
    Ok(())
}

type Change = fn(&World, &mut Random);

fn scale(world: &World, replicas: usize) {
    world.change("EtcdCluster", "main", json!({"spec": {"replicas": replicas}}));
}

/// Every member has to restart for this.
fn configure(world: &World, random: &mut Random) {
    let options = json!({"max-txn-ops": random.between(128, 1024).to_string()});
    world.change("EtcdCluster", "main", json!({"spec": {"options": options}}));
}

fn lose_volume(world: &World, random: &mut Random) {
    let members = world.all("EtcdMember");
    let member = random.pick(&members)["metadata"]["name"].as_str().unwrap_or_default();
    if world.get("Pod", member).is_some() {
        world.delete_claim(&format!("data-{member}"));
        world.delete("Pod", member);
    }
}

/// Returns whether exactly the declared members run, vote and have the current configuration.
fn is_as_declared(world: &World) -> bool {
    let cluster = world.get("EtcdCluster", "main").unwrap_or_default();
    let (replicas, status) = (&cluster["spec"]["replicas"], &cluster["status"]);
    let is_deleted = |object: &serde_json::Value| !object["metadata"]["deletionTimestamp"].is_null();
    let objects = ["Pod", "PersistentVolumeClaim"]
        .into_iter()
        .flat_map(|kind| world.all(kind));
    let Summary {
        voters,
        learners,
        pods,
        ready_pods,
        members,
        claims,
        claims_kept,
        phases,
        ..
    } = Summary::of(world);
    // The volume of a removed member may be kept for a day.
    [voters, pods, ready_pods, members, claims - claims_kept]
        .iter()
        .all(|count| replicas == count)
        && learners == 0
        && phases.iter().eq(["Running"])
        && status["observedGeneration"] == cluster["metadata"]["generation"]
        && status["updatedReplicas"] == *replicas
        && !objects.into_iter().any(|object| is_deleted(&object))
}
