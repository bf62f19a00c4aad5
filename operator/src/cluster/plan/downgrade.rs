//! Downgrades by one minor version: etcd must lower the cluster version before any member restarts with the older
//! release.
//!
//! Source: etcd's downgrade guide for 3.6 and server/etcdserver/version/downgrade.go.

use super::{Phase, Plan, Step};
use crate::cluster::desired::DesiredState;
use crate::cluster::observe::Observed;
use crate::cluster::version::EtcdVersion;
use taffrail_etcd_client::Downgrade;

pub fn prepare(observed: &Observed, desired: &DesiredState) -> Option<Plan> {
    let cluster: EtcdVersion = observed.cluster_version.as_ref()?.parse().ok()?;
    if desired.blocks_roll.is_some() {
        return None;
    }
    let members: Vec<EtcdVersion> = observed.members.iter().filter_map(|member| member.version()).collect();
    let highest = members.iter().max()?;
    if desired.version.minor < cluster.minor && desired.version.minor < highest.minor {
        if observed.members.iter().any(|member| !member.is_healthy()) {
            return Some(Plan::wait(
                Phase::Updating,
                "the downgrade starts once all members are healthy",
            ));
        }
        let why = format!(
            "downgrading the cluster from {cluster} to {}",
            desired.version.of_cluster()
        );
        return Some(Plan::new(
            Phase::Updating,
            step(Downgrade::Enable, &desired.version),
            why,
        ));
    }
    let given_up =
        members.iter().all(|one| one.minor == desired.version.minor) && cluster.minor < desired.version.minor;
    let was_going_down = given_up && observed.went_down();
    was_going_down.then(|| {
        let why = format!("cancelling the downgrade to {cluster}");
        Plan::new(Phase::Updating, step(Downgrade::Cancel, &desired.version), why)
    })
}

fn step(action: Downgrade, version: &EtcdVersion) -> Step {
    Step::Downgrade {
        action,
        version: version.of_cluster(),
    }
}

impl Observed {
    /// Returns whether the last update in the status is a downgrade that did not finish.
    fn went_down(&self) -> bool {
        let upgrade = self.cluster.status.as_ref().and_then(|status| status.upgrade.as_ref());
        upgrade.is_some_and(|upgrade| {
            let (from, to) = (upgrade.from.parse::<EtcdVersion>(), upgrade.to.parse::<EtcdVersion>());
            matches!((from, to), (Ok(from), Ok(to)) if to < from)
        })
    }
}
