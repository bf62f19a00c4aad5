//! The command line of `sim`.

use std::os::unix::process::CommandExt;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::{Parser, Subcommand};

use taffrail_simulation::batch::{Batch, Failure};
use taffrail_simulation::scenario::{Outcome, Scenario};
use taffrail_simulation::{machine, trace};

use crate::bugs;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Lets the allocator keep freed memory. Otherwise it reads the clock, which is the simulated one, to return memory after a
/// while. How often depends on more than the seed, so the same seed would sometimes give another run.
const KEEP_MEMORY: (&str, &str) = ("MIMALLOC_PURGE_DELAY", "-1");

#[derive(Parser)]
#[command(about = "Simulates clusters under faults and checks what their clients see")]
struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: Run,
}

#[derive(Subcommand)]
enum Command {
    /// Repeats a run
    Replay(Replay),
    /// Plants known bugs into the members, and shows how soon each is found. Needs the build of `cargo sim-bugs`
    #[command(hide = true)]
    Bugs(bugs::Search),
    /// Runs a scenario given as JSON, and prints its outcome as JSON
    #[command(hide = true)]
    One { scenario: String, processor: usize },
}

#[derive(clap::Args)]
struct Run {
    /// How long to run fresh seeds
    #[arg(long, default_value_t = 5.0)]
    minutes: f64,
    /// Simulated seconds of each run; clusters with long election timeouts run up to ten times as long
    #[arg(long, default_value_t = 1200)]
    seconds: u64,
    /// Runs at the same time; one for each processor by default
    #[arg(long)]
    jobs: Option<usize>,
    /// The first seed; taken from the clock by default
    #[arg(long)]
    seed: Option<u64>,
    /// How long to look for a shorter run that fails in the same way
    #[arg(long, default_value_t = 3.0)]
    shorten_minutes: f64,
}

#[derive(clap::Args)]
struct Replay {
    seed: u64,
    /// Simulated seconds
    #[arg(long, default_value_t = 1200)]
    seconds: u64,
    /// The numbers of the faults to inject; all by default
    #[arg(long, value_delimiter = ',')]
    faults: Option<Vec<usize>>,
    /// A bug to plant into the members
    #[arg(long)]
    bug: Option<String>,
    /// Print what the members log
    #[arg(long)]
    trace: bool,
}

pub(crate) fn main() -> Result<ExitCode> {
    let args = Args::parse();
    let (name, value) = KEEP_MEMORY;
    if std::env::var_os(name).is_none() {
        // The allocator reads the variable before `main`, so this program starts again with it.
        let mut again = std::process::Command::new(std::env::current_exe()?);
        return Err(again.args(std::env::args_os().skip(1)).env(name, value).exec().into());
    }
    match args.command {
        Some(Command::One { scenario, processor }) => {
            machine::use_processor(processor);
            one(serde_json::from_str(&scenario)?)
        }
        Some(Command::Replay(replay)) => {
            if let Some(bug) = &replay.bug {
                bugs::known(std::slice::from_ref(bug))?;
            }
            self::replay(replay)
        }
        Some(Command::Bugs(search)) => search.run(),
        None => run(&args.run),
    }
}

fn one(scenario: Scenario) -> ! {
    trace::start_silently();
    let outcome = scenario.run().unwrap_or_else(|error| Outcome {
        violations: vec![format!("Failure: {error:#}")],
        ..Outcome::default()
    });
    println!("{}", serde_json::to_string(&outcome).unwrap_or_default());
    machine::exit(0)
}

fn replay(replay: Replay) -> ! {
    match replay.trace {
        true => trace::start(),
        false => trace::start_silently(),
    }
    let scenario = Scenario {
        seed: replay.seed,
        simulated_seconds: replay.seconds,
        faults: replay.faults,
        bug: replay.bug,
    };
    let outcome = match scenario.run() {
        Ok(outcome) => outcome,
        Err(error) => {
            println!("{error:#}");
            machine::exit(1)
        }
    };
    outcome.print();
    machine::exit(i32::from(!outcome.violations.is_empty()))
}

#[tokio::main]
async fn run(run: &Run) -> Result<ExitCode> {
    let batch = Batch {
        first_seed: run.seed.unwrap_or_else(seed_from_clock),
        simulated_seconds: run.seconds,
        duration: Duration::from_secs_f64(run.minutes * 60.0),
        jobs: run.jobs.unwrap_or_else(processors),
        bug: None,
    };
    let started = Instant::now();
    println!("seeds from {}", batch.first_seed);
    let (totals, failure) = batch.run(false).await?;
    totals.print(started);
    let Some(failure) = failure else {
        println!("no violation");
        return Ok(ExitCode::SUCCESS);
    };
    print_failure(&failure);
    println!("looking for a shorter run that fails in the same way");
    let shortened = batch
        .shorten(failure, Duration::from_secs_f64(run.shorten_minutes * 60.0))
        .await?;
    print_failure(&shortened);
    Ok(ExitCode::FAILURE)
}

fn print_failure(Failure { scenario, outcome }: &Failure) {
    outcome.print();
    println!(
        "repeat it with: cargo sim replay {} --trace{}",
        scenario.seed,
        scenario.flags()
    );
}

pub(crate) fn processors() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

pub(crate) fn seed_from_clock() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    since.map_or(1, |since| since.as_secs() % 1_000_000_000 * 1_000)
}
