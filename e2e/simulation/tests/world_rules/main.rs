//! Tests the simulation itself: it must follow the rules of Kubernetes and etcd for its results to mean anything.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod start_model;

use std::sync::Arc;

use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::Api;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::runtime::controller::Action;
use serde_json::{Value, json};
use taffrail_crds::EtcdCluster;
use taffrail_etcd_client::{Endpoint, Etcd, EtcdError};
use taffrail_operator::state::context::Context;
use taffrail_world as world;
use world::{FakeEtcd, FaultInjector, Key, Scenario, World, operator, run, with_all_crashes};

fn client(world: &World) -> kube::Client {
    world::api::client(world, &Arc::new(FaultInjector::without_crash("test")))
}

fn etcd(world: &World) -> FakeEtcd {
    FakeEtcd {
        world: world.clone(),
        fault_injector: Arc::new(FaultInjector::without_crash("test")),
    }
}

fn code(error: kube::Error) -> u16 {
    match error {
        kube::Error::Api(status) => status.code,
        other => panic!("{other}"),
    }
}

const CLUSTER: &str = "{apiVersion: etcd.taffrail.dev/v1alpha1, kind: EtcdCluster, metadata: {name: main}, spec: {}}";

#[test]
fn defaults_are_set_and_only_spec_changes_increment_the_generation() {
    run(async {
        let world = World::new();
        let made = world.create(CLUSTER);
        assert_eq!(
            (&made["spec"]["replicas"], &made["spec"]["storage"]["size"]),
            (&json!(3), &json!("8Gi"))
        );
        let api: Api<EtcdCluster> = Api::default_namespaced(client(&world));
        let manager = PatchParams::apply("operator").force();
        let status = |phase: &str| {
            Patch::Apply(
                json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
                                "spec": {"replicas": 9}, "status": {"phase": phase, "replicas": 1}}),
            )
        };
        let patched = api.patch_status("main", &manager, &status("Running")).await.unwrap();
        assert_eq!((patched.spec.replicas, patched.metadata.generation), (3, Some(1)));
        let again = api.patch_status("main", &manager, &status("Running")).await.unwrap();
        assert_eq!(again.metadata.resource_version, patched.metadata.resource_version);
        world.change(
            "EtcdCluster",
            "main",
            json!({"spec": {"replicas": 5}, "status": {"phase": "Invalid"}}),
        );
        let scaled = api.get("main").await.unwrap();
        assert_eq!(
            (scaled.metadata.generation, scaled.status.unwrap().phase),
            (Some(2), Some("Running".into()))
        );
    });
}

#[test]
fn writes_and_deletions_respect_preconditions() {
    run(async {
        let api: Api<ConfigMap> = Api::default_namespaced(client(&World::new()));
        let named: ConfigMap =
            serde_json::from_value(json!({"metadata": {"name": "a", "labels": {"x": "1"}}})).unwrap();
        let made = api.create(&PostParams::default(), &named).await.unwrap();
        assert_eq!(code(api.create(&PostParams::default(), &named).await.unwrap_err()), 409);
        let changed = ConfigMap {
            data: Some([("k".into(), "v".into())].into()),
            ..made.clone()
        };
        api.replace("a", &PostParams::default(), &changed).await.unwrap();
        let stale = ConfigMap {
            data: None,
            ..made.clone()
        };
        assert_eq!(
            code(api.replace("a", &PostParams::default(), &stale).await.unwrap_err()),
            409
        );
        let others = DeleteParams::default().preconditions(Preconditions {
            uid: Some("another".into()),
            ..Preconditions::default()
        });
        assert_eq!(code(api.delete("a", &others).await.unwrap_err()), 409);
        assert_eq!(
            api.list(&ListParams::default().labels("x=1"))
                .await
                .unwrap()
                .items
                .len(),
            1
        );
        assert_eq!(
            api.list(&ListParams::default().labels("x!=1"))
                .await
                .unwrap()
                .items
                .len(),
            0
        );
        assert_eq!(
            api.list_metadata(&ListParams::default().labels("x in (1,2)"))
                .await
                .unwrap()
                .items
                .len(),
            1
        );
        assert_eq!(
            api.list(&ListParams::default().fields("metadata.name=b"))
                .await
                .unwrap()
                .items
                .len(),
            0
        );
        api.delete("a", &DeleteParams::default()).await.unwrap();
        assert!(api.get_opt("a").await.unwrap().is_none());
    });
}

