//! Membership changes of a running cluster.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use taffrail_proto::etcdserverpb::cluster_client::ClusterClient;
use taffrail_proto::etcdserverpb::{
    Member, MemberAddRequest, MemberListRequest, MemberPromoteRequest, MemberRemoveRequest,
};
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;

use super::client::connect;
use super::start::{Cluster, name};
use crate::child::EndedRun;

const TIMEOUT: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinAs {
    Voter,
    /// Promoted as soon as it has caught up.
    Learner,
}

impl Cluster {
    /// Adds the member of an empty slot, starts it, and waits until it votes.
    pub async fn add(&mut self, member: usize, role: JoinAs) -> Result<()> {
        let id = self.register(member, role).await?;
        self.start(member)?;
        if role == JoinAs::Learner {
            self.promote(id).await?;
        }
        self.wait_until_healthy(TIMEOUT).await
    }

    /// Removes a member from the cluster. Returns how its process ended, or None if it was killed after `grace`.
    pub async fn remove(&mut self, member: usize, grace: Duration) -> Result<Option<EndedRun>> {
        let id = self.member_id_of(member).await?;
        let peers: Vec<_> = self.responsive().into_iter().filter(|&peer| peer != member).collect();
        let remove =
            async |client: &mut ClusterClient<Channel>| match client.member_remove(MemberRemoveRequest { id }).await {
                Err(status) if status.code() == tonic::Code::NotFound => Ok(()),
                removed => removed.map(drop),
            };
        self.call_any(&peers, remove).await?;
        let deadline = Instant::now() + grace;
        while Instant::now() < deadline {
            if let Some(ended) = self.processes[member].ended() {
                return Ok(Some(ended));
            }
            sleep(POLL).await;
        }
        self.kill(member);
        Ok(None)
    }

    /// Removes a member and adds an empty one in its slot.
    pub async fn replace(&mut self, member: usize, role: JoinAs) -> Result<Option<EndedRun>> {
        let ended = self.remove(member, Duration::from_secs(2)).await?;
        self.wipe(member)?;
        self.add(member, role).await?;
        Ok(ended)
    }

    /// Adds a member to the member list, and prepares its `--initial-cluster`.
    async fn register(&mut self, member: usize, role: JoinAs) -> Result<u64> {
        let url = self.peer_url(member);
        let request = MemberAddRequest {
            peer_ur_ls: vec![url.clone()],
            is_learner: role == JoinAs::Learner,
        };
        let add = async |client: &mut ClusterClient<Channel>| match client.member_add(request.clone()).await {
            // An earlier attempt succeeded, but its response was lost.
            Err(status) if status.message().contains("already exist") => Ok(()),
            added => added.map(drop),
        };
        self.call_any(&self.responsive(), add).await?;
        let mut listed = self.list().await?;
        let own = listed.iter_mut().find(|listed| listed.peer_ur_ls.contains(&url));
        let own = own.context("an added member is listed")?;
        own.name = name(member);
        let id = own.id;
        let started = listed.iter().filter(|listed| !listed.name.is_empty());
        let members: Vec<_> = started.flat_map(initial_cluster).collect();
        self.set_initial_cluster(member, members.join(","));
        Ok(id)
    }

    async fn promote(&self, id: u64) -> Result<()> {
        let request = MemberPromoteRequest { id };
        let promote = async |client: &mut ClusterClient<Channel>| match client.member_promote(request).await {
            // It is a voter already. The text is longer if it is a learner that is not in sync yet.
            Err(status) if status.message().ends_with("can only promote a learner member") => Ok(()),
            promoted => promoted.map(drop),
        };
        self.call_any(&self.responsive(), promote).await
    }

    async fn member_id_of(&self, member: usize) -> Result<u64> {
        if let Ok(id) = self.member_id(member).await {
            return Ok(id);
        }
        let url = self.peer_url(member);
        let listed = self.list().await?;
        let found = listed.iter().find(|listed| listed.peer_ur_ls.contains(&url));
        Ok(found.context("the member is listed")?.id)
    }

    async fn list(&self) -> Result<Vec<Member>> {
        let list = async |client: &mut ClusterClient<Channel>| {
            let listed = client.member_list(MemberListRequest { linearizable: true }).await;
            listed.map(|listed| listed.into_inner().members)
        };
        self.call_any(&self.responsive(), list).await
    }

    /// Calls one member after the other until a call succeeds.
    async fn call_any<T>(
        &self,
        members: &[usize],
        call: impl AsyncFn(&mut ClusterClient<Channel>) -> Result<T, tonic::Status>,
    ) -> Result<T> {
        let deadline = Instant::now() + TIMEOUT;
        let mut last_error = String::new();
        while Instant::now() < deadline {
            for &member in members {
                let Ok(channel) = connect(&self.client_url(member)).await else {
                    continue;
                };
                match call(&mut ClusterClient::new(channel)).await {
                    Ok(result) => return Ok(result),
                    Err(status) => last_error = format!("{}: {status}", name(member)),
                }
            }
            sleep(POLL).await;
        }
        bail!("the cluster did not change its members in {TIMEOUT:?}: {last_error}")
    }
}

fn initial_cluster(member: &Member) -> Vec<String> {
    let urls = member.peer_ur_ls.iter();
    urls.map(|url| format!("{}={url}", member.name)).collect()
}
