//! Checks that a leader that was paused returns no old data when it resumes.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::future::join_all;
use taffrail_e2e::cluster::Network;
use taffrail_e2e::load::{Reader, Settings, Shared};

use crate::args::Rounds;
use crate::injector::Injector;
use crate::testbed::{RECOVERY_TIMEOUT, Testbed};

/// Revisions that are written while the old leader is paused.
const REVISIONS_MISSED: i64 = 50;
const READERS: usize = 32;
const READS: usize = 10;

pub async fn run(args: Rounds, network: Network) -> Result<ExitCode> {
    let (members, rounds) = (args.members, args.rounds);
    let testbed = Testbed::start(args.testbed, network, members).await?;
    let settings = Settings {
        operations_per_second: 300,
        old_reads_in_txns: false,
        ..Settings::default()
    };
    let random = testbed.random.clone();
    let mut injector = Injector::start(testbed, &random, settings);
    let mut succeeded = 0;
    for _ in 0..rounds {
        succeeded += one_round(&mut injector).await?;
    }
    let remark = format!("\n{rounds} rounds, {succeeded} reads from leaders that had just resumed");
    injector.finish(&remark).await
}

/// Returns how many reads succeeded.
async fn one_round(injector: &mut Injector) -> Result<usize> {
    let old = injector.testbed.cluster.wait_for_leader(RECOVERY_TIMEOUT).await?;
    let readers: Vec<_> = (0..READERS).map(|_| injector.shared.reader(old)).collect();
    let mut readers = join_all(readers).await;
    injector.testbed.cluster.pause(old);
    injector.shared.figures.count_fault();
    let new = injector.testbed.cluster.wait_for_leader(RECOVERY_TIMEOUT).await;
    new.context("the other members elect a leader")?;
    injector.wait_for_writes(REVISIONS_MISSED).await;
    // The requests wait in the sockets of the old leader, so that it handles them first.
    let shared = injector.shared.clone();
    let reading = join_all(readers.iter_mut().map(|reader| read_often(&shared, reader)));
    let resuming = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        injector.testbed.cluster.resume(old);
    };
    let (succeeded, ()) = tokio::join!(reading, resuming);
    injector.recover().await?;
    Ok(succeeded.into_iter().sum())
}

async fn read_often(shared: &Shared, reader: &mut Reader) -> usize {
    let mut succeeded = 0;
    for _ in 0..READS {
        succeeded += usize::from(reader.read(shared).await);
    }
    succeeded
}
