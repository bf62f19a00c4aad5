//! Injects the faults of a schedule into a cluster under load, and repairs it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use taffrail_consensus::NodeSettings;
use taffrail_e2e::history::Recorder;
use taffrail_e2e::load::{Load, Shared};
use taffrail_e2e::random::Random;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_proto::etcdserverpb::{DefragmentRequest, MoveLeaderRequest};

use super::schedule::{Event, Fault, Target};
use super::settings::Settings;
use super::{LOAD, NETWORK, Outcome};
use crate::cluster::{Cluster, Exit, Replacement};
use crate::machine::{self, DiskCall, DiskFaults};
use crate::network::{Latency, Network};

/// Simulated time in which a repaired cluster must be healthy, in addition to many election timeouts.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const RECOVERY_ELECTIONS: u32 = 40;
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// In longer pauses between faults, clients rest too.
const BUSY_PAUSE_MAX: Duration = Duration::from_secs(10);
const COMPACTIONS: usize = 8;
/// A member ends if it cannot write a table for two minutes. The table may have waited before the disk began to hang.
const FATAL_HANG: Duration = Duration::from_secs(90);

pub struct Driver {
    pub(super) cluster: Cluster,
    load: Load,
    pub(super) shared: Arc<Shared>,
    pub(super) random: Random,
    latency: Latency,
    pub(super) node: NodeSettings,
    /// Size of the values with which the quota is filled.
    pub(super) large_value_bytes: usize,
    pub(super) folder: PathBuf,
    /// Members that lose power when the current fault ends.
    losing_power: BTreeSet<usize>,
    /// Members that may end because their disk failed.
    failed_disks: BTreeSet<usize>,
    /// Members whose disks hang, and since when.
    hung_disks: BTreeMap<usize, u64>,
    /// The cluster did not recover, or its members differ, so further faults would show nothing new.
    is_hopeless: bool,
    faults: usize,
    pub(super) backups: usize,
}

impl Driver {
    /// Starts a cluster and the load.
    pub async fn start(settings: Settings, random: &Random, history: &Path) -> Result<Self> {
        tracing::info!(target: "simulation", "{settings:?}");
        let network = Network::new(random.split(NETWORK), settings.latency);
        let node = settings.cluster.node.clone();
        let mut cluster = Cluster::new(settings.cluster, network)?;
        cluster.repair()?;
        let healthy = cluster.wait_until_healthy(RECOVERY_TIMEOUT).await;
        healthy.context("a new cluster does not become healthy")?;
        let load = Load::start(
            cluster.endpoints(),
            Recorder::create(history)?,
            &random.split(LOAD),
            settings.load,
        );
        Ok(Self {
            cluster,
            shared: load.shared.clone(),
            load,
            random: random.split(LOAD + 100),
            latency: settings.latency,
            node,
            large_value_bytes: settings.large_value_bytes,
            losing_power: BTreeSet::new(),
            folder: history.parent().unwrap_or(Path::new("")).to_owned(),
            failed_disks: BTreeSet::new(),
            hung_disks: BTreeMap::new(),
            is_hopeless: false,
            faults: 0,
            backups: 0,
        })
    }

    pub fn is_hopeless(&self) -> bool {
        self.is_hopeless
    }

    /// Repairs the cluster, ends the load and writes the history.
    pub async fn finish(mut self) -> Result<Outcome> {
        self.recover().await?;
        if let Err(error) = self.load.finish().await {
            record_violation(&self.shared, &format!("the load cannot end: {error:#}"));
            self.shared.recorder.flush()?;
        }
        let totals = self.shared.figures.totals();
        Ok(Outcome {
            operations: totals.ok + totals.refused + totals.unknown,
            faults: self.faults,
            leader_changes: self.cluster.leader_changes(),
            ..Outcome::default()
        })
    }

    pub(super) fn note(&self, text: &str) {
        tracing::info!(target: "simulation", "{text}");
        self.shared.recorder.note(text);
    }

    pub(super) fn violation(&self, text: &str) {
        record_violation(&self.shared, text);
    }

