//! Observes how far a cluster is with taking over a running one (`spec.bootstrap.adopt`).

use taffrail_crds::{AdoptionPhase, AdoptionStatus};

use super::{Observed, own_pod};
use crate::error::Error;
use crate::problem::Problem;
use crate::state::context::Context;
use crate::work::adopter::adopter_name;
use crate::work::result::read_status;

/// Stores the pod and its progress in the observed state. Makes no request for other clusters.
pub async fn observe(context: &Context, observed: &mut Observed) -> Result<(), Error> {
    let Some(before) = last_status(observed) else {
        return Ok(());
    };
    observed.adopter = own_pod(context, observed, &adopter_name(&observed.names)).await?;
    let mut adoption = match (&observed.adopter, before.phase) {
        (_, AdoptionPhase::Switched) => before,
        (None, _) => AdoptionStatus { error: None, ..before },
        (Some(pod), _) => read_status(context, pod).await.unwrap_or_else(|error| AdoptionStatus {
            error: Some(error),
            ..before
        }),
    };
    match (adoption.phase, &adoption.error) {
        (AdoptionPhase::Switched, _) => {
            let now = || observed.now.to_string();
            adoption.switched_at = adoption.switched_at.or_else(|| Some(now()));
            adoption.error = None;
        }
        (_, Some(error)) if observed.cluster_id().is_some() => {
            let message = format!("the clients still use the old cluster, will retry: {error}");
            observed.problems.push(Problem::new("AdoptionFailed", message));
        }
        _ => {}
    }
    observed.adoption = Some(adoption);
    Ok(())
}

/// The last status. An adoption begins when the old cluster's data is chosen as the initial data, and continues if the
/// field is removed from the spec after the cluster was bootstrapped. A cluster whose status was lost does not begin one.
fn last_status(observed: &Observed) -> Option<AdoptionStatus> {
    let status = observed.cluster.status.as_ref();
    let before = status.and_then(|status| status.adoption.clone());
    if observed.cluster_id().is_some() {
        return before;
    }
    let bootstrap = observed.cluster.spec.bootstrap.as_ref();
    let is_declared = bootstrap.is_some_and(|bootstrap| bootstrap.adopt.is_some());
    let copies_cluster = observed
        .restore_status()
        .is_some_and(|restore| restore.cluster.is_some());
    (is_declared && copies_cluster).then(|| before.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use super::*;
    use crate::cluster::observe::Objects;
    use crate::names::ObjectNames;

    fn phase(status: Value) -> Option<AdoptionPhase> {
        let mut cluster = crate::testing::cluster();
        let adopt = json!({"adopt": {"cluster": {"endpoints": ["http://old:2379"]}}});
        cluster.spec.bootstrap = serde_json::from_value(adopt).unwrap();
        cluster.status = serde_json::from_value(status).unwrap();
        let names = ObjectNames::of(&cluster, "cluster.local");
        let observed = Observed::of(Arc::new(cluster), names, jiff::Timestamp::MIN, Objects::default());
        last_status(&observed).map(|adoption| adoption.phase)
    }

    /// Otherwise clients would be led to the old cluster again after a backup tool has restored the EtcdCluster.
    #[test]
    fn adoption_does_not_begin_again_if_the_status_was_lost() {
        assert_eq!(phase(json!({})), None);
        assert_eq!(phase(json!({"clusterId": "c1"})), None);
        let chosen = json!({"restore": {"cluster": {"endpoints": ["http://old:2379"]}, "startedAt": ""}});
        assert_eq!(phase(chosen), Some(AdoptionPhase::Starting));
        let copying = json!({"clusterId": "c1", "adoption": {"phase": "Copying"}});
        assert_eq!(phase(copying), Some(AdoptionPhase::Copying));
    }
}
