//! Runs scenarios in processes of their own: many after each other, or one again and again to find out which of its
//! faults matter.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use tokio::process::Command;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::scenario::{Outcome, Scenario};

/// A run that takes longer hangs.
const RUN_TIMEOUT: Duration = Duration::from_secs(600);
const PROGRESS_PAUSE: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Batch {
    pub first_seed: u64,
    pub simulated_seconds: u64,
    pub duration: Duration,
    pub jobs: usize,
    /// The name of a bug to plant into the members.
    pub bug: Option<String>,
}

/// The sums of all runs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Totals {
    pub runs: u64,
    pub simulated_hours: f64,
    pub operations: u64,
    pub faults: u64,
    pub leader_changes: u64,
}

pub struct Failure {
    pub scenario: Scenario,
    pub outcome: Outcome,
}

impl Totals {
    fn add(&mut self, outcome: &Outcome) {
        self.runs += 1;
        self.simulated_hours += outcome.simulated_seconds / 3600.0;
        self.operations += outcome.operations;
        self.faults += outcome.faults as u64;
        self.leader_changes += outcome.leader_changes;
    }

    pub fn print(&self, since: Instant) {
        let hours = since.elapsed().as_secs_f64() / 3600.0;
        println!(
            "{:>7.1} simulated hours in {:.1} minutes ({:.0} per hour), {} runs, {} operations, {} faults, {} changes of \
             the leader",
            self.simulated_hours,
            hours * 60.0,
            self.simulated_hours / hours,
            self.runs,
            self.operations,
            self.faults,
            self.leader_changes
        );
    }
}

impl Batch {
    /// Runs fresh seeds until the time is over or a run fails.
    pub async fn run(&self, quiet: bool) -> Result<(Totals, Option<Failure>)> {
        let (started, mut totals) = (Instant::now(), Totals::default());
        let (results, mut finished) = mpsc::channel(1);
        let next_seed = Arc::new(AtomicU64::new(self.first_seed));
        let mut workers = JoinSet::new();
        for job in 0..self.jobs {
            let (batch, results, next_seed) = (self.clone(), results.clone(), next_seed.clone());
            workers.spawn(async move {
                while started.elapsed() < batch.duration {
                    let scenario = Scenario {
                        seed: next_seed.fetch_add(1, Ordering::Relaxed),
                        simulated_seconds: batch.simulated_seconds,
                        faults: None,
                        bug: batch.bug.clone(),
                    };
                    let outcome = run_process(&scenario, job).await;
                    if results.send((scenario, outcome)).await.is_err() {
                        return;
                    }
                }
            });
        }
        drop(results);
        let mut last_line = started;
        while let Some((scenario, outcome)) = finished.recv().await {
            let outcome = outcome?;
            totals.add(&outcome);
            if !outcome.violations.is_empty() {
                return Ok((totals, Some(Failure { scenario, outcome })));
            }
            if !quiet && last_line.elapsed() >= PROGRESS_PAUSE {
                last_line = Instant::now();
                totals.print(started);
            }
        }
        Ok((totals, None))
    }

    /// Removes faults from a failed run for as long as it still fails in the same way.
    pub async fn shorten(&self, failure: Failure, time: Duration) -> Result<Failure> {
        let deadline = Instant::now() + time;
        let mut shortest = failure;
        let all = (0..shortest.outcome.events).collect();
        let mut faults: Vec<usize> = shortest.scenario.faults.clone().unwrap_or(all);
        let mut part = faults.len().div_ceil(2);
        while part > 0 && Instant::now() < deadline {
            let starts: Vec<_> = (0..faults.len()).step_by(part).collect();
            let without = |start: &usize| {
                let end = (start + part).min(faults.len());
                [&faults[..*start], &faults[end..]].concat()
            };
            let candidates: Vec<_> = starts.iter().map(without).collect();
            match self.first_failing(&shortest, candidates, deadline).await? {
                Some(shorter) => {
                    faults = shorter.scenario.faults.clone().unwrap_or_default();
                    part = part.min(faults.len().div_ceil(2));
                    shortest = shorter;
                }
                None if part == 1 => break,
                None => part = part.div_ceil(2),
            }
        }
        Ok(shortest)
    }

    /// Tries the candidates, several at a time.
    async fn first_failing(
        &self,
        like: &Failure,
        faults: Vec<Vec<usize>>,
        deadline: Instant,
    ) -> Result<Option<Failure>> {
        let (stop, stopped) = watch::channel(false);
        for group in faults.chunks(self.jobs) {
            if Instant::now() >= deadline {
                break;
            }
            let mut runs = JoinSet::new();
            for (job, faults) in group.iter().enumerate() {
                let scenario = Scenario {
                    faults: Some(faults.clone()),
                    ..like.scenario.clone()
                };
                let mut stopped = stopped.clone();
                runs.spawn(async move {
                    let outcome = tokio::select! {
                        outcome = run_process(&scenario, job) => outcome?,
                        _ = stopped.changed() => Outcome::default(),
                    };
                    anyhow::Ok(Failure { scenario, outcome })
                });
            }
            while let Some(run) = runs.join_next().await {
                let run = run??;
                if run.outcome.first_kind().is_some() && run.outcome.first_kind() == like.outcome.first_kind() {
                    stop.send_replace(true);
                    return Ok(Some(run));
                }
            }
        }
        Ok(None)
    }
}

/// Runs a scenario in a process of its own. Those of different jobs use different processors, if there are enough.
async fn run_process(scenario: &Scenario, job: usize) -> Result<Outcome> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["one", &serde_json::to_string(scenario)?, &job.to_string()]);
    let child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let failed = |why: String| Outcome {
        violations: vec![why],
        ..Outcome::default()
    };
    let Ok(output) = tokio::time::timeout(RUN_TIMEOUT, child.wait_with_output()).await else {
        return Ok(failed(format!("Hangs: the run did not end within {RUN_TIMEOUT:?}")));
    };
    let output = output.context("cannot wait for a run")?;
    let text = String::from_utf8_lossy(&output.stdout);
    Ok(
        match text.lines().last().and_then(|line| serde_json::from_str(line).ok()) {
            Some(outcome) => outcome,
            None => failed(format!("Crash: the run ended with {}: {text}", output.status)),
        },
    )
}
