//! Applies the steps that check a backup and store the progress of a rollback.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use taffrail_crds::{RecoveryPhase, RestoreStatus, RollBackPhase, RollBackStatus};

use super::verdict::Verdict;
use crate::cluster::observe::{Observed, backup_check, own_pod};
use crate::cluster::status;
use crate::error::Error;
use crate::kube::objects::{create_owned, delete};
use crate::state::context::Context;
use crate::work::restore::{CHECKED, check_name, check_pod};

pub async fn check_backup(context: &Context, observed: &Observed, backup: &RestoreStatus) -> Result<(), Error> {
    let image = context
        .settings
        .operator_image
        .as_deref()
        .ok_or(Error::NoOperatorImage)?;
    let mut pod = check_pod(&observed.cluster, &observed.names, backup, image);
    pod.annotations_mut()
        .insert(CHECKED.into(), backup_check::subject(observed, backup));
    pod.spec = pod.spec.map(|spec| context.settings.on_platform(spec));
    let (api, name) = (observed.api::<Pod>(context), pod.name_any());
    // A backup tool restores the pod of an earlier check without its owner. That pod only reads.
    let is_left_over = |found: &Pod| found.owner_references().is_empty() && found.annotations().contains_key(CHECKED);
    match api.get_opt(&name).await?.filter(is_left_over) {
        Some(found) => delete(&api, &name, &found.uid().unwrap_or_default(), None).await,
        None => create_owned(&api, "Pod", &pod).await,
    }
}

pub async fn delete_check(context: &Context, observed: &Observed) -> Result<(), Error> {
    let name = check_name(&observed.names);
    match own_pod(context, observed, &name).await? {
        Some(pod) => {
            delete(
                &observed.api::<Pod>(context),
                &name,
                &pod.uid().unwrap_or_default(),
                None,
            )
            .await
        }
        None => Ok(()),
    }
}

/// Stores the phase. With `restore`, starts the confirmed request. At the end the cluster ID is removed from the status,
/// so that the restored member can bootstrap the cluster again.
pub async fn store_progress(
    context: &Context,
    observed: &Observed,
    progress: &RollBackStatus,
    restore: Option<&RestoreStatus>,
) -> Result<(), Error> {
    if restore.is_some() {
        let request = observed
            .confirmed_rollback()
            .ok_or_else(|| Error::Gone("the EtcdRollback".into()))?;
        // This fails if the request was cancelled or deleted a moment ago.
        super::write(context, observed, request, &Verdict::starting()).await?;
    } else {
        delete_check(context, observed).await?;
    }
    let written = status::change(context, &observed.cluster, |status| {
        status.roll_back = Some(progress.clone());
        if let Some(restore) = restore {
            status.restore = Some(restore.clone());
            // A recovery cannot continue without its survivor.
            status
                .recovery
                .take_if(|recovery| recovery.phase != RecoveryPhase::Done);
        }
        for entry in &mut status.seen_rollbacks {
            entry.started |= progress.object_uid.as_ref() == Some(&entry.uid);
        }
        if progress.phase == RollBackPhase::Done {
            status.cluster_id = None;
        }
    });
    written.await.map(drop)
}
