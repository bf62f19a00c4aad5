//! Runs many seeds, shrinks the cases that fail, and prints them.

use std::ops::Range;
use std::time::{Duration, Instant};

use crate::case::{Case, Kind};
use crate::oracles::Oracle;
use crate::simulation::{Subject, run_case};

/// Shrinking takes many runs, and later failures often have the same cause.
const SHRUNK_MAX: usize = 3;

fn setting(name: &str) -> Option<u64> {
    let value = std::env::var(name).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{name} must be a number")))
}

/// Returns the seeds that `EXPLORER_SEED`, `EXPLORER_RUNS` and `EXPLORER_MINUTES` select. A seed alone selects one run.
pub fn seeds(default: Range<u64>) -> impl Iterator<Item = u64> {
    let (first, minutes) = (setting("EXPLORER_SEED"), setting("EXPLORER_MINUTES"));
    let runs = setting("EXPLORER_RUNS")
        .or(minutes.and(Some(u64::MAX)))
        .or(first.and(Some(1)));
    let deadline = minutes.map(|minutes| Instant::now() + Duration::from_secs(60 * minutes));
    let first = first.unwrap_or(default.start);
    (first..first.saturating_add(runs.unwrap_or(default.end - default.start)))
        .take_while(move |_| deadline.is_none_or(|deadline| Instant::now() < deadline))
}

/// Panics after the last seed if any has failed. `inspect` gets the trace of each run.
pub async fn search(seeds: impl Iterator<Item = u64>, kinds: &[Kind], subject: Subject, mut inspect: impl FnMut(&str)) {
    let (mut runs, mut failed) = (0, Vec::new());
    for seed in seeds {
        runs += 1;
        let mut case = Case::generate(seed, kinds);
        let mut outcome = run_case(&case, subject).await;
        inspect(&outcome.trace);
        if setting("EXPLORER_TRACE") == Some(1) && outcome.verdict.is_ok() {
            println!("\nEXPLORER_SEED={seed} passes\n{}", outcome.trace);
        }
        let Err(violation) = &outcome.verdict else { continue };
        if setting("EXPLORER_SHRINK") != Some(0) && failed.len() < SHRUNK_MAX {
            case = shrink(case, subject, violation.oracle).await;
            outcome = run_case(&case, subject).await;
        }
        let violation = outcome.verdict.expect_err("runs are deterministic");
        println!(
            "\nEXPLORER_SEED={seed} violates {:?}: {}",
            violation.oracle, violation.message
        );
        println!(
            "{:?}, local volumes: {}\n{}",
            case.start, case.local_volumes, outcome.trace
        );
        failed.push(seed);
    }
    println!("{runs} runs, {} failed", failed.len());
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
}

/// Removes events, in halves first, until the oracle needs every one that is left.
pub async fn shrink(mut case: Case, subject: Subject, oracle: Oracle) -> Case {
    let mut chunk = case.events.len();
    loop {
        chunk = chunk.div_ceil(2).max(1);
        let before = case.events.len();
        for start in (0..before).step_by(chunk).rev() {
            let mut smaller = case.clone();
            smaller.events.drain(start..(start + chunk).min(case.events.len()));
            let verdict = run_case(&smaller, subject).await.verdict;
            if verdict.is_err_and(|violation| violation.oracle == oracle) {
                case = smaller;
            }
        }
        if chunk == 1 && case.events.len() == before {
            return case;
        }
    }
}
