//! Faults of members.

use std::time::Duration;

use anyhow::{Context, Result, bail};

use super::disk::Disk;
use super::network::Network;
use super::placement::Placement;
use super::start::Cluster;
use crate::child::EndedRun;
use crate::wait;

/// How long a member may take to end after SIGTERM.
const TERMINATE_TIMEOUT: Duration = Duration::from_secs(25);

impl Cluster {
    pub fn kill(&mut self, member: usize) {
        self.processes[member].kill();
    }
    pub fn pause(&mut self, member: usize) {
        self.processes[member].pause();
    }
    pub fn resume(&mut self, member: usize) {
        self.processes[member].resume();
    }

    /// Sends SIGTERM. Returns None if the member did not end in time and was killed.
    pub async fn terminate(&mut self, member: usize) -> Option<EndedRun> {
        let process = &mut self.processes[member];
        process.signal("TERM");
        let ended = wait::until("the member to end", async || process.ended());
        let ended = tokio::time::timeout(TERMINATE_TIMEOUT, ended).await;
        process.kill();
        ended.ok()
    }

    /// Deletes the data of a stopped member.
    pub fn wipe(&mut self, member: usize) -> Result<()> {
        match std::fs::remove_dir_all(self.data_dir(member)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error).context("cannot delete the data"),
            _ => Ok(()),
        }
    }

    /// Cuts all links between members of one side and of the other.
    pub fn partition(&mut self, one: &[usize], other: &[usize]) -> Result<()> {
        for &from in one {
            for &to in other {
                self.network()?.drop_packets(from, to)?;
                self.network()?.drop_packets(to, from)?;
            }
        }
        Ok(())
    }
    pub fn drop_packets(&mut self, from: usize, to: usize) -> Result<()> {
        self.network()?.drop_packets(from, to)
    }
    /// Takes down the link between a member and its peers.
    pub fn isolate(&mut self, member: usize) -> Result<()> {
        self.network()?.take_link_down(member)
    }
    pub fn heal(&mut self) -> Result<()> {
        self.network()?.heal()
    }

    pub fn fill_disk(&mut self, member: usize) -> Result<()> {
        let disk = self.disks.get_mut(member);
        disk.context("the members have no disks of their own")?.fill()
    }
    pub fn free_disks(&mut self) -> Result<()> {
        self.disks.iter_mut().try_for_each(Disk::free)
    }

    fn network(&mut self) -> Result<&mut Network> {
        match &mut self.placement {
            Placement::Namespaces(network) => Ok(network),
            Placement::Loopback { .. } => bail!("members on loopback cannot be cut off"),
        }
    }
}
