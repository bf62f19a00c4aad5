//! `roll-back`: rolls a running EtcdCluster back to a backup.

mod annotations;
mod object;

use std::fmt::Debug;
use std::time::Duration;

use kube::api::{ListParams, Patch, PatchParams};
use kube::core::NamespaceResourceScope;
use kube::{Resource, ResourceExt};
use serde::de::DeserializeOwned;
use serde_json::Value;
use taffrail_crds::{EtcdBackup, EtcdCluster, EtcdRollback, PointInTime, RECOVER_FROM, RollBackPhase};
use tokio::time::Instant;

use crate::args::RollBackFlags;
use crate::create::{MANAGER, create};
use crate::failure::CommandError;
use crate::find;
use crate::restore::check_usable;
use crate::session::Session;

/// Poll intervals after which a request that no operator has accepted is withdrawn.
const ACCEPT_POLLS_MAX: u32 = 120;

pub async fn run(session: &Session, flags: RollBackFlags) -> Result<(), CommandError> {
    if flags.cancel {
        return cancel(session, &flags.cluster).await;
    }
    let (confirmed, name) = (flags.accept_data_loss.as_deref().unwrap_or_default(), &flags.cluster);
    if confirmed != name {
        return Err(CommandError::Wrong(format!(
            "--accept-data-loss must be {name}, not {confirmed}. Nothing was changed. It confirms that everything \
            written to {name} after the backup will be lost"
        )));
    }
    let cluster = find::cluster(session, &flags.cluster).await?;
    let until = flags.until.get();
    let mut request = EtcdRollback::for_cluster(&format!("{name}-{}", session.stamp()), &cluster, "", until.clone());
    request.spec.schedule_name = store_schedule(session, &flags).await?;
    request.spec.history.clone_from(&flags.history);
    if request.spec.schedule_name.is_none() {
        let backup: EtcdBackup = match (&flags.to, &until) {
            (None, Some(until)) => newest_before(session, &flags.cluster, until).await?,
            (to, _) => find::named(session, to.as_deref().unwrap_or_default()).await?,
        };
        check_usable(&backup)?;
        check_same_cluster(&cluster, &backup)?;
        request.spec.backup_name = backup.name_any();
    }
    if flags.dry_run {
        return create(session, &request, true).await;
    }
    check_not_busy(&cluster)?;
    match object::submit(session, &request).await {
        Ok(submitted) => object::wait(session, &submitted, &flags.wait).await,
        // The operator or the user's role is older than the kind.
        Err(CommandError::Missing(_) | CommandError::Forbidden(_)) => {
            if let (Some(_), Some(until)) = (&request.spec.schedule_name, &until) {
                if flags.schedule.is_some() || flags.history.is_some() {
                    return Err(CommandError::Wrong(
                        "--schedule and --history need the right to create EtcdRollbacks".into(),
                    ));
                }
                request.spec.schedule_name = None;
                request.spec.backup_name = newest_before(session, name, until).await?.name_any();
            }
            annotations::run(session, &cluster, &request, &flags.wait).await
        }
        Err(error) => Err(error),
    }
}

/// Returns the schedule in whose store the operator should look for the moment.
async fn store_schedule(session: &Session, flags: &RollBackFlags) -> Result<Option<String>, CommandError> {
    if flags.to.is_some() {
        return Ok(None);
    }
    let mut schedules = crate::status::schedules(session, &flags.cluster).await;
    schedules.retain(|schedule| match &flags.schedule {
        Some(name) => schedule.name_any() == *name,
        // An operator that reports no ranges may be too old to roll back from a store.
        None => {
            schedule.spec.record_changes.is_some()
                && schedule
                    .status
                    .as_ref()
                    .is_some_and(|status| status.recoverable.is_some())
        }
    });
    match &schedules[..] {
        [only] => Ok(Some(only.name_any())),
        _ if flags.schedule.is_none() && flags.history.is_none() => Ok(None),
        _ => Err(CommandError::Wrong(format!(
            "--schedule must name an EtcdBackupSchedule of {}",
            flags.cluster
        ))),
    }
}

async fn cancel(session: &Session, name: &str) -> Result<(), CommandError> {
    // In this order, because the operator turns annotations into an object.
    let had_annotations = annotations::withdraw(session, name, Duration::ZERO).await?;
    let had_object = object::cancel(session, name).await?;
    let status = find::cluster(session, name).await?.status.unwrap_or_default();
    if status.roll_back.is_some_and(|last| last.phase != RollBackPhase::Done) {
        return Err(too_late(name));
    }
    if !had_annotations && !had_object {
        return Err(CommandError::Missing(format!("{name} has no pending rollback")));
    }
    session
        .out
        .line(&format!("cancelled the rollback of etcdcluster/{name}"));
    Ok(())
}

