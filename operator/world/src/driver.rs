//! Runs an operator in the simulation: once, with a crash at every write, or in parallel with another one.

use std::collections::hash_map::DefaultHasher;
use std::fmt::Display;
use std::future::Future;
use std::hash::{Hash, Hasher};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::Resource;
use kube::runtime::controller::Action;
use serde::de::DeserializeOwned;
use serde_json::Value;
use taffrail_crds::{EtcdCluster, EtcdRole, EtcdUser};
use taffrail_operator::access;
use taffrail_operator::state::context::Context;
use taffrail_operator::{backup, defragmentation, external, schedule};

use super::api::client;
use super::{CrashState, FakeEtcd, FaultInjector, Summary, World};

/// Passes without a change after which the state counts as stable.
const QUIET_PASSES: usize = 3;

/// The operator's reconciliation of one EtcdCluster.
pub type Reconcile =
    Arc<dyn Fn(Arc<EtcdCluster>, Arc<Context>) -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// Wraps a reconcile function of the operator.
pub fn operator<F, W, E>(reconcile: F) -> Reconcile
where
    F: Fn(Arc<EtcdCluster>, Arc<Context>) -> W + Send + Sync + 'static,
    W: Future<Output = Result<Action, E>> + Send + 'static,
    E: Display,
{
    Arc::new(move |cluster, context| {
        reconcile(cluster, context)
            .map(|outcome| outcome.map(drop).map_err(|error| error.to_string()))
            .boxed()
    })
}

/// Runs a test on a single-threaded runtime with paused time.
pub fn run(test: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build();
    runtime.expect("a runtime").block_on(test);
}

/// An instance of the operator with its in-memory state.
#[derive(Clone)]
pub struct OperatorInstance {
    pub fault_injector: Arc<FaultInjector>,
    pub context: Arc<Context>,
    /// Saves time in long runs that are not about backups.
    pub skips_finished_backups: bool,
    reconcile: Reconcile,
}

impl OperatorInstance {
    pub fn begin(world: &World, fault_injector: FaultInjector, reconcile: &Reconcile) -> Self {
        let fault_injector = Arc::new(fault_injector);
        let etcd = FakeEtcd {
            world: world.clone(),
            fault_injector: fault_injector.clone(),
        };
        Self::with_etcd(world, fault_injector, Arc::new(etcd), reconcile)
    }

    /// Like [`Self::begin`], with another client of etcd.
    pub fn with_etcd(
        world: &World,
        fault_injector: Arc<FaultInjector>,
        etcd: Arc<dyn taffrail_etcd_client::Etcd>,
        reconcile: &Reconcile,
    ) -> Self {
        let settings = world.state().settings.clone();
        let context = context(client(world, &fault_injector), etcd, world.clock(), settings);
        Self {
            fault_injector,
            context: Arc::new(context),
            skips_finished_backups: false,
            reconcile: reconcile.clone(),
        }
    }

    /// Reconciles every object once. Returns false if the operator was killed.
    pub async fn pass(&self, world: &World) -> bool {
        let reconcile = |cluster, context| (self.reconcile)(cluster, context);
        // For other clusters this reconciler has nothing to do.
        let kept = |one: &EtcdCluster| one.status.as_ref().is_some_and(|status| status.access.is_some());
        let access_role = |one, context| discard_action(access::reconcile::<EtcdRole>(one, context));
        let access_user = |one, context| discard_action(access::reconcile::<EtcdUser>(one, context));
        self.each(world, |_| true, reconcile).await
            && self
                .each(world, kept, |one, context| discard_action(access::sweep(one, context)))
                .await
            && self
                .each(
                    world,
                    |_| true,
                    |object, context| discard_action(external::reconcile(object, context)),
                )
                .await
            && self.each(world, |_| true, access_role).await
            && self.each(world, |_| true, access_user).await
            && self
                .each(
                    world,
                    |_| true,
                    |one, context| discard_action(defragmentation::reconcile(one, context)),
                )
                .await
            && self
                .each(
                    world,
                    |_| true,
                    |one, context| discard_action(backup::reconcile(one, context)),
                )
                .await
            && self
                .each(
                    world,
                    |_| true,
                    |one, context| discard_action(schedule::reconcile(one, context)),
                )
                .await
    }

