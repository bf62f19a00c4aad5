//! Builds the start states with the real operator, each of them once.

use std::cell::RefCell;
use std::collections::BTreeMap;

use serde_json::json;

use crate::case::{BACKUPS, BROKEN, Start};
use crate::oracles::is_ready;
use crate::simulation::production;
use crate::world::{FaultInjector, OperatorInstance, World};

const API_VERSION: &str = "etcd.taffrail.dev/v1alpha1";

thread_local! {
    static BUILT: RefCell<BTreeMap<Start, World>> = RefCell::default();
}

/// Returns a world of its own with the cluster `main`. It runs on the three nodes of the pool `old`. The three nodes of
/// the pool `new` are empty.
pub async fn world(start: Start) -> World {
    if !BUILT.with_borrow(|built| built.contains_key(&start)) {
        let world = build(start).await;
        BUILT.with_borrow_mut(|built| built.insert(start, world));
    }
    BUILT.with_borrow(|built| built[&start].fork())
}

async fn build(start: Start) -> World {
    let world = World::new();
    world.control(|controls| {
        controls.only_what_is_granted = true;
        controls.crashing_images = ["taffrail:broken".into(), "etcd:broken".into()].into();
        controls.unpullable_images = ["broken-pull".into()].into();
        controls.unknown_flags = [BROKEN.into()].into();
        controls.missing_priority_classes = [BROKEN.into()].into();
    });
    world.secret("root", &[("password", "secret")]);
    world.create(
        "{kind: PersistentVolumeClaim, metadata: {name: shelf}, spec: {resources: {requests: {storage: 1Gi}}}}",
    );
    let create = |kind: &str, name: &str, spec| {
        let object = json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec});
        world.create(&object.to_string());
    };
    let tls = json!({"mode": if start.tls { "Operator" } else { "Disabled" }});
    let spec = json!({
        "replicas": start.replicas,
        "image": start.image(taffrail_crds::DEFAULT_ETCD_VERSION),
        "tls": {"client": tls, "peer": tls},
        "podTemplate": {"priorityClassName": "high"},
    });
    create("EtcdCluster", "main", spec);
    run_until(&world, || is_ready(&world.state())).await;
    for backup in BACKUPS {
        let spec = json!({"clusterRef": {"name": "main"}, "target": {"volume": {"claimName": "shelf"}}});
        create("EtcdBackup", backup, spec);
        run_until(&world, || {
            world.get("EtcdBackup", backup).unwrap_or_default()["status"]["phase"] == "Succeeded"
        })
        .await;
    }
    // Kubernetes deletes finished Jobs after a while.
    for job in world.all("Job") {
        world.delete("Job", crate::world::text(&job, "/metadata/name"));
    }
    world.tick();
    for number in 1..=3 {
        world.label_node(&format!("node-{number}"), &[("pool", "old")]);
        world.add_node(&format!("node-{}", number + 3), &[("pool", "new")]);
    }
    world.state().trace.clear();
    world
}

async fn run_until(world: &World, is_done: impl Fn() -> bool) {
    let operator = OperatorInstance::begin(world, FaultInjector::without_crash("operator"), &production());
    while !is_done() {
        assert!(
            world.state().ticks < 200,
            "the start state is not reached\n{}",
            world.trace()
        );
        operator.pass(world).await;
        world.tick();
    }
}