fn too_late(name: &str) -> CommandError {
    CommandError::Failed(format!(
        "the rollback of {name} has started and cannot be cancelled. The old volumes are kept"
    ))
}

fn other_request(name: &str, to: &str) -> CommandError {
    CommandError::Wrong(format!(
        "{name} already has a request to roll back to {to}. To cancel it: kubectl taffrail roll-back {name} --cancel"
    ))
}

/// Returns the newest backup of a schedule from before this point in time.
async fn newest_before(session: &Session, cluster: &str, until: &PointInTime) -> Result<EtcdBackup, CommandError> {
    let backups = session.api::<EtcdBackup>().list(&ListParams::default()).await;
    let backups = backups.map_err(|error| CommandError::of(error, "list the EtcdBackups"))?;
    let artifact = |backup: &EtcdBackup| {
        let artifact = backup.status.as_ref()?.artifact.clone()?;
        (artifact.changes.is_some() && artifact.is_before(until)).then_some(artifact.taken_at)
    };
    let usable = backups
        .items
        .into_iter()
        .filter(|one| one.spec.cluster_ref.cluster_name() == cluster && check_usable(one).is_ok());
    let newest = usable.filter(|one| artifact(one).is_some()).max_by_key(artifact);
    newest.ok_or_else(|| {
        CommandError::Missing(format!(
            "there is no EtcdBackup of {cluster} from before {until} that was made by an EtcdBackupSchedule: to look in a schedule's store, add --schedule"
        ))
    })
}

/// Refuses a backup of another cluster, which would replace all data of this one.
fn check_same_cluster(cluster: &EtcdCluster, backup: &EtcdBackup) -> Result<(), CommandError> {
    let (name, of) = (cluster.name_any(), &backup.spec.cluster_ref.qualified_name());
    if *of == name {
        return Ok(());
    }
    Err(CommandError::Wrong(format!(
        "the EtcdBackup {} belongs to the cluster {of}, not to {name}; use `restore` to create a new cluster from it",
        backup.name_any()
    )))
}

fn check_not_busy(cluster: &EtcdCluster) -> Result<(), CommandError> {
    let name = cluster.name_any();
    let status = cluster.status.clone().unwrap_or_default();
    if let Some(other) = status.roll_back.filter(|one| one.phase != RollBackPhase::Done) {
        return Err(CommandError::Wrong(format!(
            "{name} is already being rolled back to {}",
            other.to
        )));
    }
    if cluster.annotations().contains_key(RECOVER_FROM) {
        return Err(CommandError::Wrong(format!(
            "{name} already has a request to recover from a lost quorum"
        )));
    }
    Ok(())
}

fn announce(session: &Session, request: &EtcdRollback) {
    let spec = &request.spec;
    let later = spec
        .until
        .as_ref()
        .map(|until| format!(" and the changes after it, up to {until}"));
    let (name, to, later) = (&spec.cluster_ref.name, spec.source(), later.unwrap_or_default());
    session
        .out
        .line(&format!("rolling back etcdcluster/{name} to {to}{later}"));
}

/// Applies a merge patch. Returns false if the object has changed since it was read.
async fn patch_if_unchanged<K>(session: &Session, object: &K, mut patch: Value) -> Result<bool, CommandError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    patch["metadata"]["uid"] = object.uid().into();
    patch["metadata"]["resourceVersion"] = object.resource_version().into();
    let params = PatchParams {
        field_manager: Some(MANAGER.into()),
        ..PatchParams::default()
    };
    let name = object.name_any();
    match session.api::<K>().patch(&name, &params, &Patch::Merge(patch)).await {
        Ok(_) => Ok(true),
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(false),
        Err(error) => Err(CommandError::of(error, &format!("change the {} {name}", K::kind(&())))),
    }
}

/// Applies `withdrawal` to the object if it is still `waiting` after `patience`. Returns whether it did.
async fn withdraw_after<K>(
    session: &Session,
    name: &str,
    patience: Duration,
    waiting: impl Fn(&K) -> bool,
    withdrawal: Value,
) -> Result<bool, CommandError>
where
    K: Resource<Scope = NamespaceResourceScope, DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let start = Instant::now();
    loop {
        let is_due = start.elapsed() >= patience;
        match find::named::<K>(session, name).await {
            Ok(object) if !waiting(&object) => return Ok(false),
            Ok(object) => {
                if is_due && patch_if_unchanged(session, &object, withdrawal.clone()).await? {
                    return Ok(true);
                }
            }
            Err(CommandError::Unreachable(_)) if !is_due => {}
            Err(error) => return Err(error),
        }
        tokio::time::sleep(session.poll_interval).await;
    }
}
