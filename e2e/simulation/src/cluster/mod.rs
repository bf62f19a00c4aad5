//! A cluster of simulated members, and what can happen to it.

mod forced_recovery;
mod process;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use taffrail_consensus::log::{LogSummary, StoppedLog};
use taffrail_consensus::{NodeSettings, Peer, PeerIdentity};
use taffrail_e2e::load::Endpoints;
use taffrail_member::{Limits, QUOTA_DEFAULT_BYTES};
use taffrail_proto::etcdserverpb::cluster_client::ClusterClient;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_proto::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, StatusRequest, StatusResponse,
};
use taffrail_store::Options;
use tokio::sync::Notify;
use tonic::Code;
use tonic::transport::{Channel, Endpoint};

use crate::machine::{self, DiskCall, DiskFaults, DiskId, ProcessId};
use crate::network::{HostId, Network};
pub use process::Exit;
use process::{CLIENT_PORT, Environment, MemberSpec, PEER_PORT, url};

const CALL_TIMEOUT: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_millis(250);
const STOP_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of election timeouts in which a removed member must notice it.
const REMOVED_ELECTIONS: u32 = 40;
/// The number of the state with which a store begins. Received ones have higher numbers.
const FIRST_STATE: u64 = 1;

pub struct Cluster {
    pub network: Network,
    /// How often a member became the leader.
    leaders: Arc<AtomicU64>,
    settings: ClusterSettings,
    slots: Vec<Slot>,
    /// Members that were started without the vote which belongs to their log.
    lost_votes: Vec<String>,
    /// Members that had failed when they were killed.
    failed: Vec<(HostId, Exit)>,
}

#[derive(Debug, Clone)]
pub struct ClusterSettings {
    pub members: usize,
    pub node: NodeSettings,
    pub store: Options,
    pub lease_checkpoint_interval: Option<Duration>,
    pub limits: Limits,
    pub quota_bytes: u64,
    /// An fsync of the first so many members takes this many times as long as on a fast disk.
    pub slow_disks: (usize, u64),
    /// Each member's clock runs faster or slower by up to this much.
    pub drift_ppm_max: i64,
}

impl Default for ClusterSettings {
    fn default() -> Self {
        Self {
            members: 3,
            node: NodeSettings::default(),
            store: Options::default(),
            lease_checkpoint_interval: None,
            limits: Limits::default(),
            quota_bytes: QUOTA_DEFAULT_BYTES,
            slow_disks: (0, 1),
            drift_ppm_max: 100,
        }
    }
}

/// How a member is replaced.
#[derive(Debug, Clone, Copy)]
pub struct Replacement {
    /// Its successor is added as a learner and promoted.
    pub learner: bool,
    /// It is paused while it is removed.
    pub away: bool,
}

/// A host on which a member runs, or another one after it.
struct Slot {
    spec: MemberSpec,
    disk: DiskId,
    faults: DiskFaults,
    running: Option<Running>,
}

struct Running {
    process: ProcessId,
    stop: Arc<Notify>,
    exit: Arc<Mutex<Option<Exit>>>,
    /// The term in which this member leads, 0 if it does not.
    leading_term: Arc<AtomicU64>,
}

impl Cluster {
    /// Creates the disks of all members. None is started.
    pub fn new(settings: ClusterSettings, network: Network) -> Result<Self> {
        let id = |host: HostId| taffrail_member::member_id(&[url(host, PEER_PORT)], "simulation");
        let peer = |host| Peer {
            peer_urls: vec![url(host, PEER_PORT)],
            learner: false,
        };
        let founders: BTreeMap<u64, Peer> = (0..settings.members).map(|host| (id(host), peer(host))).collect();
        let cluster_id = taffrail_member::cluster_id(founders.keys().copied());
        let mut cluster = Self {
            network,
            leaders: Arc::default(),
            slots: Vec::new(),
            lost_votes: Vec::new(),
            failed: Vec::new(),
            settings,
        };
        for host in 0..cluster.settings.members {
            let identity = PeerIdentity {
                cluster_id,
                member_id: id(host),
                incarnation: machine::random(),
            };
            let slot = cluster.new_slot(host, identity, Some(founders.clone()))?;
            cluster.slots.push(slot);
        }
        Ok(cluster)
    }

    fn new_slot(
        &self,
        host: HostId,
        identity: PeerIdentity,
        initial_members: Option<BTreeMap<u64, Peer>>,
    ) -> Result<Slot> {
        let (disk, dir) = machine::add_disk()?;
        let ClusterSettings {
            node,
            store,
            lease_checkpoint_interval,
            limits,
            quota_bytes,
            ..
        } = self.settings.clone();
        Ok(Slot {
            spec: MemberSpec {
                host,
                identity,
                initial_members,
                dir,
                node,
                store,
                lease_checkpoint_interval,
                limits,
                quota_bytes,
            },
            disk,
            faults: DiskFaults::default(),
            running: None,
        })
    }

