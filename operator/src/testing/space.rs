//! Test helpers: a cluster of healthy members, the first of which is the leader.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use taffrail_crds::{EtcdCluster, EtcdDefragmentation};

use crate::cluster::observe::{Objects, Observed, ObservedMember};
use crate::cluster::resources;
use crate::names::ObjectNames;
use taffrail_etcd_client::{EtcdError, ListedMember, MemberFacts, MemberList};

pub const NOW: &str = "2026-01-01T03:00:30Z";
pub const GIB: i64 = 1024 * 1024 * 1024;
pub const MIB: i64 = 1024 * 1024;

pub fn now() -> Timestamp {
    NOW.parse().unwrap()
}

/// `spec`: additional fields.
pub fn cluster(spec: Value) -> EtcdCluster {
    let mut all = json!({"tls": {"client": {"mode": "Disabled"}, "peer": {"mode": "Disabled"}}});
    all.as_object_mut().unwrap().extend(spec.as_object().unwrap().clone());
    let meta = json!({"name": "demo", "namespace": "shop", "uid": "uid-1", "generation": 1,
        "creationTimestamp": "2025-01-01T00:00:00Z"});
    let status = json!({"clusterId": "c1", "observedGeneration": 1});
    let manifest = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdCluster", "metadata": meta,
        "spec": all, "status": status});
    serde_json::from_value(manifest).unwrap()
}

/// The given number of members, each with 4 GiB allocated and 1 GiB in use.
pub fn observed(members: i64, spec: Value) -> Observed {
    let cluster = cluster(spec);
    let names = ObjectNames::of(&cluster, "cluster.local");
    let objects = Objects::default();
    let mut observed = Observed::of(Arc::new(cluster), names, now(), objects);
    observed.members = (0..members).map(|serial| member(&observed, serial)).collect();
    let listed = observed.members.iter().map(|member| ListedMember {
        id: member.id().unwrap(),
        name: member.name().to_owned(),
        peer_urls: vec![member.record.spec.peer_url.clone()],
        ..ListedMember::default()
    });
    observed.member_list = Ok(MemberList {
        cluster_id: 0xc1,
        members: listed.collect(),
    });
    observed
}

fn member(observed: &Observed, serial: i64) -> ObservedMember {
    let name = format!("demo-{serial}");
    let url = format!("http://{}:2380", observed.names.member_host(&name));
    let mut record = resources::member(&observed.cluster, name, serial, serial == 0, url);
    record.spec.member_id = Some(format!("{:x}", serial + 1));
    let ready = json!({"phase": "Running", "podIP": format!("10.0.0.{serial}"),
        "conditions": [{"type": "Ready", "status": "True"}]});
    ObservedMember {
        data_loss: None,
        record,
        pod: Some(Pod {
            status: serde_json::from_value(ready).unwrap(),
            ..Pod::default()
        }),
        volume: None,
        facts: Ok(MemberFacts {
            member_id: serial.unsigned_abs() + 1,
            leader_id: 1,
            revision: 5000,
            db_size_bytes: 4 * GIB,
            db_size_in_use_bytes: GIB,
            ..MemberFacts::default()
        }),
    }
}

pub fn facts(observed: &mut Observed, at: usize) -> &mut MemberFacts {
    observed.members[at].facts.as_mut().unwrap()
}

pub fn down(observed: &mut Observed, at: usize) {
    observed.members[at].facts = Err(EtcdError::Unreachable("refused".into()));
}

/// Makes another member the leader.
pub fn lead(observed: &mut Observed, at: usize) {
    let leader = at as u64 + 1;
    (0..observed.members.len()).for_each(|one| facts(observed, one).leader_id = leader);
}

/// A defragmentation of the cluster `demo`, created at `born`.
pub fn task(name: &str, born: &str, more: Value, status: Value) -> EtcdDefragmentation {
    let mut spec = json!({"clusterRef": {"name": "demo"}});
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    let meta = json!({"name": name, "namespace": "shop", "uid": format!("uid-{name}"), "creationTimestamp": born});
    let mut manifest = json!({"apiVersion": "etcd.taffrail.dev/v1alpha1", "kind": "EtcdDefragmentation",
        "metadata": meta, "spec": spec});
    if !status.is_null() {
        manifest["status"] = status;
    }
    serde_json::from_value(manifest).unwrap()
}
