//! Tests the specs of pods, Services and disruption budgets.

use std::sync::Arc;

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};
use taffrail_crds::{EtcdCluster, EtcdMember};

use super::{Mounts, PodInputs, budget, client_service, member, pod, pod_hash, restore_pod, volume};
use crate::names::ObjectNames;
use crate::work::adopter::{Adopter, adopter};
use crate::work::copy::copy_pod;
use taffrail_worker::Request;

fn cluster(spec: Value) -> EtcdCluster {
    let manifest = json!({
        "apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster",
        "metadata": {"name": "demo", "namespace": "shop", "uid": "uid-1"}, "spec": spec,
    });
    serde_json::from_value(manifest).unwrap()
}

fn inputs(spec: Value) -> PodInputs {
    let cluster = Arc::new(cluster(spec));
    PodInputs {
        names: ObjectNames::of(&cluster, "cluster.local"),
        cluster,
        image: "taffrail:3.6.17".into(),
        version: "3.6.17".parse().unwrap(),
        ipv6: false,
        mounts: Mounts {
            client: Some("demo-server".into()),
            peer: Some("demo-peer".into()),
        },
    }
}

fn record(inputs: &PodInputs, serial: i64) -> EtcdMember {
    let name = inputs.names.member(serial);
    let url = format!("https://{}:2380", inputs.names.member_host(&name));
    member(&inputs.cluster, name, serial, serial == 0, url)
}

fn args(inputs: &PodInputs, record: &EtcdMember) -> Vec<String> {
    pod(inputs, record).spec.unwrap().containers[0].args.clone().unwrap()
}

const IMAGES: (&str, &str) = ("operator:1", "taffrail:1");

#[test]
fn flags_contain_name_and_urls_of_the_member() {
    let inputs = inputs(
        json!({"quota": "4Gi", "compaction": {"mode": "Periodic", "retention": "8h"},
                               "options": {"heartbeat-interval": "200"}}),
    );
    let mut record = record(&inputs, 0);
    let flags = args(&inputs, &record);
    for desired in [
        "--name=demo-0",
        "--initial-cluster-state=new",
        "--initial-cluster-token=uid-1",
        "--initial-cluster=demo-0=https://demo-0.demo-peers.shop.svc.cluster.local:2380",
        "--advertise-client-urls=https://demo-0.demo-peers.shop.svc.cluster.local:2379",
        "--listen-client-urls=https://0.0.0.0:2379",
        "--client-cert-auth",
        "--peer-client-cert-auth",
        "--peer-skip-client-san-verification",
        "--quota-backend-bytes=4294967296",
        "--auto-compaction-mode=periodic",
        "--auto-compaction-retention=8h",
        "--heartbeat-interval=200",
    ] {
        assert!(flags.contains(&desired.to_owned()), "{desired} is not in {flags:#?}");
    }
    record.spec.initial_cluster = Some("a=b".into());
    assert!(args(&inputs, &record).contains(&"--initial-cluster-state=existing".to_owned()));
}

#[test]
fn plaintext_and_ipv6_listeners_are_optional() {
    let mut inputs = inputs(json!({"tls": {"client": {"acceptPlaintext": true}}}));
    inputs.ipv6 = true;
    let flags = args(&inputs, &record(&inputs, 1));
    assert!(
        flags.contains(&"--listen-client-urls=https://[::]:2379,http://[::]:2379".to_owned()),
        "{flags:#?}"
    );
}

#[test]
fn pods_satisfy_the_restricted_security_standard() {
    let inputs = inputs(json!({}));
    let spec = pod(&inputs, &record(&inputs, 0)).spec.unwrap();
    let (security, container) = (spec.security_context.unwrap(), spec.containers[0].clone());
    assert_eq!(spec.automount_service_account_token, Some(false));
    assert_eq!(security.run_as_non_root, Some(true));
    assert_eq!(security.seccomp_profile.unwrap().type_, "RuntimeDefault");
    let own = container.security_context.unwrap();
    assert_eq!(own.read_only_root_filesystem, Some(true));
    assert_eq!(own.allow_privilege_escalation, Some(false));
    assert_eq!(own.capabilities.unwrap().drop, Some(vec!["ALL".to_owned()]));
    let probe = |probe: Option<k8s_openapi::api::core::v1::Probe>| probe.unwrap().http_get.unwrap().path.unwrap();
    assert_eq!(
        (probe(container.liveness_probe), probe(container.readiness_probe)),
        ("/livez".into(), "/readyz".into())
    );
    let spread = spec.topology_spread_constraints.unwrap();
    assert!(spread.iter().all(|one| one.when_unsatisfiable == "ScheduleAnyway") && spread.len() == 2);
}