    pub async fn inject(&mut self, number: usize, event: &Event) -> Result<()> {
        self.note(&format!("fault {number}: {event}"));
        if event.burst > 0 {
            self.shared.start_burst(event.burst);
            tokio::time::sleep(event.burst_lead).await;
        }
        self.apply(&event.fault).await?;
        tokio::time::sleep(event.lasts).await;
        if let Some(second) = &event.second {
            self.apply(second).await?;
            tokio::time::sleep(event.lasts / 2).await;
        }
        self.shared.end_burst(Duration::ZERO).await;
        self.check_processes();
        self.hung_disks.clear();
        for member in std::mem::take(&mut self.losing_power) {
            self.cluster.kill(member, true);
        }
        self.cluster.network.set_latency(self.latency);
        self.cluster.repair()?;
        if event.recovers {
            self.recover().await?;
        }
        self.shared.set_calm(event.pause > self.shared.scaled(BUSY_PAUSE_MAX));
        tokio::time::sleep(event.pause).await;
        self.shared.set_calm(false);
        Ok(())
    }

    fn find(&self, target: Target) -> usize {
        match target {
            Target::Member(member) => member,
            Target::Leader => self.cluster.leader().unwrap_or(0),
        }
    }

    async fn apply(&mut self, fault: &Fault) -> Result<()> {
        self.faults += 1;
        self.check_processes();
        if fault.needs_healthy_cluster() {
            self.recover().await?;
            if self.is_hopeless {
                return Ok(());
            }
        }
        match fault {
            Fault::Kill(targets) => self.kill(targets, false),
            Fault::PowerCut(targets) => self.kill(targets, true),
            Fault::PowerCutAtWrite(targets, call) => self.stop_at_write(targets, *call),
            Fault::Pause(target) => self.cluster.set_paused(self.find(*target), true),
            Fault::Partition(targets) => self.partition(targets),
            Fault::OneWay(from, to) => self.cluster.network.block(self.find(*from), self.find(*to)),
            Fault::SlowNetwork(latency) => self.cluster.network.set_latency(*latency),
            Fault::SlowDisk(target, slower) => self.set_disk(*target, |faults| faults.slower = *slower),
            Fault::SlowTables(target, seconds) => {
                self.set_disk(*target, |faults| faults.table_nanos = seconds * 1_000_000_000);
            }
            Fault::HungDisk(target) => self.set_disk(*target, |faults| faults.hangs = true),
            Fault::DeadDisk(target) => self.go_on_without_disk(self.find(*target)).await?,
            Fault::FullDisk(target) => self.set_disk(*target, |faults| faults.full = true),
            Fault::FailedSync(target) => self.set_disk(*target, |faults| faults.fails = true),
            Fault::Restart(target) => self.restart(self.find(*target)).await?,
            Fault::Replace(target, replacement) => self.replace(self.find(*target), *replacement).await?,
            Fault::MoveLeader(target) => self.move_leader(self.find(*target)).await,
            Fault::ForcedRecovery { survivor_loses_power } => self.recover_by_force(*survivor_loses_power).await,
            Fault::Compactions => self.compact_often().await,
            Fault::Defragment(target) => self.defragment(self.find(*target)).await,
            Fault::Backup(target) => self.back_up(self.find(*target)).await?,
            Fault::Users => self.check_users().await?,
            Fault::Locks => self.check_locks().await?,
            Fault::FullQuota => self.fill_quota().await?,
            Fault::ReturnUnderLoad(target) => self.return_under_load(self.find(*target)).await?,
            Fault::InterruptSnapshot(target, power_cut) => {
                self.interrupt_snapshot(self.find(*target), *power_cut).await?;
            }
        }
        Ok(())
    }

    fn kill(&mut self, targets: &[Target], power_cut: bool) {
        let members: BTreeSet<_> = targets.iter().map(|target| self.find(*target)).collect();
        for member in members {
            self.cluster.kill(member, power_cut);
        }
    }

    /// From then on the member is silent, as without power.
    fn stop_at_write(&mut self, targets: &[Target], call: DiskCall) {
        for target in targets {
            let member = self.find(*target);
            self.cluster.pause_at_disk_call(member, call);
            self.losing_power.insert(member);
        }
    }

    fn partition(&mut self, targets: &[Target]) {
        let inside: BTreeSet<_> = targets.iter().map(|target| self.find(*target)).collect();
        for one in &inside {
            for other in (0..self.cluster.members()).filter(|other| !inside.contains(other)) {
                self.cluster.network.block(*one, other);
                self.cluster.network.block(other, *one);
            }
        }
    }