#[test]
fn pod_terminates_before_removal_and_protects_its_claim() {
    run(async {
        let world = World::new();
        bootstrap(&world, 1);
        let pods: Api<Pod> = Api::default_namespaced(client(&world));
        let claims: Api<PersistentVolumeClaim> = Api::default_namespaced(client(&world));
        world.delete_claim("data-m0");
        world.tick();
        assert!(
            claims
                .get("data-m0")
                .await
                .unwrap()
                .metadata
                .deletion_timestamp
                .is_some()
        );
        pods.delete("m0", &DeleteParams::default()).await.unwrap();
        assert!(pods.get("m0").await.unwrap().metadata.deletion_timestamp.is_some());
        assert_eq!(world.state().processes.len(), 1);
        world.tick();
        assert!(pods.get_opt("m0").await.unwrap().is_none() && claims.get_opt("data-m0").await.unwrap().is_none());
        assert!(world.state().processes.is_empty());
    });
}

#[test]
fn objects_without_owners_are_garbage_collected() {
    run(async {
        let world = World::new();
        let uid = world.create(CLUSTER)["metadata"]["uid"].clone();
        let owners = json!([{"apiVersion": "v1", "kind": "EtcdCluster", "name": "main", "uid": uid}]);
        let owned =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a", "ownerReferences": owners}});
        world.create(&owned.to_string());
        world.tick();
        assert!(world.get("ConfigMap", "a").is_some());
        world.delete("EtcdCluster", "main");
        world.tick();
        assert!(world.get("ConfigMap", "a").is_none());
    });
}

fn url(member: usize) -> String {
    format!("http://m{member}.peers.default.svc:2380")
}

/// Creates the claim and the pod of a member.
fn member(world: &World, number: usize, initial: &[usize], state: &str) {
    let name = format!("m{number}");
    if world.get("PersistentVolumeClaim", &format!("data-{name}")).is_none() {
        let meta = json!({"name": format!("data-{name}"), "labels": {"etcd.taffrail.dev/cluster-uid": "c"}});
        let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
        let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": meta, "spec": spec});
        world.create(&claim.to_string());
    }
    world.create(&pod(number, initial, state).to_string());
}

fn pod(number: usize, initial: &[usize], state: &str) -> Value {
    let name = format!("m{number}");
    let initial: Vec<String> = initial.iter().map(|one| format!("m{one}={}", url(*one))).collect();
    let flags = json!([
        format!("--name={name}"),
        "--data-dir=/data".to_owned(),
        format!("--initial-cluster={}", initial.join(",")),
        format!("--initial-cluster-state={state}"),
        "--initial-cluster-token=t".to_owned(),
        format!("--initial-advertise-peer-urls={}", url(number)),
        format!("--advertise-client-urls=http://{name}:2379"),
    ]);
    let labels = json!({"app": "etcd", "etcd.taffrail.dev/cluster-uid": "c"});
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": format!("data-{name}")}}]);
    let container = json!({"name": "etcd", "image": "etcd:3.6.17", "command": ["etcd"], "args": flags});
    let spec = json!({"hostname": name, "subdomain": "peers", "containers": [container], "volumes": volumes});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": labels}, "spec": spec})
}

fn bootstrap(world: &World, count: usize) {
    let spec = json!({"clusterIP": "None", "publishNotReadyAddresses": true, "selector": {"app": "etcd"}});
    world.create(
        &json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "peers"}, "spec": spec}).to_string(),
    );
    let all: Vec<usize> = (0..count).collect();
    all.iter().for_each(|number| member(world, *number, &all, "new"));
    (0..4).for_each(|_| world.tick());
}

fn at(world: &World, number: usize) -> Endpoint {
    let pod = world.get("Pod", &format!("m{number}")).unwrap();
    Endpoint::plain(format!("http://{}:2379", pod["status"]["podIP"].as_str().unwrap()))
}

async fn id(world: &World, number: usize) -> u64 {
    etcd(world).facts(&[at(world, number)].into()).await.unwrap().member_id
}

#[test]
fn three_new_members_bootstrap_one_cluster() {
    run(async {
        let world = World::new();
        bootstrap(&world, 3);
        let member_list = etcd(&world).member_list(&[at(&world, 2)].into()).await.unwrap();
        assert_eq!(member_list.members.iter().filter(|one| !one.name.is_empty()).count(), 3);
        assert_eq!(world.violations(), Vec::<String>::new());
        assert!(world.state().histories[0].acknowledged > 0);
        assert_eq!(
            world.get("Pod", "m0").unwrap()["status"]["containerStatuses"][0]["ready"],
            true
        );
    });
}

