//! The benchmark's imitation of kube-apiserver is repeatable, and notices responses that contradict its writes.

use taffrail_e2e::apiserver::{Datastore, List, Workload};
use taffrail_e2e::program;
use taffrail_e2e::requests::{delete_range, put};

async fn prepare(members: usize, seed: u64) -> (Datastore, Workload) {
    let datastore = Datastore::start(program::taffrail(), members, &[]).await;
    let workload = Workload::prepare(&datastore, seed, 40, false).await;
    (datastore, workload.expect("the objects are stored"))
}

#[tokio::test]
#[ignore = "slow"]
async fn the_seed_alone_determines_the_writes() {
    let mut written = Vec::new();
    for (members, seed, per_second) in [(1, 1, 1000), (3, 1, 0), (1, 2, 0)] {
        let (_datastore, mut workload) = prepare(members, seed).await;
        for (turn, list) in List::ALL.into_iter().enumerate() {
            workload.run_round(40, per_second).await.unwrap();
            workload.list(list, turn).await.unwrap();
        }
        written.push((workload.writes.value_bytes, workload.stored_bytes()));
    }
    assert_eq!(written[0], written[1]);
    assert_ne!(written[0], written[2]);
}

#[tokio::test]
async fn an_unexpected_pod_fails_lists_and_watches() {
    let (datastore, mut workload) = prepare(1, 1).await;
    datastore.members[0]
        .put(put("/registry/pods/namespace-00/other", "pod"))
        .await;
    for list in List::ALL {
        let error = workload.list(list, 0).await.unwrap_err();
        assert!(error.to_string().contains("instead of"), "{list:?}: {error:#}");
    }
    let error = workload.run_round(40, 0).await.unwrap_err();
    assert!(error.to_string().contains("the watch of /registry/pods"), "{error:#}");
}

#[tokio::test]
async fn a_lost_object_fails_its_next_update() {
    let (datastore, mut workload) = prepare(1, 1).await;
    datastore.members[0]
        .delete(delete_range("/registry/leases/", "/registry/leases0"))
        .await;
    let error = workload.run_round(40, 0).await.unwrap_err();
    assert!(format!("{error:#}").contains("the compare"), "{error:#}");
}
