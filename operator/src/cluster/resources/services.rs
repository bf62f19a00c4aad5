//! Builds the Services: one with a DNS name per member, and one for clients.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use kube::ResourceExt;
use taffrail_crds::{CLUSTER, EtcdCluster, ROLE};

use crate::kube::owner::meta;
use crate::names::{CLIENT_PORT, METRICS_PORT, ObjectNames, PEER_PORT};
use crate::work::adopter::adopter_labels;

/// Headless, with addresses of members that are not ready: members must find each other before they are.
pub fn peer_service(cluster: &EtcdCluster, names: &ObjectNames) -> Service {
    let spec = ServiceSpec {
        cluster_ip: Some("None".into()),
        publish_not_ready_addresses: Some(true),
        selector: Some([(CLUSTER.to_owned(), cluster.name_any())].into()),
        ports: Some(vec![
            port("peer", PEER_PORT),
            port("client", CLIENT_PORT),
            port("metrics", METRICS_PORT),
        ]),
        ..families(cluster)
    };
    Service {
        metadata: meta(cluster, names.peer_service()),
        spec: Some(spec),
        status: None,
    }
}

/// For clients. Selects voters; Kubernetes leaves out those that are not ready. As long as the clients of an old cluster
/// have not been moved to this one, it selects the pod that serves them.
pub fn client_service(cluster: &EtcdCluster, names: &ObjectNames) -> Service {
    let template = &cluster.spec.service;
    let selector = match cluster.is_adopting() {
        true => adopter_labels(cluster),
        false => BTreeMap::from([
            (CLUSTER.to_owned(), cluster.name_any()),
            (ROLE.to_owned(), "voter".into()),
        ]),
    };
    let spec = ServiceSpec {
        type_: Some(template.r#type.clone().unwrap_or_else(|| "ClusterIP".into())),
        selector: Some(selector),
        ports: Some(vec![port("client", CLIENT_PORT)]),
        load_balancer_class: template.load_balancer_class.clone(),
        load_balancer_source_ranges: (!template.load_balancer_source_ranges.is_empty())
            .then(|| template.load_balancer_source_ranges.clone()),
        external_traffic_policy: template.external_traffic_policy.clone(),
        ..families(cluster)
    };
    let mut metadata = meta(cluster, names.client_service());
    let labels = metadata.labels.get_or_insert_default();
    template.labels.iter().for_each(|(key, value)| {
        labels.entry(key.clone()).or_insert_with(|| value.clone());
    });
    metadata.annotations = (!template.annotations.is_empty()).then(|| template.annotations.clone());
    Service {
        metadata,
        spec: Some(spec),
        status: None,
    }
}

fn families(cluster: &EtcdCluster) -> ServiceSpec {
    let template = &cluster.spec.service;
    ServiceSpec {
        ip_family_policy: template.ip_family_policy.clone(),
        ip_families: (!template.ip_families.is_empty()).then(|| template.ip_families.clone()),
        ..ServiceSpec::default()
    }
}

fn port(name: &str, port: i32) -> ServicePort {
    ServicePort {
        name: Some(name.into()),
        port,
        protocol: Some("TCP".into()),
        target_port: Some(IntOrString::Int(port)),
        ..ServicePort::default()
    }
}
