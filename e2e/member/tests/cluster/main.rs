//! Clusters of several members.

mod adding_members;
mod alarms;
mod apiserver_workload;
mod checked_load;
mod every_member;
mod failover;
mod force_new_cluster;
mod leader;
mod learner;
#[cfg(target_os = "linux")]
mod leases;
mod membership;
mod no_quorum;
mod removing_members;
mod scripts;
mod snapshots;
mod tls;
