//! One run: a cluster under load and faults, all chosen by the seed, and the check of what its clients saw.

mod backup;
mod checks;
mod driver;
mod locks;
mod schedule;
mod settings;
mod space;
mod users;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};
use taffrail_e2e::checker;
use taffrail_e2e::history::History;
use taffrail_e2e::random::Random;

use crate::machine::{self, MachineSettings, Summary};
use driver::Driver;
use schedule::Schedule;
use settings::Settings;

/// What to simulate. The same value always gives the same run.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Scenario {
    pub seed: u64,
    /// Clusters with long election timeouts run longer, in proportion.
    pub simulated_seconds: u64,
    /// The numbers of the faults to inject. None for all.
    pub faults: Option<Vec<usize>>,
    /// The name of a bug to plant into the members.
    pub bug: Option<String>,
}

/// The result of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Outcome {
    pub simulated_seconds: f64,
    pub operations: u64,
    /// Events of the schedule, including those that were left out.
    pub events: usize,
    pub faults: usize,
    pub leader_changes: u64,
    /// Equal for equal runs only.
    pub fingerprint: u64,
    pub violations: Vec<String>,
}

const SETTINGS: u64 = 1;
const FAULTS: u64 = 2;
const LOAD: u64 = 3;
const NETWORK: u64 = 4;

impl Scenario {
    /// Runs the scenario in this process, which must end afterwards.
    pub fn run(self) -> Result<Outcome> {
        ensure!(self.bug.is_none(), "only cargo sim-bugs can plant a bug");
        let random = Random::new(self.seed);
        let settings = Settings::new(&mut random.split(SETTINGS));
        let root = machine::folder_in_memory();
        let machine = MachineSettings {
            seed: self.seed,
            root: root.clone(),
            calls_per_preemption: settings.calls_per_preemption,
        };
        let folder = root.clone();
        let result = machine::run(&machine, move || self.simulate(&random, settings, &folder));
        let outcome = result.context("the simulation failed").and_then(|outcome| outcome);
        // Best effort: the folder is in memory, and the next run uses another one.
        let _ = std::fs::remove_dir_all(root);
        outcome
    }

    fn simulate(self, random: &Random, settings: Settings, folder: &Path) -> Result<Outcome> {
        let runtime = machine::runtime()?;
        let history = history_file(folder);
        let end = Duration::from_secs(self.simulated_seconds) * settings.load.time_factor;
        let mut schedule = Schedule::new(random.split(FAULTS), &settings.cluster);
        let outcome = runtime.block_on(async {
            let mut driver = Driver::start(settings, random, &history).await?;
            let mut number = 0;
            while Duration::from_nanos(machine::now()) < end && !driver.is_hopeless() {
                let event = schedule.next_event();
                if self.faults.as_ref().is_none_or(|faults| faults.contains(&number)) {
                    driver.inject(number, &event).await?;
                }
                number += 1;
                if self
                    .faults
                    .as_ref()
                    .is_some_and(|faults| faults.iter().all(|fault| *fault < number))
                {
                    break;
                }
            }
            let outcome = driver.finish().await?;
            anyhow::Ok(Outcome {
                events: number,
                ..outcome
            })
        });
        // Threads of killed members remain, so nothing is cleaned up.
        std::mem::forget(runtime);
        let mut outcome = outcome?;
        let report = checker::check(&History::read(&history)?);
        let violations = report.violations.iter();
        outcome.violations = violations
            .map(|violation| format!("{:?}: {}", violation.guarantee, violation.text))
            .collect();
        let Summary {
            simulated_nanos,
            fingerprint,
            ..
        } = machine::summary();
        outcome.simulated_seconds = simulated_nanos as f64 / 1e9;
        outcome.fingerprint = fingerprint;
        Ok(outcome)
    }
}

impl Scenario {
    /// Returns the flags of `replay` that differ from their defaults.
    pub fn flags(&self) -> String {
        let seconds = format!(" --seconds {}", self.simulated_seconds);
        let faults = self.faults.as_ref().map_or(String::new(), |faults| {
            let faults: Vec<_> = faults.iter().map(usize::to_string).collect();
            format!(" --faults {}", faults.join(","))
        });
        let bug = self.bug.as_ref().map_or(String::new(), |bug| format!(" --bug {bug}"));
        format!("{seconds}{faults}{bug}")
    }
}

impl Outcome {
    /// Returns the kind of the first violation.
    pub fn first_kind(&self) -> Option<&str> {
        self.violations.first()?.split(':').next()
    }

    pub fn print(&self) {
        println!(
            "{:.1} simulated seconds, {} operations, {} faults, {} changes of the leader, fingerprint {:016x}",
            self.simulated_seconds, self.operations, self.faults, self.leader_changes, self.fingerprint
        );
        for violation in &self.violations {
            println!("VIOLATION {violation}");
        }
    }
}

fn history_file(folder: &Path) -> PathBuf {
    folder.join("history.jsonl")
}
