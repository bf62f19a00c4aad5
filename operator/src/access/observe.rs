//! Finds the etcd cluster of a user or role, and the members that answer.

use futures::future::join_all;
use kube::ResourceExt;
use taffrail_crds::{EtcdCluster, RecoveryPhase, RollBackPhase};

use crate::error::Error;
use crate::kube::objects::read;
use crate::names::ClusterKey;
use crate::problem::Problem;
use crate::state::context::Context;
use taffrail_etcd_client::{Endpoint, EtcdError, EtcdSession};

/// Reason while an operator that has just started does not know yet how to connect to the members. It says nothing
/// about the object itself.
pub const NOT_OBSERVED_YET: &str = "ClusterNotObserved";

/// The etcd cluster that users and roles are applied to.
#[derive(Clone)]
pub struct EtcdTarget {
    pub cluster: EtcdCluster,
    pub key: ClusterKey,
    /// With the voters that answer and belong to this cluster, leader first.
    pub session: EtcdSession,
    pub era: ClusterEra,
    /// Whether authentication is enabled.
    pub auth: bool,
}

/// Identifies the history of an etcd cluster. After a restore or a quorum recovery, users and roles may be missing or
/// outdated.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct ClusterEra {
    pub cluster_id: String,
    pub recovery: Option<String>,
}

/// Returns the etcd cluster, or the reason why it cannot be changed now.
pub async fn target(context: &Context, key: &ClusterKey) -> Result<Result<EtcdTarget, Problem>, Error> {
    let Some(cluster) = read(&context.client, &key.0, &key.1).await? else {
        let message = format!("the EtcdCluster {} does not exist in this namespace", key.1);
        return Ok(Err(Problem::new("ClusterMissing", message)));
    };
    Ok(target_of(context, key, cluster).await)
}

/// Returns the target if users and roles can be changed there at present.
pub async fn target_of(context: &Context, key: &ClusterKey, cluster: EtcdCluster) -> Result<EtcdTarget, Problem> {
    let era = era(&cluster)?;
    let watched = context.outlets.watchlist.watched(key);
    let unknown = || {
        Problem::new(
            NOT_OBSERVED_YET,
            format!("the operator has just started and has not observed {} yet", key.1),
        )
    };
    let session = voters(context, &watched.ok_or_else(unknown)?, &era.cluster_id).await?;
    Ok(EtcdTarget {
        auth: cluster.status.as_ref().is_some_and(|status| status.auth_enabled),
        key: key.clone(),
        cluster,
        session,
        era,
    })
}

/// Returns the cluster's era, unless the cluster is stopped or about to change its data.
fn era(cluster: &EtcdCluster) -> Result<ClusterEra, Problem> {
    let name = cluster.name_any();
    if cluster.spec.paused {
        return Err(Problem::new(
            "ClusterPaused",
            format!("the EtcdCluster {name} is paused (spec.paused is true)"),
        ));
    }
    if cluster.spec.replicas == 0 {
        return Err(Problem::new(
            "ClusterHibernated",
            format!("the EtcdCluster {name} is hibernated (spec.replicas is 0)"),
        ));
    }
    let status = cluster.status.clone().unwrap_or_default();
    let recovering = status
        .recovery
        .as_ref()
        .is_some_and(|one| one.phase != RecoveryPhase::Done);
    let rolling_back = status
        .roll_back
        .as_ref()
        .is_some_and(|one| one.phase != RollBackPhase::Done);
    if recovering || rolling_back {
        let what = if recovering {
            "is recovering its quorum"
        } else {
            "is being rolled back to a backup"
        };
        return Err(Problem::new(
            "ClusterChanging",
            format!("the EtcdCluster {name} {what}"),
        ));
    }
    if cluster.is_adopting() {
        let message = format!("the EtcdCluster {name} is taking over another cluster, which still decides about users");
        return Err(Problem::new("ClusterChanging", message));
    }
    let is_set = |id: &String| !id.is_empty();
    let Some(cluster_id) = status.cluster_id.filter(is_set) else {
        return Err(Problem::new(
            "ClusterNotBootstrapped",
            format!("the EtcdCluster {name} has not been bootstrapped yet"),
        ));
    };
    Ok(ClusterEra {
        cluster_id,
        recovery: status.recovery.map(|one| one.started),
    })
}

/// Returns the voters of this cluster. Every member is asked for its cluster ID, because its address may belong to
/// another pod by now.
async fn voters(context: &Context, all: &EtcdSession, cluster_id: &str) -> Result<EtcdSession, Problem> {
    let members = all.endpoints.iter().map(|member| all.at(member));
    let answers = join_all(members.map(async |member| context.etcd.facts(&member).await)).await;
    let mut reason = EtcdError::Unreachable("no member is running".into());
    let mut voters = Vec::new();
    for (member, answer) in all.endpoints.iter().zip(answers) {
        match answer {
            Ok(facts) if facts.is_learner || format!("{:x}", facts.cluster_id) != cluster_id => {}
            Ok(facts) => voters.push((
                facts.leader_id == 0 || facts.leader_id != facts.member_id,
                member.clone(),
            )),
            Err(error) => reason = error,
        }
    }
    if voters.is_empty() {
        return Err(problem_of(&reason));
    }
    voters.sort_by_key(|(follows, _)| *follows);
    let voters: Vec<Endpoint> = voters.into_iter().map(|(_, member)| member).collect();
    Ok(EtcdSession::new(&all.credentials, &voters))
}

/// Converts an error of etcd to a problem for a condition.
pub fn problem_of(error: &EtcdError) -> Problem {
    let reason = match error {
        EtcdError::Denied(_) => "Unauthorized",
        EtcdError::Unreachable(_) | EtcdError::TimedOut(_) | EtcdError::Tls(_) | EtcdError::NoQuorum(_) => {
            "ClusterUnavailable"
        }
        _ => "EtcdError",
    };
    Problem::new(reason, format!("etcd: {error}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn of(spec: Value, status: Value) -> Result<ClusterEra, &'static str> {
        let mut cluster = crate::testing::cluster();
        cluster.spec = serde_json::from_value(spec).unwrap();
        cluster.status = serde_json::from_value(status).unwrap();
        era(&cluster).map_err(|problem| problem.reason)
    }

    #[test]
    fn era_changes_with_cluster_id_and_recovery() {
        let era = |recovery: Option<&str>| ClusterEra {
            cluster_id: "c1".into(),
            recovery: recovery.map(str::to_owned),
        };
        assert_eq!(of(json!({}), json!({"clusterId": "c1"})), Ok(era(None)));
        let recovery =
            |phase: &str| json!({"clusterId": "c1", "recovery": {"survivor": "a-0", "phase": phase, "started": "t"}});
        assert_eq!(of(json!({}), recovery("Done")), Ok(era(Some("t"))));
        assert_eq!(of(json!({}), recovery("Forcing")), Err("ClusterChanging"));
    }

    #[test]
    fn access_is_not_managed_while_a_cluster_is_paused_or_changing() {
        let here = json!({"clusterId": "c1"});
        assert_eq!(of(json!({"paused": true}), here.clone()), Err("ClusterPaused"));
        assert_eq!(of(json!({"replicas": 0}), here), Err("ClusterHibernated"));
        assert_eq!(of(json!({}), json!({})), Err("ClusterNotBootstrapped"));
        let back = json!({"clusterId": "c1", "rollBack": {"phase": "Stopping", "to": "b"}});
        assert_eq!(of(json!({}), back), Err("ClusterChanging"));
    }
}
