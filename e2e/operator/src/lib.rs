//! Library for tests on a real Kubernetes.
//!
//! Input: the cluster that `KUBECONFIG` names, and images that it can run, see [`images`]. Output: namespaces for
//! single tests, etcd clusters under a load whose history is checked, and failures of nodes and processes. Invariant: a
//! test waits for conditions instead of sleeping, and everything that it creates is deleted with its namespace.
//!
//! e2e/operator/run runs the tests on the built-in cluster, which the `kubernetes` program of this crate starts on one
//! machine. Only there can they stop nodes and processes: see [`Machine`]. On other clusters those parts are skipped.
//! Clients connect to pods by their IP addresses, so the tests need a route to the pod network.

pub mod backups;
mod bucket;
pub mod bulk;
mod cluster;
mod command;
mod diagnostics;
mod endpoints;
mod helm;
pub mod images;
mod kubernetes;
mod load_test;
mod machine;
mod namespace;
mod operator;
mod policy_enforcer;
mod prometheus;
mod prometheus_config;
pub mod wait;
pub mod workload;

pub use bucket::Bucket;
pub use cluster::{Cluster, Image, client_pod, has_condition, is_ready};
pub use command::{CommandError, run};
pub use endpoints::{Latest, client_tls, pod_addresses};
pub use helm::Helm;
pub use kubernetes::Kubernetes;
pub use load_test::LoadTest;
pub use machine::{Machine, skip};
pub use namespace::Namespace;
pub use operator::NAMESPACE as OPERATOR_NAMESPACE;
pub use policy_enforcer::PolicyEnforcer;
pub use prometheus::Prometheus;
pub use prometheus_config::documented_config;
pub use taffrail_e2e::relay::Relay;
pub use workload::{Verdict, Workload};