    pub fn members(&self) -> usize {
        self.slots.len()
    }

    /// Adds a member with an empty disk, on a host of its own. It is not started.
    pub fn add_member(
        &mut self,
        identity: PeerIdentity,
        initial_members: Option<BTreeMap<u64, Peer>>,
    ) -> Result<HostId> {
        let host = self.slots.len();
        let slot = self.new_slot(host, identity, initial_members)?;
        self.slots.push(slot);
        Ok(host)
    }

    /// Starts a member that is not running.
    pub fn start(&mut self, host: HostId) -> Result<()> {
        let drift = machine::random() as i64 % (self.settings.drift_ppm_max + 1);
        let slot = &mut self.slots[host];
        if slot.running.is_some() {
            return Ok(());
        }
        if let Some(lost) = lost_vote(slot) {
            self.lost_votes.push(lost);
        }
        self.network.host_started(host);
        let process = machine::add_process(&format!("m{host}"));
        machine::set_clock(process, drift, drift * 1_000_000);
        let (stop, exit) = (Arc::new(Notify::new()), Arc::new(Mutex::new(None)));
        let leading_term = Arc::new(AtomicU64::new(0));
        let environment = Environment {
            process,
            network: self.network.clone(),
            stop: stop.clone(),
            leading_term: leading_term.clone(),
            leaders: self.leaders.clone(),
        };
        let (spec, ended) = (slot.spec.clone(), exit.clone());
        machine::spawn(process, move || {
            let exit = process::run(&spec, &environment);
            *ended.lock().unwrap_or_else(PoisonError::into_inner) = Some(exit);
        })?;
        slot.running = Some(Running {
            process,
            stop,
            exit,
            leading_term,
        });
        Ok(())
    }

    /// Ends the process of a member wherever it is. Without power, its disk also loses what was not synced.
    /// If it had already failed, [`Self::take_ended`] still reports that.
    pub fn kill(&mut self, host: HostId, power_cut: bool) {
        if let Some(exit @ Exit::Failed(_)) = self.take_exit(host) {
            self.failed.push((host, exit));
        }
        self.end_process(host, power_cut);
    }

    /// Returns how the process of a member has ended by itself, if it has.
    fn take_exit(&self, host: HostId) -> Option<Exit> {
        let running = self.slots[host].running.as_ref()?;
        let exit = running.exit.lock().unwrap_or_else(PoisonError::into_inner).take();
        exit.or_else(|| machine::has_aborted(running.process).then(|| Exit::Failed("it has aborted".into())))
    }

    fn end_process(&mut self, host: HostId, power_cut: bool) {
        let slot = &mut self.slots[host];
        if let Some(Running {
            process, stop, exit, ..
        }) = slot.running.take()
        {
            machine::kill(process, slot.disk);
            self.network.process_ended(host, process, !power_cut);
            // Dropping these could run something of the process.
            std::mem::forget((stop, exit));
        }
        if power_cut {
            machine::cut_power(slot.disk);
        }
    }

    pub fn set_paused(&mut self, host: HostId, paused: bool) {
        if let Some(running) = &self.slots[host].running {
            machine::set_paused(running.process, paused);
        }
    }

    pub fn pause_at_disk_call(&mut self, host: HostId, call: DiskCall) {
        if let Some(running) = &self.slots[host].running {
            machine::pause_at_disk_call(running.process, call);
        }
    }

    pub fn set_disk_faults(&mut self, host: HostId, faults: DiskFaults) {
        let slot = &mut self.slots[host];
        slot.faults = faults;
        let (slow_disks, slower) = self.settings.slow_disks;
        let slower = if host < slow_disks {
            faults.slower.max(slower)
        } else {
            faults.slower
        };
        machine::set_disk_faults(slot.disk, DiskFaults { slower, ..faults });
    }

    /// Asks a member to stop, and waits for it.
    pub async fn stop(&mut self, host: HostId) -> Option<Exit> {
        self.slots[host].running.as_ref()?.stop.notify_one();
        self.exit(host, STOP_TIMEOUT).await
    }

    /// Waits until a member has ended.
    async fn exit(&mut self, host: HostId, patience: Duration) -> Option<Exit> {
        let exit = self.slots[host].running.as_ref()?.exit.clone();
        let ended = async {
            loop {
                if let Some(exit) = exit.lock().unwrap_or_else(PoisonError::into_inner).take() {
                    return exit;
                }
                tokio::time::sleep(POLL).await;
            }
        };
        let ended = tokio::time::timeout(patience, ended).await.ok();
        // Its threads have ended, or are stuck.
        self.kill(host, false);
        ended
    }

