//! A seeded imitation of the requests of two kube-apiservers, for the benchmark and the PGO training.
//!
//! Requests for the same key are sent in the order of the plan, each after the response to the previous one. So the
//! result of each request is known, and a run fails if a compare, get, list, count or watch disagrees with it.

mod list;
mod object;
mod plan;
mod servers;
mod watcher;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use anyhow::{Context, Result};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::Client;
use crate::requests::{compact, grant};
pub use list::List;
use object::Version;
use plan::{Action, Plan, Resource, Step};
pub use servers::Datastore;
use watcher::{Changes, Watcher};

const API_SERVERS: usize = 2;
const PENDING_REQUESTS_MAX: usize = 64;
const OPERATIONS_PER_PROGRESS: u64 = 150;
/// Leases end when the plan revokes them.
const LEASE_TTL_SECONDS: i64 = 7 * 24 * 3600;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// The writes since the initial objects were stored.
#[derive(Default)]
pub struct Writes {
    /// From sending each request to its response.
    pub latencies: Vec<Duration>,
    pub value_bytes: usize,
    /// For each resource.
    changes: [Changes; Resource::ALL.len()],
}

pub struct Workload {
    pub writes: Writes,
    plan: Plan,
    /// A connection from each API server to each member. Requests use them in turns.
    clients: Vec<Client>,
    turn: usize,
    watchers: Vec<Watcher>,
    stored: BTreeMap<String, Version>,
    in_flight: JoinSet<Result<Completed>>,
    /// The keys with a request in flight, and the actions that wait for its response.
    waiting: BTreeMap<String, VecDeque<Action>>,
    /// Requests that are in flight or waiting.
    pending: usize,
}

struct Completed {
    resource: Resource,
    key: String,
    before: Version,
    after: Version,
    latency: Duration,
}

impl Workload {
    /// Stores `pods` pods and other objects in proportion, and starts the watches.
    pub async fn prepare(datastore: &Datastore, seed: u64, pods: u64, incompressible: bool) -> Result<Self> {
        let (plan, steps) = Plan::new(seed, pods, incompressible);
        let mut workload = Self {
            writes: Writes::default(),
            plan,
            clients: (0..API_SERVERS).flat_map(|_| datastore.connect()).collect(),
            turn: 0,
            watchers: Vec::new(),
            stored: BTreeMap::new(),
            in_flight: JoinSet::new(),
            waiting: BTreeMap::new(),
            pending: 0,
        };
        workload.submit(steps).await?;
        workload.drain_to(0).await?;
        workload.writes = Writes::default();
        let revision = workload.client(0).revision().await;
        for resource in Resource::ALL
            .into_iter()
            .filter(|resource| *resource != Resource::Event)
        {
            for _ in 0..API_SERVERS {
                let watcher = Watcher::start(workload.client(workload.watchers.len()), resource, revision).await;
                workload.watchers.push(watcher);
            }
        }
        Ok(workload)
    }

    /// Returns the size of all current values.
    pub fn stored_bytes(&self) -> usize {
        self.stored.values().map(|version| version.value.len()).sum()
    }

    /// Sends operations, as fast as possible if `per_second` is 0. Then checks the watches and the counts, and compacts
    /// the history before this round.
    pub async fn run_round(&mut self, operations: u64, per_second: u64) -> Result<()> {
        let revision = self.client(0).revision().await;
        let start = Instant::now();
        for number in 0..operations {
            if let Some(micros) = (number * 1_000_000).checked_div(per_second) {
                self.receive_until(start + Duration::from_micros(micros)).await?;
            }
            let steps = self.plan.next_operation();
            self.submit(steps).await?;
            if number.is_multiple_of(OPERATIONS_PER_PROGRESS) {
                self.watchers[(number / OPERATIONS_PER_PROGRESS) as usize % self.watchers.len()].request_progress();
            }
        }
        self.drain_to(0).await?;
        for watcher in &mut self.watchers {
            watcher.verify(self.writes.changes[watcher.resource as usize]).await?;
        }
        for (turn, resource) in Resource::ALL.into_iter().enumerate() {
            self.count(resource, turn).await?;
        }
        self.client(0).kv().compact(compact(revision)).await?;
        Ok(())
    }

    fn client(&self, turn: usize) -> &Client {
        &self.clients[turn % self.clients.len()]
    }

    async fn submit(&mut self, steps: Vec<Step>) -> Result<()> {
        for step in steps {
            match step {
                Step::Request(resource, key, action) => {
                    self.drain_to(PENDING_REQUESTS_MAX - 1).await?;
                    self.pending += 1;
                    if let Some(waiting) = self.waiting.get_mut(&key) {
                        waiting.push_back(action);
                    } else {
                        self.waiting.insert(key.clone(), VecDeque::new());
                        self.send(resource, key, action);
                    }
                }
                Step::Grant(lease) => _ = self.client(0).grant(grant(LEASE_TTL_SECONDS, lease)).await,
                Step::Revoke(lease, keys) => {
                    for key in keys {
                        if self.waiting.contains_key(&key) {
                            self.drain_to(0).await?;
                        }
                        self.stored.remove(&key);
                    }
                    self.client(0).revoke(lease).await;
                }
            }
        }
        Ok(())
    }

    fn send(&mut self, resource: Resource, key: String, action: Action) {
        self.turn += 1;
        let client = self.client(self.turn).clone();
        let before = self.stored.get(&key).cloned().unwrap_or_default();
        self.in_flight.spawn(async move {
            let start = Instant::now();
            let after = tokio::time::timeout(REQUEST_TIMEOUT, object::send(&client, &key, action, &before))
                .await
                .with_context(|| format!("the request for {key} got no response"))?
                .with_context(|| format!("the request for {key} failed"))?;
            let latency = start.elapsed();
            Ok(Completed {
                resource,
                key,
                before,
                after,
                latency,
            })
        });
    }

    async fn receive_until(&mut self, due: Instant) -> Result<()> {
        while Instant::now() < due {
            tokio::select! {
                Some(completed) = self.in_flight.join_next() => self.record(completed??),
                () = tokio::time::sleep_until(due) => {}
            }
        }
        Ok(())
    }

    /// Waits until at most this many requests are pending.
    async fn drain_to(&mut self, pending: usize) -> Result<()> {
        while self.pending > pending
            && let Some(completed) = self.in_flight.join_next().await
        {
            self.record(completed??);
        }
        Ok(())
    }

    fn record(&mut self, completed: Completed) {
        let Completed {
            resource,
            key,
            before,
            after,
            latency,
        } = completed;
        self.pending -= 1;
        if after != before {
            self.writes.latencies.push(latency);
            self.writes.value_bytes += after.value.len();
            self.writes.changes[resource as usize].add(key.as_bytes(), &before, &after);
            if after.value.is_empty() {
                self.stored.remove(&key);
            } else {
                self.stored.insert(key.clone(), after);
            }
        }
        match self.waiting.get_mut(&key).and_then(VecDeque::pop_front) {
            Some(action) => self.send(resource, key, action),
            None => _ = self.waiting.remove(&key),
        }
    }
}

/// Returns the range of the keys in a directory.
fn bounds(directory: &str) -> (String, String) {
    (format!("{directory}/"), format!("{directory}0"))
}
