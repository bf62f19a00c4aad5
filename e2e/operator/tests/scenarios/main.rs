//! Changes and failures of an EtcdCluster while clients use it.
//!
//! Every test has its own namespace and cluster. All tests share one Deployment of the operator.

// Helper functions panic like the tests themselves.
#![allow(clippy::unwrap_used)]

mod auth;
mod deletion;
mod foreign_members;
mod invalid_specs;
mod lifecycle;
mod manual_changes;
mod other_tools;
mod quorum;
mod repair;
mod rolling_updates;
mod storage;
mod tls;
mod transient_failures;
mod users;