    pub fn take_lost_votes(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lost_votes)
    }

    /// Returns members that have ended by themselves.
    pub fn take_ended(&mut self) -> Vec<(HostId, Exit)> {
        let mut ended = std::mem::take(&mut self.failed);
        for host in 0..self.slots.len() {
            if let Some(exit) = self.take_exit(host) {
                self.end_process(host, false);
                ended.push((host, exit));
            }
        }
        ended
    }

    /// Ends all faults and starts all members.
    pub fn repair(&mut self) -> Result<()> {
        self.network.heal();
        for host in 0..self.slots.len() {
            self.set_disk_faults(host, DiskFaults::default());
            self.set_paused(host, false);
            self.start(host)?;
        }
        Ok(())
    }

    pub async fn connect(&self, host: HostId) -> Result<Channel> {
        connect(self.network.clone(), host).await
    }

    pub fn endpoints(&self) -> Endpoints {
        let network = self.network.clone();
        Endpoints::connected_by(self.slots.len(), move |host| Box::pin(connect(network.clone(), host)))
    }

    pub async fn status(&self, host: HostId) -> Result<StatusResponse> {
        let status = async {
            let mut client = MaintenanceClient::new(self.connect(host).await?);
            Ok(client.status(StatusRequest {}).await?.into_inner())
        };
        tokio::time::timeout(CALL_TIMEOUT, status).await?
    }

    /// Returns the host of the member that leads in the highest term, as far as it knows.
    pub fn leader(&self) -> Option<HostId> {
        let leading = |(host, slot): (HostId, &Slot)| {
            let term = slot.running.as_ref()?.leading_term.load(Ordering::Relaxed);
            (term > 0).then_some((term, host))
        };
        self.slots
            .iter()
            .enumerate()
            .filter_map(leading)
            .max()
            .map(|(_, host)| host)
    }

    /// Returns how often a member became the leader after the first time.
    pub fn leader_changes(&self) -> u64 {
        self.leaders.load(Ordering::Relaxed).saturating_sub(1)
    }

    pub fn member_id(&self, host: HostId) -> u64 {
        self.slots[host].spec.identity.member_id
    }

    /// Reads the raft log of a member, whether it runs or not.
    pub fn log(&self, host: HostId) -> Result<LogSummary> {
        let log = StoppedLog::open(&self.slots[host].spec.dir.join("wal"))?;
        Ok(log.summary().clone())
    }

    /// Returns how often a member has received the whole state from another one, because the log did not suffice.
    pub fn received_states(&self, host: HostId) -> Result<u64> {
        let mut newest = FIRST_STATE;
        for entry in std::fs::read_dir(self.slots[host].spec.dir.join("store"))? {
            let name = entry?.file_name();
            let number = name.to_str().and_then(|name| name.strip_prefix("installed-"));
            newest = newest.max(number.map_or(Ok(FIRST_STATE), str::parse)?);
        }
        Ok(newest - FIRST_STATE)
    }

    /// Returns whether there is a part of a state from another member.
    pub fn is_receiving_state(&self, host: HostId) -> Result<bool> {
        for entry in std::fs::read_dir(self.slots[host].spec.dir.join("store"))? {
            if entry?.file_name().as_encoded_bytes().ends_with(b".partial") {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn disk_faults(&self, host: HostId) -> DiskFaults {
        self.slots[host].faults
    }

    /// Returns once all members follow the same leader and have applied what it has committed.
    pub async fn wait_until_healthy(&self, patience: Duration) -> Result<()> {
        let healthy = async {
            while let Err(error) = self.check_health().await {
                tracing::debug!(%error, "not healthy yet");
                tokio::time::sleep(self.settings.node.election_timeout / 20).await;
            }
        };
        let waited = tokio::time::timeout(patience, healthy).await;
        match waited {
            Ok(()) => Ok(()),
            Err(_) => self.check_health().await,
        }
    }

    async fn check_health(&self) -> Result<()> {
        let mut all = Vec::new();
        for host in 0..self.slots.len() {
            let status = self.status(host).await;
            all.push(status.with_context(|| format!("m{host} does not answer"))?);
        }
        let leader = all[0].leader;
        let index = all.iter().map(|status| status.raft_index).max().unwrap_or(0);
        for (host, status) in all.iter().enumerate() {
            if status.leader == 0 || status.leader != leader {
                bail!("m{host} follows {:x} and not {leader:x}", status.leader);
            }
            if status.raft_applied_index + 100 < index {
                bail!("m{host} has applied {} of {index}", status.raft_applied_index);
            }
            if status.is_learner {
                bail!("m{host} is a learner");
            }
        }
        Ok(())
    }

    /// Removes a member and adds an empty one on the same host. If the member is `away`, it does not run while it is
    /// removed, and learns it later.
    pub async fn replace(&mut self, host: HostId, Replacement { learner, away }: Replacement) -> Result<()> {
        let through = (host + 1) % self.slots.len();
        let id = self.slots[host].spec.identity.member_id;
        self.set_paused(host, away);
        retry(|| self.remove(id, through)).await.context("cannot remove it")?;
        self.set_paused(host, false);
        match self
            .exit(host, REMOVED_ELECTIONS * self.settings.node.election_timeout)
            .await
        {
            Some(Exit::Removed) => {}
            exit => bail!("it did not end because it was removed, but: {exit:?}"),
        }
        self.add_successor(host, learner, through).await
    }

    /// Adds an empty member on the host of a removed one.
    async fn add_successor(&mut self, host: HostId, learner: bool, through: HostId) -> Result<()> {
        let member_id = retry(|| self.add(host, learner, through)).await;
        let identity = PeerIdentity {
            member_id: member_id.context("cannot add its successor")?,
            incarnation: machine::random(),
            ..self.slots[host].spec.identity
        };
        self.slots[host] = self.new_slot(host, identity, None)?;
        if learner && self.promote(identity.member_id, through).await.is_ok() {
            bail!("a learner was promoted that has not started yet");
        }
        self.start(host)?;
        if learner {
            let promoted = retry(|| self.promote(identity.member_id, through));
            promoted.await.context("cannot promote its successor")?;
        }
        Ok(())
    }

    async fn remove(&self, id: u64, through: HostId) -> Result<()> {
        let mut client = ClusterClient::new(self.connect(through).await?);
        match client.member_remove(MemberRemoveRequest { id }).await {
            // An earlier attempt had succeeded.
            Err(status) if status.code() == Code::NotFound => Ok(()),
            result => Ok(result.map(drop)?),
        }
    }

    async fn add(&self, host: HostId, is_learner: bool, through: HostId) -> Result<u64> {
        let mut client = ClusterClient::new(self.connect(through).await?);
        let peer_urls = vec![url(host, PEER_PORT)];
        let list = client.member_list(MemberListRequest { linearizable: true }).await?;
        let earlier = list
            .into_inner()
            .members
            .into_iter()
            .find(|member| member.peer_ur_ls == peer_urls);
        if let Some(earlier) = earlier {
            return Ok(earlier.id);
        }
        let add = MemberAddRequest {
            peer_ur_ls: peer_urls,
            is_learner,
        };
        let added = client.member_add(add).await?.into_inner().member;
        Ok(added.context("the response contains no member")?.id)
    }

    async fn promote(&self, id: u64, through: HostId) -> Result<()> {
        let mut client = ClusterClient::new(self.connect(through).await?);
        match client.member_promote(MemberPromoteRequest { id }).await {
            Err(status) if status.message().ends_with("can only promote a learner member") => Ok(()),
            result => Ok(result.map(drop)?),
        }
    }
}

/// A member saves its vote in a term before it stores entries of this term. If the vote is gone, the member could vote
/// again.
fn lost_vote(slot: &Slot) -> Option<String> {
    // The start of the member reports a log that cannot be read.
    let log = StoppedLog::open(&slot.spec.dir.join("wal")).ok()?;
    let (voted, stored) = (log.summary().vote.map_or(0, |vote| vote.term), log.summary().last.term);
    (voted < stored).then(|| {
        let host = slot.spec.host;
        format!("m{host} has entries of term {stored}, but its last vote is in term {voted}")
    })
}

/// Repeats a request until it succeeds. A change of the membership is refused while members have not been connected for
/// long enough.
pub async fn retry<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    const ATTEMPTS: u32 = 240;
    const PAUSE_MAX: Duration = Duration::from_secs(10);
    let mut last = None;
    for attempt in 1..=ATTEMPTS {
        match tokio::time::timeout(2 * CALL_TIMEOUT, request()).await {
            Ok(Ok(done)) => return Ok(done),
            Ok(Err(error)) => last = Some(error),
            Err(_) => {}
        }
        tokio::time::sleep((attempt * POLL).min(PAUSE_MAX)).await;
    }
    Err(last.unwrap_or_else(|| anyhow::anyhow!("no answer in time")))
}

async fn connect(network: Network, host: HostId) -> Result<Channel> {
    let connecting = network.connect_client(Endpoint::from_shared(url(host, CLIENT_PORT))?);
    let connected = tokio::time::timeout(Duration::from_secs(1), connecting).await;
    Ok(connected.context("no connection in time")??)
}
