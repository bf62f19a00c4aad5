//! A cluster, and the flags with which its members start.

use std::path::PathBuf;

use anyhow::{Context, Result};

use super::disk::Disk;
use super::network::Network;
use super::placement::Placement;
use crate::child::{ChildProcess, EndedRun};

const TOKEN: &str = "taffrail-e2e";

pub struct ClusterOptions {
    pub program: PathBuf,
    /// Slots for members, including those that are added later.
    pub slots: usize,
    /// Further flags for all members.
    pub args: Vec<String>,
    /// Contains the logs, and the data of members without disks of their own.
    pub dir: PathBuf,
    /// The size of each member's disk, in a [`Network`].
    pub disk_bytes: u64,
    /// How many members, from the first one on, use TLS between peers. Only on loopback.
    pub secure_peers: usize,
}

/// Members are addressed by slot. A slot keeps its addresses when its member is replaced.
pub struct Cluster {
    options: ClusterOptions,
    pub(super) placement: Placement,
    pub(super) processes: Vec<ChildProcess>,
    pub(super) disks: Vec<Disk>,
    /// How each slot joins if it has no data.
    joins: Vec<Join>,
}

/// Values of `--initial-cluster-state` and `--initial-cluster`.
#[derive(Clone)]
struct Join {
    state: &'static str,
    members: String,
}

impl Cluster {
    /// Prepares a cluster on loopback, whose first `founders` slots start as its members.
    pub fn on_loopback(options: ClusterOptions, founders: usize) -> Result<Self> {
        let placement = Placement::loopback(options.slots, options.secure_peers);
        Self::new(options, placement, founders)
    }

    /// Prepares a cluster in namespaces, whose first `founders` slots start as its members.
    pub fn in_network(options: ClusterOptions, network: Network, founders: usize) -> Result<Self> {
        let mut cluster = Self::new(options, Placement::Namespaces(network), founders)?;
        for member in 0..cluster.slots() {
            let disk = Disk::mount(&cluster.folder(member), cluster.options.disk_bytes)?;
            cluster.disks.push(disk);
        }
        Ok(cluster)
    }

    fn new(options: ClusterOptions, placement: Placement, founders: usize) -> Result<Self> {
        std::fs::create_dir_all(&options.dir).context("cannot create the folder of the cluster")?;
        let process = |member| ChildProcess::new(name(member), &options.dir);
        let mut cluster = Self {
            processes: (0..options.slots).map(process).collect(),
            options,
            placement,
            disks: Vec::new(),
            joins: Vec::new(),
        };
        let state = "new";
        let members = cluster.initial_cluster(0..founders);
        cluster.joins = vec![Join { state, members }; cluster.slots()];
        Ok(cluster)
    }

    pub fn slots(&self) -> usize {
        self.processes.len()
    }
    pub fn client_url(&self, member: usize) -> String {
        self.placement.client_url(member)
    }
    pub fn peer_url(&self, member: usize) -> String {
        self.placement.peer_url(member)
    }
    pub fn client_urls(&self) -> Vec<String> {
        (0..self.slots()).map(|member| self.client_url(member)).collect()
    }
    fn initial_cluster(&self, members: impl Iterator<Item = usize>) -> String {
        let members = members.map(|member| format!("{}={}", name(member), self.peer_url(member)));
        members.collect::<Vec<_>>().join(",")
    }

    pub fn pid(&self, member: usize) -> Option<u32> {
        self.processes[member].pid()
    }
    /// Returns what the member has logged since its last start.
    pub fn log(&self, member: usize) -> String {
        self.processes[member].log()
    }
    pub fn data_dir(&self, member: usize) -> PathBuf {
        self.folder(member).join("data")
    }
    fn folder(&self, member: usize) -> PathBuf {
        self.options.dir.join(name(member))
    }

    pub fn start(&mut self, member: usize) -> Result<()> {
        self.start_with(member, &[])
    }

    /// Starts a member with flags that later starts do not have.
    pub fn start_with(&mut self, member: usize, flags: &[&str]) -> Result<()> {
        let mut command = self.placement.command(member, &self.options.program);
        command.args(self.flags(member)).args(&self.options.args).args(flags);
        self.processes[member].spawn(&mut command)
    }

    /// Lets a member without data join an existing cluster that consists of it and `peers`.
    pub fn join_existing(&mut self, member: usize, peers: &[usize]) {
        let members = self.initial_cluster(peers.iter().copied().chain([member]));
        self.set_initial_cluster(member, members);
    }
    pub(super) fn set_initial_cluster(&mut self, member: usize, members: String) {
        let state = "existing";
        self.joins[member] = Join { state, members };
    }

    /// Returns the members whose processes ended by themselves since the last call.
    pub fn ended(&mut self) -> Vec<(usize, EndedRun)> {
        let processes = self.processes.iter_mut().enumerate();
        let ended = processes.filter_map(|(member, process)| Some((member, process.ended()?)));
        ended.collect()
    }

    pub fn is_running(&self, member: usize) -> bool {
        self.processes[member].is_running()
    }
    pub fn is_paused(&self, member: usize) -> bool {
        self.processes[member].is_paused()
    }

    fn flags(&self, member: usize) -> Vec<String> {
        let (client, peer) = (self.client_url(member), self.peer_url(member));
        let Join { state, members } = &self.joins[member];
        vec![
            format!("--name={}", name(member)),
            format!("--data-dir={}", self.data_dir(member).display()),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster={members}"),
            format!("--initial-cluster-state={state}"),
            format!("--initial-cluster-token={TOKEN}"),
        ]
    }
}

pub(super) fn name(member: usize) -> String {
    format!("m{}", member + 1)
}
