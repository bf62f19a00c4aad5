//! Runs a real member for each pod of a member, on a disk for each volume claim.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use futures::future::{BoxFuture, join_all};
use taffrail_consensus::{NodeSettings, Peer, PeerIdentity, discover};
use taffrail_e2e::random::Random;
use taffrail_etcd_client::{Endpoint, Etcd, EtcdResult, EtcdSession, MemberClient};
use taffrail_member::{cluster_id, member_id};
use taffrail_simulation::cluster::{Cluster, ClusterSettings, Exit};
use taffrail_simulation::machine::{self, WORLD};
use taffrail_simulation::network::{CLIENTS, HostDialer, HostId, Network};
use tonic::transport::{Channel, Endpoint as Dial};

use crate::world::{Process, State, World};

/// The time that [`World::tick`] simulates.
const TICK: Duration = Duration::from_secs(5);
/// A member crashes in one of this many ticks.
const CRASH_ONE_IN: u64 = 12;
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const KEEPALIVE: Duration = Duration::from_secs(5);

pub struct Members {
    world: World,
    cluster: Cluster,
    client: MemberClient,
    random: Random,
    /// By the UID of the volume claim.
    hosts: BTreeMap<String, HostId>,
    /// The UIDs of the pods whose members run.
    pods: BTreeMap<HostId, String>,
}

impl Members {
    pub fn new(world: &World, network: &Network, random: Random) -> Result<Self> {
        world.state().ready_outside = Some(BTreeSet::new());
        let heartbeat_interval = Duration::from_secs(1);
        let settings = ClusterSettings {
            members: 0,
            node: NodeSettings {
                heartbeat_interval,
                election_timeout: 5 * heartbeat_interval,
                // Small, so that new members need the whole state.
                snapshot_count_entries: 100,
                snapshot_catchup_entries: 50,
                ..NodeSettings::default()
            },
            ..ClusterSettings::default()
        };
        let dialled = network.clone();
        Ok(Self {
            world: world.clone(),
            cluster: Cluster::new(settings, network.clone())?,
            client: MemberClient::connected_by(PROBE_TIMEOUT, move |dial| {
                Box::pin(dialled.clone().connect_client(dial))
            }),
            random,
            hosts: BTreeMap::new(),
            pods: BTreeMap::new(),
        })
    }

    /// Lets time pass in Kubernetes, and starts and stops members as its kubelets decide.
    pub async fn run(mut self) -> Result<Infallible> {
        let mut ticks = tokio::time::interval(TICK);
        loop {
            ticks.tick().await;
            self.world.tick();
            self.crash_now_and_then();
            let processes = self.world.state().processes.clone();
            self.stop(&processes).await;
            for (pod, process) in &processes {
                if !self.pods.values().any(|running| running == pod) {
                    self.start(pod, process).await?;
                }
            }
            self.report_exits();
            self.probe().await;
        }
    }

    /// Sometimes kills a member or cuts the power of its node. Its kubelet starts it again.
    fn crash_now_and_then(&mut self) {
        let number = self.random.below(CRASH_ONE_IN * self.pods.len() as u64) as usize;
        let Some((&host, _)) = self.pods.iter().nth(number) else {
            return;
        };
        // A debug assertion of fjall fails where the store would otherwise repair its journal after a power cut.
        let power_cut = self.random.percent(50) && !cfg!(debug_assertions);
        self.cluster.kill(host, power_cut);
        let pod = self.pods.remove(&host).unwrap_or_default();
        end(&mut self.world.state(), &pod, "it crashes");
    }

    /// Stops the members whose pods are gone. Some do not stop in time, so that the kubelet kills them.
    async fn stop(&mut self, processes: &BTreeMap<String, Process>) {
        let (staying, gone) = std::mem::take(&mut self.pods)
            .into_iter()
            .partition(|(_, pod)| processes.contains_key(pod));
        self.pods = staying;
        for host in BTreeMap::into_keys(gone) {
            if self.random.percent(50) {
                self.cluster.kill(host, false);
            } else {
                self.cluster.stop(host).await;
            }
        }
    }

    async fn start(&mut self, pod: &str, process: &Process) -> Result<()> {
        let host = match self.hosts.get(&process.disk) {
            Some(host) => *host,
            None => match self.identify(process).await {
                Ok((identity, initial_members)) => self.cluster.add_member(identity, initial_members)?,
                Err(error) => {
                    end(&mut self.world.state(), pod, &format!("{error:#}"));
                    return Ok(());
                }
            },
        };
        self.hosts.insert(process.disk.clone(), host);
        let peer_url = own_peer_url(process);
        let name = peer_url
            .trim_start_matches("http://")
            .split(':')
            .next()
            .unwrap_or_default();
        self.cluster
            .network
            .set_names(host, [name.to_owned(), process.ip.clone()]);
        self.cluster.start(host)?;
        self.pods.insert(host, pod.to_owned());
        Ok(())
    }

