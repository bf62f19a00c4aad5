//! A bad change costs one member a restart, whoever made it, and members can move between nodes.

use serde_json::{Value, json};
use taffrail_crds::{CLUSTER, REPLACE, RETRY_ROLLOUT};

use crate::runner::{changing, creating, creating_with};
use crate::session::{PLAIN, Session};
use crate::world::{World, run};

const BROKEN: &str = "taffrail:broken";
const QUICK: &str = "repair: {replaceAfterSeconds: 60}";

async fn cluster(replicas: usize, spec: &str) -> Session {
    let session = Session::after(creating_with(replicas, &format!("{QUICK}, {PLAIN}, {spec}"))).await;
    session.control(|rules| {
        rules.local_volumes = true;
        rules.crashing_images.insert(BROKEN.into());
        rules.unknown_flags.insert("hartbeat-interval".into());
    });
    session
}

fn pod_spec(world: &World, name: &str) -> Value {
    world.get("Pod", name).expect("a pod")["spec"].clone()
}

#[test]
#[ignore = "slow"]
fn bad_change_of_any_origin_reaches_one_member_which_falls_back() {
    let changes: [fn(&World); 4] = [
        |world| changing(json!({"options": {"hartbeat-interval": "200"}}))(world),
        |world| changing(json!({"image": BROKEN}))(world),
        |world| world.state().settings.member_image = Some(BROKEN.into()),
        |world| world.state().settings.member_defaults.node_selector = [("pool".into(), "typo".into())].into(),
    ];
    run(async {
        for replicas in [1, 3] {
            let healthy = cluster(replicas, "").await;
            for change in changes {
                let changed = healthy.fork();
                change(&changed);
                let session = changed.fork();
                session.minutes(6).await;
                let complaints = session.complaints("main");
                assert_eq!(session.status("main")["readyReplicas"], replicas, "{complaints}");
                assert_eq!(session.condition("Vetoed")["reason"], "RolloutFailed", "{complaints}");
                assert_eq!(
                    session.names("PersistentVolumeClaim"),
                    healthy.names("PersistentVolumeClaim")
                );
                let is_new = |name: &&String| {
                    let uid = |world: &World| world.get("Pod", name).unwrap()["metadata"]["uid"].clone();
                    uid(&session) != uid(&healthy)
                };
                assert_eq!(session.names("Pod").iter().filter(is_new).count(), 1);
                assert_eq!(session.violations(), [""; 0]);
            }
        }
    });
}

#[test]
fn failed_rollout_is_retried_only_on_request() {
    run(async {
        let session = cluster(3, "").await;
        changing(json!({"image": BROKEN}))(&session);
        session.minutes(3).await;
        session.control(|rules| rules.crashing_images.clear());
        session.minutes(2).await;
        assert_eq!(session.pods_deleted(), 2);
        assert!(session.complaints("main").contains(&format!("{RETRY_ROLLOUT}=1")));
        session.annotate("main", json!({RETRY_ROLLOUT: "1"}));
        session.expect("the rollout ends", || session.is_ready()).await;
    });
}

#[test]
fn unconfirmed_release_reaches_no_evicted_or_new_member_and_delays_no_repair() {
    run(async {
        let session = cluster(3, "updates: {confirmedRelease: '0.0.1'}").await;
        let before = pod_spec(&session, "main-1");
        session.state().settings.member_image = Some("taffrail:next".into());
        let session = session.upgrade_operator();
        session.delete("Pod", "main-1");
        session.minutes(1).await;
        assert_eq!(pod_spec(&session, "main-1"), before);
        session.lose_node_of("main-2");
        session.expect_replacement_of("main-2").await;
        assert_eq!(
            pod_spec(&session, "main-3")["containers"][0]["image"],
            before["containers"][0]["image"]
        );
    });
}

#[test]
fn declared_pod_is_tried_if_the_proven_one_is_refused() {
    run(async {
        for replicas in [1, 3] {
            let session = cluster(replicas, "podTemplate: {priorityClassName: old}").await;
            session.control(|rules| rules.missing_priority_classes = ["old".to_owned()].into());
            session.delete("Pod", "main-0");
            session.minutes(1).await;
            changing(json!({"podTemplate": {"priorityClassName": "new"}}))(&session);
            session.expect("the member starts", || session.is_ready()).await;
        }
    });
}

#[test]
fn rollout_is_vetoed_while_a_member_is_missing() {
    run(async {
        let session = cluster(3, "").await;
        session.control(|rules| rules.failing_requests = ["create etcdmembers".to_owned()].into());
        session.delete_claim("data-main-1");
        session.delete("Pod", "main-1");
        changing(json!({"options": {"heartbeat-interval": "200"}}))(&session);
        session.minutes(2).await;
        assert_eq!(session.pods_deleted(), 0);
        assert_eq!(session.condition("Vetoed")["reason"], "TooFewHealthyVoters");
        assert_eq!(session.condition("Degraded")["reason"], "StepFailed");
        session.control(|rules| rules.failing_requests.clear());
        session.expect_replacement_of("main-1").await;
    });
}

#[test]
fn members_with_local_volumes_move_by_replacement() {
    run(async {
        for replicas in [1, 3] {
            let session = cluster(replicas, "").await;
            let writes = session.acknowledged_writes("main");
            session.add_node("node-4", &[("pool", "new")]);
            changing(json!({"podTemplate": {"nodeSelector": {"pool": "new"}}}))(&session);
            session.expect_replacement_of("main-0").await;
            assert!(session.all("Pod").iter().all(|pod| pod["spec"]["nodeName"] == "node-4"));
            assert_eq!(session.lost_writes("main", &writes), 0);
        }
    });
}

#[test]
fn member_is_replaced_without_a_spare_node() {
    run(async {
        let term =
            json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": {CLUSTER: "main"}}});
        let affinity = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        let session = cluster(3, &format!("podTemplate: {{affinity: {affinity}}}")).await;
        session.change(
            "EtcdMember",
            "main-1",
            json!({"metadata": {"annotations": {REPLACE: "slow"}}}),
        );
        session.expect_replacement_of("main-1").await;
        assert!(
            session.get("PersistentVolumeClaim", "data-main-1").is_some(),
            "its volume is kept"
        );
    });
}

#[test]
fn status_names_the_command_for_a_pod_on_a_lost_node() {
    run(async {
        let session = Session::after(creating(1)).await;
        session.lose_node_of("main-0");
        session
            .expect("advice", || {
                session.complaints("main").contains("kubectl delete pod main-0 --force")
            })
            .await;
    });
}

#[test]
fn cluster_that_cannot_be_observed_is_not_called_ready() {
    run(async {
        let session = Session::after(creating(1)).await;
        session.control(|rules| rules.failing_requests = ["list pods".to_owned()].into());
        session.ticks(1).await;
        assert_eq!(session.condition("Ready")["status"], "Unknown");
        assert_eq!(session.condition("Available")["status"], "Unknown");
    });
}
