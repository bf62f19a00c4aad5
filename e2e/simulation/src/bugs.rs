//! Shows that the simulation finds bugs: plants known ones, one after the other, and measures how soon each is found.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use taffrail_simulation::batch::{Batch, Failure};

use crate::cli::{processors, seed_from_clock};

#[derive(clap::Args)]
pub struct Search {
    /// How long to look for each bug
    #[arg(long, default_value_t = 30.0)]
    minutes: f64,
    /// Simulated seconds of each run
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// Names of the bugs to look for; all by default
    bugs: Vec<String>,
}

/// Returns the descriptions of the bugs with these names, or of all. Each is the first line of its patch.
pub fn known(names: &[String]) -> Result<BTreeMap<String, String>> {
    let mut bugs = BTreeMap::new();
    for file in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/bugs"))? {
        let file = file?;
        if let Some(name) = file.file_name().to_string_lossy().strip_suffix(".patch") {
            let patch = std::fs::read_to_string(file.path())?;
            bugs.insert(name.to_owned(), patch.lines().take(1).collect());
        }
    }
    for name in names {
        ensure!(bugs.contains_key(name), "there is no e2e/simulation/bugs/{name}.patch");
    }
    bugs.retain(|name, _| names.is_empty() || names.contains(name));
    Ok(bugs)
}

impl Search {
    #[tokio::main]
    pub async fn run(&self) -> Result<ExitCode> {
        let bugs = known(&self.bugs)?;
        let (mut found_count, mut count) = (0, 0);
        println!("| bug | found after | seen as |\n|---|---|---|");
        for (bug, description) in bugs {
            let batch = Batch {
                first_seed: seed_from_clock(),
                simulated_seconds: self.seconds,
                duration: Duration::from_secs_f64(self.minutes * 60.0),
                jobs: processors(),
                bug: Some(bug.clone()),
            };
            let started = Instant::now();
            let (totals, found) = batch.run(true).await?;
            let after = format!(
                "{:.1} simulated hours, {:.1} minutes",
                totals.simulated_hours,
                started.elapsed().as_secs_f64() / 60.0
            );
            count += 1;
            match found {
                Some(Failure { scenario, outcome }) => {
                    found_count += 1;
                    let first = outcome.violations.first().map_or("", String::as_str);
                    println!("| {bug}: {description} | {after} | {first} (seed {}) |", scenario.seed);
                }
                None => println!("| {bug}: {description} | not in {after} | |"),
            }
        }
        println!("\nfound {found_count} of {count}");
        Ok(ExitCode::from(u8::from(found_count < count)))
    }
}
