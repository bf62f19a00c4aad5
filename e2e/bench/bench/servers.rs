//! The servers of one program, and how the load generator reaches them.

use std::path::Path;

use anyhow::{Context, Result};
use taffrail_e2e::cluster::{LocalCluster, LocalClusterBuilder};
use taffrail_e2e::{Client, Member, process};

use crate::Args;
use crate::access::Access;

pub enum Servers {
    Member(Member),
    Cluster(LocalCluster),
}

impl Servers {
    pub async fn start(program: &Path, members: usize, args: &Args, access: &Access) -> Self {
        if members == 1 {
            return Servers::Member(start_member(program, args, access).await);
        }
        let builder = LocalCluster::of(members).program(program);
        let builder = args.flag.iter().fold(builder, LocalClusterBuilder::arg);
        Servers::Cluster(builder.start().await)
    }

    pub fn client(&self) -> &Client {
        match self {
            Servers::Member(member) => member,
            Servers::Cluster(cluster) => cluster.client(0),
        }
    }

    /// Enables authentication if the load generator needs a user.
    pub async fn prepare(&self, access: &Access) {
        if let Servers::Member(member) = self {
            access.prepare(member).await;
        }
    }

    pub fn target(&self, access: &Access) -> Result<Target> {
        match self {
            Servers::Member(member) => Target::member(member, access),
            Servers::Cluster(cluster) => Target::cluster(cluster),
        }
    }
}

pub async fn start_member(program: &Path, args: &Args, access: &Access) -> Member {
    let mut builder = Member::builder()
        .program(program)
        .flags(&args.flag)
        .flags(&access.server);
    if let Some(config) = &access.config {
        builder = builder.secure(config.clone());
    }
    builder.start().await
}

/// The endpoints for the load generator, and the processes behind them.
pub struct Target {
    /// Separated by commas.
    pub endpoints: String,
    /// Flags with which the load generator authenticates.
    pub tool: Vec<String>,
    pids: Vec<u32>,
}

impl Target {
    pub fn member(member: &Member, access: &Access) -> Result<Self> {
        Ok(Self {
            endpoints: access.endpoint(member.address()),
            tool: access.tool.clone(),
            pids: vec![member.pid().context("the member runs")?],
        })
    }

    fn cluster(cluster: &LocalCluster) -> Result<Self> {
        let members = 0..cluster.slots();
        let endpoints: Vec<_> = members.clone().map(|member| cluster.client(member).address()).collect();
        let pids = members.map(|member| cluster.pid(member).context("the member runs"));
        Ok(Self {
            endpoints: endpoints.join(","),
            tool: Vec::new(),
            pids: pids.collect::<Result<_>>()?,
        })
    }

    /// Returns the CPU time of all processes.
    pub fn cpu_us(&self) -> Result<f64> {
        self.pids.iter().map(|pid| process::cpu_us(*pid)).sum()
    }
    /// Returns the resident memory of all processes.
    pub fn rss_mib(&self) -> Result<f64> {
        self.pids.iter().map(|pid| process::rss_mib(*pid)).sum()
    }
}