#[test]
fn learner_joins_catches_up_and_is_promoted() {
    run(async {
        let world = World::new();
        bootstrap(&world, 1);
        let (etcd, through) = (etcd(&world), [at(&world, 0)].into());
        let learner = etcd.add_learner(&through, &url(1)).await.unwrap();
        assert_eq!(etcd.add_learner(&through, &url(1)).await, Err(EtcdError::PeerUrlExists));
        assert_eq!(
            etcd.add_learner(&through, &url(2)).await,
            Err(EtcdError::TooManyLearners)
        );
        assert_eq!(etcd.promote(&through, learner).await, Err(EtcdError::LearnerNotReady));
        member(&world, 1, &[0, 1], "existing");
        world.tick();
        let learners_answer = etcd.member_list(&[at(&world, 1)].into()).await;
        assert_eq!(
            learners_answer,
            Err(EtcdError::Refused("rpc not supported for learner".into()))
        );
        assert_eq!(etcd.promote(&through, learner).await, Err(EtcdError::LearnerNotReady));
        (0..4).for_each(|_| world.tick());
        etcd.promote(&through, learner).await.unwrap();
        assert_eq!(etcd.promote(&through, learner).await, Err(EtcdError::NotLearner));
        assert_eq!(etcd.remove(&through, 1).await, Err(EtcdError::MemberNotFound));
    });
}

#[test]
fn member_changes_require_and_preserve_quorum() {
    run(async {
        let world = World::new();
        bootstrap(&world, 3);
        let (etcd, through) = (etcd(&world), [at(&world, 0), at(&world, 2)].into());
        let (one, two) = (id(&world, 1).await, id(&world, 2).await);
        world.control(|wrong| {
            wrong.crashing.insert("m1".into());
        });
        world.crash("m1");
        world.tick();
        let refused = etcd.remove(&through, two).await;
        assert!(matches!(refused, Err(EtcdError::Unhealthy(_))), "{refused:?}");
        let refused = etcd.add_learner(&through, &url(3)).await;
        assert!(matches!(refused, Err(EtcdError::Unhealthy(_))), "{refused:?}");
        world.control(|wrong| {
            wrong.crashing.insert("m2".into());
        });
        world.crash("m2");
        world.tick();
        assert!(matches!(etcd.remove(&through, one).await, Err(EtcdError::NoQuorum(_))));
        assert!(matches!(etcd.member_list(&through).await, Err(EtcdError::NoQuorum(_))));
        assert!(etcd.facts(&[at(&world, 0)].into()).await.unwrap().leader_id == 0);
    });
}

#[test]
fn removed_member_exits_and_cannot_restart() {
    run(async {
        let world = World::new();
        bootstrap(&world, 3);
        let one = id(&world, 1).await;
        etcd(&world).remove(&[at(&world, 0)].into(), one).await.unwrap();
        (0..3).for_each(|_| world.tick());
        let status = world.get("Pod", "m1").unwrap()["status"]["containerStatuses"][0].clone();
        assert_eq!(status["state"]["waiting"]["reason"], "CrashLoopBackOff");
        assert_eq!(world.state().processes.len(), 2);
    });
}

#[test]
fn second_bootstrap_is_detected() {
    run(async {
        let world = World::new();
        bootstrap(&world, 1);
        world.empty_volume("data-m0");
        world.tick();
        assert!(
            world
                .violations()
                .iter()
                .any(|one| one.contains("bootstraps a second cluster")),
            "{:?}",
            world.violations()
        );
    });
}

#[test]
fn loss_of_acknowledged_writes_is_detected() {
    run(async {
        let world = World::new();
        bootstrap(&world, 3);
        for pod in ["m0", "m1", "m2"] {
            world.control(|wrong| {
                wrong.crashing.insert(pod.into());
            });
            world.crash(pod);
        }
        world.tick();
        // Two members with volumes that lost acknowledged entries form a quorum.
        for volume in ["data-m0", "data-m1"] {
            let mut state = world.state();
            let disk = state.disks.values_mut().find(|disk| disk.claim.name == volume).unwrap();
            disk.data.as_mut().unwrap().entries = 0;
        }
        world.control(|wrong| wrong.crashing = ["m2".to_owned()].into());
        world.tick();
        assert!(
            world
                .violations()
                .iter()
                .any(|one| one.contains("acknowledged writes are lost"))
        );
    });
}

