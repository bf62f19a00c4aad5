//! Grows a cluster from one member to five, replaces each member once, and shrinks it again, while clients write.

use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use taffrail_e2e::cluster::{JoinAs, Network};
use taffrail_e2e::load::Settings;

use crate::args::Grow;
use crate::injector::Injector;
use crate::testbed::Testbed;

pub const SLOTS: usize = 5;
/// How long the process of a removed member may take to end.
const GRACE: Duration = Duration::from_secs(5);
const REVISIONS_BETWEEN: i64 = 100;

#[derive(Debug, Clone, Copy)]
enum Change {
    Add(usize, JoinAs),
    Remove(usize),
    Replace(usize, JoinAs),
}

const CHANGES: [Change; 13] = [
    Change::Add(1, JoinAs::Learner),
    Change::Add(2, JoinAs::Voter),
    Change::Replace(0, JoinAs::Learner),
    Change::Replace(1, JoinAs::Learner),
    Change::Replace(2, JoinAs::Learner),
    Change::Add(3, JoinAs::Learner),
    Change::Add(4, JoinAs::Learner),
    Change::Replace(3, JoinAs::Voter),
    Change::Replace(4, JoinAs::Learner),
    Change::Remove(0),
    Change::Remove(1),
    // At the end, the load compares all members.
    Change::Add(0, JoinAs::Learner),
    Change::Add(1, JoinAs::Learner),
];

pub async fn run(grow: Grow, network: Network) -> Result<ExitCode> {
    let testbed = Testbed::start(grow.testbed, network, 1).await?;
    let settings = Settings {
        operations_per_second: grow.rate,
        old_reads_in_txns: false,
        ..Settings::default()
    };
    let random = testbed.random.clone();
    let mut injector = Injector::start(testbed, &random, settings);
    for change in CHANGES {
        measure(&mut injector, change).await?;
    }
    injector.finish("").await
}

async fn measure(injector: &mut Injector, change: Change) -> Result<()> {
    injector.wait_for_writes(REVISIONS_BETWEEN).await;
    let shared = injector.shared.clone();
    let now = || shared.recorder.clock.now();
    let start = now();
    shared.figures.take_longest_pause(start);
    make(injector, change).await?;
    let took = Duration::from_micros(now() - start).as_millis();
    injector.wait_for_writes(1).await;
    let pause = shared.figures.take_longest_pause(now()).as_millis();
    injector
        .testbed
        .note(format!("{change:?}: took {took} ms, no write for up to {pause} ms"));
    Ok(())
}

async fn make(injector: &mut Injector, change: Change) -> Result<()> {
    let cluster = &mut injector.testbed.cluster;
    let (member, ended) = match change {
        Change::Add(member, role) => {
            cluster.wipe(member)?;
            cluster.add(member, role).await?;
            (member, None)
        }
        Change::Remove(member) => (member, cluster.remove(member, GRACE).await?),
        Change::Replace(member, role) => (member, cluster.replace(member, role).await?),
    };
    if let Some(ended) = ended {
        injector.testbed.check_exit(member, &ended, "after its removal");
    }
    injector.testbed.check_processes();
    Ok(())
}
