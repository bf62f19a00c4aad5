//! Chooses the operations of the workload. They depend on the options alone, not on responses or timing.

use bytes::Bytes;

use crate::random::Random;

const NAMESPACES: u64 = 100;
/// Leases whose events exist at the same time.
const LEASES: u64 = 10;
/// Values are slices of one buffer, which is much larger than the window of LZ4.
const POOL_BYTES: usize = 8 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Resource {
    Pod,
    Node,
    NodeLease,
    ConfigMap,
    Event,
}

impl Resource {
    pub const ALL: [Self; 5] = [Self::Pod, Self::Node, Self::NodeLease, Self::ConfigMap, Self::Event];

    pub fn directory(self) -> &'static str {
        match self {
            Self::Pod => "/registry/pods",
            Self::Node => "/registry/minions",
            Self::NodeLease => "/registry/leases/kube-node-lease",
            Self::ConfigMap => "/registry/configmaps",
            Self::Event => "/registry/events",
        }
    }

    pub fn namespace(self, number: u64) -> String {
        format!("{}/namespace-{:02}", self.directory(), number % NAMESPACES)
    }

    /// Names are scattered, so that objects are not created in key order.
    fn key(self, number: u64) -> String {
        let name = Random::new(number).next_u64();
        match self {
            Self::Node | Self::NodeLease => format!("{}/node-{name:016x}", self.directory()),
            _ => format!("{}/workload-{name:016x}", self.namespace(number)),
        }
    }

    /// An object keeps its size. Small sizes are more common: the mean is a third of the way to the largest.
    fn value_bytes(self, number: u64) -> usize {
        let (least, most) = match self {
            Self::Pod => (2_000, 20_000),
            Self::Node => (8_000, 14_000),
            Self::NodeLease => (450, 550),
            Self::ConfigMap => (500, 17_000),
            Self::Event => (500, 1_100),
        };
        (least + (most - least) * Random::new(number).below(1000).pow(2) / 1_000_000) as usize
    }
}

#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    Put { value: Bytes, lease: i64 },
    Delete,
    Get,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    Request(Resource, String, Action),
    Grant(i64),
    /// A lease and its keys.
    Revoke(i64, Vec<String>),
}

pub struct Plan {
    random: Random,
    pool: Bytes,
    /// Oldest first.
    pods: Vec<u64>,
    next_pod: u64,
    nodes: u64,
    config_maps: u64,
    events_per_lease: u64,
    next_event: u64,
}

impl Plan {
    /// Returns the plan, and the steps that store its initial objects.
    pub fn new(seed: u64, pods: u64, incompressible: bool) -> (Self, Vec<Step>) {
        let mut random = Random::new(seed);
        let copies = if incompressible { 1 } else { 2 };
        let mut pool = Vec::with_capacity(POOL_BYTES);
        while pool.len() < POOL_BYTES {
            pool.extend(random.bytes(64).repeat(copies));
        }
        let mut plan = Self {
            random,
            pool: pool.into(),
            pods: (0..pods).collect(),
            next_pod: pods,
            nodes: (pods / 40).max(1),
            config_maps: (pods / 10).max(1),
            events_per_lease: (pods / 40).clamp(1, 1000),
            next_event: 0,
        };
        let mut steps = Vec::new();
        for (resource, count) in [
            (Resource::Node, plan.nodes),
            (Resource::NodeLease, plan.nodes),
            (Resource::ConfigMap, plan.config_maps),
            (Resource::Pod, pods),
        ] {
            steps.extend((0..count).map(|number| plan.put(resource, number, 0)));
        }
        steps.extend((0..LEASES * plan.events_per_lease).flat_map(|_| plan.create_event()));
        (plan, steps)
    }

    /// Returns one request, preceded by the changes of leases that it needs.
    pub fn next_operation(&mut self) -> Vec<Step> {
        if self.pods.is_empty() {
            return vec![self.create_pod()];
        }
        let pods = self.pods.len() as u64;
        let any = self.random.below(pods) as usize;
        let young = (pods - 1 - self.random.below(pods / 40)) as usize;
        let node = self.random.below(self.nodes);
        let config_map = self.random.below(self.config_maps);
        let on_pod = |number, action| Step::Request(Resource::Pod, Resource::Pod.key(number), action);
        vec![match self.random.below(100) {
            0..20 => self.put(Resource::Pod, self.pods[young], 0),
            20..40 => self.put(Resource::Pod, self.pods[any], 0),
            40..45 => self.create_pod(),
            45..50 => on_pod(self.pods.remove(any), Action::Delete),
            50..70 => self.put(Resource::NodeLease, node, 0),
            70..73 => self.put(Resource::Node, node, 0),
            73..75 => self.put(Resource::ConfigMap, config_map, 0),
            75..88 => return self.create_event(),
            _ => on_pod(self.pods[any], Action::Get),
        }]
    }

    fn create_pod(&mut self) -> Step {
        let number = self.next_pod;
        self.next_pod += 1;
        self.pods.push(number);
        self.put(Resource::Pod, number, 0)
    }

    fn create_event(&mut self) -> Vec<Step> {
        let (number, per_lease) = (self.next_event, self.events_per_lease);
        self.next_event += 1;
        let lease = number / per_lease + 1;
        let mut steps = Vec::new();
        if number.is_multiple_of(per_lease) {
            steps.push(Step::Grant(lease as i64));
            if lease > LEASES {
                let oldest = lease - LEASES;
                let keys = ((oldest - 1) * per_lease..oldest * per_lease).map(|event| Resource::Event.key(event));
                steps.push(Step::Revoke(oldest as i64, keys.collect()));
            }
        }
        steps.push(self.put(Resource::Event, number, lease as i64));
        steps
    }

    fn put(&mut self, resource: Resource, number: u64, lease: i64) -> Step {
        let bytes = resource.value_bytes(number);
        let start = self.random.below((POOL_BYTES - bytes) as u64) as usize;
        let value = self.pool.slice(start..start + bytes);
        Step::Request(resource, resource.key(number), Action::Put { value, lease })
    }
}