    /// Determines the identity of a member without data as its program does: from its flags if it bootstraps a cluster,
    /// and otherwise from what a running member reports.
    async fn identify(&self, process: &Process) -> Result<(PeerIdentity, Option<BTreeMap<u64, Peer>>)> {
        let (url, flags) = (own_peer_url(process), &process.flags);
        let peer_urls = vec![url.clone()];
        let incarnation = machine::random();
        if flags.get("initial-cluster-state") == Some("new") {
            let member_id = member_id(&peer_urls, flags.get("initial-cluster-token").unwrap_or_default());
            let identity = PeerIdentity {
                cluster_id: cluster_id([member_id].into_iter()),
                member_id,
                incarnation,
            };
            let learner = false;
            return Ok((identity, Some([(member_id, Peer { peer_urls, learner })].into())));
        }
        let dialer = Arc::new(HostDialer {
            network: self.cluster.network.clone(),
            host: CLIENTS,
            process: WORLD,
        });
        for (_, other) in flags.initial_cluster().iter().filter(|(_, other)| *other != url) {
            let Ok(cluster) = discover(dialer.clone(), other).await else {
                continue;
            };
            let own = cluster.members.iter().find(|member| member.peer_urls == peer_urls);
            let identity = PeerIdentity {
                cluster_id: cluster.cluster_id,
                member_id: own.context("unmatched member while checking PeerURLs")?.id,
                incarnation,
            };
            return Ok((identity, None));
        }
        bail!("no member of --initial-cluster responds")
    }

    /// Ends the containers of members that have ended by themselves. Only removed ones may do that.
    fn report_exits(&mut self) {
        for (host, exit) in self.cluster.take_ended() {
            let mut state = self.world.state();
            let is_removed = matches!(exit, Exit::Removed | Exit::RemovedBeforeStart);
            if !is_removed {
                state.violated(format!("m{host} has ended: {exit:?}, {:?}", machine::take_panics()));
            }
            let Some(pod) = self.pods.remove(&host) else { continue };
            let disk = state.processes.get(&pod).map(|process| process.disk.clone());
            if let Some(data) = disk.and_then(|disk| state.disks.get_mut(&disk)?.data.as_mut()) {
                data.removed |= is_removed;
            }
            end(&mut state, &pod, &format!("{exit:?}"));
        }
    }

    /// Probes all members, and reports to Kubernetes which ones are ready.
    async fn probe(&self) {
        let processes = self.world.state().processes.clone();
        let probes = processes
            .values()
            .map(|process| leader_if_ready(&self.client, &process.ip));
        let leaders = join_all(probes).await;
        let ready = processes.keys().zip(&leaders).filter(|(_, leader)| leader.is_ok());
        let mut state = self.world.state();
        state.ready_outside = Some(ready.map(|(pod, _)| pod.clone()).collect());
        if let Some(history) = state.histories.last_mut() {
            history.leader = leaders.into_iter().flatten().find(|leader| *leader != 0);
        }
    }
}

/// Ends the container of a pod. Its kubelet will start it again.
fn end(state: &mut State, pod: &str, why: &str) {
    if let Some(process) = state.processes.remove(pod) {
        state.note(format!("etcd: {} exits: {why}", process.pod.name));
    }
}

fn own_peer_url(process: &Process) -> String {
    process
        .flags
        .get("initial-advertise-peer-urls")
        .unwrap_or_default()
        .to_owned()
}

/// Returns the leader if the member votes and answers a linearizable read, which `/readyz` requires.
async fn leader_if_ready(client: &MemberClient, ip: &str) -> EtcdResult<u64> {
    let session = EtcdSession::from([Endpoint::plain(format!("http://{ip}:2379"))]);
    client.member_list(&session).await?;
    Ok(client.facts(&session).await?.leader_id)
}

/// Connects a client to one of the ready members, as their Service does. Each slot prefers another one.
pub fn connect_to_ready_member(world: &World, network: &Network, slot: usize) -> BoxFuture<'static, Result<Channel>> {
    let state = world.state();
    let ready = state.ready_outside.iter().flatten();
    let ips: Vec<String> = ready
        .filter_map(|pod| Some(state.processes.get(pod)?.ip.clone()))
        .collect();
    let network = network.clone();
    Box::pin(async move {
        let ip = ips.get(slot % ips.len().max(1)).context("no member is ready")?;
        // A node without power does not even close connections.
        let dial = Dial::from_shared(format!("http://{ip}:2379"))?
            .http2_keep_alive_interval(KEEPALIVE)
            .keep_alive_timeout(KEEPALIVE)
            .keep_alive_while_idle(true);
        let connecting = network.connect_client(dial);
        let connected = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await;
        Ok(connected.context("no connection in time")??)
    })
}
