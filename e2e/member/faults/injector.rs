//! Injects faults into a cluster under load, and repairs it.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Result;
use taffrail_e2e::cluster::JoinAs;
use taffrail_e2e::load::{Load, Settings, Shared};
use taffrail_e2e::random::Random;

use crate::fault::Fault;
use crate::progress::Progress;
use crate::testbed::{RECOVERY_TIMEOUT, Testbed};

const COMPACTIONS: u64 = 20;
const POLL: Duration = Duration::from_millis(5);

pub struct Injector {
    pub testbed: Testbed,
    pub shared: Arc<Shared>,
    load: Load,
    progress: Progress,
    /// The members have diverged, so further faults would show nothing new.
    pub members_differ: bool,
}

impl Injector {
    /// Starts the load.
    pub fn start(testbed: Testbed, random: &Random, settings: Settings) -> Self {
        let urls = testbed.cluster.client_urls();
        let load = Load::start(urls, testbed.recorder.clone(), random, settings);
        Self {
            testbed,
            shared: load.shared.clone(),
            progress: Progress::start(load.shared.clone()),
            load,
            members_differ: false,
        }
    }

    /// Ends the load, prints `remark`, and checks the history.
    pub async fn finish(mut self, remark: &str) -> Result<ExitCode> {
        self.load.finish().await?;
        println!("{}{remark}", self.progress.line());
        self.testbed.check_processes();
        self.testbed.finish()
    }

    pub async fn inject(&mut self, fault: &Fault) -> Result<()> {
        // Before a kill could hide a crash.
        self.testbed.check_processes();
        self.shared.figures.count_fault();
        self.testbed.note(fault.to_string());
        let cluster = &mut self.testbed.cluster;
        match fault {
            Fault::Kill(members) => members.iter().for_each(|&member| cluster.kill(member)),
            Fault::Pause(member) => cluster.pause(*member),
            Fault::PauseLeader => {
                if let Some(leader) = cluster.leader().await {
                    cluster.pause(leader);
                }
            }
            Fault::Partition(one, other) => cluster.partition(one, other)?,
            Fault::DropPackets(from, to) => cluster.drop_packets(*from, *to)?,
            Fault::Isolate(member) => cluster.isolate(*member)?,
            Fault::IsolateLeader => {
                if let Some(leader) = cluster.leader().await {
                    cluster.isolate(leader)?;
                }
            }
            Fault::RollingRestart => self.rolling_restart().await?,
            Fault::Replace(member) => self.replace(*member).await?,
            Fault::FillDisk(member) => {
                self.testbed.full_disks.insert(*member);
                cluster.fill_disk(*member)?;
            }
            Fault::Compactions => self.compact_often().await,
        }
        self.testbed.check_processes();
        Ok(())
    }

    /// Ends all faults, and starts members that are down.
    pub fn repair(&mut self) -> Result<()> {
        self.testbed.check_processes();
        let cluster = &mut self.testbed.cluster;
        cluster.heal()?;
        cluster.free_disks()?;
        for member in 0..cluster.slots() {
            if cluster.is_paused(member) {
                cluster.resume(member);
            } else if !cluster.is_running(member) {
                cluster.start(member)?;
            }
        }
        Ok(())
    }

    /// Repairs the cluster until it is healthy, and compares its members.
    pub async fn recover(&mut self) -> Result<()> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            self.repair()?;
            match self.testbed.cluster.wait_until_healthy(Duration::from_secs(3)).await {
                Ok(()) => break,
                Err(error) if Instant::now() > deadline => {
                    self.testbed.violation(format!("no recovery: {error:#}"));
                    break;
                }
                Err(_) => {}
            }
        }
        self.testbed.full_disks.clear();
        if !self.members_differ && !self.shared.members_agree().await {
            self.members_differ = true;
            self.testbed.violation("the members have different data");
        }
        Ok(())
    }

    /// Waits until clients have seen this many more revisions. It is a violation if they do not.
    pub async fn wait_for_writes(&mut self, revisions: i64) {
        let (goal, deadline) = (self.shared.newest() + revisions, Instant::now() + RECOVERY_TIMEOUT);
        while self.shared.newest() < goal {
            if Instant::now() > deadline {
                let text = format!("clients did not write {revisions} revisions in {RECOVERY_TIMEOUT:?}");
                return self.testbed.violation(text);
            }
            tokio::time::sleep(POLL).await;
        }
    }

    async fn rolling_restart(&mut self) -> Result<()> {
        for member in 0..self.testbed.cluster.slots() {
            self.recover().await?;
            match self.testbed.cluster.terminate(member).await {
                Some(ended) => self.testbed.check_exit(member, &ended, "after SIGTERM"),
                None => self.testbed.violation(format!("m{} ignores SIGTERM", member + 1)),
            }
            self.testbed.cluster.start(member)?;
        }
        self.recover().await
    }

    async fn replace(&mut self, member: usize) -> Result<()> {
        self.recover().await?;
        match self.testbed.cluster.replace(member, JoinAs::Learner).await {
            Ok(Some(ended)) => self.testbed.check_exit(member, &ended, "after its removal"),
            Ok(None) => {}
            Err(error) => self
                .testbed
                .violation(format!("cannot replace m{}: {error:#}", member + 1)),
        }
        Ok(())
    }

    async fn compact_often(&mut self) {
        for _ in 0..COMPACTIONS {
            let random = &mut self.testbed.random;
            let member = self.shared.any_slot(random);
            self.shared.compact_now(member, random).await;
        }
    }
}
