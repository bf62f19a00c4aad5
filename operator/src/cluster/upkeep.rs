//! Applies the rules of `plan/upkeep`: creates scheduled defragmentations, and frees space when the quota is reached.
//! Nothing here takes long, and nothing changes the cluster's phase.

use std::time::Duration;

use kube::ResourceExt;
use taffrail_crds::{ConditionType, EtcdDefragmentation};

use super::observe::{self, Observed};
use super::plan::upkeep::{Remedy, due, early_compaction, remedy};
use crate::error::Error;
use crate::kube::objects::{create, delete};
use crate::state::context::Context;

/// Requeue interval of a cluster without space, and after a failure.
const RETRY_INTERVAL: Duration = Duration::from_secs(15);
/// Maximum steps per reconcile: a compaction, a defragmentation, and an alarm per member.
const REMEDIES_MAX: usize = 12;

/// Returns when to run again at the latest. A failure is reported here, so that it does not delay repairs.
pub async fn run(context: &Context, mut observed: Observed) -> Duration {
    if observed.cluster.spec.paused {
        return Duration::MAX;
    }
    let results = [
        apply_policy(context, &observed).await,
        free_space(context, &mut observed).await,
    ];
    let pauses = results.map(|result| {
        result.unwrap_or_else(|error| {
            context.outlets.metrics.reconcile_failed(error.label());
            tracing::warn!(cluster = observed.names.cluster, %error, "cannot defragment or free space, will retry");
            Some(RETRY_INTERVAL)
        })
    });
    let pause = pauses.into_iter().flatten().min();
    pause.map_or(Duration::MAX, |pause| pause.max(Duration::from_secs(1)))
}

async fn tasks(context: &Context, observed: &Observed) -> Result<Vec<EtcdDefragmentation>, Error> {
    observe::defragmentations(context, &observed.names.namespace, &observed.names.cluster).await
}

async fn apply_policy(context: &Context, observed: &Observed) -> Result<Option<Duration>, Error> {
    if observed.cluster.spec.defragmentation.is_none() {
        return Ok(None);
    }
    let due = due(&observed.cluster, &tasks(context, observed).await?, context.now());
    let api = observed.api::<EtcdDefragmentation>(context);
    for one in &due.delete {
        delete(
            &api,
            &one.name_any(),
            &one.uid().unwrap_or_default(),
            one.resource_version(),
        )
        .await?;
    }
    if let Some(task) = &due.make {
        create(&api, task).await?;
        let note = format!("EtcdDefragmentation {} is due", task.name_any());
        context
            .outlets
            .events
            .done(&*observed.cluster, "DefragmentationDue", &note)
            .await;
    }
    Ok(due.requeue_after)
}

async fn free_space(context: &Context, observed: &mut Observed) -> Result<Option<Duration>, Error> {
    if !observed.cluster.has(ConditionType::NoSpace) {
        if let Some(revision) = early_compaction(observed) {
            take(context, observed, &Remedy::Compact(revision)).await?;
        }
        return Ok(None);
    }
    let mut compacted = false;
    for _ in 0..REMEDIES_MAX {
        let remedy = remedy(observed, &tasks(context, observed).await?, compacted);
        compacted |= matches!(remedy, Remedy::Compact(_));
        if !take(context, observed, &remedy).await? {
            break;
        }
        observe::query_members(context, observed).await;
    }
    Ok(Some(RETRY_INTERVAL))
}

/// Applies a remedy. Returns whether another one may follow at once.
async fn take(context: &Context, observed: &Observed, remedy: &Remedy) -> Result<bool, Error> {
    let (etcd, session) = (&context.etcd, observed.session());
    let (reason, note) = match remedy {
        Remedy::None | Remedy::Wait => return Ok(false),
        Remedy::Full => {
            let note = "the data exceed the quota even without free space: see the condition SpaceLow";
            context
                .outlets
                .events
                .warn(&*observed.cluster, "QuotaTooSmall", note)
                .await;
            return Ok(false);
        }
        Remedy::DiskFull => {
            let note = "etcd rejects writes until there is free disk space: see the condition NoSpace";
            context.outlets.events.warn(&*observed.cluster, "DiskFull", note).await;
            return Ok(false);
        }
        Remedy::Compact(revision) => {
            etcd.compact(&session, *revision).await?;
            (
                "Compacted",
                format!("compacted revisions before {revision}, because space is running out"),
            )
        }
        Remedy::Defragment(task) => {
            create(&observed.api(context), &**task).await?;
            (
                "FreeingSpace",
                format!(
                    "created EtcdDefragmentation {} to free space, because the quota is reached",
                    task.name_any()
                ),
            )
        }
        Remedy::Disarm(alarm) => {
            etcd.disarm(&session, *alarm).await?;
            (
                "AlarmDisarmed",
                format!(
                    "cleared the alarm of member {:x}, because there is free space again",
                    alarm.member_id
                ),
            )
        }
    };
    context.outlets.events.done(&*observed.cluster, reason, &note).await;
    Ok(!matches!(remedy, Remedy::Defragment(_)))
}
