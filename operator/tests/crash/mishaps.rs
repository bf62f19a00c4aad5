//! Everyday mishaps at the beginning, in the middle and at the end of each scenario. None may cost data, or keep the
//! cluster from the state that it reaches without it.

use std::ops::Range;

use serde_json::{Value, json};
use taffrail_crds::MEMBER;

use crate::runner::production;
use crate::session::Session;
use crate::world::{Key, Scenario, Summary, World};

#[derive(Debug, Clone, Copy)]
enum Mishap {
    StoreFails,
    PodsRefused,
    Eviction,
    UnrelatedChange,
    /// Git applies the last three manifests in this order, and then the newest one, which is number 0.
    OldManifests([usize; 3]),
}

const MOMENTS: usize = 3;
const KINDS: [Mishap; 4] = [
    Mishap::StoreFails,
    Mishap::PodsRefused,
    Mishap::Eviction,
    Mishap::UnrelatedChange,
];
const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
/// Each kind at each moment, and each order of manifests at one of them.
pub const MISHAPS: usize = MOMENTS * KINDS.len() + ORDERS.len();

pub async fn with_mishaps(scenario: &Scenario, numbers: Range<usize>) {
    let (undisturbed, _, passes) = scenario.once(&production()).await;
    // Each new history is a loss of data, which only the scenario may ask for.
    let outcome = |world: &World| {
        let Summary {
            histories,
            voters,
            ready_pods,
            phases,
            ..
        } = Summary::of(world);
        (histories, voters, ready_pods, phases)
    };
    let expected = outcome(&undisturbed);
    for number in numbers {
        let mishap = *KINDS
            .get(number / MOMENTS)
            .unwrap_or(&Mishap::OldManifests(ORDERS[number % ORDERS.len()]));
        let moment = [1, passes / 2, passes][number % MOMENTS];
        let session = Session::begin(scenario.disturbed());
        // Some goals take the next step of their scenario.
        let tick = async || {
            session.ticks(1).await;
            drop((scenario.goal)(&session));
        };
        for pass in 0..passes + 6 {
            if pass == moment {
                mishap.happen(&session).await;
            }
            tick().await;
        }
        for _ in (0..scenario.passes_max).take_while(|_| outcome(&session) != expected) {
            tick().await;
        }
        let how = format!("{mishap:?} in pass {moment} of {passes}");
        scenario.check(&session, &how);
        assert_eq!(
            outcome(&session),
            expected,
            "{}, {how}\n{}",
            scenario.name,
            session.trace()
        );
    }
}

impl Mishap {
    async fn happen(self, session: &Session) {
        session.state().note(format!("test: {self:?}"));
        match self {
            Self::StoreFails => session.control(|rules| rules.store_fails_once = true),
            Self::PodsRefused => {
                session.control(|rules| rules.no_pods = true);
                session.ticks(6).await;
                session.control(|rules| rules.no_pods = false);
            }
            Self::Eviction => evict(session),
            Self::UnrelatedChange => {
                for name in session.names("EtcdCluster") {
                    session.change(
                        "EtcdCluster",
                        &name,
                        json!({"spec": {"repair": {"replaceAfterSeconds": 301}}}),
                    );
                }
            }
            Self::OldManifests(order) => {
                for age in order.into_iter().chain([0]) {
                    apply_manifest(session, age);
                    session.ticks(2).await;
                }
            }
        }
    }
}

/// Evicts all pods that are no members, and a member if the disruption budget would allow it.
fn evict(world: &World) {
    let (members, others): (Vec<Value>, _) = world
        .all("Pod")
        .into_iter()
        .partition(|pod| pod["metadata"]["labels"][MEMBER].is_string());
    let summary = Summary::of(world);
    let is_allowed = summary.ready_pods >= summary.voters
        && members.iter().all(|pod| pod["metadata"]["deletionTimestamp"].is_null());
    let evicted = others.iter().chain(members.first().filter(|_| is_allowed));
    // Nobody would create a pod without an owner again.
    for pod in evicted.filter(|pod| pod["metadata"]["ownerReferences"].is_array()) {
        world.delete("Pod", pod["metadata"]["name"].as_str().expect("a name"));
    }
}

fn apply_manifest(world: &World, age: usize) {
    let mut state = world.state();
    let name = state
        .manifests
        .last()
        .map(|last| last["metadata"]["name"].clone())
        .unwrap_or_default();
    let versions = state
        .manifests
        .iter()
        .rev()
        .filter(|one| one["metadata"]["name"] == name);
    let Some(manifest) = versions.take(age + 1).last().cloned() else {
        return;
    };
    let key = Key::new("EtcdCluster", "default", name.as_str().expect("a name"));
    if state.api.objects.contains_key(&key) {
        state.api.edit(&key, |cluster| {
            let generation = cluster["metadata"]["generation"].as_i64().unwrap_or(1);
            cluster["metadata"]["generation"] = json!(generation + i64::from(cluster["spec"] != manifest["spec"]));
            cluster["metadata"]["annotations"] = json!(
                manifest["metadata"]["annotations"]
                    .as_object()
                    .cloned()
                    .unwrap_or_default()
            );
            cluster["spec"] = manifest["spec"].clone();
        });
    }
}