#[test]
fn pod_hash_ignores_identity_size_and_bootstrap() {
    let plain = inputs(json!({}));
    let (first, mut second) = (record(&plain, 0), record(&plain, 1));
    second.spec.initial_cluster = Some("x=y".into());
    second.spec.member_id = Some("1f".into());
    assert_eq!(pod_hash(&plain, &first), pod_hash(&plain, &second));
    for changed in [
        json!({"options": {"heartbeat-interval": "200"}}),
        json!({"podTemplate": {"resources": {"limits": {"memory": "1Gi"}}}}),
        json!({"podTemplate": {"metadata": {"annotations": {"again": "1"}}}}),
        json!({"podTemplate": {"priorityClassName": "high"}}),
    ] {
        let changed_inputs = inputs(changed.clone());
        assert_ne!(pod_hash(&plain, &first), pod_hash(&changed_inputs, &first), "{changed}");
    }
    let resized = inputs(json!({"replicas": 5, "storage": {"size": "16Gi"}}));
    assert_eq!(
        pod_hash(&plain, &first),
        pod_hash(&resized, &first),
        "changed sizes restart no member"
    );
    let mut made_again = inputs(json!({}));
    std::sync::Arc::make_mut(&mut made_again.cluster).metadata.uid = Some("another".into());
    assert_eq!(pod_hash(&plain, &first), pod_hash(&made_again, &first));
}

#[test]
fn disruption_budget_protects_the_declared_quorum() {
    for (replicas, least) in [(0, 0), (1, 0), (2, 1), (3, 2), (5, 3), (9, 5)] {
        let spec = budget(&cluster(json!({"replicas": replicas}))).spec.unwrap();
        assert_eq!(spec.min_available, Some(IntOrString::Int(least)), "{replicas}");
    }
}

#[test]
fn client_service_selects_only_voters() {
    let cluster = cluster(json!({}));
    let names = ObjectNames::of(&cluster, "cluster.local");
    let selector = client_service(&cluster, &names).spec.unwrap().selector.unwrap();
    assert_eq!(selector.get(taffrail_crds::ROLE).map(String::as_str), Some("voter"));
}

#[test]
fn volumes_are_owned_only_if_deleted_with_the_cluster() {
    let owners = |spec: Value| {
        let cluster = cluster(spec);
        let record = member(&cluster, "demo-0".into(), 0, true, "http://x:2380".into());
        let owners = volume(&cluster, &record).metadata.owner_references;
        owners.unwrap_or_default().len()
    };
    assert_eq!(owners(json!({})), 0);
    assert_eq!(owners(json!({"storage": {"retention": {"whenDeleted": "Delete"}}})), 1);
}

fn restore(bump_revision: i64) -> taffrail_crds::RestoreStatus {
    let target = json!({"s3": {"bucket": "abc", "credentialsSecretRef": {"name": "keys"}}});
    let object = json!({"target": target, "key": "k", "encryption": {"identitySecretRef": {"name": "age"}}});
    let pod = json!({"serviceAccountName": "reader"});
    serde_json::from_value(json!({"object": object, "bumpRevision": bump_revision, "pod": pod})).unwrap()
}

#[test]
fn restore_pod_has_no_member_labels_and_mounts_the_store() {
    let inputs = inputs(json!({}));
    let made = restore_pod(&inputs, &record(&inputs, 0), &restore(7), IMAGES);
    assert_eq!(made.metadata.name.as_deref(), Some("demo-0-restore"));
    let labels = made.metadata.labels.unwrap();
    assert!(!labels.contains_key(taffrail_crds::CLUSTER) && !labels.contains_key(taffrail_crds::ROLE));
    let spec = made.spec.unwrap();
    let containers: Vec<_> = spec.init_containers.iter().flatten().chain(&spec.containers).collect();
    let names: Vec<_> = containers
        .iter()
        .map(|one| (one.name.as_str(), one.image.as_deref().unwrap()))
        .collect();
    assert_eq!(
        names,
        [
            ("fetch", "operator:1"),
            ("restore", "taffrail:3.6.17"),
            ("finish", "operator:1")
        ]
    );
    let secrets: Vec<_> = spec
        .volumes
        .iter()
        .flatten()
        .filter_map(|one| one.secret.as_ref()?.secret_name.clone())
        .collect();
    assert_eq!(secrets, ["keys", "age"]);
    assert_eq!(spec.service_account_name.as_deref(), Some("reader"));
    assert!(containers.iter().all(|one| one.security_context.is_some()));
    let environment = containers[1].env.iter().flatten();
    assert!(
        environment
            .map(|one| one.name.as_str())
            .any(|name| name == "MIMALLOC_PURGE_DELAY")
    );
}

#[test]
fn later_changes_are_applied_before_the_restore() {
    let inputs = inputs(json!({}));
    let mut restore = restore(7);
    restore.until = serde_json::from_value(json!({"time": "2026-12-22T10:00:00.5Z"})).unwrap();
    let made = restore_pod(&inputs, &record(&inputs, 0), &restore, IMAGES);
    let [fetch, replay, restore] = &made.spec.unwrap().init_containers.unwrap()[..] else {
        panic!()
    };
    let request = fetch.env.as_ref().unwrap()[0].value.as_ref().unwrap();
    assert!(request.contains("until"), "{request}");
    assert_eq!(replay.image.as_deref(), Some("taffrail:1"));
    let args = replay.args.clone().unwrap().join(" ");
    assert!(
        args.ends_with("later.db --dir=/var/lib/etcd/restore.changes --time=2026-12-22T10:00:00.5Z"),
        "{args}"
    );
    assert!(restore.args.as_ref().unwrap()[2].ends_with("/later.db"));
}