    /// Reconciles all objects of a kind, one after the other. Returns false if the operator was killed.
    async fn each<K: Resource<DynamicType = ()> + DeserializeOwned>(
        &self,
        world: &World,
        so: impl Fn(&K) -> bool,
        reconcile: impl Fn(Arc<K>, Arc<Context>) -> BoxFuture<'static, Result<(), String>>,
    ) -> bool {
        let all = world.all(&K::kind(&())).into_iter();
        let is_finished_backup =
            |object: &Value| object["kind"] == "EtcdBackup" && object["status"]["phase"] == "Succeeded";
        let all = all.filter(|object| !(self.skips_finished_backups && is_finished_backup(object)));
        let all = all.map(|object| serde_json::from_value::<K>(object).expect("as its type says"));
        for object in all.filter(so).collect::<Vec<_>>() {
            let name = object.meta().name.clone().unwrap_or_default();
            if !self
                .survives(world, &name, reconcile(Arc::new(object), self.context.clone()))
                .await
            {
                return false;
            }
        }
        true
    }

    async fn survives(&self, world: &World, name: &str, work: BoxFuture<'static, Result<(), String>>) -> bool {
        let reconciliation = tokio::spawn(work);
        let stop = reconciliation.abort_handle();
        let outcome = tokio::select! {
            outcome = reconciliation => outcome,
            () = self.fault_injector.killed() => {
                stop.abort();
                return false;
            }
        };
        match outcome {
            Ok(Ok(())) => {}
            Ok(Err(error)) => world.state().note(format!("{name}: {error}")),
            Err(panic) => panic!("the operator panicked: {panic}\n{}", world.trace()),
        }
        true
    }
}

fn discard_action<E: Display>(
    work: impl Future<Output = Result<Action, E>> + Send + 'static,
) -> BoxFuture<'static, Result<(), String>> {
    work.map(|outcome| outcome.map(drop).map_err(|error| error.to_string()))
        .boxed()
}

fn context(
    client: kube::Client,
    etcd: Arc<dyn taffrail_etcd_client::Etcd>,
    clock: taffrail_operator::state::context::Clock,
    settings: taffrail_operator::state::context::OperatorSettings,
) -> Context {
    Context {
        client,
        etcd,
        clock,
        settings: Arc::new(settings),
        outlets: Default::default(),
    }
}

/// How a run ended.
#[derive(Debug)]
pub enum RunEnd {
    /// The goal is reached and nothing changes any more, after this many passes.
    Converged(usize),
    Killed,
}

/// Checks the final state. The error says what is missing.
pub type Goal = Arc<dyn Fn(&World) -> Result<(), String> + Send + Sync>;

/// Alternates between passes and ticks until the goal is reached and the state is stable.
pub async fn converge(
    world: &World,
    instance: &OperatorInstance,
    goal: &Goal,
    passes_max: usize,
) -> Result<RunEnd, String> {
    let mut quiet = 0;
    for pass in 0..passes_max {
        let before = fingerprint(world);
        if !instance.pass(world).await {
            return Ok(RunEnd::Killed);
        }
        world.tick();
        quiet = if fingerprint(world) == before && goal(world).is_ok() {
            quiet + 1
        } else {
            0
        };
        if quiet == QUIET_PASSES {
            return Ok(RunEnd::Converged(pass));
        }
    }
    let why = goal(world)
        .err()
        .unwrap_or_else(|| "the state never became stable".into());
    Err(format!("after {passes_max} passes: {why}\n{}", world.trace()))
}

