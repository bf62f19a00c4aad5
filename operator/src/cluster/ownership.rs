//! Lets one of several installed operators manage a cluster. With different settings, they would restart its members in
//! turns.
//!
//! An operator may not read the Lease of another one. So it asks in the cluster's status whether the other one still
//! exists, and takes over if there is no answer. With a single operator, this costs one write for each cluster.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use taffrail_crds::{EtcdCluster, ManagingOperator};

use super::status;
use crate::error::Error;
use crate::names::key_of;
use crate::state::context::{Context, OperatorSettings};

/// Time for an answer, and until the next question.
const PATIENCE: SignedDuration = SignedDuration::from_mins(5);
/// Requeue interval of objects that another operator manages.
pub const FOREIGN_INTERVAL: Duration = Duration::from_secs(60);

/// Returns the namespace of another operator that manages the cluster.
pub fn other_operator<'a>(settings: &OperatorSettings, cluster: &'a EtcdCluster) -> Option<&'a str> {
    let managing = &cluster.status.as_ref()?.operator.as_ref()?.namespace;
    (managing != settings.namespace.as_ref()?).then_some(managing)
}

/// Returns the cluster if this operator manages it.
pub async fn claim(context: &Context, mut cluster: EtcdCluster) -> Result<Option<EtcdCluster>, Error> {
    let Some(own) = &context.settings.namespace else {
        return Ok(Some(cluster));
    };
    let before = cluster.status.as_ref();
    let operator = next(before.and_then(|status| status.operator.as_ref()), own, context.now());
    let is_news = operator.is_some();
    if is_news {
        cluster = status::change(context, &cluster, |status| status.operator = operator).await?;
    }
    let Some(other) = other_operator(&context.settings, &cluster) else {
        return Ok(Some(cluster));
    };
    context.outlets.forget(&key_of(&cluster));
    if is_news {
        let note = format!(
            "the operator in {other} manages this cluster, so the one in {own} leaves it alone unless the first does not \
            answer for five minutes: uninstall one of them, or give them different watchNamespaces"
        );
        tracing::warn!(cluster = cluster.name_any(), "{note}");
        context
            .outlets
            .events
            .warn(&cluster, "ManagedByOtherOperator", &note)
            .await;
    }
    Ok(None)
}

/// Returns what the operator in `own` must write, if anything.
pub fn next(before: Option<&ManagingOperator>, own: &str, now: Timestamp) -> Option<ManagingOperator> {
    let claimed = ManagingOperator {
        namespace: own.to_owned(),
        ..ManagingOperator::default()
    };
    let Some(before) = before else { return Some(claimed) };
    let is_old = |at: &str| at.parse().map_or(true, |at| now.duration_since(at) >= PATIENCE);
    match (before.namespace == own, &before.asked_at) {
        (true, None) => None,
        (true, Some(_)) => Some(ManagingOperator {
            answered_at: Some(now.to_string()),
            ..claimed
        }),
        (false, Some(asked_at)) => is_old(asked_at).then_some(claimed),
        (false, None) => before
            .answered_at
            .as_deref()
            .is_none_or(is_old)
            .then(|| ManagingOperator {
                asked_at: Some(now.to_string()),
                ..before.clone()
            }),
    }
}
