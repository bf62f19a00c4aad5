//! The operator, which is killed at some of its writes, and its client of the simulated members.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use taffrail_e2e::random::Random;
use taffrail_etcd_client::{Alarm, Etcd, EtcdResult, EtcdSession, MemberClient, MemberFacts, MemberList};
use taffrail_operator::cluster::reconcile;
use taffrail_simulation::network::Network;
use tokio::time::Instant;

use crate::world::{CrashPoint, FaultInjector, OperatorInstance, World, invariants, operator};

/// How often all objects are reconciled.
const PASS_INTERVAL: Duration = Duration::from_secs(2);
const PATIENCE: Duration = Duration::from_secs(20 * 60);
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// An instance is killed after at most this many writes.
const WRITES_MAX: u64 = 40;

pub struct Operator {
    world: World,
    network: Network,
    random: Random,
    instance: OperatorInstance,
}

impl Operator {
    pub fn new(world: &World, network: &Network, mut random: Random) -> Self {
        Self {
            instance: start(world, network, &mut random),
            world: world.clone(),
            network: network.clone(),
            random,
        }
    }

    /// Reconciles until the goal is reached.
    pub async fn work_until(&mut self, is_reached: impl Fn(&World) -> bool) -> Result<()> {
        let deadline = Instant::now() + PATIENCE;
        while !is_reached(&self.world) {
            ensure!(Instant::now() < deadline, "this state is not reached");
            self.pass().await;
        }
        Ok(())
    }

    /// Reconciles all objects once. An operator that was killed is replaced.
    pub async fn pass(&mut self) {
        if !self.instance.pass(&self.world).await {
            self.instance = start(&self.world, &self.network, &mut self.random);
        }
        tokio::time::sleep(PASS_INTERVAL).await;
    }
}

/// Starts an operator that will be killed at one of its writes.
fn start(world: &World, network: &Network, random: &mut Random) -> OperatorInstance {
    let write = random.below(WRITES_MAX) as usize;
    let point = *random.pick(&[CrashPoint::Before, CrashPoint::After]);
    let fault_injector = Arc::new(FaultInjector::crashing_at("operator", write, point));
    let network = network.clone();
    let etcd = RealEtcd {
        client: MemberClient::connected_by(CALL_TIMEOUT, move |dial| Box::pin(network.clone().connect_client(dial))),
        world: world.clone(),
        fault_injector: fault_injector.clone(),
    };
    OperatorInstance::with_etcd(world, fault_injector, Arc::new(etcd), &operator(reconcile))
}

/// The operator's own client, whose changes are checked and interrupted like those in the API server.
struct RealEtcd {
    client: MemberClient,
    world: World,
    fault_injector: Arc<FaultInjector>,
}

impl RealEtcd {
    /// Makes a change. The operator may be killed before it, or before it learns of the result.
    async fn change<T>(
        &self,
        session: &EtcdSession,
        what: String,
        change: impl Future<Output = EtcdResult<T>>,
    ) -> EtcdResult<T> {
        self.fault_injector.call(&self.world, &what, true, |_| ()).await;
        let answer = change.await;
        let list = self.client.member_list(session).await;
        let answered = format!("{what} is answered");
        let check = |state: &mut crate::world::State| {
            if let (Ok(_), Ok(list)) = (&answer, &list) {
                state.report_members(list);
                invariants::roster_changed(state, state.histories.len() - 1, &what);
            }
        };
        self.fault_injector.call(&self.world, &answered, true, check).await;
        answer
    }
}

#[async_trait]
impl Etcd for RealEtcd {
    async fn facts(&self, session: &EtcdSession) -> EtcdResult<MemberFacts> {
        self.client.facts(session).await
    }

    async fn member_list(&self, session: &EtcdSession) -> EtcdResult<MemberList> {
        let list = self.client.member_list(session).await?;
        let mut state = self.world.state();
        state.report_members(&list);
        state.memory.changes_unseen = 0;
        Ok(list)
    }

    async fn add_learner(&self, session: &EtcdSession, peer_url: &str) -> EtcdResult<u64> {
        let add = self.client.add_learner(session, peer_url);
        self.change(session, format!("added {peer_url}"), add).await
    }

    async fn promote(&self, session: &EtcdSession, member_id: u64) -> EtcdResult<()> {
        let promote = self.client.promote(session, member_id);
        self.change(session, format!("promoted {member_id:x}"), promote).await
    }

    async fn remove(&self, session: &EtcdSession, member_id: u64) -> EtcdResult<()> {
        let remove = self.client.remove(session, member_id);
        self.change(session, format!("removed {member_id:x}"), remove).await
    }

    async fn move_leader(&self, session: &EtcdSession, to_member_id: u64) -> EtcdResult<()> {
        self.client.move_leader(session, to_member_id).await
    }

    async fn alarms(&self, session: &EtcdSession) -> EtcdResult<Vec<Alarm>> {
        self.client.alarms(session).await
    }

    /// The real client reads it by HTTP, which simulated members do not serve.
    async fn cluster_version(&self, session: &EtcdSession) -> EtcdResult<String> {
        Ok(self.client.facts(session).await?.storage_version)
    }

    async fn auth_enabled(&self, session: &EtcdSession) -> EtcdResult<bool> {
        self.client.auth_enabled(session).await
    }

    async fn set_root(&self, session: &EtcdSession, password: &str) -> EtcdResult<()> {
        self.client.set_root(session, password).await
    }

    async fn enable_auth(&self, session: &EtcdSession) -> EtcdResult<()> {
        self.client.enable_auth(session).await
    }

    async fn disable_auth(&self, session: &EtcdSession) -> EtcdResult<()> {
        self.client.disable_auth(session).await
    }

    async fn authenticates(&self, session: &EtcdSession, name: &str, password: &str) -> EtcdResult<bool> {
        self.client.authenticates(session, name, password).await
    }

    async fn user(&self, session: &EtcdSession, name: &str) -> EtcdResult<Option<std::collections::BTreeSet<String>>> {
        self.client.user(session, name).await
    }
}
