//! Chooses the members that a snapshot can be taken from.

use taffrail_crds::{ConditionType, EtcdCluster, ExternalEtcd, ExternalMember};

use crate::names::ObjectNames;
use crate::problem::Problem;
use taffrail_worker::request::MemberAddress;

/// Returns the members to take a snapshot from, in order of preference. The leader comes last because it has the most
/// work. Members whose health is unknown are left out.
pub fn members(cluster: Option<&EtcdCluster>, name: &str, names: &ObjectNames) -> Result<Vec<MemberAddress>, Problem> {
    let Some(cluster) = cluster.filter(|one| one.metadata.deletion_timestamp.is_none()) else {
        let message = format!("the EtcdCluster {name} does not exist in this namespace");
        return Err(Problem::new("ClusterMissing", message));
    };
    if cluster.spec.replicas == 0 {
        let message = format!("the EtcdCluster {name} is hibernated: set spec.replicas to start it");
        return Err(Problem::new("ClusterHibernated", message));
    }
    let addresses = healthy(cluster, names);
    match cluster.has(ConditionType::Available) && !addresses.is_empty() {
        true => Ok(addresses),
        false => Err(unavailable(name)),
    }
}

fn unavailable(name: &str) -> Problem {
    let message = format!("the EtcdCluster {name} has no quorum: see its status");
    Problem::new("ClusterUnavailable", message)
}

fn healthy(cluster: &EtcdCluster, names: &ObjectNames) -> Vec<MemberAddress> {
    let members = cluster.status.iter().flat_map(|status| &status.members);
    let mut healthy: Vec<_> = members
        .filter(|member| member.healthy && member.role.is_some())
        .collect();
    healthy.sort_by_key(|member| rank(member.role.as_deref()));
    let address = |member: &taffrail_crds::MemberSummary| MemberAddress {
        name: member.name.clone(),
        url: member.endpoint.clone().unwrap_or_default(),
        server_name: names.member_host(&member.name),
    };
    healthy.into_iter().map(address).collect()
}

/// Like [`members`], for an ExternalEtcd.
pub fn external_members(external: Option<&ExternalEtcd>, name: &str) -> Result<Vec<MemberAddress>, Problem> {
    let Some(external) = external else {
        return Err(Problem::new(
            "ClusterMissing",
            format!("the ExternalEtcd {name} does not exist in this namespace"),
        ));
    };
    let status = external.status.clone().unwrap_or_default();
    let ready = status.conditions.iter().find(|condition| {
        condition.type_ == ConditionType::Ready.name() && status.observed_generation == external.metadata.generation
    });
    if ready.is_none_or(|ready| ready.status != "True") {
        let why = ready.map_or("its endpoints have not been checked yet", |ready| &ready.message);
        return Err(Problem::new(
            "ClusterUnavailable",
            format!("the ExternalEtcd {name} is not ready: {why}"),
        ));
    }
    let mut usable: Vec<&ExternalMember> = status.members.iter().filter(|member| member.error.is_none()).collect();
    usable.sort_by_key(|member| rank(member.role.as_deref()));
    Ok(usable
        .iter()
        .map(|member| MemberAddress::of_url(&member.endpoint))
        .collect())
}

fn rank(role: Option<&str>) -> u8 {
    match role {
        Some("follower") => 0,
        Some("learner") => 1,
        _ => 2,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::cluster;

    fn with_members(members: serde_json::Value) -> EtcdCluster {
        let mut cluster = cluster();
        let available = json!({"type": "Available", "status": "True", "reason": "x", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z"});
        cluster.status = serde_json::from_value(json!({"members": members, "conditions": [available]})).unwrap();
        cluster
    }

    fn of(cluster: Option<&EtcdCluster>) -> Result<Vec<String>, &'static str> {
        let names = ObjectNames::of(&super::tests::cluster(), "cluster.local");
        let found = members(cluster, "a", &names);
        found
            .map(|all| all.into_iter().map(|one| one.name).collect())
            .map_err(|problem| problem.reason)
    }

    #[test]
    fn leader_is_the_last_choice_and_unhealthy_members_are_excluded() {
        let members = json!([
            {"name": "a-0", "role": "leader", "healthy": true, "endpoint": "https://a-0:2379"},
            {"name": "a-1", "role": "learner", "healthy": true, "endpoint": "https://a-1:2379"},
            {"name": "a-2", "role": "follower", "healthy": false, "endpoint": "https://a-2:2379"},
            {"name": "a-3", "role": "follower", "healthy": true, "endpoint": "https://a-3:2379"},
        ]);
        assert_eq!(of(Some(&with_members(members))).unwrap(), ["a-3", "a-1", "a-0"]);
    }

    #[test]
    fn cluster_without_serving_members_is_not_backed_up() {
        assert_eq!(of(None), Err("ClusterMissing"));
        assert_eq!(of(Some(&cluster())), Err("ClusterUnavailable"));
        assert_eq!(of(Some(&with_members(json!([])))), Err("ClusterUnavailable"));
        let mut asleep = with_members(json!([]));
        asleep.spec.replicas = 0;
        assert_eq!(of(Some(&asleep)), Err("ClusterHibernated"));
    }
}
