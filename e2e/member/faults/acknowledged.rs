//! Kills a majority or all members again and again while clients write.

use std::process::ExitCode;

use anyhow::Result;
use taffrail_e2e::cluster::Network;
use taffrail_e2e::load::Settings;

use crate::args::Rounds;
use crate::fault::{Fault, random_members};
use crate::injector::Injector;
use crate::testbed::Testbed;

/// Writes between two kills, so that each kill can lose some.
const REVISIONS_PER_ROUND: i64 = 150;

pub async fn run(args: Rounds, network: Network) -> Result<ExitCode> {
    let (members, rounds) = (args.members, args.rounds);
    let testbed = Testbed::start(args.testbed, network, members).await?;
    let settings = Settings {
        operations_per_second: 1_000,
        old_reads_in_txns: false,
        ..Settings::default()
    };
    let random = testbed.random.clone();
    let mut injector = Injector::start(testbed, &random, settings);
    for _ in 0..rounds {
        injector.wait_for_writes(REVISIONS_PER_ROUND).await;
        let random = &mut injector.testbed.random;
        let mut victims = random_members(random, members);
        victims.truncate(if random.percent(50) { members } else { members / 2 + 1 });
        injector.inject(&Fault::Kill(victims)).await?;
        injector.recover().await?;
    }
    injector.finish(&format!("; {rounds} rounds")).await
}
