//! Runs a case: applies its events, lets the operator work in between, and asks the oracles after every step.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;

use futures::FutureExt;
use jiff::SignedDuration;
use serde_json::Value;

use crate::case::{Case, Pause, Start};
use crate::oracles::{self, Availability, Consent, Honesty, Oracle, Safety, Verdict};
use crate::trace::Trace;
use crate::world::{Data, FaultInjector, OperatorInstance, Reconcile, World, operator, text};
use crate::{kubectl, start};

/// Steps without a change after which the operator counts as idle. A learner needs three to catch up.
const IDLE_STEPS: usize = 3;
/// Bounds the wait for an operator that does not become idle.
const BUSY_STEPS_MAX: usize = 60;
/// Minutes to skip, one after the other, before a person follows the advice in the conditions.
const PATIENCE_MINUTES: [i64; 6] = [2, 6, 6, 6, 61, 25 * 60];
const COMMANDS_MAX: usize = 4;

pub fn production() -> Reconcile {
    operator(taffrail_operator::cluster::reconcile)
}

/// The operator under test.
#[derive(Clone, Copy)]
pub struct Subject {
    /// Called whenever the operator starts.
    pub reconcile: fn(&World) -> Reconcile,
    pub oracles: &'static [Oracle],
}

pub const PRODUCTION: Subject = Subject {
    reconcile: |_| production(),
    oracles: &[
        Oracle::Safety,
        Oracle::Availability,
        Oracle::Liveness,
        Oracle::Honesty,
        Oracle::Recoverability,
    ],
};

pub struct Outcome {
    pub verdict: Verdict,
    pub trace: String,
}

pub struct Simulation {
    pub world: World,
    pub start: Start,
    pub consent: Consent,
    pub safety: Safety,
    /// The manifests in Git, oldest first, each with `spec` and `annotations`.
    pub commits: Vec<Value>,
    /// Earlier contents of volumes, by the name of their claim.
    pub snapshots: BTreeMap<String, Data>,
    subject: Subject,
    operator: OperatorInstance,
    honesty: Honesty,
    trace: Trace,
}

pub async fn run_case(case: &Case, subject: Subject) -> Outcome {
    let world = start::world(case.start).await;
    world.control(|controls| controls.local_volumes = case.local_volumes);
    let mut simulation = Simulation {
        start: case.start,
        consent: Consent::default(),
        safety: Safety::default(),
        commits: Vec::new(),
        snapshots: BTreeMap::new(),
        subject,
        operator: start_operator(&world, subject),
        honesty: Honesty::default(),
        trace: Trace::record(&world),
        world,
    };
    let verdict = AssertUnwindSafe(simulation.run(case)).catch_unwind().await;
    Outcome {
        verdict: verdict.unwrap_or_else(|_| Oracle::Panic.violated("its message is printed above".into())),
        trace: simulation.trace.finish(&simulation.world),
    }
}

fn start_operator(world: &World, subject: Subject) -> OperatorInstance {
    let reconcile = (subject.reconcile)(world);
    let mut operator = OperatorInstance::begin(world, FaultInjector::without_crash("request"), &reconcile);
    operator.skips_finished_backups = true;
    operator
}

impl Simulation {
    async fn run(&mut self, case: &Case) -> Verdict {
        self.commit(None);
        self.take_snapshots();
        self.step().await?;
        for (event, pause) in &case.events {
            self.take_snapshots();
            self.apply(event).await?;
            self.pause(*pause).await?;
        }
        self.end_all_faults();
        self.run_until_idle().await?;
        if self.subject.oracles.contains(&Oracle::Liveness) {
            self.check_liveness().await?;
        }
        Ok(())
    }

    pub fn restart_operator(&mut self) {
        self.operator = start_operator(&self.world, self.subject);
    }

    /// Adds what a person or a fault does to the trace.
    pub fn note(&self, what: impl std::fmt::Display) {
        self.world.state().note(format!("EVENT {what}"));
    }

