//! Leadership and health of a cluster.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use taffrail_proto::etcdserverpb::kv_client::KvClient;
use taffrail_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use taffrail_proto::etcdserverpb::{StatusRequest, StatusResponse};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};

use super::start::{Cluster, name};
use crate::requests;

const CALL_TIMEOUT: Duration = Duration::from_secs(2);
const POLL: Duration = Duration::from_millis(50);

pub async fn connect(url: &str) -> Result<Channel> {
    let endpoint = Endpoint::from_shared(url.to_owned())?;
    let endpoint = endpoint.connect_timeout(CALL_TIMEOUT).timeout(CALL_TIMEOUT);
    Ok(timeout(CALL_TIMEOUT, endpoint.connect()).await??)
}

pub async fn status(url: &str) -> Result<StatusResponse> {
    let mut client = MaintenanceClient::new(connect(url).await?);
    let status = timeout(CALL_TIMEOUT, client.status(StatusRequest {})).await??;
    Ok(status.into_inner())
}

/// A linearizable read, which needs a leader and a quorum.
async fn read(url: &str) -> Result<()> {
    let mut client = KvClient::new(connect(url).await?);
    timeout(CALL_TIMEOUT, client.range(requests::get("?"))).await??;
    Ok(())
}

impl Cluster {
    /// Returns the slots whose processes run and are not paused.
    pub fn responsive(&self) -> Vec<usize> {
        let slots = 0..self.slots();
        slots
            .filter(|&member| self.is_running(member) && !self.is_paused(member))
            .collect()
    }

    /// Returns the member that considers itself the leader, in the highest term.
    pub async fn leader(&self) -> Option<usize> {
        let mut leaders = Vec::new();
        for member in self.responsive() {
            if let Ok(status) = status(&self.client_url(member)).await {
                let own = status.header.as_ref().map_or(0, |header| header.member_id);
                leaders.extend((status.leader == own && own != 0).then_some((status.raft_term, member)));
            }
        }
        leaders.into_iter().max().map(|(_, member)| member)
    }

    pub async fn wait_for_leader(&self, limit: Duration) -> Result<usize> {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(leader) = self.leader().await {
                return Ok(leader);
            }
            if Instant::now() > deadline {
                bail!("no leader for {limit:?}");
            }
            sleep(POLL).await;
        }
    }

    /// Waits until every running member answers a linearizable read.
    pub async fn wait_until_healthy(&mut self, limit: Duration) -> Result<()> {
        let deadline = Instant::now() + limit;
        while let Err(error) = self.check_health().await {
            if Instant::now() > deadline {
                return Err(error.context(format!("not healthy after {limit:?}")));
            }
            sleep(POLL).await;
        }
        Ok(())
    }

    async fn check_health(&self) -> Result<()> {
        for member in (0..self.slots()).filter(|&member| self.is_running(member)) {
            read(&self.client_url(member)).await.with_context(|| name(member))?;
        }
        Ok(())
    }

    pub(super) async fn member_id(&self, member: usize) -> Result<u64> {
        let status = status(&self.client_url(member)).await?;
        Ok(status.header.context("a response has a header")?.member_id)
    }
}
