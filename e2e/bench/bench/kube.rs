//! Measures both programs under the workload of kube-apiserver.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use clap::value_parser;
use taffrail_e2e::apiserver::{Datastore, List, Workload};

use crate::Args;
use crate::table::{self, Goal, NOT_MORE};
use crate::usage::Usage;

pub const NAME: &str = "kube-apiserver";
/// The kernel counts CPU time in steps of 10 ms, so each list is repeated for this long.
const LIST_TIME: Duration = Duration::from_secs(3);

#[derive(clap::Args)]
#[command(next_help_heading = "The case kube-apiserver")]
pub struct Options {
    /// Pods to store, with other objects in proportion; 40000 make about 345 MiB
    #[arg(long, default_value_t = 40_000, value_parser = value_parser!(u64).range(10..))]
    pods: u64,
    /// Rounds of operations, each of which ends with a compaction
    #[arg(long, default_value_t = 4, value_parser = value_parser!(u64).range(1..))]
    rounds: u64,
    /// Operations in each round
    #[arg(long, default_value_t = 15_000, value_parser = value_parser!(u64).range(1000..))]
    round_operations: u64,
    /// Operations per second; 0 sends them as fast as possible
    #[arg(long, default_value_t = 1500)]
    rate: u64,
    /// Use values that cannot be compressed, as with encryption at rest
    #[arg(long)]
    incompressible: bool,
    /// Determines the operations and their values
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

/// Case, figure, goal and the measured value.
type Row = (&'static str, &'static str, Goal, f64);

/// Runs one program at a time, because they share the counters of the device.
pub async fn compare(programs: &[PathBuf; 2], args: &Args, members: usize) -> Result<()> {
    let Options {
        pods,
        rounds,
        round_operations,
        seed,
        ..
    } = args.kube;
    let (pods, operations) = (args.scaled(pods), rounds * args.scaled(round_operations));
    table::print_head(&format!(
        "{NAME}, members: {members}, pods: {pods}, operations: {operations}, seed: {seed}"
    ));
    let mut runs = [Vec::new(), Vec::new()];
    for _ in 0..args.repeat.max(1) {
        for (program, runs) in programs.iter().zip(&mut runs) {
            let rows = measure(program, args, members).await;
            runs.push(rows.with_context(|| format!("{} failed the case {NAME}", program.display()))?);
        }
    }
    for (row, (case, figure, goal, _)) in runs[0][0].iter().enumerate() {
        let medians = runs
            .each_ref()
            .map(|runs| percentile(runs.iter().map(|rows| rows[row].3), 50));
        table::print_row(case, figure, *goal, medians);
    }
    Ok(())
}

async fn measure(program: &Path, args: &Args, members: usize) -> Result<Vec<Row>> {
    let Options {
        pods,
        seed,
        incompressible,
        ..
    } = args.kube;
    let datastore = Datastore::start(program, members, &args.flag).await;
    let usage = Usage::of(&datastore.members)?;
    let mut workload = Workload::prepare(&datastore, seed, args.scaled(pods), incompressible).await?;

    let (mut rows, peaks) = usage
        .peaks_during(measure_operations(&mut workload, &usage, args, members))
        .await?;
    rows.extend([
        ("memory", "peak resident MiB", NOT_MORE, peaks.resident_mib),
        ("", "peak anonymous MiB", NOT_MORE, peaks.anonymous_mib),
        ("disk space", "peak MiB", NOT_MORE, peaks.disk_mib),
        ("", "MiB at the end", NOT_MORE, usage.disk_mib()?),
        (
            "",
            "MiB of current values",
            Goal::None,
            (workload.stored_bytes() * members) as f64 / f64::from(1 << 20),
        ),
    ]);

    let (lists, peaks) = usage.peaks_during(measure_lists(&workload, &usage, args)).await?;
    rows.extend(lists);
    rows.extend([
        ("memory during lists", "peak resident MiB", NOT_MORE, peaks.resident_mib),
        ("", "peak anonymous MiB", NOT_MORE, peaks.anonymous_mib),
    ]);
    Ok(rows)
}

async fn measure_operations(workload: &mut Workload, usage: &Usage, args: &Args, members: usize) -> Result<Vec<Row>> {
    let Options {
        rounds,
        round_operations,
        rate,
        ..
    } = args.kube;
    let round_operations = args.scaled(round_operations);
    let before = usage.settled_counters().await?;
    let start = Instant::now();
    for _ in 0..rounds {
        workload.run_round(round_operations, rate).await?;
    }
    let seconds = start.elapsed().as_secs_f64();
    let after = usage.settled_counters().await?;

    let operations = (rounds * round_operations) as f64;
    let value_bytes = (workload.writes.value_bytes * members) as f64;
    let latency_ms = |percent| percentile(workload.writes.latencies.iter().map(Duration::as_secs_f64), percent) * 1e3;
    let throughput_goal = if rate == 0 { Goal::AtLeast(1.5) } else { Goal::None };
    let cpu_us = (after.cpu_us - before.cpu_us) / operations;
    let device = (after.device_bytes - before.device_bytes) / value_bytes;
    let process = (after.process_bytes - before.process_bytes) / value_bytes;
    let flushes = (after.device_flushes - before.device_flushes) / operations;
    Ok(vec![
        ("operations", "per second", throughput_goal, operations / seconds),
        ("", "CPU us", Goal::AtMost(0.4), cpu_us),
        ("", "device flushes", NOT_MORE, flushes),
        ("writes", "p50 ms", NOT_MORE, latency_ms(50)),
        ("", "p99 ms", Goal::AtMost(0.25), latency_ms(99)),
        ("", "longest ms", NOT_MORE, latency_ms(100)),
        ("bytes per byte of value", "device", Goal::AtMost(1.25), device),
        ("", "/proc/PID/io", Goal::None, process),
    ])
}

async fn measure_lists(workload: &Workload, usage: &Usage, args: &Args) -> Result<Vec<Row>> {
    let time = if args.quick { LIST_TIME / 3 } else { LIST_TIME };
    let mut rows = Vec::new();
    for list in List::ALL {
        let (start, before, mut turns) = (Instant::now(), usage.cpu_us()?, 0);
        while turns == 0 || start.elapsed() < time {
            workload.list(list, turns).await?;
            turns += 1;
        }
        let (case, goal) = match list {
            List::Paged => ("all pods in pages of 500", Goal::AtMost(0.5)),
            List::KeysOnly => ("keys of all pods", NOT_MORE),
            List::FirstPage => ("first page of 500 pods", NOT_MORE),
            List::FirstOfNamespace => ("first pod of a namespace", NOT_MORE),
            List::Count => ("count of pods", NOT_MORE),
        };
        rows.push((case, "CPU ms", goal, (usage.cpu_us()? - before) / 1e3 / turns as f64));
    }
    Ok(rows)
}

/// Uses the nearest rank. Returns NaN without values.
fn percentile(values: impl Iterator<Item = f64>, percent: usize) -> f64 {
    let mut values = Vec::from_iter(values);
    values.sort_by(f64::total_cmp);
    let rank = (values.len() * percent).div_ceil(100);
    values.get(rank.saturating_sub(1)).copied().unwrap_or(f64::NAN)
}