#[test]
fn term_index_and_revision_go_back_with_the_volume() {
    run(async {
        let world = World::new();
        bootstrap(&world, 1);
        let snapshot = world.snapshot_volume("data-m0");
        for _ in 0..3 {
            world.crash("m0");
            world.tick();
        }
        let before = etcd(&world).facts(&[at(&world, 0)].into()).await.unwrap();
        world.revert_volume("data-m0", snapshot);
        world.tick();
        let after = etcd(&world).facts(&[at(&world, 0)].into()).await.unwrap();
        assert!(after.raft_term < before.raft_term && after.raft_index < before.raft_index);
        assert!(after.revision < before.revision);
    });
}

#[test]
fn scheduler_names_why_each_node_is_unfit() {
    let world = World::new();
    bootstrap(&world, 3);
    world.control(|controls| controls.local_volumes = true);
    world.add_node("node-4", &[("pool", "new")]);
    let recreate = |field: &str, value: Value| {
        world.delete("Pod", "m0");
        world.tick();
        let mut pod = pod(0, &[0, 1, 2], "existing");
        pod["spec"][field] = value;
        world.create(&pod.to_string());
        world.tick();
        world.get("Pod", "m0").unwrap()["status"]["conditions"][0]["message"].clone()
    };
    assert_eq!(
        recreate("nodeSelector", json!({"pool": "new"})),
        "0/4 nodes are available: 1 node(s) didn't match PersistentVolume's node affinity, 3 node(s) didn't match \
         Pod's node affinity/selector."
    );
    world.control(|controls| controls.local_volumes = false);
    for node in ["node-1", "node-2", "node-3", "node-4"] {
        world.label_node(node, &[("zone", "a")]);
    }
    let term = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "etcd"}}});
    let apart = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
    assert_eq!(
        recreate("affinity", apart),
        "0/4 nodes are available: 4 node(s) didn't match pod anti-affinity rules."
    );
}

/// A faulty operator that records an object only after creating it.
async fn forgetful(cluster: Arc<EtcdCluster>, context: Arc<Context>) -> Result<Action, kube::Error> {
    let maps: Api<ConfigMap> = Api::default_namespaced(context.client.clone());
    let clusters: Api<EtcdCluster> = Api::default_namespaced(context.client.clone());
    if cluster.metadata.annotations.is_none() {
        let map = serde_json::from_value(json!({"metadata": {"generateName": "made-"}})).expect("a ConfigMap");
        let made = maps.create(&PostParams::default(), &map).await?;
        let note = json!({"metadata": {"annotations": {"made": made.metadata.name}}});
        clusters
            .patch("main", &PatchParams::default(), &Patch::Merge(note))
            .await?;
    }
    Ok(Action::await_change())
}

fn one_map() -> Scenario {
    Scenario {
        name: "one map",
        begin: World::new(),
        disturb: Arc::new(|world| drop(world.create(CLUSTER))),
        goal: Arc::new(|world| match world.all("ConfigMap").len() {
            1 => Ok(()),
            count => Err(format!("{count} maps")),
        }),
        passes_max: 10,
    }
}

#[test]
#[should_panic(expected = "killed After write 0")]
fn forgetful_operator_is_detected() {
    run(async {
        with_all_crashes(&one_map(), &operator(forgetful)).await;
    });
}

#[test]
#[should_panic(expected = "two operators")]
fn duplicate_objects_of_two_operators_are_detected() {
    run(async {
        world::two_operators(&one_map(), &operator(forgetful), 0..8).await;
    });
}

/// A faulty operator that deletes every pod.
async fn careless(_: Arc<EtcdCluster>, context: Arc<Context>) -> Result<Action, kube::Error> {
    let pods: Api<Pod> = Api::default_namespaced(context.client.clone());
    for pod in ["m0", "m1"] {
        pods.delete(pod, &DeleteParams::default()).await?;
    }
    Ok(Action::await_change())
}

#[test]
fn operator_that_breaks_the_quorum_is_detected() {
    run(async {
        let world = World::new();
        let uid = world.create(CLUSTER)["metadata"]["uid"].as_str().unwrap().to_owned();
        bootstrap(&world, 3);
        world.state().histories[0].owner = uid;
        let instance =
            world::OperatorInstance::begin(&world, FaultInjector::without_crash("careless"), &operator(careless));
        instance.pass(&world).await;
        let violations = world.violations();
        assert!(
            violations
                .iter()
                .any(|one| one.contains("the pod m1 is deleted: 1 voters are left")),
            "{violations:?}"
        );
        assert!(world.state().api.get(&Key::new("Pod", "default", "m1")).is_ok());
    });
}
