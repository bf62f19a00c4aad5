//! `roll-back`: rolls a running EtcdCluster back to a backup.

use kube::ResourceExt;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::json;
use taffrail_crds::{
    ACCEPT_DATA_LOSS, EtcdBackup, EtcdCluster, PointInTime, RECOVER_FROM, ROLL_BACK_REQUEST, ROLL_BACK_TO,
    ROLL_BACK_UNTIL, RestorePhase, RollBackPhase,
};

use crate::args::RollBackFlags;
use crate::create::MANAGER;
use crate::failure::CommandError;
use crate::find;
use crate::follow::{OperationProgress, follow};
use crate::restore::{check_usable, failed, in_progress, is_complete};
use crate::session::Session;

pub async fn run(session: &Session, flags: RollBackFlags) -> Result<(), CommandError> {
    if flags.accept_data_loss != flags.cluster {
        let (confirmed, name) = (&flags.accept_data_loss, &flags.cluster);
        return Err(CommandError::Wrong(format!(
            "--accept-data-loss must be {name}, not {confirmed}. Nothing was changed. It confirms that everything \
            written to {name} after the backup will be lost"
        )));
    }
    let cluster = find::cluster(session, &flags.cluster).await?;
    let until = flags.until.get();
    let backup: EtcdBackup = match (&flags.to, &until) {
        (None, Some(until)) => newest_before(session, &flags.cluster, until).await?,
        (to, _) => find::named(session, to.as_deref().unwrap_or_default()).await?,
    };
    check_usable(&backup)?;
    check_same_cluster(&cluster, &backup)?;
    let to = backup.name_any();
    check_no_other_request(&cluster, &to)?;
    request_roll_back(session, &cluster, &to, until.as_ref()).await?;
    let later = until.map_or_else(String::new, |until| format!(" and the changes after it, up to {until}"));
    session
        .out
        .line(&format!("rolling back etcdcluster/{} to {to}{later}", flags.cluster));
    let before = previous_start(&cluster);
    match flags.wait.wait {
        true => {
            follow(session, &flags.cluster, &flags.wait, |seen| {
                progress(seen, before.as_deref())
            })
            .await
        }
        false => Ok(()),
    }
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
        .filter(|one| one.spec.cluster_ref.name == cluster && check_usable(one).is_ok());
    let newest = usable.filter(|one| artifact(one).is_some()).max_by_key(artifact);
    newest.ok_or_else(|| {
        CommandError::Missing(format!(
            "there is no EtcdBackup of {cluster} from before {until} that was made by an EtcdBackupSchedule"
        ))
    })
}

/// Refuses a backup of another cluster, which would replace all data of this one.
fn check_same_cluster(cluster: &EtcdCluster, backup: &EtcdBackup) -> Result<(), CommandError> {
    let (name, of) = (cluster.name_any(), &backup.spec.cluster_ref.name);
    if *of == name {
        return Ok(());
    }
    Err(CommandError::Wrong(format!(
        "the EtcdBackup {} belongs to the cluster {of}, not to {name}; use `restore` to create a new cluster from it",
        backup.name_any()
    )))
}

fn check_no_other_request(cluster: &EtcdCluster, to: &str) -> Result<(), CommandError> {
    let name = cluster.name_any();
    let status = cluster.status.clone().unwrap_or_default();
    if let Some(other) = status.roll_back.filter(|one| one.phase != RollBackPhase::Done) {
        return Err(CommandError::Wrong(format!(
            "{name} is already being rolled back to {}",
            other.to
        )));
    }
    let requested = [ROLL_BACK_TO, RECOVER_FROM].map(|key| cluster.annotations().get(key));
    match requested {
        [Some(other), _] if other != to => Err(CommandError::Wrong(format!(
            "{name} already has a request to roll back to {other}"
        ))),
        [_, Some(_)] => Err(CommandError::Wrong(format!(
            "{name} already has a request to recover from a lost quorum"
        ))),
        _ => Ok(()),
    }
}

/// Annotates the cluster. Fails if it has changed since it was checked.
async fn request_roll_back(
    session: &Session,
    cluster: &EtcdCluster,
    to: &str,
    until: Option<&PointInTime>,
) -> Result<(), CommandError> {
    let name = cluster.name_any();
    // A unique value, so that a repeated request for the same backup counts as a new one.
    let request = cluster.metadata.resource_version.clone();
    let until = until.map(ToString::to_string);
    // With the ID, the request cannot match again once it is carried out. A failed roll-back has left none.
    let id = cluster.status.as_ref().and_then(|status| status.cluster_id.as_ref());
    let accepted = id.map_or_else(|| name.clone(), |id| format!("{name}/{id}"));
    let annotations =
        json!({ROLL_BACK_TO: to, ROLL_BACK_UNTIL: until, ROLL_BACK_REQUEST: request, ACCEPT_DATA_LOSS: accepted});
    let patch = json!({"metadata": {
        "uid": cluster.metadata.uid,
        "resourceVersion": cluster.metadata.resource_version,
        "annotations": annotations,
    }});
    let params = PatchParams {
        field_manager: Some(MANAGER.into()),
        ..PatchParams::default()
    };
    let patched = session
        .api::<EtcdCluster>()
        .patch(&name, &params, &Patch::Merge(patch))
        .await;
    patched
        .map(drop)
        .map_err(|error| CommandError::of(error, &format!("annotate the EtcdCluster {name}")))
}

fn previous_start(cluster: &EtcdCluster) -> Option<String> {
    let roll_back = cluster.status.as_ref()?.roll_back.as_ref()?;
    Some(roll_back.started_at.clone())
}

/// `before`: start time of the previous roll-back.
fn progress(cluster: &EtcdCluster, before: Option<&str>) -> OperationProgress {
    let name = cluster.name_any();
    let status = cluster.status.clone().unwrap_or_default();
    let (Some(roll_back), Some(restore)) = (&status.roll_back, &status.restore) else {
        return OperationProgress::Going(not_started(&name, cluster));
    };
    if before == Some(roll_back.started_at.as_str()) {
        return OperationProgress::Going(not_started(&name, cluster));
    }
    match (roll_back.phase, restore.phase) {
        (_, RestorePhase::Failed) => OperationProgress::Failed(failed(&name, restore)),
        (RollBackPhase::Done, RestorePhase::Restored) if is_complete(cluster) => OperationProgress::Done(format!(
            "{name} serves the data of {}; the old volumes are kept",
            roll_back.to
        )),
        _ => OperationProgress::Going(in_progress(&name, cluster)),
    }
}

/// Describes a roll-back that has not started. If the backup cannot be used, the condition Degraded says why.
fn not_started(name: &str, cluster: &EtcdCluster) -> String {
    let status = cluster.status.clone().unwrap_or_default();
    let degraded = status
        .conditions
        .iter()
        .find(|one| one.type_ == "Degraded" && one.status == "True");
    match degraded {
        Some(condition) => format!("the roll-back of {name} has not started yet: {}", condition.message),
        None => format!("the roll-back of {name} has not started yet"),
    }
}