#[test]
fn restore_pod_copies_a_running_cluster_with_its_secrets() {
    let inputs = inputs(json!({}));
    let endpoints = [
        "https://old.example.com:2379",
        "https://[fd00::1]:2379",
        "https://old.example.com",
    ];
    let cluster =
        json!({"endpoints": endpoints, "clientSecretRef": {"name": "old"}, "rootSecretRef": {"name": "root"}});
    let restore = serde_json::from_value(json!({"cluster": cluster})).unwrap();
    let spec = restore_pod(&inputs, &record(&inputs, 0), &restore, IMAGES)
        .spec
        .unwrap();
    let fetch = &spec.init_containers.unwrap()[0];
    let request = fetch.env.as_ref().unwrap()[0].value.as_ref().unwrap();
    let Ok(Request::FetchSnapshot(request)) = serde_json::from_str(request) else {
        panic!("{request}");
    };
    let hosts: Vec<_> = request
        .members
        .iter()
        .map(|member| member.server_name.as_str())
        .collect();
    assert_eq!(hosts, ["old.example.com", "fd00::1", "old.example.com"]);
    let secrets = spec
        .volumes
        .iter()
        .flatten()
        .filter_map(|one| one.secret.as_ref()?.secret_name.clone());
    assert_eq!(secrets.collect::<Vec<_>>(), ["old", "root"]);
}

#[test]
fn restore_uses_the_members_identity_and_bumps_the_revision() {
    let mut inputs = inputs(json!({}));
    let words = |inputs: &PodInputs, bump| {
        let made = restore_pod(inputs, &record(inputs, 0), &restore(bump), IMAGES);
        made.spec.unwrap().init_containers.unwrap()[1].args.clone().unwrap()
    };
    let args_with_bump = words(&inputs, 7);
    for desired in [
        "--name=demo-0",
        "--initial-cluster-token=uid-1",
        "--initial-cluster=demo-0=https://demo-0.demo-peers.shop.svc.cluster.local:2380",
        "--bump-revision=7",
        "--mark-compacted",
    ] {
        assert!(
            args_with_bump.contains(&desired.to_owned()),
            "{desired} is not in {args_with_bump:#?}"
        );
    }
    assert!(
        !words(&inputs, 0)
            .iter()
            .any(|word| word.starts_with("--bump") || word.starts_with("--mark"))
    );
    inputs.version = "3.5.21".parse().unwrap();
    assert!(!words(&inputs, 7).iter().any(|word| word.starts_with("--bump")));
}

fn full_template() -> Value {
    let apart = json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "kubernetes.io/hostname"}]});
    json!({"podTemplate": {
        "metadata": {"labels": {"team": "a"}, "annotations": {"mesh": "off"}},
        "affinity": {"nodeAffinity": {}, "podAntiAffinity": apart}, "nodeSelector": {"disk": "ssd"},
        "tolerations": [{"key": "etcd"}], "priorityClassName": "high", "schedulerName": "own", "runtimeClassName": "safe",
        "imagePullSecrets": [{"name": "pull"}], "imagePullPolicy": "Always", "terminationGracePeriodSeconds": 7,
        "runAsUser": 1000, "resources": {"limits": {"memory": "1Gi"}},
    }})
}

/// Another hash restarts every member of every cluster when the operator is upgraded.
#[test]
fn pods_of_members_do_not_change_by_accident() {
    let hashes = [json!({}), full_template()]
        .map(inputs)
        .map(|inputs| pod_hash(&inputs, &record(&inputs, 0)));
    assert_eq!(hashes, ["f9b9f753b8956030", "0b77808552c9baf4"]);
}

#[test]
fn the_template_reaches_the_pods_that_restore_copy_and_adopt() {
    let inputs = inputs(full_template());
    let (cluster, record) = (&*inputs.cluster, record(&inputs, 0));
    let old = serde_json::from_value(json!({"endpoints": ["http://old:2379"]})).unwrap();
    let adopting = Adopter {
        cluster,
        names: &inputs.names,
        server_secret: None,
        ipv6: false,
    };
    let member = json!(pod(&inputs, &record));
    for (made, keeps_distance) in [
        (restore_pod(&inputs, &record, &restore(0), IMAGES), true),
        (copy_pod(cluster, "operator:1", ("a", "b"), "copy".into()), false),
        (adopter(&adopting, &old, "taffrail:1"), false),
    ] {
        let made = json!(made);
        for field in [
            "/metadata/annotations/mesh",
            "/spec/affinity/nodeAffinity",
            "/spec/nodeSelector",
            "/spec/tolerations",
            "/spec/priorityClassName",
            "/spec/schedulerName",
            "/spec/runtimeClassName",
            "/spec/imagePullSecrets",
            "/spec/securityContext/runAsUser",
        ] {
            assert_eq!(
                made.pointer(field),
                Some(member.pointer(field).unwrap()),
                "{field} of {made}"
            );
        }
        assert_eq!(made.pointer("/spec/affinity/podAntiAffinity").is_some(), keeps_distance);
    }
}
