//! The runbook for a lost quorum, after which the lost members return with their data.

use anyhow::{Context, Result, ensure};
use taffrail_consensus::ForceNewCluster;

use super::{Cluster, Exit, HostId, REMOVED_ELECTIONS, retry};

impl Cluster {
    /// Kills all members, and forces the one with the newest log into a new cluster, so that no acknowledged write is
    /// lost. The others then start together, and must exit before they vote. Finally, empty members replace them.
    pub async fn recover_by_force(&mut self, survivor_loses_power: bool) -> Result<()> {
        let mut logs = Vec::new();
        for host in 0..self.members() {
            self.kill(host, false);
            let last = self.log(host)?.last;
            logs.push((last.term, last.index, host));
        }
        let (.., survivor) = logs.into_iter().max().context("there are no members")?;
        self.slots[survivor].spec.node.force_new_cluster = Some(ForceNewCluster {
            peer_urls: Vec::new(),
            peer_urls_are_explicit: false,
        });
        self.start_survivor(survivor).await?;
        self.slots[survivor].spec.node.force_new_cluster = None;
        if survivor_loses_power {
            self.kill(survivor, true);
            self.start_survivor(survivor).await?;
        }

        let lost: Vec<HostId> = (0..self.members()).filter(|host| *host != survivor).collect();
        for &host in &lost {
            self.start(host)?;
        }
        for &host in &lost {
            let exit = self
                .exit(host, REMOVED_ELECTIONS * self.settings.node.election_timeout)
                .await;
            ensure!(
                exit == Some(Exit::RemovedBeforeStart),
                "m{host} returned and took part in raft; its exit: {exit:?}"
            );
        }
        for &host in &lost {
            self.add_successor(host, true, survivor).await?;
        }
        Ok(())
    }

    async fn start_survivor(&mut self, survivor: HostId) -> Result<()> {
        self.start(survivor)?;
        retry(|| self.status(survivor))
            .await
            .context("the survivor does not serve")?;
        Ok(())
    }
}