    pub(super) fn set_disk(&mut self, target: Target, change: impl FnOnce(&mut DiskFaults)) {
        let member = self.find(target);
        let mut faults = self.cluster.disk_faults(member);
        change(&mut faults);
        if faults.full || faults.fails {
            self.failed_disks.insert(member);
        }
        if faults.hangs {
            self.hung_disks.entry(member).or_insert_with(machine::now);
        }
        self.cluster.set_disk_faults(member, faults);
    }

    /// Reports members that have ended without a reason.
    pub(super) fn check_processes(&mut self) {
        for lost in self.cluster.take_lost_votes() {
            self.violation(&lost);
        }
        for panic in machine::take_panics() {
            self.violation(&panic);
        }
        for (member, since) in &self.hung_disks {
            if Duration::from_nanos(machine::now() - since) > FATAL_HANG {
                self.failed_disks.insert(*member);
            }
        }
        for (member, exit) in self.cluster.take_ended() {
            match exit {
                Exit::Failed(cause) if self.failed_disks.contains(&member) => {
                    self.note(&format!("m{member} ended with a failed disk: {cause}"));
                    // Nobody knows what such a disk has kept.
                    self.cluster.kill(member, true);
                }
                exit => self.violation(&format!("m{member} ended by itself: {exit:?}")),
            }
        }
    }

    /// Returns how long a repaired cluster may take until it is healthy.
    pub(super) fn patience(&self) -> Duration {
        RECOVERY_TIMEOUT + RECOVERY_ELECTIONS * self.node.election_timeout
    }

    /// Waits until the repaired cluster is healthy, and compares its members.
    pub(super) async fn recover(&mut self) -> Result<()> {
        if self.is_hopeless {
            return Ok(());
        }
        let deadline = Duration::from_nanos(machine::now()) + self.patience();
        loop {
            self.check_processes();
            self.cluster.repair()?;
            match self.cluster.wait_until_healthy(self.node.election_timeout).await {
                Ok(()) => break,
                Err(error) if Duration::from_nanos(machine::now()) > deadline => {
                    self.violation(&format!("the cluster does not recover: {error:#}"));
                    self.is_hopeless = true;
                    return Ok(());
                }
                Err(_) => {}
            }
        }
        self.failed_disks.clear();
        if !self.shared.members_agree().await {
            self.violation("the members have different data");
            self.is_hopeless = true;
        }
        Ok(())
    }

    async fn restart(&mut self, member: usize) -> Result<()> {
        match self.cluster.stop(member).await {
            Some(Exit::Stopped) | None => {}
            exit => self.violation(&format!("m{member} did not stop cleanly: {exit:?}")),
        }
        self.cluster.start(member)
    }

    async fn replace(&mut self, member: usize, replacement: Replacement) -> Result<()> {
        if let Err(error) = self.cluster.replace(member, replacement).await {
            self.violation(&format!("m{member} cannot be replaced: {error:#}"));
            self.is_hopeless = true;
        }
        Ok(())
    }

    async fn recover_by_force(&mut self, survivor_loses_power: bool) {
        if let Err(error) = self.cluster.recover_by_force(survivor_loses_power).await {
            self.violation(&format!("the forced recovery failed: {error:#}"));
            self.is_hopeless = true;
        }
    }

    /// A transfer may fail, for example if the target is too far behind.
    async fn move_leader(&mut self, target: usize) {
        let Some(leader) = self.cluster.leader() else { return };
        let target_id = self.cluster.member_id(target);
        let moving = async {
            let mut client = MaintenanceClient::new(self.cluster.connect(leader).await?);
            client.move_leader(MoveLeaderRequest { target_id }).await?;
            anyhow::Ok(())
        };
        let _ = tokio::time::timeout(CALL_TIMEOUT, moving).await;
    }

    async fn compact_often(&mut self) {
        for _ in 0..COMPACTIONS {
            let member = self.shared.any_slot(&mut self.random);
            self.shared.compact_now(member, &mut self.random).await;
        }
    }

    async fn defragment(&mut self, member: usize) {
        let defragment = async {
            let mut client = MaintenanceClient::new(self.cluster.connect(member).await?);
            client.defragment(DefragmentRequest {}).await?;
            anyhow::Ok(())
        };
        // If the member is down, there is nothing to do.
        let _ = tokio::time::timeout(CALL_TIMEOUT, defragment).await;
    }
}

fn record_violation(shared: &Shared, text: &str) {
    tracing::error!(target: "simulation", "VIOLATION: {text}");
    shared.recorder.violation(text);
}
