//! Injects random faults under random load.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::Result;
use taffrail_e2e::cluster::Network;
use taffrail_e2e::load::Settings;

use crate::args::Run;
use crate::fault::Schedule;
use crate::injector::Injector;
use crate::testbed::Testbed;

/// Load and faults draw from separate random generators, so that they do not influence each other.
const LOAD: u64 = 1;
const FAULTS: u64 = 2;

pub async fn run(run: Run, network: Network) -> Result<ExitCode> {
    let testbed = Testbed::start(run.testbed, network, run.members).await?;
    let settings = Settings {
        operations_per_second: run.rate,
        old_reads_in_txns: !run.no_old_reads_in_txns,
        ..Settings::default()
    };
    let mut schedule = Schedule::new(testbed.random.split(FAULTS), run.members, &run.mix);
    let random = testbed.random.split(LOAD);
    let mut injector = Injector::start(testbed, &random, settings);
    let end = Instant::now() + Duration::from_secs_f64(run.minutes * 60.0);
    while Instant::now() < end && !injector.members_differ {
        inject_next(&mut injector, &mut schedule).await?;
    }
    injector.recover().await?;
    injector.testbed.note("no more faults; clients finish");
    injector.finish("").await
}

async fn inject_next(injector: &mut Injector, schedule: &mut Schedule) -> Result<()> {
    let fault = schedule.next_fault();
    injector.inject(&fault).await?;
    tokio::time::sleep(schedule.duration(&fault)).await;
    if let Some(second) = schedule.overlapping() {
        injector.inject(&second).await?;
        tokio::time::sleep(schedule.duration(&second)).await;
    }
    injector.repair()?;
    if schedule.waits_for_recovery() {
        injector.recover().await?;
    }
    tokio::time::sleep(schedule.pause()).await;
    Ok(())
}