    /// Reconciles every object once, then simulates five seconds.
    pub async fn step(&mut self) -> Verdict {
        let availability = Availability::before_reconcile(&self.world.state(), &self.consent);
        self.operator.pass(&self.world).await;
        let availability = availability.check(&self.world.state());
        let honesty = self.honesty.check(&self.world.state());
        self.world.tick();
        let safety = self.safety.check(&self.world.state(), &mut self.consent);
        self.trace.collect(&self.world);
        let recoverability = crate::backups::check(&self.world.state());
        let mut violations = [safety, availability, honesty, recoverability]
            .into_iter()
            .filter_map(Result::err);
        let violation = violations.find(|violation| self.subject.oracles.contains(&violation.oracle));
        violation.map_or(Ok(()), Err)
    }

    async fn pause(&mut self, pause: Pause) -> Verdict {
        match pause {
            Pause::Ticks(count) => {
                for _ in 0..count {
                    self.step().await?;
                }
                Ok(())
            }
            Pause::UntilIdle => self.run_until_idle().await,
            Pause::Minutes(minutes) => {
                self.run_until_idle().await?;
                self.skip(minutes).await
            }
        }
    }

    /// Moves the clock without simulating the time in between, and lets the operator react.
    async fn skip(&mut self, minutes: i64) -> Verdict {
        self.note(format!("{minutes} minutes pass"));
        self.world.state().now += SignedDuration::from_mins(minutes);
        self.world.tick();
        if self.step_changes_something().await? {
            self.run_until_idle().await?;
        }
        Ok(())
    }

    async fn run_until_idle(&mut self) -> Verdict {
        let mut idle = 0;
        for _ in 0..BUSY_STEPS_MAX {
            idle = if self.step_changes_something().await? {
                0
            } else {
                idle + 1
            };
            if idle == IDLE_STEPS {
                break;
            }
        }
        Ok(())
    }

    /// A condition that is wrong counts as a change, so that its time limit is reached.
    async fn step_changes_something(&mut self) -> Result<bool, oracles::Violation> {
        let before = self.fingerprint();
        self.step().await?;
        Ok(self.fingerprint() != before || self.honesty.wrong_reconciles > 0)
    }

    /// Leaves out the status of objects, which changes with every write of a client.
    fn fingerprint(&self) -> impl PartialEq + use<> {
        let state = self.world.state();
        let objects = state.api.objects.values();
        let objects = objects.map(|object| ["uid", "generation"].map(|field| object["metadata"][field].clone()));
        let histories = state
            .histories
            .iter()
            .map(|history| (history.leader, history.voters().count()));
        (
            objects.collect::<Vec<_>>(),
            histories.collect::<Vec<_>>(),
            state.processes.len(),
        )
    }

    /// The cluster becomes Ready by itself, or by the commands that its conditions name.
    async fn check_liveness(&mut self) -> Verdict {
        let mut followed = BTreeSet::new();
        while !self.becomes_ready().await? {
            let advice = kubectl::advice(&self.world.state());
            // A command that did not help is tried with another value only after the other commands.
            let attempts = |command: &String| {
                let is_similar = |earlier: &&String| earlier.split('=').next() == command.split('=').next();
                followed.iter().filter(is_similar).count()
            };
            let command = advice
                .into_iter()
                .filter(|command| !followed.contains(command))
                .min_by_key(attempts);
            let Some(command) = command.filter(|_| followed.len() < COMMANDS_MAX) else {
                let doing = text(oracles::cluster(&self.world.state()), "/status/doing").to_owned();
                return Oracle::Liveness.violated(format!("not Ready after {} commands: {doing}", followed.len()));
            };
            self.kubectl(&command).await?;
            followed.insert(command);
            self.run_until_idle().await?;
        }
        Ok(())
    }

    async fn becomes_ready(&mut self) -> Result<bool, oracles::Violation> {
        for minutes in PATIENCE_MINUTES {
            if oracles::is_ready(&self.world.state()) {
                return Ok(true);
            }
            self.skip(minutes).await?;
        }
        Ok(oracles::is_ready(&self.world.state()))
    }
}