/// Hashes everything that does not change by itself: no times, status or resource versions.
fn fingerprint(world: &World) -> u64 {
    let state = world.state();
    let mut hasher = DefaultHasher::new();
    for (key, object) in state
        .api
        .objects
        .iter()
        .filter(|(key, _)| !matches!(key.kind, "Event" | "Lease"))
    {
        key.hash(&mut hasher);
        hash_fields(object, &["metadata", "status"], &mut hasher);
        hash_fields(&object["metadata"], &["resourceVersion"], &mut hasher);
    }
    for history in &state.histories {
        history
            .members
            .iter()
            .for_each(|(id, member)| (id, member.is_learner).hash(&mut hasher));
        history.auth.hash(&mut hasher);
        (&history.users, &history.roles).hash(&mut hasher);
    }
    state.processes.keys().for_each(|uid| uid.hash(&mut hasher));
    hasher.finish()
}

fn hash_fields(object: &Value, left_out: &[&str], hasher: &mut DefaultHasher) {
    let fields = object.as_object().into_iter().flatten();
    fields
        .filter(|(name, _)| !left_out.contains(&name.as_str()))
        .for_each(|field| field.hash(hasher));
}

/// A stable initial state, a disturbance and the expected final state.
#[derive(Clone)]
pub struct Scenario {
    pub name: &'static str,
    /// Never modified: every run works on a copy.
    pub begin: World,
    pub disturb: Arc<dyn Fn(&World) + Send + Sync>,
    pub goal: Goal,
    pub passes_max: usize,
}

impl Scenario {
    /// Returns a scenario that starts from the final state of this one.
    pub async fn then(
        self,
        reconcile: &Reconcile,
        name: &'static str,
        disturb: impl Fn(&World) + Send + Sync + 'static,
        goal: impl Fn(&World) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        let (world, _, _) = self.once(reconcile).await;
        Self {
            name,
            begin: world,
            disturb: Arc::new(disturb),
            goal: Arc::new(goal),
            passes_max: self.passes_max,
        }
    }

    pub fn disturbed(&self) -> World {
        let world = self.begin.fork();
        (self.disturb)(&world);
        world
    }

    /// Runs the scenario without crashes. Returns the final state, the writes that changed something, and the number of
    /// passes.
    pub async fn once(&self, reconcile: &Reconcile) -> (World, Vec<usize>, usize) {
        let injector = FaultInjector::without_crash("operator");
        let (world, instance, passes) = self.run_undisturbed(injector, reconcile).await;
        (world, instance.fault_injector.effective_writes(), passes)
    }

    async fn run_undisturbed(
        &self,
        injector: FaultInjector,
        reconcile: &Reconcile,
    ) -> (World, OperatorInstance, usize) {
        let world = self.disturbed();
        let instance = OperatorInstance::begin(&world, injector, reconcile);
        let passes = match converge(&world, &instance, &self.goal, self.passes_max).await {
            Ok(RunEnd::Converged(passes)) => passes,
            other => panic!("{}: {other:?}", self.name),
        };
        self.check(&world, "undisturbed");
        (world, instance, passes)
    }

    pub fn check(&self, world: &World, how: &str) {
        let violations = world.violations();
        assert!(
            violations.is_empty(),
            "{}, {how}: {violations:#?}\n{}",
            self.name,
            world.trace()
        );
    }
}

/// Statistics of a tested scenario.
#[derive(Debug, PartialEq, Eq)]
pub struct ScenarioStats {
    pub writes: usize,
    pub runs: usize,
    pub passes: usize,
}

/// Kills the operator before and after each of its writes and lets another instance take over. The final state must be
/// the same, and no invariant may be violated. Only the state of the simulation survives a crash. Therefore the
/// scenario runs once, and every crash is tested from a snapshot of that state. Identical snapshots are tested once.
pub async fn with_all_crashes(scenario: &Scenario, reconcile: &Reconcile) -> ScenarioStats {
    with_crashes(scenario, reconcile, usize::MAX, 0).await
}

