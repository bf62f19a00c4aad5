//! No long-lived pod can bootstrap a cluster.

use serde_json::{Value, json};
use taffrail_crds::ROLE;

use crate::expectations::members;
use crate::runner::{creating, creating_with};
use crate::session::{PLAIN, Session};
use crate::world::{Key, World, run};
use crate::{losses, restores};

const NEW: &str = "--initial-cluster-state=new";

fn bootstrapping_pods(world: &World) -> Vec<Value> {
    let can_bootstrap = |pod: &Value| pod["spec"]["containers"][0]["args"].to_string().contains(NEW);
    world.all("Pod").into_iter().filter(can_bootstrap).collect()
}

/// Gives the first pod the flags with which earlier releases left it running.
pub fn as_created_by_an_earlier_release(world: &World) {
    let uid = world.get("EtcdCluster", "main").expect("a cluster")["metadata"]["uid"].clone();
    world.state().api.edit(&Key::new("Pod", "default", "main-0"), |pod| {
        let args = pod["spec"]["containers"][0]["args"].as_array_mut().expect("flags");
        args.retain(|flag| flag != "--initial-cluster-state=existing");
        let token = format!("--initial-cluster-token={}", uid.as_str().expect("a UID"));
        args.extend([json!(NEW), json!(token)]);
    });
}

#[test]
#[ignore = "slow"]
fn pod_that_can_bootstrap_gets_no_clients_and_does_not_last() {
    run(async {
        for scenario in [
            creating(1),
            creating(3),
            restores::from_a_backup().await,
            restores::rolled_back().await,
            losses::quorum_by_hand().await,
        ] {
            let session = Session::begin(scenario.disturbed());
            for _ in 0..60 {
                session.ticks(1).await;
                for pod in bootstrapping_pods(&session) {
                    assert!(pod["metadata"]["labels"][ROLE].is_null(), "{}", scenario.name);
                }
            }
            assert_eq!((scenario.goal)(&session), Ok(()), "{}", scenario.name);
            assert!(bootstrapping_pods(&session).is_empty(), "{}", scenario.name);
        }
    });
}

#[test]
#[ignore = "slow"]
fn empty_disk_of_any_member_loses_no_write() {
    run(async {
        let healthy = Session::after(creating(3)).await;
        for claim in healthy.names("PersistentVolumeClaim") {
            let session = healthy.fork();
            session.empty_volume(&claim);
            session.minutes(7).await;
            assert_eq!(members(3)(&session), Ok(()), "{claim}\n{}", session.trace());
            assert_eq!((session.etcd_clusters(), session.violations()), (1, vec![]), "{claim}");
        }
    });
}

#[test]
fn pod_of_an_earlier_release_is_replaced_outside_of_the_maintenance_window() {
    run(async {
        for replicas in [1, 3] {
            let spec = format!("updates: {{window: {{schedule: '0 0 1 7 *'}}}}, {PLAIN}");
            let session = Session::after(creating_with(replicas, &spec)).await;
            as_created_by_an_earlier_release(&session);
            let session = session.upgrade_operator();
            session.minutes(1).await;
            assert!(bootstrapping_pods(&session).is_empty(), "{}", session.trace());
            assert_eq!(members(replicas)(&session), Ok(()));
            assert_eq!(session.pods_deleted(), 0, "the other restarts still wait");
            assert_eq!(session.violations(), [""; 0]);
        }
    });
}
