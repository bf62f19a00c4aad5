//! The explorer: searches random sequences of faults and changes for one in which the operator loses data, takes away a
//! quorum, gets stuck or reports a wrong status. docs/explorer.md describes how to run it.

mod backups;
mod case;
mod events;
mod kubectl;
mod oracles;
mod random_planner;
mod search;
mod self_tests;
mod simulation;
mod start;
mod trace;

use case::ALL_KINDS;
use search::{search, seeds};
use simulation::PRODUCTION;
use taffrail_world as world;
use world::run;

#[test]
fn random_events_violate_no_oracle() {
    run(search(seeds(6..10), ALL_KINDS, PRODUCTION, |_| {}));
}

#[test]
#[ignore = "slow"]
fn seeds_that_once_failed_pass() {
    let lines = include_str!("seeds.txt").lines().filter(|line| !line.starts_with('#'));
    let seeds = lines.filter_map(|line| line.split_whitespace().next());
    run(search(
        seeds.map(|seed| seed.parse().expect("a seed")),
        ALL_KINDS,
        PRODUCTION,
        |_| {},
    ));
}

#[test]
#[ignore = "slow"]
fn random_backup_events_violate_no_oracle() {
    let mut rollbacks = 0;
    run(search(seeds(0..4), case::BACKUP_KINDS, PRODUCTION, |trace| {
        rollbacks += trace.matches("--history").count()
    }));
    assert!(
        rollbacks > 0 || std::env::var_os("EXPLORER_SEED").is_some(),
        "no schedule has reported a range"
    );
}