/// Like [`with_all_crashes`], but with at most `crashes_max` crashes, spread evenly over the run. Each `turn` has others.
pub async fn with_crashes(
    scenario: &Scenario,
    reconcile: &Reconcile,
    crashes_max: usize,
    turn: usize,
) -> ScenarioStats {
    let injector = FaultInjector::recorded("operator");
    let (world, instance, passes) = scenario.run_undisturbed(injector, reconcile).await;
    let expected = Summary::of(&world);
    let crash_states = instance.fault_injector.crash_states();
    // Crashes before and after a write alternate. An odd stride covers both.
    let stride = crash_states.len().div_ceil(crashes_max) | 1;
    let sampled = crash_states.iter().skip(turn % stride).step_by(stride);
    let runs = sampled.len();
    for crash_state in sampled {
        let end = run_after_crash(scenario, reconcile, crash_state).await;
        scenario.check(&end, &crash_state.how);
        assert_eq!(
            Summary::of(&end),
            expected,
            "{}, {}\n{}",
            scenario.name,
            crash_state.how,
            end.trace()
        );
    }
    ScenarioStats {
        writes: instance.fault_injector.effective_writes().len(),
        runs,
        passes,
    }
}

async fn run_after_crash(scenario: &Scenario, reconcile: &Reconcile, crash_state: &CrashState) -> World {
    let world = crash_state.world.fork();
    world.state().note(format!("the operator is {}", crash_state.how));
    world.state().memory.changes_unseen = 0;
    world.tick();
    let second = OperatorInstance::begin(&world, FaultInjector::without_crash("second"), reconcile);
    let end = converge(&world, &second, &scenario.goal, scenario.passes_max).await;
    assert!(
        matches!(end, Ok(RunEnd::Converged(_))),
        "{}, {}: {end:?}",
        scenario.name,
        crash_state.how
    );
    world
}

/// Runs two operators at the same time that do not know of each other, with a random order of their calls for each seed.
/// The final state must be the same as with one operator.
pub async fn two_operators(scenario: &Scenario, reconcile: &Reconcile, seeds: Range<u64>) {
    let (world, _, _) = scenario.once(reconcile).await;
    let expected = Summary::of(&world);
    for seed in seeds {
        two_operators_in_order(scenario, reconcile, seed, &expected).await;
    }
}

async fn two_operators_in_order(scenario: &Scenario, reconcile: &Reconcile, seed: u64, expected: &Summary) {
    let world = scenario.disturbed();
    world.state().memory.several_operators = true;
    let instances = ["one", "two"].map(|name| OperatorInstance::begin(&world, FaultInjector::gated(name), reconcile));
    let mut chance = Random(seed);
    let mut quiet = 0;
    for _ in 0..scenario.passes_max {
        let before = fingerprint(&world);
        interleaved(&world, &instances, &mut chance).await;
        world.tick();
        quiet = if fingerprint(&world) == before && (scenario.goal)(&world).is_ok() {
            quiet + 1
        } else {
            0
        };
        if quiet == QUIET_PASSES {
            break;
        }
    }
    let how = format!("two operators, seed {seed}");
    scenario.check(&world, &how);
    assert_eq!(
        (scenario.goal)(&world),
        Ok(()),
        "{}, {how}\n{}",
        scenario.name,
        world.trace()
    );
    assert_eq!(
        &Summary::of(&world),
        expected,
        "{}, {how}\n{}",
        scenario.name,
        world.trace()
    );
}

async fn interleaved(world: &World, instances: &[OperatorInstance; 2], chance: &mut Random) {
    let passes = instances.clone().map(|instance| {
        let world = world.clone();
        tokio::spawn(async move { instance.pass(&world).await })
    });
    loop {
        // Time is paused: the sleep ends when all tasks are blocked.
        tokio::time::sleep(Duration::from_millis(1)).await;
        let waiting: Vec<&OperatorInstance> = instances
            .iter()
            .filter(|instance| instance.fault_injector.waiting() > 0)
            .collect();
        if waiting.is_empty() {
            break;
        }
        waiting[chance.below(waiting.len())].fault_injector.release_one_call();
        if chance.below(16) == 0 {
            world.tick();
        }
    }
    for pass in passes {
        pass.await.expect("a pass");
    }
}

/// Pseudorandom numbers (splitmix64).
pub struct Random(pub u64);

impl Random {
    pub fn pick<T, const COUNT: usize>(&mut self, choices: [T; COUNT]) -> T {
        choices.into_iter().nth(self.below(COUNT)).expect("a choice")
    }

    pub fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }
}
